//! Runs the same intruders against real `oxkeeper serve` processes: an ensemble of three, of which two are
//! running.
//!
//! No intruder may change the leader, its epoch, or the number of its followers. At the end the real third
//! member must be able to join.

use std::time::Instant;

use crate::need;
use crate::support::fourlw;
use crate::support::process::Process;
use crate::unauthorized_peers::site::Site;
use crate::unauthorized_peers::{INTRUDER_WAIT_MS, LIMIT, PROFILES, run_peer, wait_for_log_line};

/// A running member that logs to a file.
struct Server {
    process: Process,
    port: u16,
}

impl Server {
    fn start(site: &Site, id: u64) -> Server {
        let (command, port) = site.server(id);
        let log = site.dir.path().join(format!("server{id}.log"));
        Server { process: Process::start(command, &log).expect("a server"), port }
    }

    /// Returns the value of `key` in the reply to `mntr`, if the server reports one.
    fn metric(&self, key: &str) -> Option<String> {
        let answer = fourlw::ask(self.port, "mntr").ok()?;
        fourlw::value(&answer, key).map(str::to_owned)
    }

    /// Waits until `mntr` reports `value` for `key`.
    fn wait_for_metric(&mut self, key: &str, value: &str) {
        let deadline = Instant::now() + LIMIT;
        while self.metric(key).as_deref() != Some(value) {
            let log = self.process.log();
            assert!(
                self.process.ended().is_none() && Instant::now() < deadline,
                "{key} is not {value}:\n{log}"
            );
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
    }

    /// Returns the server's role, its number of synced followers, and its epoch.
    fn role_and_epoch(&self) -> [Option<String>; 3] {
        let zxid =
            fourlw::ask(self.port, "srvr").ok().and_then(|a| fourlw::value(&a, "Zxid").map(str::to_owned));
        let epoch = zxid.and_then(|z| z.len().checked_sub(8).and_then(|end| z.get(..end)).map(str::to_owned));
        [self.metric("zk_server_state"), self.metric("zk_synced_followers"), epoch]
    }
}

#[test]
fn ten_intruders_are_refused_without_disturbing_the_ensemble() {
    let site = need!("intruders at whole servers", Site::new());
    let mut leader = Server::start(&site, 2);
    let mut follower = Server::start(&site, 1);
    leader.wait_for_metric("zk_server_state", "leader");
    leader.wait_for_metric("zk_synced_followers", "1");
    follower.wait_for_metric("zk_server_state", "follower");
    let before = leader.role_and_epoch();
    assert!(before.iter().all(Option::is_some), "{before:?}");
    for (name, how, what, reason) in PROFILES {
        for port in ["election", "quorum"] {
            let log = leader.process.log().len();
            let outcome = run_peer(&site, how, port, INTRUDER_WAIT_MS, what);
            assert!(outcome.starts_with("closed"), "{name} at the {port} port: {outcome}");
            let line = wait_for_log_line(&leader.process, log, &[reason, &format!("port=\"{port}\"")]);
            assert!(line.contains("refused a connection on a port for ensemble members"), "{line}");
            println!("{port}: {name}: refused by a whole server, {reason}");
        }
        assert_eq!(leader.role_and_epoch(), before, "after {name}");
    }
    let mut third = Server::start(&site, 3);
    third.wait_for_metric("zk_server_state", "follower");
    leader.wait_for_metric("zk_synced_followers", "2");
    assert_eq!(leader.role_and_epoch()[2], before[2], "the epoch is unchanged");
    follower.wait_for_metric("zk_server_state", "follower");
}

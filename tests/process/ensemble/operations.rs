//! What operators do to a living ensemble: restarts, new keys, new certificates, other members.

use std::path::Path;
use std::time::{Duration, Instant};

use super::{LoadedGroup, plan, rounds, turn};
use crate::harness::site::{REALM, USER, available};
use crate::harness::{Group, Plan};
use crate::need;
use crate::support::{ox, process};

#[test]
fn ensemble_rolling_restarts_cost_no_session() {
    let _turn = turn();
    need!("ensemble: Kerberos", available());
    let mut loaded = LoadedGroup::start(&plan()).unwrap_or_else(|why| panic!("{why}"));
    for _ in 0..rounds(1, 8) {
        let leader = loaded.leader();
        // The leader last, as one does.
        let followers = loaded.group.ids().into_iter().filter(|id| *id != leader);
        for id in followers.chain([leader]).collect::<Vec<_>>() {
            loaded.now(format!("SIGTERM of server {id}{}", if id == leader { ", the leader" } else { "" }));
            let status = loaded.group.member(id).stop();
            assert_eq!(status.and_then(|s| s.code()), Some(0), "{}", loaded.group.member(id).log_end());
            loaded.progress();
            loaded.join(id);
            loaded.progress();
        }
    }
    loaded.finish(0);
}

#[test]
fn ensemble_keys_and_certificates_change_under_load() {
    let _turn = turn();
    need!("ensemble: Kerberos", available());
    let mut loaded = LoadedGroup::start(&plan()).unwrap_or_else(|why| panic!("{why}"));
    for _ in 0..rounds(1, 3) {
        loaded.group.site.rotate_keytab("localhost").unwrap_or_else(|why| panic!("{why}"));
        loaded.group.site.issue_certificate("localhost");
        // Every connection is made anew, to servers that were started before the change.
        for id in loaded.group.ids() {
            loaded.group.member(id).kill();
            loaded.progress();
            loaded.join(id);
        }
        loaded.progress();
    }
    loaded.finish(0);
}

/// Lets `super:admin` reconfigure an ensemble.
pub(super) const RECONFIGURABLE: [&str; 2] =
    ["reconfigEnabled=true", "DigestAuthenticationProvider.superDigest=super:xQJmxLMiHGwaqBvst5y6rkB6HQs="];

/// Three members that an administrator may reconfigure.
fn reconfigurable() -> LoadedGroup {
    let lines = RECONFIGURABLE.map(str::to_owned).to_vec();
    LoadedGroup::start(&Plan { lines, ..plan() }).unwrap_or_else(|why| panic!("{why}"))
}

#[test]
fn ensemble_ports_move_by_reconfiguration_and_everybody_follows() {
    let _turn = turn();
    need!("ensemble: Kerberos", available());
    let mut loaded = reconfigurable();
    // Always the same member: the load knows only the first ports, and needs one of them while the leader is down.
    let id = loaded.follower();
    for _ in 0..rounds(1, 3) {
        if loaded.leader() == id {
            loaded.group.member(id).kill();
            loaded.progress();
            loaded.join(id);
        }
        let member = loaded.group.member(id);
        let before = [member.port(), member.peer_ports()[1]];
        member.take_new_ports();
        let line = format!("{};{}", member.server_value(), member.address());
        let client = format!(":{}", member.port());
        loaded.now(format!("the ports of server {id} move"));
        reconfig(&loaded.group, &format!("reconfig -add server.{id}={line}"), &|text| text.contains(&client));
        loaded.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
        let deadline = Instant::now() + super::SETTLE;
        while before.iter().any(|port| loaded.group.member(id).listens(*port)) {
            assert!(Instant::now() < deadline, "an old port is open:\n{}", loaded.group.logs());
            std::thread::sleep(Duration::from_millis(50));
        }
        loaded.progress();
        // Whoever starts now finds it at its new ports, in the election and as the leader's follower.
        let leader = loaded.leader();
        loaded.now(format!("kill -9 of leader {leader}"));
        loaded.group.member(leader).kill();
        loaded.progress();
        loaded.join(leader);
        loaded.progress();
    }
    loaded.finish(0);
}

#[test]
fn ensemble_members_leave_and_come_back_by_reconfiguration() {
    let _turn = turn();
    need!("ensemble: Kerberos", available());
    let mut loaded = reconfigurable();
    for _ in 0..rounds(1, 4) {
        let id = loaded.follower();
        let line = {
            let member = loaded.group.member(id);
            format!("{};{}", member.server_value(), member.address())
        };
        reconfig(&loaded.group, &format!("reconfig -remove {id}"), &|text| {
            !text.contains(&format!("server.{id}="))
        });
        loaded.progress();
        reconfig(&loaded.group, &format!("reconfig -add server.{id}={line}"), &|text| {
            text.contains(&format!("server.{id}="))
        });
        loaded.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
        loaded.progress();
    }
    loaded.finish(0);
}

/// Runs a command of the shell as an administrator until the configuration is as wanted.
pub(super) fn reconfig(group: &Group, command: &str, wanted: &dyn Fn(&str) -> bool) {
    let deadline = Instant::now() + super::SETTLE;
    let mut said = String::new();
    while Instant::now() < deadline {
        said = shell(group, &format!("addauth digest super:admin\n{command}\n"));
        let config = shell(group, "config\n");
        if wanted(&config) && config.contains("server.") {
            return;
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    panic!("{command} has no effect: {said}\n{}", group.logs());
}

fn shell(group: &Group, lines: &str) -> String {
    let site = &group.site;
    let input = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(input.path(), lines).expect("written");
    let keytab = site.client_keytab().expect("clients log in");
    let (servers, user) = (group.addresses().join(","), format!("{USER}@{REALM}"));
    let keytab = keytab.display().to_string();
    let words = ["shell", "-server", &servers, "--keytab", &keytab, "--principal", &user];
    let mut command = ox::command(&words);
    command.envs(site.env());
    let input: &Path = input.path();
    process::run(command, Some(input), Duration::from_secs(60)).map_or_else(|why| why, |(_, said)| said)
}

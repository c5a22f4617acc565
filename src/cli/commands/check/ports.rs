//! The part of `oxkeeper check` that finds ports which the server would fail to bind.
//!
//! Operators also check a configuration while its server is running, or while the ZooKeeper that it replaces
//! is running. Ports are expected to be in use in those cases, so nothing is reported.

use std::time::Duration;

use super::readiness::is_zookeeper_running;
use crate::client::four_letter_word;
use crate::config::report::{KeyReport, KeyVerdict};
use crate::config::{ConfigLocation, LoadedConfig, Settings};
use crate::server::lifecycle::ports::{is_running, unavailable};

/// How long to wait for the process on the client port to answer `srvr`.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Reports an error for each port that another program is using, or whose address does not belong to this
/// machine.
pub(crate) fn check(loaded: &mut LoadedConfig) {
    let Some(settings) = &loaded.settings else { return };
    let failures = unavailable(settings);
    if failures.is_empty()
        || is_running(settings)
        || zookeeper_answers(settings)
        || is_zookeeper_running(settings)
    {
        return;
    }
    for (key, why) in failures {
        let is_used =
            |line: &&mut KeyReport| line.key == key && !matches!(line.verdict, KeyVerdict::Overridden { .. });
        let line = loaded.keys.iter_mut().find(is_used);
        let location = line.map_or_else(|| ConfigLocation::whole("start"), mark_invalid);
        loaded.findings.error(&location, &key, why, "");
        loaded.settings = None;
    }
}

/// Marks a configuration line as invalid and returns its location.
fn mark_invalid(line: &mut KeyReport) -> ConfigLocation {
    line.verdict = KeyVerdict::Wrong { why: "see below".to_owned() };
    ConfigLocation { source: line.source.clone(), line: line.line }
}

/// Returns whether a ZooKeeper server answers on the client port. A reply also counts if it only says that
/// `srvr` is not in the whitelist or that the server is not serving requests.
fn zookeeper_answers(settings: &Settings) -> bool {
    let client = &settings.client;
    let host = client.client_port_address.as_deref().unwrap_or("127.0.0.1");
    let answer = client.client_port.and_then(|port| four_letter_word(host, port, "srvr", PROBE_TIMEOUT).ok());
    let is_zookeeper = |text: String| {
        ["Zookeeper version", "ZooKeeper instance", "whitelist"].iter().any(|words| text.contains(words))
    };
    answer.is_some_and(is_zookeeper)
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    use super::*;
    use crate::config::{LoadRequest, load};
    use crate::host::configuration::OnDisk;
    use crate::os::disk::RealDisk;
    use crate::storage::Dirs;
    use crate::storage::recover::lock_dirs;

    /// Runs the check while a listener holds the client port and replies with `answer`.
    fn checked(answer: &'static [u8]) -> LoadedConfig {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let home = tempfile::tempdir().unwrap();
        let zoo = home.path().join("zoo.cfg");
        std::fs::write(&zoo, format!("dataDir=/d\nclientPort={port}\nclientPortAddress=127.0.0.1\n"))
            .unwrap();
        let mut loaded = load(&LoadRequest::file(zoo), &OnDisk);
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            stream.read_exact(&mut [0; 4]).unwrap();
            stream.write_all(answer).unwrap();
        });
        check(&mut loaded);
        server.join().unwrap();
        loaded
    }

    #[test]
    fn a_port_used_by_another_program_is_reported_at_its_line() {
        let loaded = checked(b"220 mail.example\r\n");
        assert!(loaded.settings.is_none());
        let errors: Vec<String> = loaded.findings.errors().map(ToString::to_string).collect();
        assert!(errors.len() == 1 && errors[0].contains("zoo.cfg:2: clientPort: config: cannot listen on"));
    }

    #[test]
    fn a_port_used_by_a_running_zookeeper_is_not_an_error() {
        for answer in
            [&b"Zookeeper version: 3.9.5"[..], b"srvr is not executed because it is not in the whitelist.\n"]
        {
            assert!(checked(answer).settings.is_some());
        }
    }

    #[test]
    fn busy_quorum_ports_and_a_running_server_are_detected() {
        let home = tempfile::tempdir().unwrap();
        let taken = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [quorum, election] = taken.each_ref().map(|socket| socket.local_addr().unwrap().port());
        let text = format!(
            "dataDir={}\nclientPort=0\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\ninitLimit=5\n\
             syncLimit=2\nstandaloneEnabled=false\nserver.1=127.0.0.1:{quorum}:{election}\n",
            home.path().display()
        );
        let zoo_cfg = home.path().join("zoo.cfg");
        std::fs::write(&zoo_cfg, text).unwrap();
        std::fs::write(home.path().join("myid"), "1").unwrap();
        let settings = load(&LoadRequest::file(zoo_cfg), &OnDisk).settings.unwrap();
        let found = unavailable(&settings);
        assert!(found.len() == 2 && found.iter().all(|(key, _)| key == "server.1"), "{found:?}");
        assert!(found[0].1.contains(&election.to_string()) && found[1].1.contains(&quorum.to_string()));
        drop(taken);
        assert_eq!(unavailable(&settings), []);
        assert!(!is_running(&settings));
        let disk = RealDisk::new();
        lock_dirs(&disk, &Dirs::new(home.path(), home.path())).unwrap();
        assert!(is_running(&settings));
    }
}

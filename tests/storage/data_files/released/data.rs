//! Data directories, and the copies of replaced data in them.

use super::{Sample, assert_says};
use crate::data_files::backup::{read_tree, run, run_ok, spec};
use crate::data_files::files::state_of;
use crate::support::ox;
use oxkeeper::os::disk::RealDisk;
use oxkeeper_core::storage::{Dirs, session_secret};
use oxkeeper_core::types::session_secret::SecretStage;
use serde_json::Value;
use std::fs;
use std::path::Path;

/// Returns the clients' znodes in a directory, as `path=data`.
pub(super) fn znodes_in(data: impl AsRef<Path>) -> Vec<String> {
    let nodes = state_of(data.as_ref()).nodes.into_iter();
    nodes
        .filter(|(path, _)| path != "/" && !path.starts_with("/zookeeper"))
        .map(|(path, (data, ..))| format!("{path}={}", String::from_utf8(data.unwrap_or_default()).unwrap()))
        .collect()
}

#[test]
fn a_data_directory_is_served() {
    for sample in Sample::all("data") {
        let written = state_of(&sample.path);
        let server = ox::start(&spec(&sample.path).flag("-Dzookeeper.extendedTypesEnabled=true")).unwrap();
        let seen = read_tree(&server.address());
        let data_of = |path: &str| seen[path].0.as_deref();
        assert_eq!((data_of("/app/open"), data_of("/app/n30")), (Some(&b"y"[..]), Some(&b"value 30"[..])));
        assert!(!seen.contains_key("/app/n7"), "it was deleted");
        let others = written.nodes.keys().filter(|path| !path.starts_with("/zookeeper") && *path != "/");
        assert_eq!(seen.keys().filter(|path| *path != "/").collect::<Vec<_>>(), others.collect::<Vec<_>>());
    }
}

#[test]
fn an_interrupted_installation_of_a_snapshot_is_completed() {
    for sample in Sample::all("installing") {
        if sample.is_since("0.8.0") {
            run_ok(&["resolve", "--standalone", "--data-dir", sample.arg()]);
        }
        let server = ox::start(&spec(&sample.path)).unwrap();
        assert_eq!(read_tree(&server.address()).keys().collect::<Vec<_>>(), ["/", "/first", "/second"]);
        // Only the marks show that the snapshot has replaced this log.
        let log = "version-2/log.100000001";
        assert!(!sample.path.join(log).exists());
        let set_aside = fs::read(sample.path.join("before-snapshot-1").join(log)).unwrap();
        assert!(set_aside == fs::read(sample.original.join(log)).unwrap());
    }
}

#[test]
fn a_member_does_not_start_as_a_standalone_server() {
    for sample in Sample::all("exact").filter(|sample| sample.is_since("0.8.0")) {
        let refusal = ox::start(&spec(&sample.path)).err().expect("the server has started");
        assert_says(&refusal, &["lists no other voter"]);
    }
}

#[test]
fn session_secrets_have_their_keys_and_stages() {
    for (name, stage) in [("data", SecretStage::Held), ("member/logs", SecretStage::InUse)] {
        for sample in Sample::all(name).filter(|sample| sample.is_since("0.8.0")) {
            let dirs = Dirs::new(&sample.path, &sample.path);
            let secret = session_secret::load(&RealDisk::new(), &dirs).unwrap().unwrap();
            let key: String = secret.key.0.iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(secret.stage, stage);
            assert_says(
                &fs::read_to_string(sample.original.join("oxkeeper/session-secret")).unwrap(),
                &[&key],
            );
        }
    }
}

#[test]
fn copies_of_replaced_data_have_the_whole_tree() {
    for (name, znodes) in [
        ("before-snapshot-1", &["/first=1"][..]),
        ("last-copy-1", &["/first=1"]),
        ("before-promotion-1", &["/first=1", "/lost=2"]),
        ("conflict/before-resync-200000003", &["/first=1", "/lost=2"]),
    ] {
        for sample in Sample::all(name) {
            assert_eq!(znodes_in(&sample.path), znodes);
        }
    }
}

#[test]
fn a_conflict_shows_both_histories() {
    for sample in Sample::all("conflict").filter(|sample| sample.is_since("0.2.0")) {
        let (status, said) = run(&["resolve", "--data-dir", sample.arg()]);
        assert_eq!(status, 1, "{said}");
        assert_says(
            &said,
            &[
                "refuses the leader server.",
                "local (this member): epoch 2, last zxid 0x200000003, ensemble id ",
                "): epoch 3, last zxid 0x300000003, ensemble id ",
            ],
        );
        let spans = said.lines().filter(|line| line.contains("written by a leader"));
        let spans: Vec<_> =
            spans.map(|line| (line.trim().split(':').next().unwrap(), line.ends_with("only here"))).collect();
        // In one sample, the first leader logged an empty transaction before it stopped.
        let last = if sample.original.join("version-2/log.100000004").exists() { 4 } else { 3 };
        let shared = format!("0x100000001 to 0x10000000{last}");
        let shared = (shared.as_str(), false);
        assert_eq!(
            spans,
            [shared, ("0x200000001 to 0x200000003", true), shared, ("0x300000001 to 0x300000003", true)]
        );
    }
}

#[test]
fn the_witness_of_a_log_directory_reveals_its_loss() {
    for sample in Sample::all("member/data") {
        let empty = sample.scratch("logs");
        fs::create_dir(&empty).unwrap();
        let is_loss_reported = || {
            let (_, said) = run(&["resolve", "--data-dir", sample.arg(), "--data-log-dir", &empty]);
            said.contains("were written by a server that also had transaction logs")
        };
        // Later witnesses name the inode of their directory, and say nothing about this copy. The server compares
        // inodes only on file systems that keep them stable.
        if sample.is_since("0.3.0") && has_stable_inodes(&sample.path) {
            assert!(!is_loss_reported());
        } else {
            assert!(is_loss_reported());
        }
    }
}

fn has_stable_inodes(path: &Path) -> bool {
    use oxkeeper_core::disk::Disk as _;
    RealDisk::new().identity(path).is_some()
}

#[test]
fn the_journal_names_the_clients_and_the_ends_of_their_sessions() {
    for sample in Sample::all("journal") {
        for (path, reason, details) in [
            ("/closed", "closed", &["closed by its client"][..]),
            (
                "/expired",
                "connection_lost",
                &["timeout 3000 ms", "connection closed at 20", "last heard at 20"],
            ),
        ] {
            let report = run_ok(&["history", "--data-dir", sample.arg(), path, "--json"]);
            let report: Value = serde_json::from_str(&report).unwrap();
            let session = &report["sessions"][0];
            assert_eq!(session["reason"], reason, "{report:#}");
            assert!(session["address"].as_str().unwrap().starts_with("127.0.0.1:"), "{report:#}");
            assert_says(session["detail"].as_str().unwrap(), details);
        }
    }
}

#[test]
fn a_claim_marks_a_garbled_directory() {
    for sample in Sample::all("garbled") {
        let garbled = sample.home.path().join("??????");
        fs::rename(&sample.path, &garbled).unwrap();
        // The witness would mark the directory too.
        fs::remove_file(garbled.join("version-2/oxkeeper.has-log-dir")).unwrap();
        let settings = format!(
            "dataDir={}\ndataLogDir={}\nclientPort=2181\n",
            sample.scratch("数据"),
            sample.scratch("logs")
        );
        let config = sample.home.write("zoo.cfg", &settings);
        let check = || run(&["check", config.to_str().unwrap()]).1;
        assert_says(&check(), &["??????, so the data there is used"]);
        fs::remove_file(garbled.join("oxkeeper.claim")).unwrap();
        assert_says(&check(), &["??????, which holds data that may be another server's"]);
    }
}

//! Tests the steps of undoing a mistake on a running server: finding the transaction in the audit log,
//! choosing a restore point, and restoring a subtree such as a queue.

use crate::data_files::backup::{path_str, read_tree, run, run_ok, spec};
use crate::support::dirs::Dir;
use crate::support::{Server, ox};
use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper_core::types::java::rfc3339;
use oxkeeper_core::types::{Acl, CreateMode, Id, perms};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// A server with an audit log, a client session, and a directory for backups.
struct Fixture {
    zk: Blocking,
    server: Server,
    home: Dir,
}

impl Fixture {
    fn start(layout: &str) -> Fixture {
        let home = Dir::new("recovery");
        let spec = spec(&home.path().join("data"))
            .cfg("audit.enable=true")
            .cfg(&format!("audit.layout={layout}"))
            .cfg(&format!("audit.file={}", home.path().join("audit.log").display()));
        let server = ox::start(&spec).unwrap();
        let zk = Blocking::connect(ClientConfig::new(&server.address()).unwrap()).unwrap().0;
        Fixture { zk, server, home }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn create(&self, path: &str, mode: CreateMode) {
        self.zk.wait(self.zk.client().create(path, Some(b"old"), &[Acl::open()], mode)).unwrap();
    }

    fn set(&self, path: &str, data: &[u8]) {
        self.zk.wait(self.zk.client().set(path, Some(data), -1)).unwrap();
    }

    fn delete(&self, path: &str) {
        self.zk.wait(self.zk.client().delete(path, -1)).unwrap();
    }

    fn data(&self, path: &str) -> Option<Vec<u8>> {
        read_tree(&self.server.address()).remove(path).and_then(|(data, _, _)| data)
    }

    /// Creates a queue that has used `count` sequence numbers and still contains its last `kept` items.
    fn queue(&self, path: &str, count: u32, kept: u32) {
        self.create(path, CreateMode::Persistent);
        (0..count).for_each(|_| self.create(&format!("{path}/item-"), CreateMode::PersistentSequential));
        (0..count - kept).for_each(|n| self.delete(&format!("{path}/item-{n:010}")));
    }

    /// Adds an item to a queue and returns the names of all its items.
    fn enqueue(&self, path: &str) -> Vec<String> {
        self.create(&format!("{path}/item-"), CreateMode::PersistentSequential);
        let prefix = format!("{path}/");
        let all = read_tree(&self.server.address());
        all.keys().filter_map(|child| child.strip_prefix(&prefix).map(str::to_owned)).collect()
    }

    fn back_up(&self) {
        run_ok(&[
            "backup",
            "--data-dir",
            path_str(&self.path("data")),
            "--to",
            path_str(&self.path("backup")),
        ]);
    }

    fn restore(&self, more: &[&str]) -> (i32, String) {
        run(&[
            &["restore", "--from", path_str(&self.path("backup")), "--server", &self.server.address()],
            more,
        ]
        .concat())
    }

    /// Waits until the audit log contains a successful delete of `znode`, and returns the output of
    /// `audit znode`.
    fn audit_after_delete(&self, znode: &str, more: &[&str]) -> String {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let said =
                run_ok(&[&["audit", "znode", znode, path_str(&self.path("audit.log"))], more].concat());
            if said.lines().any(|line| line.contains("\tdelete") && line.contains("\tsuccess\t")) {
                return said;
            }
            assert!(Instant::now() < deadline, "{said}");
        }
    }
}

/// Returns a timestamp that is later than everything before the call and earlier than everything after it.
fn separating_timestamp() -> String {
    std::thread::sleep(Duration::from_millis(5));
    let now = rfc3339(oxkeeper::os::clock::wall_ms());
    std::thread::sleep(Duration::from_millis(5));
    now
}

#[test]
fn a_time_after_the_backup_is_refused_until_the_backup_is_brought_up_to_date() {
    let scene = Fixture::start("java");
    scene.create("/app", CreateMode::Persistent);
    let idle = separating_timestamp();
    scene.back_up();
    scene.set("/app", b"new");
    let at = separating_timestamp();
    scene.delete("/app");

    let (code, said) = scene.restore(&["--subtree", "/app", "--at", &at]);
    assert!(
        code == 1 && said.contains("after the end of the backup") && said.contains("oxkeeper backup"),
        "{said}"
    );
    assert_eq!(scene.data("/app"), None);
    let (code, said) = scene.restore(&["--subtree", "/app", "--at", &idle, "--dry-run"]);
    assert!(code == 0 && said.contains("has no transaction after the requested time"), "{said}");

    scene.back_up();
    let (code, said) = scene.restore(&["--subtree", "/app", "--at", &at]);
    assert!(code == 0 && !said.contains("note"), "{said}");
    assert_eq!(scene.data("/app"), Some(b"new".to_vec()));
}

#[test]
fn a_restored_queue_continues_with_its_next_sequence_number() {
    let scene = Fixture::start("java");
    scene.create("/app", CreateMode::Persistent);
    scene.queue("/app/busy", 12, 1);
    scene.queue("/app/drained", 3, 0);
    scene.back_up();
    let restore = |more: &[&str]| scene.restore(&[&["--subtree", "/app", "--to", "/copy"], more].concat());

    let (code, said) = restore(&["--dry-run"]);
    assert!(code == 0 && said.contains("advance the sequence counter of /copy/busy to 12"), "{said}");
    let (code, said) = restore(&["--sequence-steps", "10"]);
    assert!(code == 1 && said.contains("/copy/busy to 12: this needs 11 steps"), "{said}");
    let (code, said) = restore(&[]);
    assert!(code == 0 && said.contains("sequence counters advanced: 1"), "{said}");
    let (code, said) = restore(&[]);
    assert!(code == 0 && !said.contains("sequence"), "a second run changes nothing: {said}");

    assert_eq!(scene.enqueue("/copy/busy"), ["item-0000000011", "item-0000000012"]);
    assert_eq!(scene.enqueue("/copy/drained"), ["item-0000000003"]);
}

#[test]
fn a_counter_that_cannot_be_advanced_is_reported() {
    let scene = Fixture::start("java");
    scene.queue("/queue", 3, 1);
    let without_delete = [Acl { perms: perms::CREATE | perms::READ, id: Id::new("world", "anyone") }];
    scene.zk.wait(scene.zk.client().set_acl("/queue", &without_delete, -1)).unwrap();
    scene.back_up();
    let (code, said) = scene.restore(&["--subtree", "/queue", "--to", "/copy"]);
    assert!(code == 1 && said.contains("error: cannot advance the sequence counter of /copy to 3"), "{said}");
    assert_eq!(scene.data("/copy/item-0000000002"), Some(b"old".to_vec()));
}

#[test]
fn the_times_and_zxids_of_audit_znode_are_points_for_restore() {
    for layout in ["java", "mrs", "json"] {
        let scene = Fixture::start(layout);
        // An archive begins with the newest snapshot, which must be older than the points to restore.
        scene.back_up();
        scene.create("/app", CreateMode::Persistent);
        scene.set("/app", b"new");
        scene.delete("/app");
        let said = scene.audit_after_delete("/app", &["--data-dir", path_str(&scene.path("data"))]);
        let rows: Vec<Vec<&str>> = said.lines().map(|line| line.split('\t').collect()).collect();
        let with_zxid: Vec<_> = rows.iter().filter(|row| row[5] != "-").collect();
        let operations: Vec<_> = with_zxid.iter().map(|row| row[3]).collect();
        assert_eq!(operations, ["delete", "setData", "create"], "{layout}: {said}");

        separating_timestamp();
        scene.back_up();
        for row in &rows {
            let (_, said) = scene.restore(&["--subtree", "/", "--at", row[0], "--dry-run"]);
            assert!(said.contains("restore point: 0x"), "{layout}: {said}");
        }
        let (code, said) = scene.restore(&["--subtree", "/app", "--before", with_zxid[0][5]]);
        assert_eq!((code, scene.data("/app")), (0, Some(b"new".to_vec())), "{layout}: {said}");
    }
}

#[test]
fn audit_znode_explains_an_empty_result_and_merges_the_files_of_members() {
    let [connected, other] = ["java"; 2].map(Fixture::start);
    for (scene, znode) in [(&connected, "/app"), (&other, "/other")] {
        scene.create(znode, CreateMode::Persistent);
        scene.delete(znode);
        scene.audit_after_delete(znode, &[]);
    }
    let files = [other.path("audit.log"), connected.path("audit.log")];
    let said = run_ok(&["audit", "znode", "/app", path_str(&files[0])]);
    assert!(
        said.contains("only by the member that the client was connected to") && said.contains("--config"),
        "{said}"
    );
    let said = run_ok(&["audit", "znode", "/app", path_str(&files[0]), path_str(&files[1])]);
    let operations: Vec<_> = said.lines().filter_map(|line| line.split('\t').nth(3)).collect();
    assert_eq!(operations, ["delete", "create"], "{said}");
}

#[test]
fn a_standalone_server_reports_its_older_snapshot_unless_it_was_accepted() {
    start_without_logs(false);
    start_without_logs(true);
}

fn start_without_logs(is_accepted: bool) {
    let home = Dir::new("older");
    let [data, log] = ["data", "log"].map(|name| home.path().join(name));
    let spec = spec(&data).cfg(&format!("dataLogDir={}", log.display()));
    let mut server = ox::start(&spec).unwrap();
    let zk = Blocking::connect(ClientConfig::new(&server.address()).unwrap()).unwrap().0;
    zk.wait(zk.client().create("/given-up", None, &[Acl::open()], CreateMode::Persistent)).unwrap();
    zk.close();
    server.stop();
    std::fs::remove_dir_all(log.join("version-2")).unwrap();

    if is_accepted {
        let said = run_ok(&["restore", "--accept-older", "--config", path_str(server.config())]);
        assert!(said.contains("accepted the state at 0x0") && !said.contains("epoch"), "{said}");
    }
    let server = ox::start(&spec).unwrap();
    assert_eq!(server.ask("hlth").contains("history_incomplete"), !is_accepted, "{}", server.log());
    assert!(!read_tree(&server.address()).contains_key("/given-up"));
}

/// Runs `restore --json`, checks its exit status, and parses all of its standard output.
fn restore_as_json(args: &[&str], more: &[&str], code: i32) -> serde_json::Value {
    let output = ox::command(&["restore", "--json"]).args(args).args(more).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    let report: serde_json::Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{e}: {output:?}"));
    assert_eq!(report["complete"], code == 0, "{report}");
    report
}

#[test]
fn every_mode_of_restore_prints_one_json_document() {
    let scene = Fixture::start("java");
    scene.queue("/app", 3, 1);
    let idle = separating_timestamp();
    scene.back_up();
    scene.set("/app", b"new");
    let backup = scene.path("backup");
    let server = scene.server.address();

    let subtree = ["--from", path_str(&backup), "--server", &server, "--subtree", "/app"];
    let plan = restore_as_json(&subtree, &["--to", "/copy", "--at", &idle, "--dry-run"], 0);
    assert!(plan["applied"] == false && plan["znodes"]["created"] == 2, "{plan}");
    assert!(plan["warnings"].to_string().contains("has no transaction after"), "{plan}");
    let partial = restore_as_json(&subtree, &[], 1);
    assert_eq!(partial["znodes"]["conflicts"], 1);
    assert!(partial["warnings"].to_string().contains("--overwrite"), "{partial}");

    let restored = scene.path("restored");
    let directory = ["--data-dir", path_str(&restored)];
    let whole = restore_as_json(&directory, &["--from", path_str(&backup), "--myid", "3"], 0);
    assert!(whole["applied"] == true && whole["myid"] == 3, "{whole}");
    let forced = restore_as_json(&directory, &["--from", path_str(&backup), "--force"], 0);
    assert!(PathBuf::from(forced["moved_to"].as_str().unwrap()).is_dir(), "{forced}");
    let intact = restore_as_json(&directory, &["--accept-older"], 0);
    assert!(intact["applied"] == false && intact["older"] == false, "{intact}");
}

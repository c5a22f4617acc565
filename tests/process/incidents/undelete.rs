//! Tests `oxkeeper undelete`, and `restore` from the files of a running server.

use crate::support::process::{self, Process};
use crate::support::server::Spec;
use crate::support::{Server, ox};
use oxkeeper::client::{Blocking, ClientConfig, MultiOperation};
use oxkeeper_core::types::{Acl, CreateMode, Id, perms};
use serde_json::Value;
use std::ops::Range;
use std::process::Command;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(120);

/// A server that takes snapshots often, and the session of an application that owns `/app`.
struct Site {
    app: Blocking,
    server: Server,
}

fn connect(server: &Server) -> Blocking {
    Blocking::connect(ClientConfig::new(&server.address()).unwrap()).unwrap().0
}

fn item(number: u32) -> String {
    format!("/app/item-{number:010}")
}

impl Site {
    fn with_items(count: u32) -> Site {
        let spec = Spec::new()
            .flag("-Dzookeeper.snapCount=100")
            .flag("-Dzookeeper.preAllocSize=64")
            .flag("-Dzookeeper.DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=");
        let server = ox::start(&spec).unwrap();
        let site = Site { app: connect(&server), server };
        site.create("/app", CreateMode::Persistent);
        for _ in 0..count {
            site.create("/app/item-", CreateMode::PersistentSequential);
        }
        site
    }

    fn create(&self, path: &str, mode: CreateMode) -> String {
        self.app.wait(self.app.client().create(path, Some(b"old"), &[Acl::open()], mode)).unwrap()
    }

    fn set(&self, path: &str) {
        self.app.wait(self.app.client().set(path, Some(b"new"), -1)).unwrap();
    }

    fn data(&self, path: &str) -> Vec<u8> {
        self.app.wait(self.app.client().get(path, false)).unwrap().0.unwrap().to_vec()
    }

    fn children(&self, path: &str) -> Option<i32> {
        self.app.wait(self.app.client().exists(path, false)).unwrap().map(|stat| stat.num_children)
    }

    fn version(&self, path: &str) -> i32 {
        self.app.wait(self.app.client().exists(path, false)).unwrap().unwrap().version
    }

    /// Deletes items in one batch, and returns the session that did it.
    fn delete_batch(&self, numbers: Range<u32>) -> Blocking {
        let operator = connect(&self.server);
        let batch: Vec<_> = numbers.map(|number| MultiOperation::Delete(item(number), -1)).collect();
        operator.wait(operator.client().multi(&batch)).unwrap();
        operator
    }

    /// Deletes items as a `deleteall` does that fails after its first batch.
    fn delete_items(&self, numbers: Range<u32>) {
        let operator = self.delete_batch(numbers);
        let missing = MultiOperation::Delete("/app/missing".to_owned(), -1);
        operator.wait(operator.client().multi(&[missing])).unwrap_err();
        operator.close();
    }

    fn delete_all(&self, batch: u32) {
        self.run(&format!("shell -server SERVER deleteall /app -b {batch}"), 0);
        assert_eq!(self.children("/app"), None);
    }

    fn command(&self, line: &str) -> Command {
        let mut command = ox::command(&[]);
        for word in line.split_whitespace() {
            match word {
                "SERVER" => command.arg(self.server.address()),
                "DATA" => command.arg(self.server.data_dir()),
                "SCRATCH" => command.arg(self.server.home().join("scratch")),
                _ => command.arg(word),
            };
        }
        command
    }

    fn run(&self, line: &str, expected: i32) -> String {
        let (status, output) = process::run(self.command(line), None, PATIENCE).unwrap();
        assert_eq!(status.code(), Some(expected), "{line}: {output}");
        output
    }

    fn undelete(&self, options: &str, expected: i32) -> String {
        self.run(&format!("undelete /app --data-dir DATA --server SERVER {options}"), expected)
    }

    fn plan(&self) -> Value {
        let output = self.undelete("--json", 0);
        serde_json::from_str(output.lines().find(|line| line.starts_with('{')).unwrap()).unwrap()
    }
}

#[test]
fn a_retried_deleteall_is_undone_and_the_applications_own_changes_are_kept() {
    let site = Site::with_items(150);
    site.create("/app/lock", CreateMode::Ephemeral);
    site.app.wait(site.app.client().delete(&item(0), -1)).unwrap();
    site.delete_items(140..150);
    site.set(&item(1));
    site.create("/app/late", CreateMode::Container);
    site.create("/app/late/child", CreateMode::Persistent);
    site.delete_all(0);

    let plan = site.plan();
    assert_eq!(plan["znodes"]["created"], 152, "{plan}");
    assert_eq!(plan["ephemerals_skipped"], 1, "{plan}");
    assert_eq!(site.children("/app"), None);
    site.undelete("--apply", 0);
    assert_eq!(site.children("/app"), Some(150));
    assert_eq!(site.children(&item(0)), None);
    assert_eq!(site.data(&item(1)), b"new");
    assert_eq!(site.data("/app/late/child"), b"old");
    assert!(site.undelete("--apply", 0).contains("znodes created: 0"));
    assert_eq!(site.create("/app/item-", CreateMode::PersistentSequential), item(152));
}

#[test]
fn an_unfinished_deleteall_is_undone() {
    let site = Site::with_items(9);
    assert!(site.undelete("--apply", 1).contains("found no deletion"));
    site.delete_items(4..9);
    site.set("/app");
    site.undelete("--apply --overwrite", 0);
    assert_eq!(site.children("/app"), Some(9));
    assert_eq!(site.data("/app"), b"new");
}

#[test]
fn a_recreated_root_is_replaced_only_on_request() {
    let site = Site::with_items(9);
    site.delete_all(4);
    site.create("/app", CreateMode::Persistent);
    site.set("/app");
    assert!(site.undelete("--apply", 1).contains("differs /app"));
    assert_eq!(site.children("/app"), Some(9));
    assert_eq!(site.data("/app"), b"new");
    site.undelete("--apply --overwrite", 0);
    assert_eq!(site.data("/app"), b"old");
}

#[test]
fn deleting_the_recreated_root_does_not_hide_the_accident() {
    let site = Site::with_items(9);
    site.delete_all(4);
    let plan = site.plan();
    let accident = plan["deletions"][0]["first_zxid"].as_str().unwrap();
    site.create("/app", CreateMode::Persistent);
    site.delete_all(4);
    assert!(site.undelete("--apply", 1).contains(&format!("{accident} at ")));
    assert_eq!(site.children("/app"), None);
    site.undelete(&format!("--apply --deletion {accident}"), 0);
    assert_eq!(site.children("/app"), Some(9));
}

#[test]
fn a_killed_undelete_is_finished_by_the_next_run() {
    let site = Site::with_items(120);
    site.delete_all(50);
    let slow = site.command("undelete /app --data-dir DATA --server SERVER --apply --rate 2");
    let mut first = Process::start(slow, &site.server.home().join("undelete.log")).unwrap();
    let deadline = Instant::now() + PATIENCE;
    while site.children("/app") < Some(1) {
        assert!(Instant::now() < deadline, "{}", first.log());
        std::thread::sleep(Duration::from_millis(10));
    }
    first.kill();
    assert!(site.children("/app") < Some(120));
    site.undelete("--apply", 0);
    assert!((0..120).all(|number| site.data(&item(number)) == b"old"));
}

#[test]
fn an_acl_that_denies_creates_needs_the_super_user() {
    let site = Site::with_items(110);
    let acl = [Acl { perms: perms::READ | perms::DELETE, id: Id::new("world", "anyone") }];
    site.app.wait(site.app.client().set_acl("/app", &acl, -1)).unwrap();
    site.delete_all(50);
    let output = site.undelete("--apply", 1);
    assert!(output.contains("refused 100 znodes") && output.contains("super user"), "{output}");
    std::fs::write(site.server.home().join("scratch"), "digest:super:test").unwrap();
    site.undelete("--apply --auth-file SCRATCH", 0);
    assert_eq!(site.children("/app"), Some(110));
    assert_eq!(site.app.wait(site.app.client().get_acl("/app")).unwrap().0, acl);
}

#[test]
fn restore_reads_a_data_directory_and_warns_inside_a_deletion() {
    let site = Site::with_items(9);
    site.delete_all(4);
    let plan = site.plan();
    let [first, last] = ["first_zxid", "last_zxid"].map(|key| plan["deletions"][0][key].as_str().unwrap());
    for target in ["--subtree /app --server SERVER", "--data-dir SCRATCH"] {
        let output = site.run(&format!("restore --from DATA {target} --before {last} --dry-run"), 0);
        assert!(output.contains("warning") && output.contains(&format!("--before {first}")), "{output}");
        let output = site.run(&format!("restore --from DATA {target} --before {first}"), 0);
        assert!(!output.contains("warning"), "{output}");
    }
    assert_eq!(site.children("/app"), Some(9));
    site.run("fsck SCRATCH", 0);
    assert!(
        site.run("restore --from DATA --data-dir SCRATCH --force --server SERVER", 0)
            .contains("has no effect")
    );
    site.run("restore --from DATA --force --server SERVER", 2);
    for ignored in ["--overwrite", "--to /copy", "--rate 5"] {
        site.run(&format!("restore --from DATA --data-dir SCRATCH --force {ignored}"), 2);
    }
}

#[test]
fn a_backup_without_its_manifest_is_not_taken_for_a_data_directory() {
    let site = Site::with_items(3);
    site.delete_all(2);
    site.run("backup --data-dir DATA --all --to SCRATCH", 0);
    site.run("undelete /app --from SCRATCH --server SERVER", 0);
    std::fs::remove_file(site.server.home().join("scratch/manifest.json")).unwrap();
    site.run("undelete /app --from SCRATCH --server SERVER", 1);
}

#[test]
fn a_create_by_the_deleting_session_does_not_hide_its_earlier_deletes() {
    let site = Site::with_items(12);
    let delete = |path: &str| site.app.wait(site.app.client().delete(path, -1)).unwrap();
    (0..12).for_each(|number| delete(&item(number)));
    delete(&site.create("/app/late", CreateMode::Persistent));
    delete("/app");
    assert!(site.undelete("--apply", 1).contains("deleted 12 znodes"));
}

#[test]
fn a_small_first_attempt_makes_the_result_incomplete() {
    let site = Site::with_items(9);
    let operator = connect(&site.server);
    (0..3).for_each(|number| operator.wait(operator.client().delete(&item(number), -1)).unwrap());
    operator.close();
    site.delete_all(4);
    let output = site.undelete("--apply", 1);
    assert_eq!(site.children("/app"), Some(6));
    let (_, listed) = output.split_once("--deletion ZXID,ZXID:").expect(&output);
    let fragment = listed.split_whitespace().next().unwrap();
    site.undelete(&format!("--apply --deletion {fragment}"), 0);
    assert_eq!(site.children("/app"), Some(9));
}

#[test]
fn a_znode_that_was_deleted_twice_with_different_data_is_reported() {
    let site = Site::with_items(9);
    site.delete_items(0..3);
    site.undelete("--apply", 0);
    site.set(&item(1));
    site.delete_all(50);
    let output = site.undelete("--apply", 1);
    assert!(output.contains("1 znode deleted more than once"), "{output}");
    let (_, rest) = output.split_once("deleted again at ").expect(&output);
    let later = rest.split_whitespace().next().unwrap();
    site.undelete(&format!("--apply --overwrite --deletion {later}"), 0);
    assert_eq!(site.data(&item(1)), b"new");
}

#[test]
fn files_that_end_inside_the_deletion_make_the_result_incomplete() {
    let site = Site::with_items(9);
    site.delete_items(0..3);
    site.run("backup --data-dir DATA --all --to SCRATCH", 0);
    let line = "undelete /app --from SCRATCH --server SERVER";
    site.create("/app/late", CreateMode::Persistent);
    site.run(line, 0);
    site.delete_items(3..9);
    assert!(site.run(&format!("{line} --apply"), 1).contains("may have continued"));
    site.undelete("--apply", 0);
    assert_eq!(site.children("/app"), Some(10));
}

#[test]
fn restore_does_not_need_to_read_the_parent() {
    let site = Site::with_items(3);
    site.create("/inbox", CreateMode::Persistent);
    site.run("shell -server SERVER setAcl /inbox world:anyone:c", 0);
    site.run("restore --from DATA --subtree /app --to /inbox/app --server SERVER", 0);
    assert_eq!(site.children("/inbox/app"), Some(3));
}

#[test]
fn an_earlier_cleanup_is_undone_only_on_request() {
    let site = Site::with_items(9);
    site.delete_batch(0..7).close();
    site.delete_all(4);
    let output = site.undelete("--apply", 1);
    assert_eq!(site.children("/app"), Some(2), "{output}");
    let (_, listed) = output.split_once("--deletion ZXID,ZXID:").expect(&output);
    site.undelete(&format!("--apply --deletion {}", listed.split_whitespace().next().unwrap()), 0);
    assert_eq!(site.children("/app"), Some(9));
}

#[test]
fn an_earlier_cleanup_is_not_mistaken_for_a_later_single_delete() {
    let site = Site::with_items(9);
    site.delete_batch(0..5).close();
    site.run(&format!("shell -server SERVER delete {}", item(8)), 0);
    assert!(site.undelete("--apply", 1).contains("which of these deletions"));
    assert_eq!(site.children("/app"), Some(3));
}

#[test]
fn versions_are_restored_within_the_limit_and_the_others_are_reported() {
    let site = Site::with_items(3);
    let write = |number: u32, data: &[u8], times: usize| {
        let set = MultiOperation::Set(item(number), Some(data.to_vec().into()), -1);
        site.app.wait(site.app.client().multi(&vec![set; times])).unwrap();
    };
    write(0, b"once", 1);
    write(1, b"often", 450);
    write(2, b"", 2);
    let large = vec![7; 1_000_000];
    write(2, &large, 1);
    site.delete_all(4);
    assert_eq!(site.plan()["versions"]["raised"], 3);
    let versions = || [0, 1, 2].map(|number| site.version(&item(number)));

    assert!(site.undelete("--apply --version-steps 0", 0).contains("versions that went back: 3"));
    let output = site.undelete("--apply --version-steps 448", 1);
    assert!(output.contains(&format!("{} goes back from 450 to 0", item(1))), "{output}");
    assert_eq!(versions(), [1, 0, 0]);
    for _ in 0..2 {
        site.undelete("--apply", 0);
        assert_eq!(versions(), [1, 450, 3]);
    }
    assert!([0, 1, 2].map(|number| site.data(&item(number))) == [b"once".to_vec(), b"often".to_vec(), large]);

    site.run("restore --from DATA --subtree /app --to /copy --server SERVER", 0);
    assert_eq!(site.version(&item(1).replace("/app", "/copy")), 450);
}

#[test]
fn a_high_sequence_counter_needs_few_transactions() {
    let site = Site::with_items(0);
    let acl = vec![Acl::open()];
    let create =
        MultiOperation::Create { path: item(0), data: None, acl, options: CreateMode::Persistent.into() };
    let steps = vec![[create, MultiOperation::Delete(item(0), -1)]; 2000].concat();
    site.app.wait(site.app.client().multi(&steps)).unwrap();
    site.delete_all(4);
    site.undelete("--apply", 0);
    let stat = site.app.wait(site.app.client().exists("/app", false)).unwrap().unwrap();
    assert!(stat.pzxid - stat.czxid <= 20, "{stat:?}");
    assert_eq!(site.create("/app/item-", CreateMode::PersistentSequential), item(2000));
}

//! Tests `oxkeeper prune`, and the other tools on a parent whose list of children exceeds `jute.maxbuffer`.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use bytes::Bytes;
use oxkeeper::client::{Blocking, ClientConfig, MultiOperation};
use oxkeeper_cli::ensemble::walking::{Walk, WalkOptions};
use oxkeeper_core::types::{Acl, CreateMode, Id, perms};
use rustix::process::Signal;

use crate::support::dirs::Dir;
use crate::support::process::{self, Process};
use crate::support::wait::retry;
use crate::support::{Server, Spec, ox};

const LIMIT: Duration = Duration::from_secs(120);
const APPLY: &str = "prune /p --older-than 0s --apply --undo undo";
const RESTORE: &str = "prune /p --restore undo --apply";

struct Site {
    zk: Blocking,
    server: Server,
    dir: Dir,
}

fn acl(perms: i32) -> Vec<Acl> {
    vec![Acl { perms, id: Id::new("world", "anyone") }]
}

impl Site {
    fn start(paths: &[&str]) -> Site {
        Site::with(&Spec::new(), paths)
    }

    fn with(spec: &Spec, paths: &[&str]) -> Site {
        let server = ox::start(spec).unwrap();
        let zk = Blocking::connect(ClientConfig::new(&server.address()).unwrap()).unwrap().0;
        let site = Site { zk, server, dir: Dir::new("prune") };
        site.create(paths.iter().map(|path| (*path).to_owned()));
        site
    }

    fn create(&self, paths: impl Iterator<Item = String>) {
        let create = |path: String| MultiOperation::Create {
            data: Some(path.clone().into()),
            path,
            acl: acl(perms::ALL),
            options: CreateMode::Persistent.into(),
        };
        for batch in paths.map(create).collect::<Vec<_>>().chunks(100) {
            self.zk.wait(self.zk.client().multi(batch)).unwrap();
        }
    }

    fn command(&self, line: &str) -> Command {
        // A change in the current millisecond would count as recent.
        sleep(Duration::from_millis(2));
        let (name, rest) = line.split_once(' ').unwrap();
        let mut command = ox::command(&[name, "--server", &self.server.address()]);
        command.args(rest.split(' ')).current_dir(self.dir.path());
        command
    }

    fn run(&self, line: &str, code: i32) -> String {
        let (status, output) = process::run(self.command(line), None, LIMIT).unwrap();
        assert_eq!(status.code(), Some(code), "{line}: {output}");
        output
    }

    /// Starts to prune, and pauses the command once `path` is gone.
    fn pause_after(&self, path: &str) -> Process {
        let command = self.command(&format!("{APPLY} --rate 100"));
        let mut process = Process::start(command, &self.dir.path().join("log")).unwrap();
        let is_gone = (0..12_000).any(|_| {
            sleep(Duration::from_millis(5));
            self.zk.wait(self.zk.client().exists(path, false)).unwrap().is_none()
        });
        assert!(is_gone, "{}", process.log());
        process.signal(Signal::STOP);
        process
    }

    fn tree(&self) -> Vec<(String, Option<Bytes>, Vec<Acl>)> {
        let mut walk = Walk::new(&self.zk, "/p", WalkOptions { data: true });
        std::iter::from_fn(|| walk.step().unwrap()).map(|znode| (znode.path, znode.data, znode.acl)).collect()
    }

    fn paths(&self) -> Vec<String> {
        self.tree().into_iter().map(|(path, ..)| path).collect()
    }
}

fn long_path(number: u32) -> String {
    format!("/p/large/{number:04}{}", "x".repeat(2000))
}

#[test]
fn the_tools_read_a_list_that_exceeds_jute_maxbuffer() {
    let site = Site::start(&["/p", "/p/large"]);
    site.create((0..600).map(long_path));
    assert!(site.run("shell ls /p/large", 0).contains("0599x"));
    assert!(site.run("du /p", 1).contains("exceeds jute.maxbuffer"));
    assert!(site.run("prune /p/large --older-than 0s", 0).contains("600 subtrees"));
    site.run("du /p -Djute.maxbuffer=16000000", 0);
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    assert_eq!(site.command("shell ls /p").stdout(full).status().unwrap().code(), Some(1));
    site.run("shell deleteall -b 100 /p/large", 0);
    assert_eq!(site.paths(), ["/p"]);
}

#[test]
fn only_stale_subtrees_are_deleted_and_they_come_back() {
    let site = Site::start(&["/p", "/p/held", "/p/lock", "/p/lock/a", "/p/old", "/p/old/a", "/p/old/b"]);
    let zk = site.zk.client();
    site.run("shell delete /p/old/b", 0);
    site.zk.wait(zk.create("/p/null", None, &acl(perms::READ), CreateMode::Persistent)).unwrap();
    site.zk.wait(zk.create("/p/held/e", None, &acl(perms::ALL), CreateMode::Ephemeral)).unwrap();
    site.run("shell delete /p/lock/a", 0);
    let before = site.tree();
    site.run("prune /p --older-than 0s", 0);
    site.run("prune /p --older-than 0s --apply", 2);
    site.run("prune /p --older-than 1d --apply --undo undo", 0);
    assert_eq!(site.tree(), before);
    site.run(APPLY, 0);
    assert_eq!(site.paths(), ["/p", "/p/held", "/p/held/e", "/p/lock"]);
    site.run(&format!("{APPLY} --ignore-deletions"), 0);
    site.run("prune /p --restore undo", 0);
    assert_eq!(site.paths(), ["/p", "/p/held", "/p/held/e"]);
    assert_eq!(site.dir.path().join("undo").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    site.run(RESTORE, 0);
    site.run(RESTORE, 0);
    assert_eq!(site.tree(), before);
    assert!(site.run("shell create -s /p/old/n", 0).contains("n0000000002"));
}

#[test]
fn a_run_that_is_killed_inside_a_large_subtree_is_continued_and_undone() {
    let site = Site::start(&["/p", "/p/a", "/p/large", "/p/z"]);
    site.create((0..600).map(long_path));
    let before = site.tree();
    site.pause_after(&long_path(599)).kill();
    site.run(APPLY, 0);
    assert_eq!(site.paths(), ["/p"]);
    // The server does this to an empty container.
    site.run("shell delete /p", 0);
    site.run(RESTORE, 0);
    assert!(site.tree() == before);
}

#[test]
fn subtrees_that_change_during_the_run_stay_whole() {
    let site = Site::start(&["/p", "/p/w", "/p/w/a", "/p/w/b", "/p/x", "/p/y", "/p/z"]);
    site.create((0..400).map(|number| format!("/p/{number:03}")));
    let mut prune = site.pause_after("/p/000");
    let zk = site.zk.client();
    site.zk.wait(zk.set("/p/w/a", None, -1)).unwrap();
    site.zk.wait(zk.set_acl("/p/x", &acl(perms::READ), -1)).unwrap();
    site.zk.wait(zk.delete("/p/y", -1)).unwrap();
    site.zk.wait(zk.create("/p/y", None, &acl(perms::ALL), CreateMode::Ephemeral)).unwrap();
    prune.signal(Signal::CONT);
    assert_eq!(prune.wait(LIMIT).unwrap().code(), Some(1), "{}", prune.log());
    assert_eq!(site.paths(), ["/p", "/p/w", "/p/w/a", "/p/w/b", "/p/x", "/p/y"]);
    // The records that cancel these subtrees refer to offsets in the file as it was written.
    let undo = std::fs::read_to_string(site.dir.path().join("undo")).unwrap();
    site.dir.write("undo", &format!("\u{feff}{}\r\n", undo.replace('\n', "\r\n")));
    site.run(RESTORE, 0);
    assert_eq!(site.paths().len(), 407);
}

#[test]
fn missing_permissions_leave_subtrees_whole_and_are_failures() {
    let site = Site::start(&["/p", "/p/large", "/p/large/0", "/p/large/0/a", "/p/small", "/p/small/a"]);
    site.create((0..300).map(long_path));
    site.run("shell setAcl /p/large/0 world:anyone:r", 0);
    site.run("shell setAcl /p/small world:anyone:r", 0);
    let before = site.tree();
    site.run(APPLY, 1);
    site.run("shell deleteall /p/small", 1);
    site.run("shell --dry-run deleteall /p", 2);
    assert!(site.tree() == before);
    site.run("shell setAcl -R /p/small world:anyone:c", 1);
    site.run("prune /p --older-than 0s", 1);
    site.run("du /p", 2);
}

#[test]
fn data_that_is_too_large_for_a_create_comes_back() {
    let site = Site::start(&["/p", "/p/a", "/p/b"]);
    let data = vec![1u8; 1_048_545];
    site.zk.wait(site.zk.client().set("/p/a", Some(data.as_slice()), -1)).unwrap();
    site.run(APPLY, 0);
    site.run(&format!("{RESTORE} -Djute.maxbuffer=500000"), 1);
    assert_eq!(site.paths(), ["/p"]);
    site.run(RESTORE, 0);
    assert!(site.run(RESTORE, 0).contains("already identical: 2"));
}

#[test]
fn an_undo_file_that_cannot_bring_everything_back_is_a_failure() {
    let site = Site::start(&["/p", "/p/a"]);
    site.run(APPLY, 0);
    site.run("shell create /p/a second", 0);
    site.run(APPLY, 0);
    assert!(site.run(RESTORE, 1).contains("saved more than once"));
    let file = std::fs::File::options().write(true).open(site.dir.path().join("undo")).unwrap();
    file.set_len(file.metadata().unwrap().len() - 30).unwrap();
    assert!(site.run(RESTORE, 1).contains("middle of a run"));
}

#[test]
fn an_undo_file_is_refused_under_another_chroot() {
    let site = Site::start(&["/p", "/p/a", "/other", "/other/p"]);
    site.run(APPLY, 0);
    let server = format!("{}/other", site.server.address());
    for line in [APPLY, RESTORE] {
        let mut command = ox::command(&[]);
        command.args(line.split(' ')).arg("--server").arg(&server).current_dir(site.dir.path());
        let (status, output) = process::run(command, None, LIMIT).unwrap();
        assert!(status.code() == Some(1) && output.contains("no other chroot"), "{output}");
    }
}

#[test]
fn a_partly_deleted_subtree_that_is_in_use_again_is_a_failure_until_it_is_restored() {
    let site = Site::start(&["/p", "/p/large"]);
    site.create((0..600).map(long_path));
    site.pause_after(&long_path(599)).kill();
    let zk = site.zk.client();
    site.zk.wait(zk.create("/p/large/lock", None, &acl(perms::ALL), CreateMode::Ephemeral)).unwrap();
    assert!(site.run(APPLY, 1).contains("left /p/large partly deleted"));
    site.run("prune /p/large --restore undo --apply", 0);
    site.run(APPLY, 0);
    assert_eq!(site.paths().len(), 603);
}

#[test]
fn a_rollback_brings_back_a_parent_that_has_disappeared() {
    let site = Site::start(&["/p", "/p/large"]);
    site.create((0..300).map(long_path));
    let mut prune = site.pause_after(&long_path(299));
    // Single deletes can take so long that the paused command loses its connection. The multi fails if the
    // command's last request arrives after the listing.
    let zk = site.zk.client();
    let empty_the_parent = || {
        let rest = site.paths().into_iter().filter(|path| path.starts_with("/p/large/"));
        site.zk.wait(zk.multi(&Vec::from_iter(rest.map(|path| MultiOperation::Delete(path, -1)))))
    };
    retry(LIMIT, empty_the_parent).unwrap();
    // The server does this to an empty container.
    site.run("shell delete /p/large", 0);
    prune.signal(Signal::CONT);
    assert_eq!(prune.wait(LIMIT).unwrap().code(), Some(1), "{}", prune.log());
    assert!(site.paths().contains(&long_path(299)), "{}", prune.log());
}

#[test]
fn the_complete_plan_can_be_edited_and_names_can_be_spared() {
    let site = Site::start(&["/p", "/p/#a", "/p/b", "/p/b "]);
    site.create((10..30).map(|number| format!("/p/{number}")));
    assert!(site.run("prune /p --older-than 0s --json", 0).contains("/p/29"));
    site.run("prune /p --older-than 0s --plan plan", 0);
    assert!(site.run("prune /p --older-than 0s --plan plan", 1).contains("not overwritten"));
    let plan = std::fs::read_to_string(site.dir.path().join("plan")).unwrap();
    site.dir.write("plan", &plan.replace("/p/b\n", ""));
    site.create(["/p/unplanned".to_owned()].into_iter());

    let line = format!("{APPLY} --only plan --spare spare");
    for (mistake, code) in [("", 1), ("28, 29", 1), ("28\n92", 1), ("/q/28", 2), ("28/", 2), ("\"28", 2)] {
        site.dir.write("spare", mistake);
        assert!(site.run(&line, code).contains("spare"), "{mistake}");
    }
    assert_eq!(site.paths().len(), 25);
    site.dir.write("spare", "\u{feff}28 \r\n\r\n# in use\r\n/p/29");
    for _ in 0..2 {
        site.run(&line, 0);
        assert_eq!(site.paths(), ["/p", "/p/28", "/p/29", "/p/b", "/p/unplanned"]);
    }
}

#[test]
fn the_znodes_of_known_components_are_deleted_only_by_name() {
    let site = Site::start(&["/p", "/p/a", "/p/yarn", "/p/yarn/ZKRMStateRoot", "/p/yarn/ZKRMStateRoot/app"]);
    let others = "/p/hb /p/hb/hbaseid /p/hb/table /p/hb/table/t /hbase-secure /hbase-secure/x /controller_epoch \
                  /config /config/topics /hive_zookeeper_namespace /hive_zookeeper_namespace/db \
                  /hdfs-federation /hdfs-federation/MountTable /hdfs-federation/MountTable/data \
                  /rbf /rbf/MountTable /rbf/MountTable/data /rbf/DisabledNameservice /rbf/DisabledNameservice/ns1";
    site.create(others.split(' ').map(str::to_owned));
    let routers = ["/hdfs-federation/MountTable", "/rbf/MountTable", "/rbf/DisabledNameservice"];
    for parent in
        ["/", "/p/yarn/ZKRMStateRoot", "/p/hb/table", "/hbase-secure", "/config"].iter().chain(&routers)
    {
        let output = site.run(&format!("prune {parent} --older-than 0s --apply --undo undo"), 1);
        assert!(output.contains("deleted 0 znodes") && output.contains("--only"), "{output}");
    }
    let mut chrooted = ox::command(&["prune", "/", "--older-than", "0s", "--server"]);
    chrooted.arg(format!("{}/hive_zookeeper_namespace", site.server.address()));
    assert!(process::run(chrooted, None, LIMIT).unwrap().1.contains("delete 0 subtrees"));

    site.run("prune /p --older-than 0s --plan plan", 0);
    assert!(site.run(&format!("{APPLY} --only plan"), 0).contains("deleted 1 znode\n"));
    let plan = std::fs::read_to_string(site.dir.path().join("plan")).unwrap();
    site.dir.write("plan", &plan.replace("#/p/hb", "/p/hb"));
    site.run(&format!("{APPLY} --only plan"), 0);
    assert_eq!(site.paths(), ["/p", "/p/yarn", "/p/yarn/ZKRMStateRoot", "/p/yarn/ZKRMStateRoot/app"]);
}

#[test]
fn a_refused_question_does_not_make_a_subtree_a_component() {
    let spec = Spec::new().cfg("policy.other.path=/p/hbaseid").cfg("policy.other.all=sasl:other");
    let site = Site::with(&spec, &["/p", "/p/old"]);
    assert!(site.zk.wait(site.zk.client().exists("/p/hbaseid", false)).is_err());
    site.run(APPLY, 0);
    assert_eq!(site.paths(), ["/p"]);
}

#[test]
fn versions_come_back_unless_an_acl_or_an_old_undo_file_prevents_it() {
    let site = Site::start(&["/p", "/p/a", "/p/b"]);
    let zk = site.zk.client();
    for path in ["/p/a", "/p/a", "/p/b"] {
        site.zk.wait(zk.set(path, Some(b"new"), -1)).unwrap();
    }
    site.zk.wait(zk.set_acl("/p/b", &acl(perms::READ), -1)).unwrap();
    site.run(APPLY, 0);
    assert!(site.run(RESTORE, 1).contains("/p/b goes back from 1 to 0"));
    let (data, stat) = site.zk.wait(zk.get("/p/a", false)).unwrap();
    assert_eq!((data.as_deref(), stat.version), (Some(b"new".as_slice()), 2));

    let records =
        [r#"{"znode":{"path":"/p/c","data":null,"acl":[["world","anyone",31]],"counter":0}}"#, r#""end""#];
    let lines = records.map(|json| format!("{:08x} {json}\n", crc32fast::hash(json.as_bytes())));
    site.dir.write("undo", &format!("oxkeeper prune undo 1\n{}", lines.concat().trim_end()));
    assert!(site.run(RESTORE, 0).contains("does not record the versions of 1 znode"));
    assert!(site.paths().contains(&"/p/c".to_owned()));
}

//! Tests that the commands which walk or change a tree send their requests in windows, and that an error inside a
//! window does no harm.

mod relay;

use std::collections::BTreeSet;
use std::time::Duration;

use oxkeeper::client::{Blocking, ClientConfig, MultiOperation, pipeline};
use oxkeeper_core::proto::OpCode;
use oxkeeper_core::types::{Acl, CreateMode, Id, path, perms};

use crate::support::dirs::Dir;
use crate::support::{Server, Spec, ox, process};
use relay::{Fate, Round, count_rounds};

const WINDOW: usize = 64;

/// Round trips that do not depend on the tree, such as a `sync` or the check that the root exists.
const FIXED_ROUNDS: usize = 8;

/// A server with a tree below `/t`.
struct Site {
    zk: Blocking,
    server: Server,
    dir: Dir,
    /// Parents come before their children.
    paths: Vec<String>,
}

fn anyone(perms: i32) -> Vec<Acl> {
    vec![Acl { perms, id: Id::new("world", "anyone") }]
}

fn create(path: &str) -> MultiOperation {
    let options = CreateMode::Persistent.into();
    MultiOperation::Create { path: path.to_owned(), data: None, acl: anyone(perms::ALL), options }
}

/// Returns `count` chains of `length` znodes each.
fn chains(name: &str, count: usize, length: usize) -> Vec<String> {
    let chain = |number| (0..length).map(move |depth| format!("/t/{name}{number:03}{}", "/n".repeat(depth)));
    (0..count).flat_map(chain).collect()
}

impl Site {
    fn start(descendants: Vec<String>) -> Site {
        let server = ox::start(&Spec::new().cfg("forceSync=no")).unwrap();
        let zk = Blocking::connect(ClientConfig::new(&server.address()).unwrap()).unwrap().0;
        let paths = [vec!["/t".to_owned()], descendants].concat();
        let site = Site { zk, server, dir: Dir::new("round-trips"), paths };
        site.write(site.paths.iter().map(|path| create(path)));
        site
    }

    fn write(&self, operations: impl IntoIterator<Item = MultiOperation>) {
        for batch in Vec::from_iter(operations).chunks(200) {
            self.zk.wait(self.zk.client().multi(batch)).unwrap();
        }
    }

    /// Raises the sequence counter of each znode by one, as a released lock does.
    fn use_counters(&self, paths: &[String]) {
        let locks = paths.iter().map(|path| format!("{path}/lock"));
        self.write(locks.flat_map(|lock| [create(&lock), MultiOperation::Delete(lock, -1)]));
    }

    fn set_acl(&self, path: &str, perms: i32) {
        self.zk.wait(self.zk.client().set_acl(path, &anyone(perms), -1)).unwrap();
    }

    /// Returns the znodes in which anyone has exactly these permissions.
    fn paths_with(&self, perms: i32) -> BTreeSet<&str> {
        let has_acl = |path: &&str| {
            self.zk.wait(self.zk.client().get_acl(path)).is_ok_and(|(acl, _)| acl == anyone(perms))
        };
        self.paths.iter().map(String::as_str).filter(has_acl).collect()
    }

    /// Returns the `cversion` of each znode, as it appears below `top`.
    fn child_versions(&self, top: &str) -> Vec<i32> {
        let paths: Vec<String> = self.paths.iter().map(|path| path.replacen("/t", top, 1)).collect();
        let stats = paths.chunks(WINDOW).flat_map(|window| {
            self.zk.wait(pipeline(window.iter().map(|path| self.zk.client().exists(path, false))))
        });
        stats.map(|stat| stat.unwrap().expect("the znode exists").cversion).collect()
    }

    /// Runs a command through the relay, and returns its output and its number of rounds.
    fn run_with(
        &self,
        line: &str,
        code: i32,
        before_round: impl FnMut(&Round) -> Fate + Send,
    ) -> (String, usize) {
        count_rounds(&self.server.address(), before_round, |relay| {
            let line = line.replace("RELAY", relay).replace("DATA", self.server.data_dir().to_str().unwrap());
            let mut command = ox::command(&line.split(' ').collect::<Vec<_>>());
            command.current_dir(self.dir.path());
            let (status, output) = process::run(command, None, Duration::from_secs(300)).unwrap();
            assert_eq!(status.code(), Some(code), "{line}: {output}");
            output
        })
    }

    fn run(&self, line: &str, code: i32) -> String {
        self.run_with(line, code, |_| Fate::Answered).0
    }

    /// Asserts that a command needs at most twice the rounds of `requests` in full windows, and two for each level.
    fn assert_rounds(&self, line: &str, code: i32, requests: usize) -> String {
        let levels = self.paths.iter().map(|path| path.matches('/').count()).max().unwrap();
        let limit = 2 * requests.div_ceil(WINDOW) + 2 * levels + FIXED_ROUNDS;
        let (output, rounds) = self.run_with(line, code, |_| Fate::Answered);
        println!("{rounds} of {limit} round trips: {line}");
        assert!(rounds <= limit, "{line}: {rounds} round trips, but the limit is {limit}");
        output
    }

    fn write_acl_plan(&self) {
        let acl = r#"[{"scheme":"world","id":"anyone","perms":"cdra"}]"#;
        let lines: Vec<_> =
            self.paths.iter().map(|path| format!(r#"{{"path":"{path}","acl":{acl}}}"#)).collect();
        self.dir.write("plan", &lines.join("\n"));
    }
}

const NO_WRITE: i32 = perms::ALL & !perms::WRITE;

fn assert_every_command_uses_windows(descendants: Vec<String>) {
    let site = Site::start(descendants);
    site.use_counters(&site.paths);
    let counters = site.child_versions("/t");
    let znodes = site.paths.len();
    let parents = site.paths.iter().filter_map(|child| Some(path::split(child)?.0)).collect::<BTreeSet<_>>();
    let walk = znodes + parents.len();
    site.assert_rounds("du /t --server RELAY", 0, walk);
    site.assert_rounds("acl audit /t --server RELAY", 1, walk);
    site.assert_rounds("diff DATA RELAY", 0, walk + znodes);
    let listing = site.assert_rounds("shell --server RELAY ls -R /t", 0, znodes);
    assert_eq!(listing.lines().filter(|line| line.starts_with("/t")).count(), znodes);

    site.write_acl_plan();
    site.assert_rounds("acl apply plan --undo undo --server RELAY", 0, 2 * znodes);
    assert_eq!(site.paths_with(NO_WRITE).len(), znodes);
    site.assert_rounds("shell --server RELAY setAcl -R /t world:anyone:cdrwa", 0, 2 * znodes);
    assert_eq!(site.paths_with(perms::ALL).len(), znodes);

    // Each znode is compared and created, and then its counter is read and advanced.
    let restore = 4 * znodes;
    site.assert_rounds("restore --from DATA --subtree /t --to /copy --rate 0 --server RELAY", 0, restore);
    assert_eq!(site.child_versions("/copy"), counters);
    let prune = "prune /copy --rate 0 --apply --server RELAY";
    // After the walk, each znode's data and ACL are saved, and then it is checked and deleted.
    site.assert_rounds(
        &format!("{prune} --older-than 0s --ignore-deletions --undo saved"),
        0,
        walk + 4 * znodes,
    );
    site.assert_rounds(&format!("{prune} --restore saved"), 0, restore);
    assert_eq!(site.child_versions("/copy")[1..], counters[1..]);

    site.run("shell --server RELAY deleteall /t", 0);
    site.assert_rounds("undelete /t --data-dir DATA --server RELAY", 0, 2 * znodes);
    site.assert_rounds("undelete /t --data-dir DATA --apply --rate 0 --server RELAY", 0, restore);
    assert_eq!(site.child_versions("/t"), counters);
}

#[test]
fn a_wide_tree_needs_few_round_trips() {
    assert_every_command_uses_windows(chains("leaf", 600, 1));
}

#[test]
fn a_deep_tree_needs_few_round_trips() {
    assert_every_command_uses_windows(chains("chain", 20, 24));
}

#[test]
fn a_mixed_tree_needs_few_round_trips() {
    assert_every_command_uses_windows(
        [chains("app", 200, 2), chains("chain", 2, 8), chains("leaf", 150, 1)].concat(),
    );
}

#[test]
fn ls_prints_everything_before_an_unreadable_znode_and_nothing_after_it() {
    let site = Site::start(chains("app", 3, 2));
    site.set_acl("/t/app001", perms::CREATE);
    let output = site.run("shell --server RELAY ls -R /t", 1);
    let listed: Vec<_> = output.lines().filter(|line| line.starts_with("/t")).collect();
    assert_eq!(listed, ["/t", "/t/app000", "/t/app001", "/t/app002", "/t/app000/n"]);
}

#[test]
fn set_acl_changes_nothing_beyond_a_znode_that_it_cannot_list() {
    let site = Site::start(chains("app", 4, 2));
    // The first of these becomes readable through its new ACL, but the second refuses it.
    site.set_acl("/t/app000", perms::ADMIN);
    site.set_acl("/t/app002", perms::CREATE);
    let output = site.run("shell --server RELAY setAcl -R /t world:anyone:cdra", 1);
    assert!(output.contains("NoAuth for /t/app002"), "{output}");
    let changed = ["/t", "/t/app000", "/t/app000/n", "/t/app001", "/t/app001/n", "/t/app003"];
    assert_eq!(site.paths_with(NO_WRITE), changed.into());
}

#[test]
fn set_acl_stops_when_the_new_acl_denies_listing() {
    let site = Site::start(chains("app", 2, 2));
    site.run("shell --server RELAY setAcl -R /t world:anyone:a", 1);
    assert_eq!(site.paths_with(perms::ADMIN), ["/t"].into());
    site.set_acl("/t", perms::READ);
    site.run("shell --server RELAY setAcl -R /t world:anyone:a", 1);
    assert_eq!(site.paths_with(perms::ADMIN), ["/t/app000", "/t/app001"].into());
}

#[test]
fn set_acl_finds_children_that_are_created_just_before_their_parent_is_changed() {
    let mut site = Site::start(chains("app", 2, 2));
    let late = ["/t/app001/late", "/t/app001/late/n"];
    let zk = &site.zk;
    let mut changing_rounds = 0;
    site.run_with("shell --server RELAY setAcl -R /t world:anyone:cdra", 0, |round| {
        changing_rounds += usize::from(round.contains(OpCode::SetAcl));
        // The first such round changes only the root.
        if changing_rounds == 2 && round.contains(OpCode::SetAcl) {
            zk.wait(zk.client().multi(&late.map(create))).unwrap();
        }
        Fate::Answered
    });
    site.paths.extend(late.map(str::to_owned));
    assert_eq!(site.paths_with(NO_WRITE).len(), site.paths.len());
}

#[test]
fn acls_whose_replies_were_lost_are_counted_and_can_be_undone() {
    let site = Site::start(chains("leaf", 100, 1));
    site.write_acl_plan();
    let lose_changes =
        |round: &Round| if round.contains(OpCode::SetAcl) { Fate::Unanswered } else { Fate::Answered };
    let (output, _) = site.run_with("acl apply plan --undo undo --server RELAY", 2, lose_changes);
    assert!(output.contains("set 0, already correct 0, skipped 0, possibly set 64"), "{output}");
    assert!(output.contains("oxkeeper acl apply undo"), "{output}");
    assert!((1..=WINDOW).contains(&site.paths_with(NO_WRITE).len()));
    site.run("acl apply undo --undo redo --server RELAY", 0);
    assert_eq!(site.paths_with(perms::ALL).len(), site.paths.len());
}

#[test]
fn a_refused_counter_holds_up_no_other_and_uses_no_steps() {
    let site = Site::start(chains("table", 5, 1));
    site.use_counters(&site.paths[1..]);
    site.set_acl("/t/table001", perms::READ);
    let output = site.run("restore --from DATA --subtree /t --to /copy --sequence-steps 4 --server RELAY", 1);
    assert_eq!(output.matches("cannot advance").count(), 1, "{output}");
    assert!(
        output.contains("counter of /copy/table001") && output.contains("counters advanced: 4"),
        "{output}"
    );
    assert_eq!(site.child_versions("/copy"), [5, 2, 0, 2, 2, 2]);
}

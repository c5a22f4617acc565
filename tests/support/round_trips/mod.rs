//! Counts the round trips of the commands that walk or change a tree, for the tests and for the benchmark.

mod relay;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use oxkeeper::client::{Blocking, ClientConfig, MultiOperation, pipeline};
use oxkeeper_core::types::{Acl, CreateMode, Id, path, perms};

use crate::dirs::Dir;
use crate::{Server, Spec, ox, process};
use relay::count_rounds;
pub use relay::{Fate, Round};

pub const WINDOW: usize = 64;

/// The permissions that [`Site::write_acl_plan`] grants.
pub const NO_WRITE: i32 = perms::ALL & !perms::WRITE;

/// The round trips of one invocation of a command.
#[derive(Debug)]
pub struct Count {
    pub command: &'static str,
    pub rounds: usize,
    /// Twice the rounds of the command's requests in full windows, and two for each level of the tree.
    pub bound: usize,
}

/// A server with a tree below `/t`.
pub struct Site {
    pub zk: Blocking,
    server: Server,
    dir: Dir,
    /// Parents come before their children.
    pub paths: Vec<String>,
    /// The binary whose commands run.
    binary: PathBuf,
    counts: Vec<Count>,
}

fn anyone(perms: i32) -> Vec<Acl> {
    vec![Acl { perms, id: Id::new("world", "anyone") }]
}

pub fn create(path: &str) -> MultiOperation {
    let options = CreateMode::Persistent.into();
    MultiOperation::Create { path: path.to_owned(), data: None, acl: anyone(perms::ALL), options }
}

/// Returns `count` chains of `length` znodes each.
pub fn chains(name: &str, count: usize, length: usize) -> Vec<String> {
    let chain = |number| (0..length).map(move |depth| format!("/t/{name}{number:03}{}", "/n".repeat(depth)));
    (0..count).flat_map(chain).collect()
}

pub fn wide_tree() -> Vec<String> {
    chains("leaf", 600, 1)
}

pub fn deep_tree() -> Vec<String> {
    chains("chain", 20, 24)
}

pub fn mixed_tree() -> Vec<String> {
    [chains("app", 200, 2), chains("chain", 2, 8), chains("leaf", 150, 1)].concat()
}

impl Site {
    pub fn start(binary: &Path, descendants: Vec<String>) -> Site {
        let server = ox::start(&Spec::new().cfg("forceSync=no")).unwrap();
        let zk = Blocking::connect(ClientConfig::new(&server.address()).unwrap()).unwrap().0;
        let paths = [vec!["/t".to_owned()], descendants].concat();
        let dir = Dir::new("round-trips");
        let site = Site { zk, server, dir, paths, binary: binary.to_owned(), counts: Vec::new() };
        site.write(site.paths.iter().map(|path| create(path)));
        site
    }

    fn write(&self, operations: impl IntoIterator<Item = MultiOperation>) {
        for batch in Vec::from_iter(operations).chunks(200) {
            self.zk.wait(self.zk.client().multi(batch)).unwrap();
        }
    }

    /// Raises the sequence counter of each znode by one, as a released lock does.
    pub fn use_counters(&self, paths: &[String]) {
        let locks = paths.iter().map(|path| format!("{path}/lock"));
        self.write(locks.flat_map(|lock| [create(&lock), MultiOperation::Delete(lock, -1)]));
    }

    pub fn set_acl(&self, path: &str, perms: i32) {
        self.zk.wait(self.zk.client().set_acl(path, &anyone(perms), -1)).unwrap();
    }

    /// Returns the znodes in which anyone has exactly these permissions.
    pub fn paths_with(&self, perms: i32) -> BTreeSet<&str> {
        let has_acl = |path: &&str| {
            self.zk.wait(self.zk.client().get_acl(path)).is_ok_and(|(acl, _)| acl == anyone(perms))
        };
        self.paths.iter().map(String::as_str).filter(has_acl).collect()
    }

    /// Returns the `cversion` of each znode, as it appears below `top`.
    pub fn child_versions(&self, top: &str) -> Vec<i32> {
        let paths: Vec<String> = self.paths.iter().map(|path| path.replacen("/t", top, 1)).collect();
        let stats = paths.chunks(WINDOW).flat_map(|window| {
            self.zk.wait(pipeline(window.iter().map(|path| self.zk.client().exists(path, false))))
        });
        stats.map(|stat| stat.unwrap().expect("the znode exists").cversion).collect()
    }

    /// Runs a command through the relay, and returns its output and its number of rounds.
    pub fn run_with(
        &self,
        line: &str,
        code: i32,
        before_round: impl FnMut(&Round) -> Fate + Send,
    ) -> (String, usize) {
        count_rounds(&self.server.address(), before_round, |relay| {
            let line = line.replace("RELAY", relay).replace("DATA", self.server.data_dir().to_str().unwrap());
            let mut command = Command::new(&self.binary);
            command.args(line.split(' ')).env_remove("OXKEEPER_PROFILE").current_dir(self.dir.path());
            let (status, output) = process::run(command, None, Duration::from_secs(300)).unwrap();
            assert_eq!(status.code(), Some(code), "{line}: {output}");
            output
        })
    }

    pub fn run(&self, line: &str, code: i32) -> String {
        self.run_with(line, code, |_| Fate::Answered).0
    }

    /// Runs a command that needs `requests`, and returns its output.
    fn count(&mut self, command: &'static str, arguments: &str, code: i32, requests: usize) -> String {
        let levels = self.paths.iter().map(|path| path.matches('/').count()).max().unwrap();
        let bound = 2 * requests.div_ceil(WINDOW) + 2 * levels;
        let line = match command {
            "ls -R" | "setAcl -R" => format!("shell --server RELAY {command} {arguments}"),
            "diff" => format!("diff {arguments} RELAY"),
            _ => format!("{command} {arguments} --server RELAY"),
        };
        let (output, rounds) = self.run_with(&line, code, |_| Fate::Answered);
        println!("{rounds} round trips, with a bound of {bound}: {line}");
        self.counts.push(Count { command, rounds, bound });
        output
    }

    pub fn write_acl_plan(&self) {
        let acl = r#"[{"scheme":"world","id":"anyone","perms":"cdra"}]"#;
        let lines: Vec<_> =
            self.paths.iter().map(|path| format!(r#"{{"path":"{path}","acl":{acl}}}"#)).collect();
        self.dir.write("plan", &lines.join("\n"));
    }
}

/// Runs every such command of `binary` on a tree of `descendants`. Panics if a command has a wrong result.
pub fn count_every_command(binary: &Path, descendants: Vec<String>) -> Vec<Count> {
    let mut site = Site::start(binary, descendants);
    site.use_counters(&site.paths);
    let counters = site.child_versions("/t");
    let znodes = site.paths.len();
    let parents = site.paths.iter().filter_map(|child| Some(path::split(child)?.0)).collect::<BTreeSet<_>>();
    let walk = znodes + parents.len();
    site.count("du", "/t", 0, walk);
    site.count("acl audit", "/t", 1, walk);
    site.count("diff", "DATA", 0, walk + znodes);
    let listing = site.count("ls -R", "/t", 0, znodes);
    assert_eq!(listing.lines().filter(|line| line.starts_with("/t")).count(), znodes);

    site.write_acl_plan();
    site.count("acl apply", "plan --undo undo", 0, 2 * znodes);
    assert_eq!(site.paths_with(NO_WRITE).len(), znodes);
    site.count("setAcl -R", "/t world:anyone:cdrwa", 0, 2 * znodes);
    assert_eq!(site.paths_with(perms::ALL).len(), znodes);

    // Each znode is compared and created, and then its counter is read and advanced.
    let restore = 4 * znodes;
    site.count("restore", "--from DATA --subtree /t --to /copy --rate 0", 0, restore);
    assert_eq!(site.child_versions("/copy"), counters);
    // After the walk, each znode's data and ACL are saved, and then it is checked and deleted.
    let prune = walk + 4 * znodes;
    site.count("prune", "/copy --rate 0 --apply --older-than 0s --ignore-deletions --undo saved", 0, prune);
    site.count("prune", "/copy --rate 0 --apply --restore saved", 0, restore);
    assert_eq!(site.child_versions("/copy")[1..], counters[1..]);

    site.run("shell --server RELAY deleteall /t", 0);
    site.count("undelete", "/t --data-dir DATA", 0, 2 * znodes);
    site.count("undelete", "/t --data-dir DATA --apply --rate 0", 0, restore);
    assert_eq!(site.child_versions("/t"), counters);
    site.counts
}

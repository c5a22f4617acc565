//! Reads the state in a data directory by running the production recovery code on a copy of it.
//!
//! Two states are considered equal if they have the same last zxid, digest, sessions and znodes (path, data,
//! stat and ACL).

use std::collections::BTreeMap;
use std::path::Path;

use oxkeeper::os::disk::RealDisk;
use oxkeeper_core::disk_worker;
use oxkeeper_core::jute::Reader;
use oxkeeper_core::storage::{Dirs, StorageRules};
use oxkeeper_core::tree::TreeConfig;
use oxkeeper_core::txn::snapshot::decode_node;

use super::check::{Faults, FinalZnode};
use super::load::ROOT;
use crate::dirs::copy_into;

/// A znode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The data, converted lossily to UTF-8.
    pub data: Option<String>,
    /// The stat and the ACL, formatted as text for comparison.
    pub stat_and_acl: String,
    /// The zxid that created the znode.
    pub czxid: i64,
    /// The zxid of the last change to the data.
    pub mzxid: i64,
    /// The version of the data.
    pub version: i32,
    /// The id of the session that owns the znode, or 0 if there is none.
    pub owner: i64,
}

/// The state of one member.
#[derive(Clone, Debug)]
pub struct State {
    /// The last zxid.
    pub zxid: i64,
    /// The tree's digest.
    pub digest: i64,
    /// Znodes by path.
    pub nodes: BTreeMap<String, Node>,
    /// The timeout of each session, by session id.
    pub sessions: BTreeMap<i64, i32>,
    /// The digests in the log that do not match the recovered state.
    pub differences: Vec<String>,
}

impl State {
    /// Recovers the state from a copy of `dir`.
    ///
    /// # Errors
    /// Fails if the directory cannot be copied or recovered.
    pub fn read(dir: &Path) -> Result<State, String> {
        State::read_with(dir, &StorageRules::default())
    }

    /// Like [`State::read`], but with the given recovery rules.
    ///
    /// # Errors
    /// Fails if the directory cannot be copied or recovered.
    pub fn read_with(dir: &Path, rules: &StorageRules) -> Result<State, String> {
        let copy = tempfile::tempdir().map_err(|e| e.to_string())?;
        copy_into(dir, copy.path()).map_err(|e| format!("{}: {e}", dir.display()))?;
        let config = TreeConfig { extended_types: true, ..TreeConfig::default() };
        let dirs = Dirs::new(copy.path(), copy.path());
        let start = disk_worker::start(&RealDisk::new(), &dirs, rules, config);
        let start = start.map_err(|e| format!("{}: {e}", dir.display()))?;
        let differences = start.differences.iter().map(|d| format!("{d:?}")).collect();
        let mut tree = start.recovered.tree;
        let mut cursor = tree.begin_snapshot();
        let acls: BTreeMap<i64, String> =
            cursor.acls().map(|(id, list)| (id, format!("{:?}", &list[..]))).collect();
        let mut bytes = Vec::new();
        while tree.snapshot_chunk(&mut cursor, usize::MAX, &mut bytes) {}
        tree.end_snapshot(cursor);
        let mut nodes = BTreeMap::new();
        let mut r = Reader::new(&bytes);
        while !r.is_empty()
            && let Some(node) = decode_node(&mut r).map_err(|e| e.to_string())?
        {
            let acl = acls.get(&node.acl).cloned().unwrap_or_else(|| node.acl.to_string());
            let czxid = node.stat.czxid;
            let mzxid = node.stat.mzxid;
            let mut version = node.stat.version;
            // Each server writes this znode locally when it starts, without a transaction, and it reaches the
            // disk only with the next snapshot. Its data and stat can therefore differ between members and
            // are ignored.
            let own = node.path == "/zookeeper/config" && mzxid == 0;
            let data = node.data.filter(|_| !own).map(|d| String::from_utf8_lossy(d).into_owned());
            if own {
                version = 0;
            }
            let rest = if own { acl } else { format!("{:?} {acl}", node.stat) };
            let owner = node.stat.ephemeral_owner;
            nodes.insert(
                node.path.to_owned(),
                Node { data, stat_and_acl: rest, czxid, mzxid, version, owner },
            );
        }
        let sessions = start.recovered.sessions.into_iter().collect();
        Ok(State { zxid: tree.last_zxid().0, digest: tree.digest(), nodes, sessions, differences })
    }

    /// Returns the load's znodes in the form that the history checker needs.
    pub fn load_znodes(&self) -> BTreeMap<String, FinalZnode> {
        let below = self.nodes.iter().filter(|(path, _)| path.starts_with(&format!("{ROOT}/")));
        let last = |n: &Node| FinalZnode {
            value: n.data.clone().unwrap_or_default(),
            mzxid: n.mzxid,
            czxid: n.czxid,
            version: n.version,
        };
        below.map(|(path, node)| (path.clone(), last(node))).collect()
    }
}

/// Returns whether a fault from [`compare`] is a digest in a log that does not match the recovered state.
pub fn is_logged_digest(fault: &str) -> bool {
    fault.split_once(": ").is_some_and(|(_, kind)| kind.starts_with("digest: "))
}

/// Returns the differences between the members' states, and any digest mismatches. An empty result means that
/// they agree.
pub fn compare(states: &[(u64, State)]) -> Faults {
    let mut faults = Faults::new();
    for (id, state) in states {
        faults.extend(state.differences.iter().map(|d| format!("server {id}: digest: {d}")));
    }
    let Some(((first, a), rest)) = states.split_first() else { return faults };
    for (id, b) in rest {
        let pair = format!("servers {first} and {id}");
        if (a.zxid, a.digest) != (b.zxid, b.digest) {
            faults.push(format!("{pair}: 0x{:x} {:x}, 0x{:x} {:x}", a.zxid, a.digest, b.zxid, b.digest));
        }
        if a.sessions != b.sessions {
            faults.push(format!("{pair}: sessions {:x?}, {:x?}", a.sessions, b.sessions));
        }
        let paths: std::collections::BTreeSet<&String> = a.nodes.keys().chain(b.nodes.keys()).collect();
        let differ = paths.into_iter().filter(|path| a.nodes.get(*path) != b.nodes.get(*path));
        for path in differ.take(5) {
            faults.push(format!("{pair}: {path}: {:?}, {:?}", a.nodes.get(path), b.nodes.get(path)));
        }
    }
    faults
}

//! The reference history of a standalone server: the logged transactions, and the expected state after each
//! of them.
//!
//! # Invariants
//!
//! * The reference tree is built by applying the exact bytes that the server passed to its log, one
//!   transaction at a time.

use oxkeeper_core::tree::{Changes, Tree, TreeConfig};
use oxkeeper_core::txn::{self, Record, Txn};
use oxkeeper_core::types::Zxid;
use std::collections::{BTreeMap, HashMap};

/// All transactions since the start of the run, and a reference tree to which they are applied on demand.
pub struct History {
    config: TreeConfig,
    records: BTreeMap<i64, Record>,
    tree: Tree,
    sessions: HashMap<i64, i32>,
}

impl History {
    pub fn new(config: TreeConfig) -> History {
        History { config, records: BTreeMap::new(), tree: Tree::new(config), sessions: HashMap::new() }
    }

    /// Records a transaction that the server has passed to its log, and checks that it leaves no gap (I6).
    pub fn appended(&mut self, zxid: Zxid, bytes: &[u8]) {
        let record = txn::decode(bytes).expect("I6: every logged transaction can be decoded");
        assert_eq!(
            record.header.zxid, zxid,
            "I6: the zxid of a log entry differs from the zxid in its header"
        );
        let last = self.records.keys().next_back().copied().unwrap_or(0);
        assert_eq!(zxid.0, last + 1, "I6: a hole in the log");
        self.records.insert(zxid.0, record);
    }

    pub fn record(&self, zxid: i64) -> Option<&Record> {
        self.records.get(&zxid)
    }

    /// Advances the reference tree to `zxid` and returns it. Panics if the tree is already past that zxid.
    pub fn tree_at(&mut self, zxid: i64) -> &Tree {
        assert!(zxid >= self.tree.last_zxid().0, "I11: a reply has a lower zxid than an earlier reply");
        while self.tree.last_zxid().0 < zxid {
            let next = self.tree.last_zxid().0 + 1;
            let record = self.records.get(&next).expect("I2: a reply has a zxid beyond the end of the log");
            apply(&mut self.tree, &mut self.sessions, record);
        }
        &self.tree
    }

    /// Discards the transactions after `last`, which a crash has lost. Then rebuilds the reference state from
    /// the first transaction and returns it, for comparison with the recovered state (I8).
    pub fn crashed(&mut self, last: Zxid) -> (&mut Tree, &mut HashMap<i64, i32>) {
        self.records.split_off(&(last.0 + 1));
        (self.tree, self.sessions) = (Tree::new(self.config), HashMap::new());
        for record in self.records.values() {
            apply(&mut self.tree, &mut self.sessions, record);
        }
        (&mut self.tree, &mut self.sessions)
    }
}

fn apply(tree: &mut Tree, sessions: &mut HashMap<i64, i32>, record: &Record) {
    match record.txn {
        Txn::CreateSession { timeout } => {
            sessions.insert(record.header.client_id, timeout);
        }
        Txn::CloseSession { .. } => {
            sessions.remove(&record.header.client_id);
        }
        _ => {}
    }
    tree.apply(&record.header, &record.txn, &mut Changes::default());
    if let Some(d) = record.digest {
        assert_eq!(tree.digest(), d.digest, "I9: digest after {}", record.header.zxid);
    }
}

/// Encodes the sessions and all znodes in a canonical form, so that two states can be compared byte by byte.
pub fn dump(tree: &mut Tree, sessions: &HashMap<i64, i32>) -> Vec<u8> {
    let mut cursor = tree.begin_snapshot();
    let mut sessions: Vec<(i64, i32)> = sessions.iter().map(|(a, b)| (*a, *b)).collect();
    sessions.sort_unstable();
    let mut out = Vec::new();
    cursor.encode_head(&sessions, &mut Vec::new());
    out.extend(format!("{sessions:?}").bytes());
    let mut nodes = Vec::new();
    while tree.snapshot_chunk(&mut cursor, usize::MAX, &mut nodes) {}
    tree.end_snapshot(cursor);
    out.extend(by_path(&nodes));
    out
}

/// Renders the znodes of a snapshot sorted by path, and without their ACL ids. The order of siblings and the
/// ACL ids depend on how the tree was built, so they can differ between equal trees.
fn by_path(nodes: &[u8]) -> Vec<u8> {
    let mut r = oxkeeper_core::jute::Reader::new(nodes);
    let mut lines = Vec::new();
    while let Some(node) = txn::snapshot::decode_node(&mut r).expect("our own encoding") {
        lines.push(format!("{} {:?} {:?}\n", node.path, node.data, node.stat));
    }
    lines.sort_unstable();
    lines.concat().into_bytes()
}

//! Rebuilds the replicated state from a snapshot and the transactions behind it.
//!
//! # Invariants
//!
//! * A snapshot that turns out to be damaged leaves nothing behind: the next attempt starts anew.
//! * Transactions come in order; what a fuzzy snapshot already contains is tolerated as in Java.
//! * Digests are compared once the state has reached the point that the snapshot's trailer
//!   names: before that a fuzzy snapshot is of no single moment.
//! * ZooKeeper may name a transaction while it is in the middle of the next one, which the snapshot then holds in part.
//!   So a trailer that does not fit is taken back as soon as a later digest, which is one of everything, fits.

use super::digest_check::{DigestCheck, Verdict};
use super::input::Recovered;
use crate::tree::{Changes, Tree, TreeBuilder, TreeConfig};
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::txn::{DIGEST_VERSION, Record, Txn};
use crate::types::{Zxid, mutant};
use std::collections::HashMap;

/// A difference between a recorded and a computed digest.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DigestDifference {
    /// After this transaction.
    pub zxid: Zxid,
    /// As recorded.
    pub recorded: i64,
    /// As computed.
    pub computed: i64,
}

/// State under reconstruction.
#[derive(Debug)]
pub struct Rebuild {
    config: TreeConfig,
    builder: Option<TreeBuilder>,
    tree: Option<Tree>,
    sessions: HashMap<i64, i32>,
    /// The snapshot's own digest and the zxid at which the state must show it.
    trailer: Option<(Zxid, i64)>,
    check: DigestCheck,
    differences: Vec<DigestDifference>,
    /// The only difference so far is that of the trailer.
    doubted: bool,
    transactions: u64,
}

impl Rebuild {
    /// Nothing yet.
    pub fn new(config: TreeConfig) -> Rebuild {
        Rebuild {
            config,
            builder: None,
            tree: None,
            sessions: HashMap::new(),
            trailer: None,
            check: DigestCheck::default(),
            differences: Vec::new(),
            doubted: false,
            transactions: 0,
        }
    }

    /// A snapshot follows: forgets everything of an earlier attempt.
    pub fn begin_snapshot(&mut self) {
        let config = self.config;
        *self = Rebuild { builder: Some(TreeBuilder::new(config)), ..Rebuild::new(config) };
    }

    /// Sessions and ACL table.
    pub fn head(&mut self, head: SnapshotHead) {
        self.sessions = head.sessions.into_iter().collect();
        if let Some(builder) = &mut self.builder {
            for (id, list) in head.acls {
                builder.acl(id, list);
            }
        }
    }

    /// One znode; its parent came before.
    pub fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), String> {
        match &mut self.builder {
            Some(builder) => builder.node(node).map_err(|e| e.to_string()),
            None => Err("a znode before the snapshot began".into()),
        }
    }

    /// The snapshot, named after `zxid`, is complete. `digest` is its trailer: zxid, version, digest.
    pub fn end_snapshot(&mut self, zxid: Zxid, digest: Option<(Zxid, i32, i64)>) -> Result<(), String> {
        let Some(builder) = self.builder.take() else { return Ok(()) };
        let mut tree = builder.finish(zxid).map_err(|e| e.to_string())?;
        tree.ensure_config_node();
        self.trailer = digest
            .filter(|(at, version, _)| *at != Zxid::ZERO && *version == DIGEST_VERSION)
            .map(|(at, _, recorded)| (at.max(zxid), recorded));
        self.compare_trailer(zxid, tree.digest());
        self.tree = Some(tree);
        Ok(())
    }

    /// There is no snapshot: an empty state. Its encoded head and znodes, and its digest, for
    /// the first snapshot file.
    pub fn fresh(&mut self) -> (Vec<u8>, Vec<u8>, Option<i64>) {
        let mut tree = Tree::new(self.config);
        let mut cursor = tree.begin_snapshot();
        let (mut head, mut nodes) = (Vec::new(), Vec::new());
        cursor.encode_head(&[], &mut head);
        while tree.snapshot_chunk(&mut cursor, usize::MAX, &mut nodes) {}
        tree.end_snapshot(cursor);
        let digest = self.config.digest.then(|| tree.digest());
        self.tree = Some(tree);
        (head, nodes, digest)
    }

    /// The next transaction.
    pub fn apply(&mut self, record: &Record) -> Result<(), String> {
        let config = self.config;
        let tree = self.tree.get_or_insert_with(|| Tree::new(config));
        let zxid = record.header.zxid;
        match record.txn {
            Txn::CreateSession { timeout } if !mutant::on("session-forgotten") => {
                self.sessions.insert(record.header.client_id, timeout);
            }
            Txn::CloseSession { .. } => {
                self.sessions.remove(&record.header.client_id);
            }
            _ => {}
        }
        tree.apply(&record.header, &record.txn, &mut Changes::default());
        self.transactions += 1;
        let computed = tree.digest();
        self.check.observe(record);
        let is_comparable = config.digest && self.trailer.is_none();
        let recorded = record.digest.filter(|d| is_comparable && d.version == DIGEST_VERSION);
        let compared = recorded.map(|d| (d.digest, self.check.compare(record, d.digest, tree)));
        self.compare_trailer(zxid, computed);
        match compared {
            Some((recorded, Verdict::Different)) => {
                self.differ(zxid, recorded, computed);
                self.doubted = false;
            }
            Some((_, Verdict::Equal)) if self.doubted => {
                self.differences.clear();
                self.doubted = false;
            }
            _ => {}
        }
        Ok(())
    }

    /// At the zxid of the trailer the state is of one moment; from there on it stays so.
    fn compare_trailer(&mut self, zxid: Zxid, computed: i64) {
        if let Some((at, recorded)) = self.trailer.filter(|(at, _)| zxid >= *at) {
            self.trailer = None;
            if self.config.digest && zxid == at && recorded != computed {
                self.differ(zxid, recorded, computed);
                self.doubted = true;
            }
        }
    }

    fn differ(&mut self, zxid: Zxid, recorded: i64, computed: i64) {
        // The first ones tell where it began; a wrong state differs ever after.
        if self.differences.len() < 16 {
            self.differences.push(DigestDifference { zxid, recorded, computed });
        }
    }

    /// The digest of the state so far.
    pub fn digest(&self) -> Option<i64> {
        self.tree.as_ref().map(Tree::digest)
    }

    /// Where digests differed, the first few.
    pub fn differences(&self) -> &[DigestDifference] {
        &self.differences
    }

    /// Transactions applied so far.
    pub fn transactions(&self) -> u64 {
        self.transactions
    }

    /// The state.
    pub fn finish(self) -> Recovered {
        let tree = self.tree.unwrap_or_else(|| Tree::new(self.config));
        Recovered { tree, sessions: self.sessions }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::{TxnDigest, TxnHeader, kind};

    fn session(zxid: i64, digest: Option<i64>) -> Record {
        Record {
            header: TxnHeader {
                client_id: 1,
                cxid: 0,
                zxid: Zxid(zxid),
                time: 0,
                kind: kind::CREATE_SESSION,
            },
            txn: Txn::CreateSession { timeout: 1000 },
            digest: digest.map(|digest| TxnDigest { version: DIGEST_VERSION, digest }),
        }
    }

    /// Differences behind a snapshot whose trailer does not fit at transaction 1, and transactions of these digests.
    fn differences(behind: &[Option<i64>]) -> Vec<i64> {
        let mut rebuild = Rebuild::new(TreeConfig::default());
        rebuild.trailer = Some((Zxid(1), 7));
        for (zxid, digest) in (1..).zip(behind) {
            rebuild.apply(&session(zxid, *digest)).unwrap();
        }
        rebuild.differences().iter().map(|d| d.recorded).collect()
    }

    #[test]
    fn a_trailer_that_does_not_fit_counts_unless_a_later_digest_fits() {
        let right = Some(Tree::new(TreeConfig::default()).digest());
        assert_eq!(differences(&[None]), [7]);
        assert_eq!(differences(&[None, None]), [7]);
        assert!(differences(&[None, None, right]).is_empty());
        assert_eq!(
            differences(&[None, Some(8), right]),
            [7, 8],
            "a state that was wrong behind it was not right"
        );
        assert_eq!(differences(&[None, right, Some(8)]), [8]);
    }
}

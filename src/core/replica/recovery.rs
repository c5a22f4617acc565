//! Rebuilds the replicated state from a snapshot and the transactions that follow it.
//!
//! The caller passes in the contents of the snapshot, and then the transactions in zxid order. If a snapshot
//! turns out to be damaged, the caller can begin another one, which discards everything from the previous
//! attempt.
//!
//! A snapshot may be fuzzy: it can already contain the effects of some later transactions. Replaying those is
//! tolerated, as in ZooKeeper. The state corresponds to a single point in time only from the zxid named in
//! the snapshot's trailer, so digests are not compared before that zxid.
//!
//! ZooKeeper may write the trailer while it is partway through the next transaction, in which case the
//! snapshot contains part of that transaction and does not match the trailer's digest. Every digest covers
//! the whole tree, so a mismatch at the trailer is not reported if the tree matches a later transaction's
//! digest.
//!
//! The trailer shows only that a snapshot agrees with itself. If no transaction follows the snapshot, the one in the
//! log that has the snapshot's zxid is the only evidence that the tree belongs to this history.

use super::digest_state::{Divergence, TreeCheck};
use super::input::RecoveredDatabase;
use crate::lineage::{Authorship, IGNORED_DIGEST};
use crate::tree::{Changes, LoadError, Spawn, Tree, TreeBuilder, TreeConfig};
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::txn::{self, DIGEST_VERSION, Record, Txn};
use crate::types::{Zxid, mutant};
use std::collections::HashMap;

/// A difference between a recorded and a computed digest.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DigestDifference {
    /// The transaction after which the digests differed.
    pub zxid: Zxid,
    /// The digest in the transaction or in the snapshot's trailer.
    pub recorded: i64,
    /// The digest of the rebuilt tree.
    pub computed: i64,
}

impl DigestDifference {
    /// Describes `differences` for the operator. Those that say nothing about the tree share one message, which is
    /// returned separately.
    pub fn describe(differences: &[Self], authorship: Authorship) -> (Vec<String>, Option<String>) {
        let (own, foreign): (Vec<&Self>, Vec<&Self>) =
            differences.iter().partition(|difference| authorship.is_oxkeepers(difference.zxid));
        let text = |DigestDifference { zxid, recorded, computed }: &Self| {
            format!(
                "the digest after transaction {zxid} is {computed:#x}, but the recorded digest is {recorded:#x}"
            )
        };
        let ignored = foreign.first().map(|first| format!("{}: {IGNORED_DIGEST}", text(first)));
        (own.into_iter().map(text).collect(), ignored)
    }
}

/// Why the contents of a snapshot do not form a tree.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RebuildError {
    #[error("a znode was read before the start of the snapshot")]
    NotBegun,
    #[error(transparent)]
    Tree(#[from] LoadError),
}

/// The replicated state while it is being rebuilt.
#[derive(Debug)]
pub struct Rebuild {
    config: TreeConfig,
    builder: Option<TreeBuilder>,
    tree: Option<Tree>,
    sessions: HashMap<i64, i32>,
    /// The zxid and digest from the snapshot's trailer. Cleared once the state has reached that zxid.
    trailer: Option<(Zxid, i64)>,
    differences: Vec<DigestDifference>,
    /// The zxid in the name of the snapshot, once it has been loaded.
    snapshot: Option<Zxid>,
    /// Whether the only mismatch so far is that of the snapshot itself. That mismatch is discarded if a later
    /// digest matches.
    only_snapshot_differs: bool,
    /// The first mismatch since the digests last matched.
    divergence: Option<Divergence>,
    last_match: Option<Zxid>,
    /// The last transaction whose digest was compared.
    last_compared: Zxid,
    transactions: u64,
}

impl Rebuild {
    /// Creates an empty `Rebuild`.
    pub fn new(config: TreeConfig) -> Rebuild {
        Rebuild {
            config,
            builder: None,
            tree: None,
            sessions: HashMap::new(),
            trailer: None,
            snapshot: None,
            differences: Vec::new(),
            only_snapshot_differs: false,
            divergence: None,
            last_match: None,
            last_compared: Zxid::ZERO,
            transactions: 0,
        }
    }

    /// Prepares to load a snapshot, discarding everything from any earlier attempt.
    pub fn begin_snapshot(&mut self) {
        let config = self.config;
        *self = Rebuild { builder: Some(TreeBuilder::new(config)), ..Rebuild::new(config) };
    }

    /// Lets a second thread share the work of loading the snapshot that has just begun.
    pub(crate) fn use_thread(&mut self, spawn: Spawn) {
        if let Some(builder) = &mut self.builder {
            builder.use_thread(spawn);
        }
    }

    /// Loads the snapshot's sessions and ACL table.
    pub fn head(&mut self, head: SnapshotHead) {
        self.sessions = head.sessions.into_iter().collect();
        if let Some(builder) = &mut self.builder {
            for (id, list) in head.acls {
                builder.acl(id, list);
            }
        }
    }

    /// Adds one znode of the snapshot. Its parent must have been added already.
    pub fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), RebuildError> {
        match &mut self.builder {
            Some(builder) => Ok(builder.node(node)?),
            None => Err(RebuildError::NotBegun),
        }
    }

    /// Finishes loading a snapshot.
    ///
    /// `zxid` is the zxid in the snapshot's file name. `digest` is its trailer, which consists of a zxid, the
    /// digest version and the digest.
    pub fn end_snapshot(&mut self, zxid: Zxid, digest: Option<(Zxid, i32, i64)>) -> Result<(), RebuildError> {
        let Some(builder) = self.builder.take() else { return Ok(()) };
        let mut tree = builder.finish(zxid)?;
        tree.ensure_config_node();
        // A trailer with the zxid 0 is a placeholder, and a digest of another version cannot be compared.
        self.trailer = digest
            .filter(|(at, version, _)| *at != Zxid::ZERO && *version == DIGEST_VERSION)
            .map(|(at, _, recorded)| (at.max(zxid), recorded));
        self.compare_trailer(zxid, tree.digest());
        self.snapshot = Some(zxid);
        self.tree = Some(tree);
        Ok(())
    }

    /// Starts from an empty state because there is no snapshot. Returns the encoded head, the encoded znodes
    /// and the digest, from which the caller writes the first snapshot file.
    pub fn fresh(&mut self) -> (Vec<u8>, Vec<u8>, Option<i64>) {
        let mut tree = Tree::new(self.config);
        let mut cursor = tree.begin_snapshot();
        let mut head = Vec::new();
        let mut nodes = Vec::new();
        cursor.encode_head(&[], &mut head);
        while tree.snapshot_chunk(&mut cursor, usize::MAX, &mut nodes) {}
        tree.end_snapshot(cursor);
        let digest = self.config.digest.then(|| tree.digest());
        self.tree = Some(tree);
        (head, nodes, digest)
    }

    /// Takes note of an encoded transaction that the snapshot already includes. If it is the last such
    /// transaction, and the snapshot is not ahead of it, the tree is compared with its digest.
    pub fn covered(&mut self, zxid: Zxid, transaction: &[u8]) {
        let is_comparable = self.snapshot == Some(zxid) && self.config.digest && self.trailer.is_none();
        if is_comparable
            && !mutant::on("last-snapshot-uncompared")
            && let Some(computed) = self.tree.as_ref().map(Tree::digest)
            && let Ok(record) = txn::decode(transaction)
            && let Some(recorded) = record.digest.filter(|d| d.version == DIGEST_VERSION)
        {
            // This comparison replaces the one with the trailer, and can be a false alarm for the same reason.
            self.differences.clear();
            self.compare(&record, recorded.digest, computed);
            self.only_snapshot_differs = self.divergence.is_some();
        }
    }

    /// Applies the next transaction.
    pub fn apply(&mut self, record: &Record) {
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
            Txn::CreateSession { .. }
            | Txn::Create(_)
            | Txn::CreateTtl(..)
            | Txn::CreateContainer(_)
            | Txn::Delete { .. }
            | Txn::SetData { .. }
            | Txn::SetAcl { .. }
            | Txn::Check { .. }
            | Txn::Error { .. }
            | Txn::Multi(_) => {}
        }
        tree.apply(&record.header, &record.txn, &mut Changes::default());
        self.transactions += 1;
        let computed = tree.digest();
        // Until the state has passed the trailer's zxid, the snapshot may still be ahead of the log.
        let is_comparable = config.digest && self.trailer.is_none();
        let recorded = record.digest.filter(|d| is_comparable && d.version == DIGEST_VERSION);
        self.compare_trailer(zxid, computed);
        if let Some(recorded) = recorded {
            self.compare(record, recorded.digest, computed);
        }
    }

    fn compare(&mut self, record: &Record, recorded: i64, computed: i64) {
        let zxid = record.header.zxid;
        self.last_compared = zxid;
        let only_snapshot_differed = std::mem::take(&mut self.only_snapshot_differs);
        if recorded == computed {
            self.divergence = None;
            self.last_match = Some(zxid);
            // The whole tree matches, so the mismatch of the snapshot was a false alarm.
            if only_snapshot_differed {
                self.differences.clear();
            }
            return;
        }
        self.record_difference(zxid, recorded, computed);
        let last_match = self.last_match;
        self.divergence.get_or_insert_with(|| Divergence {
            zxid,
            recorded,
            computed,
            last_match,
            transaction: record.to_bytes(),
        });
    }

    /// Compares the tree with the trailer's digest once the state has reached the trailer's zxid. From then
    /// on the state is no longer fuzzy.
    fn compare_trailer(&mut self, zxid: Zxid, computed: i64) {
        if let Some((at, recorded)) = self.trailer.filter(|(at, _)| zxid >= *at) {
            self.trailer = None;
            if self.config.digest && zxid == at && recorded != computed {
                self.record_difference(zxid, recorded, computed);
                self.only_snapshot_differs = true;
            }
        }
    }

    fn record_difference(&mut self, zxid: Zxid, recorded: i64, computed: i64) {
        // A tree that has diverged mismatches every later digest. The first few mismatches are enough to show
        // where the divergence began.
        if self.differences.len() < 16 {
            self.differences.push(DigestDifference { zxid, recorded, computed });
        }
    }

    /// Returns the digest of the tree that has been rebuilt so far.
    #[cfg(test)]
    pub(crate) fn digest(&self) -> Option<i64> {
        self.tree.as_ref().map(Tree::digest)
    }

    /// Returns the memory that the tree takes, once the snapshot has been loaded.
    pub fn footprint(&self) -> Option<u64> {
        self.tree.as_ref().map(Tree::footprint)
    }

    /// Returns the number of znodes as `srvr` reports it, once the snapshot has been loaded.
    pub fn node_count(&self) -> Option<usize> {
        self.tree.as_ref().map(Tree::node_count)
    }

    /// Returns the first few digest mismatches.
    pub fn differences(&self) -> &[DigestDifference] {
        &self.differences
    }

    /// Returns the evidence if the tree still differs from the last digest that was compared, and Oxkeeper has
    /// computed that digest.
    pub fn divergence(&self, authorship: Authorship) -> Option<&Divergence> {
        self.divergence.as_ref().filter(|_| authorship.is_oxkeepers(self.last_compared))
    }

    pub(crate) fn check(&self, authorship: Authorship) -> TreeCheck {
        match self.divergence {
            Some(_) if !authorship.is_oxkeepers(self.last_compared) => TreeCheck::InDoubt,
            None if self.last_match.is_some() => TreeCheck::Confirmed,
            _ => TreeCheck::Undecided,
        }
    }

    /// Returns the rebuilt state.
    pub fn finish(self) -> RecoveredDatabase {
        let tree = self.tree.unwrap_or_else(|| Tree::new(self.config));
        RecoveredDatabase { tree, sessions: self.sessions }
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

    /// Applies transactions with the given digests after a snapshot whose trailer mismatches at
    /// transaction 1. Returns the recorded digest of each mismatch.
    fn differences(behind: &[Option<i64>]) -> Vec<i64> {
        let mut rebuild = Rebuild::new(TreeConfig::default());
        rebuild.trailer = Some((Zxid(1), 7));
        for (zxid, digest) in (1..).zip(behind) {
            rebuild.apply(&session(zxid, *digest));
        }
        rebuild.differences().iter().map(|d| d.recorded).collect()
    }

    #[test]
    fn a_replay_ends_in_a_divergence_only_if_oxkeeper_has_computed_the_last_digest() {
        let mut rebuild = Rebuild::new(TreeConfig::default());
        for record in [session(1, Some(7)), session(2, Some(7)), session(3, None)] {
            rebuild.apply(&record);
        }
        assert!(rebuild.divergence(Authorship::Unknown).is_none());
        assert_eq!(rebuild.check(Authorship::Unknown), TreeCheck::InDoubt);
        assert!(rebuild.divergence(Authorship::OxkeeperSince(Zxid(3))).is_none());
        let authorship = Authorship::OxkeeperSince(Zxid(2));
        assert_eq!(rebuild.divergence(authorship).map(|evidence| evidence.zxid), Some(Zxid(1)));
        let (own, ignored) = DigestDifference::describe(rebuild.differences(), authorship);
        assert!(own.len() == 1 && ignored.is_some(), "{own:?}");
    }

    #[test]
    fn a_snapshot_is_compared_with_the_transaction_that_has_its_zxid() {
        let right = Tree::new(TreeConfig::default()).digest();
        let own = Authorship::OxkeeperSince(Zxid(1));
        let after = |trailer, digests: [i64; 2]| {
            let mut rebuild = Rebuild::new(TreeConfig::default());
            rebuild.fresh();
            (rebuild.snapshot, rebuild.trailer) = (Some(Zxid(2)), trailer);
            for (zxid, digest) in (1..).zip(digests) {
                rebuild.covered(Zxid(zxid), &session(zxid, Some(digest)).to_bytes());
            }
            rebuild
        };
        assert!(after(None, [7, right]).differences().is_empty());
        assert!(after(Some((Zxid(3), right)), [7, 7]).differences().is_empty(), "the snapshot is fuzzy");
        let mut wrong = after(None, [right, 7]);
        assert_eq!(wrong.divergence(own).map(|evidence| evidence.zxid), Some(Zxid(2)));
        assert_eq!(wrong.check(Authorship::Unknown), TreeCheck::InDoubt);
        wrong.apply(&session(3, Some(right)));
        assert!(wrong.divergence(own).is_none() && wrong.differences().is_empty());
    }

    #[test]
    fn a_trailer_mismatch_is_reported_unless_a_later_digest_matches() {
        let right = Some(Tree::new(TreeConfig::default()).digest());
        assert_eq!(differences(&[None]), [7]);
        assert_eq!(differences(&[None, None]), [7]);
        assert!(differences(&[None, None, right]).is_empty());
        assert_eq!(
            differences(&[None, Some(8), right]),
            [7, 8],
            "a mismatch after the trailer must not be withdrawn by a later match"
        );
        assert_eq!(differences(&[None, right, Some(8)]), [8]);
    }
}

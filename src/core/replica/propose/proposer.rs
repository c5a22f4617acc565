//! Tracks what has been proposed: the last zxid, the changes that are not applied yet, and the encoded
//! transactions that are waiting for the log.

use crate::replica::admit::{OutstandingChanges, TxnPool};
use crate::replica::arena::Arena;
use crate::tree::Tree;
use crate::txn::{Record, Txn, encode, kind};
use crate::types::{Zxid, mutant};
use crate::zab::Proposal;

pub(crate) struct Proposer {
    /// The zxid of the last transaction that this replica or its leader has proposed.
    last: Zxid,
    /// The effects of proposed transactions that are not in the tree yet. Admission checks new writes against
    /// them.
    pub(super) outstanding: OutstandingChanges,
    pub(super) txn_pool: TxnPool,
    /// Whether transactions carry a digest of the tree.
    digests: bool,
    /// Encoded transactions that the I/O layer has not collected yet, in zxid order.
    appends: Vec<Proposal>,
    arena: Arena,
}

impl Proposer {
    pub(crate) fn new(tree: &Tree, digests: bool) -> Proposer {
        Proposer {
            last: tree.last_zxid(),
            outstanding: OutstandingChanges::new(tree, digests),
            txn_pool: TxnPool::default(),
            digests,
            appends: Vec::new(),
            arena: Arena::new(),
        }
    }

    /// Resets the proposer so that the next transaction follows `last`, with no transaction in flight.
    pub(crate) fn restart(&mut self, tree: &Tree, last: Zxid) {
        self.forget_appends();
        self.last = last;
        self.outstanding = OutstandingChanges::new(tree, self.digests);
    }

    pub(crate) fn last(&self) -> Zxid {
        self.last
    }

    /// Records, on a learner, that the leader has proposed the transaction `zxid`.
    pub(crate) fn set_last_proposed(&mut self, zxid: Zxid) {
        self.last = zxid;
    }

    pub(crate) fn outstanding(&self) -> &OutstandingChanges {
        &self.outstanding
    }

    /// Records that the transaction `zxid` has been applied to the tree. Returns the number of outstanding
    /// changes that belonged to it.
    #[inline]
    pub(crate) fn mark_applied(&mut self, zxid: Zxid) -> usize {
        self.outstanding.applied(zxid)
    }

    /// Runs one step of [`Task::Cleanup`](crate::replica::work::Task::Cleanup).
    #[inline]
    pub(crate) fn clean_up(&mut self) {
        self.outstanding.remove_obsolete();
    }

    /// Keeps the allocations of a finished transaction so that later transactions can reuse them.
    #[inline]
    pub(crate) fn recycle(&mut self, txn: Txn) {
        self.txn_pool.recycle(txn);
    }

    /// Encodes a transaction and queues it for the log and the learners.
    ///
    /// ZooKeeper 3.5, 3.6 and 3.8.0 silently stop applying a multi when they reach a part of type `create2`,
    /// so such a part is encoded as the equivalent `create`. `record` keeps the original type, which
    /// determines the format of the reply.
    pub(super) fn append(&mut self, record: &mut Record) {
        self.last = record.header.zxid;
        let create2_parts = record.txn.parts_of_kind(kind::CREATE2);
        if !mutant::on("create2-logged-in-multi") {
            record.txn.retype_creates(&create2_parts, kind::CREATE);
        }
        let bytes = self.arena.alloc_with(record.expected_len(), |out| encode(record, out));
        // Restore the original types, because the reply to a `create2` part includes the stat.
        record.txn.retype_creates(&create2_parts, kind::CREATE2);
        self.appends.push(Proposal { zxid: self.last, bytes });
    }

    pub(crate) fn take_appends(&mut self, into: &mut Vec<Proposal>) {
        into.append(&mut self.appends);
    }

    /// Discards the encoded transactions that the I/O layer has not collected.
    pub(crate) fn forget_appends(&mut self) {
        self.appends.clear();
    }
}

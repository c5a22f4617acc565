//! What has been proposed: the last zxid, the changes that are not applied yet, and the entries for the log.

use crate::replica::admit::{OutstandingChanges, TxnPool};
use crate::replica::arena::Arena;
use crate::tree::Tree;
use crate::txn::{Record, Txn, encode, kind};
use crate::types::{Zxid, mutant};
use crate::zab::Proposal;

pub struct Proposer {
    /// The last transaction that this node or its leader has proposed.
    last: Zxid,
    pub(super) outstanding: OutstandingChanges,
    pub(super) txn_pool: TxnPool,
    digests: bool,
    /// Encoded transactions, in zxid order, that the I/O layer has not taken yet.
    appends: Vec<Proposal>,
    arena: Arena,
}

impl Proposer {
    pub fn new(tree: &Tree, digests: bool) -> Proposer {
        Proposer {
            last: tree.last_zxid(),
            outstanding: OutstandingChanges::new(tree, digests),
            txn_pool: TxnPool::default(),
            digests,
            appends: Vec::new(),
            arena: Arena::new(),
        }
    }

    /// Continues after `last` with no transaction in flight.
    pub fn restart(&mut self, tree: &Tree, last: Zxid) {
        self.forget_appends();
        self.last = last;
        self.outstanding = OutstandingChanges::new(tree, self.digests);
    }

    pub fn last(&self) -> Zxid {
        self.last
    }

    /// On a learner: the leader has proposed this transaction.
    pub fn follow(&mut self, zxid: Zxid) {
        self.last = zxid;
    }

    pub fn outstanding(&self) -> &OutstandingChanges {
        &self.outstanding
    }

    /// The tree now shows this transaction. Returns the number of outstanding changes that it had.
    #[inline]
    pub fn applied(&mut self, zxid: Zxid) -> usize {
        self.outstanding.applied(zxid)
    }

    /// Takes one step of [`Task::Cleanup`](crate::replica::work::Task::Cleanup).
    #[inline]
    pub fn clean_up(&mut self) {
        self.outstanding.remove_needless();
    }

    /// Keeps the allocations of a finished transaction for the next ones.
    #[inline]
    pub fn recycle(&mut self, txn: Txn) {
        self.txn_pool.take_back(txn);
    }

    /// Encodes a transaction for the log and the learners.
    ///
    /// ZooKeeper 3.5, 3.6 and 3.8.0 silently stop applying a multi at a part of type `create2`, so such a part is
    /// written as the equivalent `create`. `record` keeps the original type, which decides the form of the reply.
    pub(super) fn append(&mut self, record: &mut Record) {
        self.last = record.header.zxid;
        let create2_parts = record.txn.parts_of_kind(kind::CREATE2);
        if !mutant::on("create2-logged-in-multi") {
            record.txn.retype_creates(&create2_parts, kind::CREATE);
        }
        let bytes = self.arena.make(record.expected_len(), |out| encode(record, out));
        record.txn.retype_creates(&create2_parts, kind::CREATE2);
        self.appends.push(Proposal { zxid: self.last, bytes });
    }

    pub fn take_appends(&mut self, into: &mut Vec<Proposal>) {
        into.append(&mut self.appends);
    }

    pub fn forget_appends(&mut self) {
        self.appends.clear();
    }
}

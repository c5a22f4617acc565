//! The front of a node's write pipeline: what is proposed, and its entries for the log.
//!
//! # Invariants
//!
//! * Entries leave for the log in the order in which they were proposed, each once.

use super::arena::Arena;
use super::changes::OutstandingChanges;
use super::txn_pool::TxnPool;
use crate::tree::Tree;
use crate::txn::{Record, encode, kind};
use crate::types::{Zxid, mutant};
use crate::zab::Proposal;

pub(super) struct Proposer {
    /// The last transaction that this node or its leader has proposed.
    pub last: Zxid,
    pub outstanding: OutstandingChanges,
    /// Memory of transactions that are over.
    pub txn_pool: TxnPool,
    digests: bool,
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

    /// Goes on behind `last` with nothing under way.
    pub fn restart(&mut self, tree: &Tree, last: Zxid) {
        self.forget_appends();
        (self.last, self.outstanding) = (last, OutstandingChanges::new(tree, self.digests));
    }

    /// Encodes a transaction for the log and the learners.
    ///
    /// ZooKeeper 3.5, 3.6 and 3.8.0 silently stop applying a multi at a part of type `create2`, so such a part is
    /// written as the equivalent `create`. `record` keeps the original type, which decides the form of the reply.
    pub fn append(&mut self, record: &mut Record) {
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

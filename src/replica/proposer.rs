//! The front of a node's write pipeline: what is proposed, and its entries for the log.
//!
//! # Invariants
//!
//! * Entries leave for the log in the order in which they were proposed, each once.

use super::arena::Arena;
use super::changes::OutstandingChanges;
use super::txn_pool::TxnPool;
use crate::tree::Tree;
use crate::txn::{Record, encode};
use crate::types::Zxid;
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

    pub fn append(&mut self, record: &Record) {
        self.last = record.header.zxid;
        let bytes = self.arena.make(record.expected_len(), |out| encode(record, out));
        self.appends.push(Proposal { zxid: self.last, bytes });
    }

    pub fn take_appends(&mut self, into: &mut Vec<Proposal>) {
        into.append(&mut self.appends);
    }

    pub fn forget_appends(&mut self) {
        self.appends.clear();
    }
}

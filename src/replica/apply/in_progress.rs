//! The stages of a transaction or a read between leaving the pipeline and its reply.

use crate::auth::AclChecks;
use crate::proto::{MultiCursor, OpCode};
use crate::replica::config::ReplicaConfig;
use crate::replica::observe::SessionQueue;
use crate::replica::read::long_answer::LongAnswer;
use crate::replica::request::{Pending, Request};
use crate::replica::store::Store;
use crate::tree;
use crate::txn::{self, Txn};
use crate::types::SessionId;

/// A transaction that has left the pipeline.
pub(super) struct Committed {
    pub pending: Pending,
    /// On a learner: the session whose queue may have reads that waited for this transaction.
    pub queued: Option<SessionId>,
    /// The figures of that queue, for the metrics.
    pub queue: Option<SessionQueue>,
}

impl Committed {
    /// A transaction for which no session's queue waits.
    pub fn new(pending: Pending) -> Committed {
        Committed { pending, queued: None, queue: None }
    }
}

/// A transaction that is in the tree and has no reply yet.
pub(super) struct Unanswered {
    pub txn: Committed,
    pub applied: tree::Applied,
    /// The number of outstanding changes that the transaction has made unnecessary.
    pub changes: usize,
}

/// An operation that must finish before anything else is applied or answered.
pub(super) enum InProgress {
    Txn(LongTxn),
    /// The transaction is applied, and its reply waits until all its notifications are queued.
    Notify(Unanswered),
    Read(LongRead),
}

/// A multi, or the close of a session, that is applied in several steps.
pub(super) struct LongTxn {
    pub txn: Committed,
    /// Whether all its changes are in the tree, so that only the end of the transaction is left.
    pub is_complete: bool,
    /// For the audit: the position in the request of the next part of a multi.
    pub audited: MultiCursor,
}

impl LongTxn {
    pub fn new(txn: Committed) -> LongTxn {
        LongTxn { txn, is_complete: false, audited: MultiCursor::default() }
    }
}

/// A `getEphemerals` or multi-read whose answer is built in several steps.
pub(super) struct LongRead {
    pub request: Request,
    pub op: OpCode,
    pub answer: LongAnswer,
    pub checks: AclChecks,
}

impl LongRead {
    pub fn new(request: Request, op: OpCode, checks: AclChecks) -> LongRead {
        LongRead { request, op, answer: LongAnswer::default(), checks }
    }
}

/// Whether the transaction is too large to be applied in one step.
#[inline]
pub(super) fn is_long(config: &ReplicaConfig, store: &Store, pending: &Pending) -> bool {
    match &pending.record.txn {
        Txn::Multi(_) => pending.parts() > config.portion("multi-applied-at-once"),
        Txn::CloseSession { paths } => {
            let ephemerals = store.tree.ephemerals_of(pending.record.header.client_id);
            // A list that had to be cut short means many paths, or very long ones.
            ephemerals > config.portion("large-session-ends-at-once")
                || paths.as_deref().is_some_and(|paths| !txn::names_all(paths))
        }
        _ => false,
    }
}

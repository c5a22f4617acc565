//! The states of a transaction or a read after it has left the pipeline and before it is answered.

use crate::auth::AclChecks;
use crate::proto::{MultiCursor, OpCode};
use crate::replica::config::ReplicaConfig;
use crate::replica::observe::SessionQueueStats;
use crate::replica::read::long_answer::LongAnswer;
use crate::replica::request::{PendingTxn, Request};
use crate::replica::store::Store;
use crate::tree;
use crate::txn::{self, Txn};
use crate::types::SessionId;

/// A committed transaction that has been taken out of the pipeline.
pub(super) struct CommittedTxn {
    pub pending: PendingTxn,
    /// On a learner: the session whose queue may contain reads that are waiting for this transaction.
    pub queued: Option<SessionId>,
    /// The statistics of that queue, for the metrics.
    pub queue: Option<SessionQueueStats>,
}

impl CommittedTxn {
    /// Wraps a transaction that is not associated with a session's queue.
    pub(crate) fn new(pending: PendingTxn) -> CommittedTxn {
        CommittedTxn { pending, queued: None, queue: None }
    }
}

/// A transaction that has been applied to the tree but not answered yet.
pub(super) struct Unanswered {
    pub txn: CommittedTxn,
    pub applied: tree::TxnResult,
    /// The number of outstanding changes that became obsolete when the transaction was applied.
    pub changes: usize,
}

/// An operation that must finish before anything else is applied or answered.
pub(super) enum InProgress {
    /// A long transaction is being applied.
    Txn(LongTxn),
    /// The transaction is applied, and its reply waits until all its notifications are queued.
    Notify(Unanswered),
    /// The reply to a long read is being built.
    Read(LongRead),
}

/// A multi, or the close of a session, that is applied in several steps.
pub(super) struct LongTxn {
    pub txn: CommittedTxn,
    /// Whether all changes are in the tree, so that only the final step is left.
    pub is_complete: bool,
    /// The position in the request of the next part of a multi to audit.
    pub audited: MultiCursor,
}

impl LongTxn {
    pub(crate) fn new(txn: CommittedTxn) -> LongTxn {
        LongTxn { txn, is_complete: false, audited: MultiCursor::default() }
    }
}

/// A `getEphemerals` or a multi-read whose reply is built in several steps.
pub(super) struct LongRead {
    pub request: Request,
    pub op: OpCode,
    pub answer: LongAnswer,
    pub checks: AclChecks,
}

impl LongRead {
    pub(crate) fn new(request: Request, op: OpCode, checks: AclChecks) -> LongRead {
        LongRead { request, op, answer: LongAnswer::default(), checks }
    }
}

/// Whether the transaction is too large to be applied in one step.
#[inline]
pub(super) fn is_long(config: &ReplicaConfig, store: &Store, pending: &PendingTxn) -> bool {
    match &pending.record.txn {
        Txn::Multi(_) => pending.parts() > config.batch_size("multi-applied-at-once"),
        Txn::CloseSession { paths } => {
            let ephemerals = store.tree.ephemerals_of(pending.record.header.client_id);
            // A truncated list means that the session has very many paths, or very long ones.
            ephemerals > config.batch_size("large-session-ends-at-once")
                || paths.as_deref().is_some_and(|paths| !txn::close_paths_are_complete(paths))
        }
        Txn::CreateSession { .. }
        | Txn::Create(_)
        | Txn::CreateTtl(..)
        | Txn::CreateContainer(_)
        | Txn::Delete { .. }
        | Txn::SetData { .. }
        | Txn::SetAcl { .. }
        | Txn::Check { .. }
        | Txn::Error { .. } => false,
    }
}

//! How far transactions are committed and applied, and the operation that holds the tree between two steps.
//!
//! # Invariants
//!
//! * `last` never exceeds `committed`. Both only grow until a new role or a new database begins.

use super::long_answer::LongAnswer;
use super::observe::{Applied, Event, Round, SessionQueue, Work};
use super::pipeline::{Pending, Request};
use super::shared::Shared;
use crate::auth::AclChecks;
use crate::proto::{MultiCursor, OpCode};
use crate::tree;
use crate::types::{SessionId, Zxid};

/// A transaction that has left the pipeline.
pub(super) struct Taken {
    pub pending: Pending,
    /// On a learner: the session whose queue waited for it, and that queue's figures.
    pub queued: Option<SessionId>,
    pub queue: Option<SessionQueue>,
}

/// A transaction that the tree shows, and that has no reply yet.
pub(super) struct Unanswered {
    pub taken: Taken,
    pub applied: tree::Applied,
    /// Outstanding changes that it has made needless.
    pub remembered: usize,
}

/// A multi, or the close of a session, that is applied in several steps.
pub(super) struct LongTxn {
    pub taken: Taken,
    /// Whether all its changes are in the tree, so that only the end of the transaction is left.
    pub is_complete: bool,
    /// For the audit: the position in the request of the next part of a multi.
    pub audited: MultiCursor,
}

impl LongTxn {
    pub fn new(taken: Taken) -> LongTxn {
        LongTxn { taken, is_complete: false, audited: MultiCursor::default() }
    }
}

/// A `getEphemerals` or multi-read whose answer is built in several steps.
pub(super) struct LongRead {
    pub request: Request,
    pub op: OpCode,
    pub answer: LongAnswer,
    pub checks: AclChecks,
}

/// An operation that must finish before anything else is applied or answered ([`super::long_steps`]).
pub(super) enum InProgress {
    Txn(LongTxn),
    /// The transaction is applied, and its reply waits until all its notifications are queued.
    Notify(Unanswered),
    Read(LongRead),
}

#[derive(Default)]
pub(super) struct AppliedState {
    committed: Zxid,
    last: Zxid,
    /// No transaction after this one is applied until a learner's snapshot has begun.
    pub stop: Option<Zxid>,
    in_progress: Option<Box<InProgress>>,
    pub round: Round,
    /// Does anybody want to know of changes? `None`: to be looked up.
    pub has_watchers: Option<bool>,
    /// Requests that this round has answered, and not yet taken from the sum of what is under way.
    pub answered: usize,
    /// The last applied transaction, and how many like it came one behind the other: not told yet.
    alike: Option<(Applied, usize)>,
}

impl AppliedState {
    pub fn new(last: Zxid) -> AppliedState {
        AppliedState { committed: last, last, ..AppliedState::default() }
    }

    pub fn restart(&mut self, last: Zxid) {
        (self.committed, self.last) = (last, last);
    }

    /// Leaves an operation for the next step.
    pub fn keep(&mut self, operation: InProgress) {
        assert!(self.in_progress.is_none(), "two operations hold the tree");
        self.in_progress = Some(Box::new(operation));
    }

    #[inline]
    pub fn take_in_progress(&mut self) -> Option<InProgress> {
        self.in_progress.take().map(|operation| *operation)
    }

    #[inline]
    pub fn has_in_progress(&self) -> bool {
        self.in_progress.is_some()
    }

    /// Records that everything up to `zxid` is applied and answered.
    #[inline]
    pub fn advance_to(&mut self, zxid: Zxid) {
        self.last = self.last.max(zxid);
    }

    pub fn commit(&mut self, upto: Zxid) {
        self.committed = self.committed.max(upto);
    }

    pub fn committed(&self) -> Zxid {
        self.committed
    }

    /// Everything up to here is applied and answered.
    pub fn last(&self) -> Zxid {
        self.last
    }

    /// Up to where transactions may be applied now.
    pub fn limit(&self) -> Zxid {
        self.stop.map_or(self.committed, |stop| stop.min(self.committed))
    }

    /// Tells the observer of applied transactions: those that are alike at once.
    pub fn tell(&mut self, shared: &Shared, next: Option<Applied>) {
        match (&mut self.alike, next) {
            (Some((one, times)), Some(next)) if *one == next => *times += 1,
            (alike, next) => {
                if let Some((applied, times)) = std::mem::replace(alike, next.map(|next| (next, 1))) {
                    shared.note(&Event::Applied { applied: &applied, times });
                }
            }
        }
    }

    pub fn end_round(&mut self, shared: &Shared) {
        shared.note(&Event::Ends(Work::Round));
        shared.note(&Event::Round(std::mem::take(&mut self.round)));
    }
}

//! How far a node's transactions are committed and applied, and what the round under way has done.
//!
//! # Invariants
//!
//! * What is applied is committed. Both only grow, until a role or a database begins.

use super::long_answer::LongAnswer;
use super::observe::{Applied, Event, Round, SessionQueue, Work};
use super::pipeline::{Pending, Request};
use super::shared::Shared;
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

/// A multi that is applied in portions.
pub(super) struct LongMulti {
    pub taken: Taken,
    /// Parts that are not applied yet.
    pub left: usize,
    /// The first of those in the request, for the audit.
    pub told: MultiCursor,
}

impl LongMulti {
    pub fn new(taken: Taken) -> LongMulti {
        LongMulti { left: taken.pending.parts(), taken, told: MultiCursor::default() }
    }
}

/// One request that takes several steps ([`super::long_steps`]).
pub(super) enum LongWork {
    Multi(LongMulti),
    Read { request: Request, op: OpCode, answer: LongAnswer },
}

#[derive(Default)]
pub(super) struct AppliedState {
    committed: Zxid,
    last: Zxid,
    /// Something may leave that did not fit into the last step.
    pub behind: bool,
    /// Nothing behind this transaction is applied before somebody has looked at the tree.
    pub stop: Option<Zxid>,
    /// The last transaction, while notifications of it are left.
    pub unanswered: Option<Box<Unanswered>>,
    pub long: Option<Box<LongWork>>,
    /// Waiting reads have their turn before commits, behind the last long read.
    pub reads_first: bool,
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

    /// Leaves a request for the next step.
    pub fn keep(&mut self, long: LongWork) {
        self.long = Some(Box::new(long));
    }

    #[inline]
    pub fn take_long(&mut self) -> Option<LongWork> {
        self.long.take().map(|long| *long)
    }

    pub fn commit(&mut self, upto: Zxid) {
        self.committed = self.committed.max(upto);
    }

    pub fn committed(&self) -> Zxid {
        self.committed
    }

    /// Everything up to here is worked off.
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
        if !self.behind {
            self.last = self.committed;
        }
        shared.note(&Event::Ends(Work::Round));
        shared.note(&Event::Round(std::mem::take(&mut self.round)));
    }
}

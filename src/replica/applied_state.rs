//! How far a node's transactions are committed and applied, and what the round under way has done.
//!
//! # Invariants
//!
//! * What is applied is committed. Both only grow, until a role or a database begins.

use super::observe::{Applied, Event, Round, SessionQueue, Work};
use super::pipeline::Pending;
use super::shared::Shared;
use crate::tree;
use crate::types::{SessionId, Zxid};

/// A transaction that the tree shows, and that has no reply yet.
pub(super) struct Unanswered {
    pub pending: Pending,
    pub applied: tree::Applied,
    /// Outstanding changes that it has made needless.
    pub remembered: usize,
    /// On a learner: the session whose queue waited for it, and that queue's figures.
    pub queued: Option<SessionId>,
    pub queue: Option<SessionQueue>,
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

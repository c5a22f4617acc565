//! One learner's answers to pings, as its leader or relay has received them.
//!
//! A learner needs to know how recently its leader was still the leader. Clocks are never compared for this; the order
//! of events is enough. If an answer arrived before a round began, and a quorum has answered that round, then a quorum
//! followed the leader after the learner sent its answer. The leader *vouches* for that answer in its next ping, and
//! the learner looks up when it sent it.
//!
//! A relay does the same for its observers. It vouches for an observer's answer once the leader has vouched for a later
//! answer of the relay, which also carried the observer's sessions.

use crate::limits::PENDING_ANSWERS;
use crate::peer::{Pong, Round};
use std::collections::VecDeque;

#[derive(Clone, Debug, Default)]
pub(super) struct Answers {
    last: Option<Pong>,
    /// Answers that are not vouched for yet, oldest first.
    pending: VecDeque<Pending>,
    vouched: Option<Round>,
}

#[derive(Clone, Copy, Debug)]
struct Pending {
    answered: Round,
    /// The first of the leader's rounds whose confirmation comes after this answer.
    needs: Round,
}

impl Answers {
    /// Records an answer, which can be vouched for once the round `needs` is confirmed.
    pub fn record(&mut self, pong: Pong, needs: Round) {
        if self.last.is_some_and(|last| pong.round < last.round) {
            return;
        }
        self.last = Some(pong);
        // Forgetting an answer only delays what the learner is told.
        if self.pending.len() >= PENDING_ANSWERS || self.pending.back().is_some_and(|p| p.needs == needs) {
            self.pending.pop_back();
        }
        self.pending.push_back(Pending { answered: pong.round, needs });
    }

    /// Records the acknowledgement of NEWLEADER.
    pub fn record_newleader(&mut self, needs: Round) {
        self.record(Pong { round: Round::NEWLEADER, is_native: false }, needs);
    }

    /// Vouches for the answers that preceded `confirmed`. Returns true if these are the first ones.
    pub fn confirm(&mut self, confirmed: Round) -> bool {
        let had_none = self.vouched.is_none();
        while let Some(oldest) = self.pending.front().filter(|p| p.needs <= confirmed) {
            self.vouched = Some(oldest.answered);
            self.pending.pop_front();
        }
        had_none && self.vouched.is_some()
    }

    /// The last round that the learner has answered.
    pub fn round(&self) -> Round {
        self.last.map_or(Round::NEWLEADER, |pong| pong.round)
    }

    /// Whether the learner has marked its last answer as Oxkeeper's.
    pub fn is_native(&self) -> bool {
        self.last.is_some_and(|pong| pong.is_native)
    }

    pub fn vouched(&self) -> Option<Round> {
        self.vouched
    }
}

//! The record that a leader or a relay keeps of one learner's answers to pings.
//!
//! A learner needs to know how recently its leader still had a quorum. The order of events is enough to
//! establish that, so the clocks of different members are never compared. Suppose that an answer arrived
//! before a round of pings began, and that a quorum has answered that round. Then a quorum still followed the
//! leader after the learner sent its answer. The leader reports this in its next ping, which is called
//! *vouching* for the answer. The learner then looks up, on its own clock, when it sent that answer.
//!
//! A relay (a follower that serves observers) does the same for its observers. The relay includes the
//! sessions from an observer's answer in its own next answer to the leader. Once the leader has vouched for
//! the relay's answer, the relay vouches for the observer's.

use crate::limits::PENDING_ANSWERS;
use crate::peer_proto::{PingRound, Pong};
use crate::types::capacity::DataCapacity;
use std::collections::VecDeque;

#[derive(Clone, Debug, Default)]
pub(super) struct PingAnswers {
    last: Option<Pong>,
    /// Answers that have not been vouched for yet, oldest first.
    pending: VecDeque<PendingAnswer>,
    /// The round of the latest answer that can be vouched for.
    vouched: Option<PingRound>,
    /// The capacity for znodes that the learner has reported last.
    pub capacity: Option<DataCapacity>,
    /// Whether the learner's disk has enough room for a leader, if its last answer has reported that.
    pub has_room: Option<bool>,
}

#[derive(Clone, Copy, Debug)]
struct PendingAnswer {
    /// The round that the learner answered.
    answered: PingRound,
    /// This answer can be vouched for once a quorum has answered this round of the leader, or a later one.
    needs: PingRound,
}

impl PingAnswers {
    /// Records an answer, which can be vouched for once the round `needs` is confirmed.
    pub(crate) fn record(&mut self, pong: Pong, needs: PingRound) {
        if self.last.is_some_and(|last| pong.round < last.round) {
            return;
        }
        self.last = Some(pong);
        // The new answer replaces the previous one if both wait for the same round, or if the queue is full.
        // Dropping an answer is safe: it only delays the learner's next confirmation.
        if self.pending.len() >= PENDING_ANSWERS || self.pending.back().is_some_and(|p| p.needs == needs) {
            self.pending.pop_back();
        }
        self.pending.push_back(PendingAnswer { answered: pong.round, needs });
    }

    /// Records the learner's ACK of NEWLEADER, which counts as its first answer.
    pub(crate) fn record_newleader(&mut self, needs: PingRound) {
        self.record(Pong { round: PingRound::NEWLEADER, is_native: false }, needs);
    }

    /// Vouches for the answers that were waiting for round `confirmed` or an earlier one. Returns `true` if
    /// this is the first time that an answer of this learner is vouched for.
    pub(crate) fn confirm(&mut self, confirmed: PingRound) -> bool {
        let had_none = self.vouched.is_none();
        while let Some(oldest) = self.pending.front().filter(|p| p.needs <= confirmed) {
            self.vouched = Some(oldest.answered);
            self.pending.pop_front();
        }
        had_none && self.vouched.is_some()
    }

    /// The last round that the learner has answered.
    pub(crate) fn round(&self) -> PingRound {
        self.last.map_or(PingRound::NEWLEADER, |pong| pong.round)
    }

    /// Whether the learner's last answer identified it as an Oxkeeper server.
    pub(crate) fn is_native(&self) -> bool {
        self.last.is_some_and(|pong| pong.is_native)
    }

    pub(crate) fn vouched(&self) -> Option<PingRound> {
        self.vouched
    }
}

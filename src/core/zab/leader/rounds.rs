//! Numbered rounds of pings, by which a leader confirms that it still leads.
//!
//! A follower answers pings only while it follows this leader, and a new leader needs a quorum that has left
//! the old one. So once a quorum has answered a round, it is certain that no later leader was established
//! before that round was sent. Such a round is *confirmed*.
//!
//! Rounds begin at regular intervals, and on request. `zab/answers.rs` explains how learners are informed of
//! the result.

use crate::peer_proto::PingRound;
use crate::types::Instant;
use std::collections::VecDeque;

/// A round that a quorum has answered. During a reconfiguration, that is a quorum of both configurations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ConfirmedRound {
    pub round: PingRound,
    /// When the round began. Its pings were sent at this time or later.
    pub sent: Instant,
}

/// The state of the rounds that were requested. At most one of them is in flight.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum RequestedRound {
    #[default]
    Idle,
    InFlight(PingRound),
    /// This round is in flight, and another one begins as soon as it is confirmed.
    Queued(PingRound),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Rounds {
    /// The last round that has begun.
    last: PingRound,
    /// The rounds after the confirmed one, with their start times. The list is bounded, because a leader
    /// without a quorum steps down.
    unconfirmed: VecDeque<(PingRound, Instant)>,
    confirmed: Option<ConfirmedRound>,
    requested: RequestedRound,
    /// When the next regular round is due.
    next_regular: Instant,
    /// Whether the pings report that the leader hears no quorum.
    pub is_quorum_lost: bool,
}

impl Rounds {
    /// The first round that has not begun yet.
    pub(crate) fn upcoming(&self) -> PingRound {
        self.last.next()
    }

    pub(super) fn last(&self) -> PingRound {
        self.last
    }

    pub(super) fn confirmed(&self) -> Option<ConfirmedRound> {
        self.confirmed
    }

    pub(super) fn next_regular(&self) -> Instant {
        self.next_regular
    }

    pub(super) fn schedule_regular(&mut self, at: Instant) {
        self.next_regular = at;
    }

    /// Requests the upcoming round. Returns whether it must begin now, because no requested round is in flight.
    pub(super) fn request(&mut self) -> bool {
        let is_idle = self.requested == RequestedRound::Idle;
        self.requested = match self.requested {
            RequestedRound::Idle => RequestedRound::InFlight(self.upcoming()),
            RequestedRound::InFlight(current) | RequestedRound::Queued(current) => {
                RequestedRound::Queued(current)
            }
        };
        is_idle
    }

    pub(super) fn begin(&mut self, now: Instant) -> PingRound {
        self.last = self.upcoming();
        self.unconfirmed.push_back((self.last, now));
        if let RequestedRound::Queued(_) = self.requested {
            // This is the round for which the queued requests are waiting.
            self.requested = RequestedRound::InFlight(self.last);
        }
        self.last
    }

    pub(super) fn confirm_newleader(&mut self, sent: Instant) {
        self.confirmed = Some(ConfirmedRound { round: PingRound::NEWLEADER, sent });
    }

    /// Confirms the rounds up to `answered`, and returns the last of them unless it was already confirmed.
    pub(super) fn confirm(&mut self, answered: PingRound) -> Option<PingRound> {
        let count = self.unconfirmed.partition_point(|(round, _)| *round <= answered);
        let (round, sent) = self.unconfirmed.drain(..count).next_back()?;
        self.confirmed = Some(ConfirmedRound { round, sent });
        if matches!(self.requested, RequestedRound::InFlight(requested) if requested <= round) {
            self.requested = RequestedRound::Idle;
        }
        Some(round)
    }

    /// Returns whether a requested round was waiting for the confirmation of `confirmed`.
    pub(super) fn is_queued_after(&self, confirmed: PingRound) -> bool {
        matches!(self.requested, RequestedRound::Queued(previous) if previous <= confirmed)
    }
}

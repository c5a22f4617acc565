//! A learner's link to its master, and the retries until the master answers.
//!
//! The master may learn the result of the election later than this member. A link that cannot be made, or that closes
//! before the first packet, is therefore dialled again for a while. Once a packet has arrived, losing the link ends the role.

use super::masters::Choice;
use crate::limits::{DIAL_FIRST_MS, DIAL_TRIES, LEADER_RESIGNED_MS, REDIAL_LEADER_MS};
use crate::replica::member::config::MemberConfig;
use crate::replica::member::links::Outbox;
use crate::types::{Instant, LinkId, ServerId, mutant};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// The next attempt begins at this time.
    Waiting(Instant),
    Dialling,
    /// Since this time.
    Connected(Instant),
}

/// What the passing of time means for the link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Due {
    Dial,
    GiveUp,
    Nothing,
}

#[derive(Debug)]
pub(super) struct Uplink {
    master: ServerId,
    /// The master is a follower that relays, and not the leader.
    is_relayed: bool,
    /// The link of the latest attempt. No link has the number 0, which is used before the first attempt.
    link: LinkId,
    state: State,
    has_received: bool,
    attempts: u32,
    /// The end of `connectToLearnerMasterLimit`. How long a connected master may stay silent is up to `initLimit`.
    connect_deadline: Instant,
    /// From this time on, a leader that refuses the connection is not dialled again.
    redial_deadline: Instant,
}

impl Uplink {
    /// Dials at once, or schedules the first attempt. `is_retry` says that the last role failed with the same master.
    pub fn open(
        choice: Choice,
        leader: ServerId,
        is_retry: bool,
        config: &MemberConfig,
        outbox: &mut Outbox,
        now: Instant,
    ) -> Uplink {
        let Choice { master, pause } = choice;
        let ticks = if config.connect_limit == 0 { config.init_limit } else { config.connect_limit };
        // Without a delay, a master that keeps rejecting this member would be dialled as fast as elections can run.
        let delay = if is_retry { config.dial_retry.max(pause) } else { pause };
        let mut uplink = Uplink {
            master,
            is_relayed: master != leader,
            link: LinkId(0),
            state: State::Waiting(now + delay),
            has_received: false,
            attempts: 0,
            connect_deadline: now + pause + config.tick * ticks,
            redial_deadline: now + pause + Duration::from_millis(REDIAL_LEADER_MS),
        };
        if !is_retry && pause.is_zero() {
            uplink.dial(outbox);
        }
        uplink
    }

    pub fn master(&self) -> ServerId {
        self.master
    }

    pub fn link(&self) -> LinkId {
        self.link
    }

    pub fn is_relayed(&self) -> bool {
        self.is_relayed
    }

    /// Whether the master has sent a packet.
    pub fn has_received(&self) -> bool {
        self.has_received
    }

    pub fn dial(&mut self, outbox: &mut Outbox) {
        self.link = outbox.dial(self.master, self.is_relayed);
        self.state = State::Dialling;
        self.attempts += 1;
    }

    pub fn connected(&mut self, now: Instant) {
        if self.state == State::Dialling {
            self.state = State::Connected(now);
        }
    }

    pub fn packet_received(&mut self) {
        self.has_received = true;
    }

    /// The link is down. Schedules another attempt and returns true, or returns false if the role has to end.
    pub fn schedule_retry(&mut self, longest_delay: Duration, now: Instant) -> bool {
        // The master is usually only a moment late, so the delay starts short and doubles.
        let delay = Duration::from_millis(DIAL_FIRST_MS << self.attempts.min(16));
        let at = now + delay.min(longest_delay);
        // A follower opens its port for observers only after it has synchronized, so it is given all attempts.
        let is_wrong_leader =
            !self.is_relayed && at >= self.redial_deadline && !mutant::on("wrong-leader-kept");
        // A leader that kept the connection open for a while was not late. It has given up, or has lost the election.
        let has_resigned = !self.is_relayed
            && matches!(self.state, State::Connected(since) if now.since(since) >= Duration::from_millis(LEADER_RESIGNED_MS));
        let is_overdue = at >= self.connect_deadline || is_wrong_leader || has_resigned;
        if self.has_received || self.attempts >= DIAL_TRIES || is_overdue {
            return false;
        }
        self.state = State::Waiting(at);
        true
    }

    pub fn due(&self, now: Instant) -> Due {
        match self.state {
            State::Waiting(at) if now >= at => Due::Dial,
            State::Dialling if now >= self.connect_deadline => Due::GiveUp,
            _ => Due::Nothing,
        }
    }

    /// The next deadline, given that of the protocol. The protocol's does not count between two attempts.
    pub fn poll_timeout(&self, protocol: Instant) -> Instant {
        match self.state {
            State::Waiting(at) => at,
            State::Dialling => self.connect_deadline.min(protocol),
            State::Connected(_) => protocol,
        }
    }
}

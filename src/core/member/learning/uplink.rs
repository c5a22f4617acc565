//! A learner's link to its master (the leader or a relaying follower), including the retries until the master
//! responds.
//!
//! The master may learn the result of the election later than this member does. If the connection fails, or
//! closes before the first packet arrives, the learner therefore retries for a limited time. Once a packet
//! has arrived, losing the link ends the role.

use super::masters::MasterChoice;
use crate::limits::{DIAL_TRIES, REDIAL_LEADER_MS};
use crate::member::config::MemberConfig;
use crate::member::links::MemberOutbox;
use crate::member::timing::{LEADER_RESIGNED_AFTER, REDIAL_BASE_DELAY, Timing};
use crate::types::{Instant, LinkId, Rule, ServerId, mutant};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum UplinkState {
    /// The next connection attempt starts at the given time.
    Waiting(Instant),
    Dialling,
    /// The TCP connection is open, and the TLS and SASL handshakes are in progress.
    Greeting,
    /// The connection was established at the given time.
    Connected(Instant),
}

/// The action that a timeout requires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum UplinkAction {
    Dial,
    GiveUp,
    Nothing,
}

#[derive(Debug)]
pub(super) struct Uplink {
    master: ServerId,
    /// Whether the master is a relaying follower rather than the leader.
    is_relayed: bool,
    /// The link of the latest attempt. Before the first attempt this is 0, which no real link uses.
    link: LinkId,
    state: UplinkState,
    has_received: bool,
    attempts: u32,
    /// When `connectToLearnerMasterLimit` expires. This deadline applies only to establishing the connection.
    /// Once connected, `initLimit` limits how long the master may take to respond.
    connect_deadline: Instant,
    /// After this time, a failed connection to the leader is not retried.
    redial_deadline: Instant,
}

impl Uplink {
    /// Connects immediately, or schedules the first attempt. `is_retry` is true if the previous role failed
    /// to synchronize with the same master.
    pub(crate) fn open(
        choice: MasterChoice,
        leader: ServerId,
        is_retry: bool,
        config: &MemberConfig,
        outbox: &mut MemberOutbox,
        now: Instant,
    ) -> Uplink {
        let MasterChoice { master, pause } = choice;
        // Without a delay, this member would reconnect to a master that keeps rejecting it as fast as
        // elections can finish.
        let delay = if is_retry { config.dial_retry.max(pause) } else { pause };
        let mut uplink = Uplink {
            master,
            is_relayed: master != leader,
            link: LinkId(0),
            state: UplinkState::Waiting(now + delay),
            has_received: false,
            attempts: 0,
            connect_deadline: now + pause + Timing::new(config).connect_timeout,
            redial_deadline: now + pause + Duration::from_millis(REDIAL_LEADER_MS),
        };
        if !is_retry && pause.is_zero() {
            uplink.dial(outbox);
        }
        uplink
    }

    pub(crate) fn master(&self) -> ServerId {
        self.master
    }

    pub(crate) fn link(&self) -> LinkId {
        self.link
    }

    pub(crate) fn is_relayed(&self) -> bool {
        self.is_relayed
    }

    /// Returns whether any packet has arrived from the master.
    pub(crate) fn has_received(&self) -> bool {
        self.has_received
    }

    pub(crate) fn dial(&mut self, outbox: &mut MemberOutbox) {
        self.link = outbox.dial(self.master, self.is_relayed);
        self.state = UplinkState::Dialling;
        self.attempts += 1;
    }

    pub(crate) fn connected(&mut self, now: Instant) {
        if matches!(self.state, UplinkState::Dialling | UplinkState::Greeting) {
            self.state = UplinkState::Connected(now);
        }
    }

    pub(crate) fn progressed(&mut self) {
        if self.state == UplinkState::Dialling && !mutant::on("slow-handshake-is-silence") {
            self.state = UplinkState::Greeting;
        }
    }

    /// Returns whether the master's port has accepted the current attempt.
    pub(crate) fn has_reached_master(&self) -> bool {
        matches!(self.state, UplinkState::Greeting | UplinkState::Connected(_))
    }

    /// Returns whether the first attempt is still being delayed.
    pub(crate) fn is_waiting_to_begin(&self) -> bool {
        self.attempts == 0
    }

    pub(crate) fn packet_received(&mut self) {
        self.has_received = true;
    }

    /// Called when the link is down. Returns true if another attempt has been scheduled, or false if the role
    /// must end.
    pub(crate) fn schedule_retry(&mut self, longest_delay: Duration, now: Instant) -> bool {
        // The master is usually only slightly late, so the delay starts short and doubles with each attempt.
        let delay = REDIAL_BASE_DELAY * (1 << self.attempts.min(16));
        let at = now + delay.min(longest_delay);
        // A leader that still refuses connections at the redial deadline is probably not going to lead. A
        // relaying follower opens its observer port only after it has synchronized, which can take longer, so
        // this deadline does not apply to it.
        let is_wrong_leader =
            !self.is_relayed && at >= self.redial_deadline && !mutant::on("wrong-leader-kept");
        // If the leader kept the connection open for a while before closing it, it was not merely late. It
        // has stepped down, or has lost the election.
        let has_resigned = !self.is_relayed
            && matches!(self.state, UplinkState::Connected(since) if now.since(since) >= LEADER_RESIGNED_AFTER);
        Rule::WrongLeaderLeft.mark_if(is_wrong_leader && !self.has_received);
        let is_overdue = at >= self.connect_deadline || is_wrong_leader || has_resigned;
        // Once a packet has arrived, the ZAB handshake has started, and it cannot be resumed on a new
        // connection.
        if self.has_received || self.attempts >= DIAL_TRIES || is_overdue {
            return false;
        }
        self.state = UplinkState::Waiting(at);
        true
    }

    pub(crate) fn due(&self, now: Instant) -> UplinkAction {
        match self.state {
            UplinkState::Waiting(at) if now >= at => UplinkAction::Dial,
            UplinkState::Dialling | UplinkState::Greeting if now >= self.connect_deadline => {
                UplinkAction::GiveUp
            }
            _ => UplinkAction::Nothing,
        }
    }

    /// Returns the next deadline. `protocol` is the ZAB learner's deadline, which is ignored between two
    /// connection attempts.
    pub(crate) fn poll_timeout(&self, protocol: Instant) -> Instant {
        match self.state {
            UplinkState::Waiting(at) => at,
            UplinkState::Dialling | UplinkState::Greeting => self.connect_deadline.min(protocol),
            UplinkState::Connected(_) => protocol,
        }
    }
}

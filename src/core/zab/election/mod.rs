//! Leader election, compatible with ZooKeeper's `FastLeaderElection` but without threads.
//!
//! A member without a leader is in the LOOKING state. It votes for the best candidate that it knows of,
//! comparing first `currentEpoch`, then the last zxid, and then the server id. Whenever its vote changes, it
//! sends a notification to every voter. The election ends when a quorum has cast the same vote and no better
//! vote arrives within a short wait.
//!
//! A member that already has a role (leader, follower or observer) is called *settled*. It replies to LOOKING
//! members with the vote that ended its own election, so a member that starts late joins the existing leader.
//!
//! The election plays the part of the leader oracle in the ZAB paper, and its result is only a *prospective*
//! leader. If two members both consider themselves elected, or the winner's history is out of date, the
//! discovery phase keeps the protocol safe.
//!
//! # Invariants
//!
//! * A member's vote for itself is built only from its [`DurableState`].
//! * A member that abstains (see [`ElectionClaim`]) counts no votes of LOOKING members, including its own. It
//!   can only join a leader that a quorum of the other members already supports.
//! * A vote counts only if both its sender and its candidate are voters.
//! * A member joins a leader that others report only if that leader itself reports that it is leading.
//! * The same inputs produce the same outputs. Nothing depends on the iteration order of a hash map.

mod ballot;
mod claim;
mod listen;
mod look;

pub(crate) use claim::ElectionClaim;

use super::quorum::Quorums;
use super::types::{DurableState, Vote};
use crate::config::quorum::Ensemble;
use crate::peer_proto::{Notification, PeerState};
use crate::types::{Instant, ServerId};
use ballot::Candidate;
use look::ElectionRound;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// How long a server waits for a better vote once a quorum agrees with its own, in milliseconds. If none
/// arrives, the election is over. The value is ZooKeeper's `finalizeWait`.
const FINALIZE_WAIT_MS: u64 = 200;

/// How long a voter counts as recently lost after the connection to it broke, in milliseconds. During this
/// time, an election does not wait for a better vote from that voter.
///
/// The value is long enough for all followers to notice that their leader has failed, and short enough that a
/// voter that has since come back is waited for again.
const RECENTLY_LOST_MS: u64 = 2000;

/// Maximum interval between the election notifications of a non-voting member, in milliseconds. This bounds
/// how long such a member can take to find a new leader.
const NON_VOTER_INTERVAL_MS: u64 = 10_000;

/// The settings of the local member that affect elections.
#[derive(Clone, PartialEq, Debug)]
pub struct ElectionConfig {
    /// The id of this member.
    pub me: ServerId,
    /// Whether `peerType` is `participant`. This matters only while the active configuration does not list
    /// the member.
    pub is_participant: bool,
    /// `reconfigEnabled`: whether a newer configuration in a notification is adopted.
    pub reconfig: bool,
    /// `multiAddress.enabled`: whether such a configuration may list several addresses per member.
    pub multi_address: bool,
    /// How long to wait for a better vote once a quorum agrees.
    pub finalize_wait: Duration,
    /// `fastleader.minNotificationInterval`: how long to wait without receiving a notification before
    /// resending the vote.
    pub min_interval: Duration,
    /// `fastleader.maxNotificationInterval`: the interval doubles with each resend, up to this limit.
    pub max_interval: Duration,
}

impl ElectionConfig {
    /// Returns ZooKeeper's default settings for a voter.
    pub fn new(me: ServerId) -> ElectionConfig {
        ElectionConfig {
            me,
            is_participant: true,
            reconfig: false,
            multi_address: false,
            finalize_wait: Duration::from_millis(FINALIZE_WAIT_MS),
            min_interval: Duration::from_millis(FINALIZE_WAIT_MS),
            max_interval: Duration::from_secs(60),
        }
    }
}

/// An action that the election asks its driver to perform.
#[derive(Clone, PartialEq, Debug)]
pub enum ElectionOutput {
    /// Send a notification. It replaces any older notification that is still queued for the same member.
    Send {
        /// The recipient, which is never this member.
        to: ServerId,
        /// The notification to send.
        note: Notification,
    },
    /// The election has ended for this member, which now leads, follows or observes.
    Elected {
        /// The role that this member takes.
        state: PeerState,
        /// The winning vote. Its `peer_epoch` is the candidate's epoch at the time of the vote, not the epoch
        /// that discovery will choose.
        vote: Vote,
    },
    /// A notification carried a newer configuration. The driver has to activate it and start a new round.
    /// This happens only in the LOOKING state, and only with `reconfigEnabled`.
    NewerConfig(Box<Ensemble>),
}

/// The election state machine of one member. It outlives individual elections, because a settled member still
/// answers others.
#[derive(Clone, Debug)]
pub struct Election {
    config: ElectionConfig,
    quorums: Quorums,
    /// The number of the current round (ZooKeeper's `logicalclock`). It is not persisted.
    logical_clock: i64,
    state: ElectionState,
    out: VecDeque<ElectionOutput>,
    /// Voters whose connection was lost or refused and that have sent nothing since, with the time of the
    /// loss.
    lost: BTreeMap<ServerId, Instant>,
    /// The members that are known to have voted for the winner of the last election.
    supporters: BTreeSet<ServerId>,
    /// For each non-voter, the candidate and round of its last answered notification, and the time of the
    /// answer.
    non_voters: BTreeMap<ServerId, (Candidate, i64, Instant)>,
}

#[derive(Clone, Debug)]
enum ElectionState {
    /// The member has no role and has not started a round yet, so it sends nothing. It keeps the latest vote
    /// of each voter. Those votes are counted when the round starts, unless they are older than the resend
    /// interval.
    Idle(BTreeMap<ServerId, (Notification, Instant)>),
    /// The member is taking part in a round.
    Looking(ElectionRound),
    /// The member leads, follows or observes.
    Settled { state: PeerState, vote: Vote },
}

impl Election {
    /// Creates an idle election, which sends nothing until a round is started.
    pub fn new(config: ElectionConfig, quorums: Quorums) -> Election {
        Election {
            config,
            quorums,
            logical_clock: 0,
            state: ElectionState::Idle(BTreeMap::new()),
            out: VecDeque::new(),
            lost: BTreeMap::new(),
            supporters: BTreeSet::new(),
            non_voters: BTreeMap::new(),
        }
    }

    /// Starts a new round in which this member votes for itself. A non-voter names no candidate. Outputs of
    /// earlier rounds that have not been polled are dropped.
    pub fn start_round(&mut self, promises: DurableState, now: Instant) {
        self.start_round_with(ElectionClaim::Own, promises, now);
    }

    /// Like [`Election::start_round`], but `claim` lets the member abstain or begin with a vote for another
    /// member.
    pub(crate) fn start_round_with(&mut self, claim: ElectionClaim, promises: DurableState, now: Instant) {
        self.out.clear();
        self.logical_clock = self.logical_clock.saturating_add(1);
        let initial = self.initial_candidate(claim, &promises);
        let round = ElectionState::Looking(ElectionRound::new(initial, self.config.min_interval, now));
        let before = std::mem::replace(&mut self.state, round);
        self.notify_voters();
        // This member may be a quorum by itself.
        self.try_conclude(now);
        // Other members may have noticed the loss of the leader earlier. Counting the votes that they have
        // already sent avoids waiting for them to be resent.
        if let ElectionState::Idle(heard) = before {
            let fresh = heard.into_iter().filter(|(_, (_, at))| now.since(*at) < self.config.min_interval);
            fresh.collect::<Vec<_>>().iter().for_each(|(from, (note, _))| self.handle(*from, note, now));
        }
    }

    /// Makes the election idle, because the member has given up its role or its round.
    ///
    /// Queued notifications are dropped. They may still announce the old role, and would make their
    /// recipients follow a leader that no longer leads.
    pub(crate) fn resign(&mut self) {
        if !matches!(self.state, ElectionState::Idle(_)) {
            self.out.clear();
            self.state = ElectionState::Idle(BTreeMap::new());
        }
    }

    /// Records the member's role and vote, which are sent in reply to LOOKING members from now on.
    ///
    /// As in ZooKeeper, the caller replaces the vote's `peer_epoch` with the new leader's epoch once that is
    /// known.
    pub fn settle(&mut self, state: PeerState, vote: Vote) {
        self.state = ElectionState::Settled { state, vote };
    }

    /// Replaces the configurations that define a quorum. A round in progress continues with the new ones.
    pub(crate) fn set_quorums(&mut self, quorums: Quorums) {
        self.quorums = quorums;
    }

    /// Sets whether this member acts as an observer if the active configuration does not list it. The initial
    /// value comes from `peerType`.
    pub(crate) fn set_observer(&mut self, observer: bool) {
        self.config.is_participant = !observer;
    }

    /// Handles a notification. `from` is the id with which the sender introduced itself on the connection.
    pub fn handle(&mut self, from: ServerId, note: &Notification, now: Instant) {
        self.lost.remove(&from);
        // Which votes count depends on the configuration, so a newer one has to be activated first.
        if let Some(newer) = self.newer_config(note) {
            self.out.push_back(ElectionOutput::NewerConfig(Box::new(newer)));
            return;
        }
        if self.quorums.is_voter(from) {
            self.handle_voter(from, note, now);
        } else {
            self.answer_non_voter(from, note, now);
        }
    }

    /// Reports that the connection to `peer` was lost or refused. For `RECENTLY_LOST_MS`, the election does
    /// not wait for a better vote from that peer.
    pub fn lost(&mut self, peer: ServerId, now: Instant) {
        if self.quorums.is_voter(peer) {
            self.lost.insert(peer, now);
            if let ElectionState::Looking(round) = &mut self.state {
                // The peer may have missed the reply or restarted, so it has to be answered again.
                round.answered_empty.remove(&peer);
            }
            self.try_conclude(now);
        }
    }

    /// Drops the votes for `candidate` that are waiting for the next round. Returns whether this member is
    /// voting for that candidate, which only a new round can undo.
    pub(crate) fn forget_votes_for(&mut self, candidate: ServerId) -> bool {
        if let ElectionState::Idle(heard) = &mut self.state {
            heard.retain(|_, (note, _)| note.leader != candidate);
        }
        matches!(&self.state, ElectionState::Looking(round) if round.proposed.leader == candidate)
    }

    /// The upper limit of the resend interval.
    ///
    /// The limit is lower for a non-voter, because a non-voter is not notified when an election ends, and
    /// finds the new leader only by asking.
    fn longest_interval(&self) -> Duration {
        let ElectionConfig { me, min_interval, max_interval, .. } = self.config;
        if self.quorums.active().is_voter(me) {
            return max_interval;
        }
        max_interval.min(Duration::from_millis(NON_VOTER_INTERVAL_MS).max(min_interval))
    }

    /// Handles expired timers: ends the election after the wait for a better vote, or resends this member's
    /// vote.
    pub fn timeout(&mut self, now: Instant) {
        let longest = self.longest_interval();
        let ElectionState::Looking(round) = &mut self.state else { return };
        match round.finalize_at {
            Some(at) if at <= now => self.elect_proposed(),
            Some(_) => {}
            None if round.repeat_at <= now => {
                round.interval = round.interval.saturating_mul(2).min(longest);
                round.repeat_at = now + round.interval;
                self.notify_voters();
                self.try_conclude(now);
            }
            None => {}
        }
    }

    /// When [`Election::timeout`] has to be called next.
    pub fn poll_timeout(&self) -> Option<Instant> {
        match &self.state {
            ElectionState::Looking(round) => Some(round.finalize_at.unwrap_or(round.repeat_at)),
            ElectionState::Idle(_) | ElectionState::Settled { .. } => None,
        }
    }

    /// Takes the next output.
    pub fn poll_output(&mut self) -> Option<ElectionOutput> {
        self.out.pop_front()
    }

    /// The state that this member reports to others.
    #[cfg(test)]
    pub(crate) fn state(&self) -> PeerState {
        match &self.state {
            ElectionState::Settled { state, .. } => *state,
            ElectionState::Idle(_) | ElectionState::Looking(_) => PeerState::Looking,
        }
    }

    /// The members that are known to have voted for the winner of the last election.
    pub(crate) fn supporters(&self) -> &BTreeSet<ServerId> {
        &self.supporters
    }

    /// Whether a quorum agrees, so that the election is only waiting for a possible better vote.
    pub fn is_concluding(&self) -> bool {
        matches!(&self.state, ElectionState::Looking(round) if round.finalize_at.is_some())
    }

    /// Whether the election has a result, or will have one unless a better vote arrives.
    pub(crate) fn has_agreement(&self) -> bool {
        self.is_concluding() || matches!(self.state, ElectionState::Settled { .. })
    }

    /// The number of the current round (ZooKeeper's `logicalclock`).
    #[cfg(test)]
    pub(crate) fn round(&self) -> i64 {
        self.logical_clock
    }

    /// Whether this member is an observer. If the active configuration does not list this member,
    /// `is_participant` decides.
    fn is_observer(&self) -> bool {
        let active = self.quorums.active();
        active.is_observer(self.config.me)
            || (!self.config.is_participant && !active.is_voter(self.config.me))
    }

    fn recently_lost(&self, peer: ServerId, now: Instant) -> bool {
        let window = Duration::from_millis(RECENTLY_LOST_MS);
        self.lost.get(&peer).is_some_and(|&at| now.since(at) <= window)
    }
}

#[cfg(test)]
mod order_tests;
#[cfg(test)]
mod tests;

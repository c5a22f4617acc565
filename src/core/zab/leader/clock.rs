//! The leader's timers: the deadlines of discovery and synchronization, regular pings, and the detection of
//! silent learners and of a lost quorum.
//!
//! # Invariants
//!
//! * Each stage before broadcast times out after `initLimit`. Synchronization is extended for as long as a
//!   follower's sync stream makes progress.
//! * A synchronized learner is disconnected if it is silent, or leaves a proposal unacknowledged, for
//!   `syncLimit`.
//! * An established leader steps down if it has not heard from a quorum within `syncLimit`.
//! * A pause of the leader's own process does not count as silence of its learners. An idle learner sends
//!   nothing except answers to pings, and the leader sent no pings during the pause.

use super::peers::{LearnerPeer, PeerStage as At};
use super::reasons::{HangupReason, QuorumLoss, StepDownReason};
use super::{Leader, LeaderStage};
use crate::types::{Instant, LinkId, ServerId, mutant};
use std::collections::BTreeSet;
use std::time::Duration;

impl Leader {
    /// When [`Leader::timeout`] has to be called next.
    pub(crate) fn poll_timeout(&self) -> Instant {
        let next = self.next_half_tick.min(self.stage.deadline().unwrap_or(self.rounds.next_regular()));
        let next = self.flow.held_until.map_or(next, |until| next.min(until));
        self.hand_over.as_ref().map_or(next, |h| next.min(h.deadline))
    }

    /// Handles all timers that have expired.
    pub fn timeout(&mut self, now: Instant) {
        self.now = now;
        self.recheck_commits |= self.flow.held_until.take_if(|until| now >= *until).is_some();
        // This has to come before the checks that judge learners by their silence.
        self.discount_own_pause(now);
        self.hand_over_timeout(now);
        if self.stage.deadline().is_some_and(|deadline| now >= deadline) {
            self.stage_timeout(now);
        }
        if now >= self.next_half_tick && self.stage != LeaderStage::SteppedDown {
            self.half_tick(now);
        }
        if now >= self.rounds.next_regular() && self.stage == LeaderStage::Serving {
            self.begin_regular_round(now);
        }
    }

    fn half_tick(&mut self, now: Instant) {
        self.next_half_tick = now + self.config.tick / 2;
        self.disconnect_silent(now);
        if self.stage == LeaderStage::Serving && self.whole_tick {
            self.check_quorum(now);
        }
        self.whole_tick = !self.whole_tick;
    }

    /// If the leader's own timer is at least half a tick late, extends every learner's deadlines by that
    /// delay. The leader was busy or its machine was suspended, so it sent no pings that the learners could
    /// have answered.
    fn discount_own_pause(&mut self, now: Instant) {
        let late = now.since(self.next_half_tick);
        if late < self.config.tick / 2 || self.stage == LeaderStage::SteppedDown {
            return;
        }
        for (_, peer) in self.peers.iter_mut() {
            peer.last_heard = (peer.last_heard + late).min(now);
            peer.unacked = peer.unacked.map(|(zxid, since)| (zxid, (since + late).min(now)));
        }
    }

    /// Handles the deadline of a stage before broadcast: extends it or steps down.
    fn stage_timeout(&mut self, now: Instant) {
        // A large snapshot can take longer than `initLimit`. As long as a follower's stream is making
        // progress, stepping down would only restart the transfer.
        let moves = self.peers.iter().filter(|(_, p)| p.stage == At::Syncing && !p.observer);
        let last = moves.map(|(_, p)| p.last_heard + self.learner_timeout(p)).max();
        match last.filter(|end| matches!(self.stage, LeaderStage::Synchronising { .. }) && *end > now) {
            Some(deadline) => self.stage = LeaderStage::Synchronising { deadline },
            None => self.give_up_on_quorum(match self.stage {
                LeaderStage::CollectingEpochs { .. } => QuorumLoss::NotConnected,
                LeaderStage::PersistingEpoch { .. } | LeaderStage::ProposingEpoch { .. } => {
                    QuorumLoss::EpochNotAccepted
                }
                _ => QuorumLoss::NotSynchronized,
            }),
        }
    }

    /// Records which members voted for this leader. [`Leader::report_looking_voter`] uses them.
    pub(crate) fn set_supporters(&mut self, voters: BTreeSet<ServerId>) {
        if let LeaderStage::CollectingEpochs { supporters, .. } = &mut self.stage {
            *supporters = voters;
        }
    }

    /// Reports that `voter` is in the LOOKING state (ZooKeeper's `Leader.reportLookingSid`). Returns `true`
    /// if the leader steps down as a result.
    ///
    /// The leader steps down if that member voted for it and no quorum has connected within
    /// `leader.maxTimeToWaitForEpoch`, because a quorum is then unlikely to form.
    pub(crate) fn report_looking_voter(&mut self, voter: ServerId, now: Instant) -> bool {
        let LeaderStage::CollectingEpochs { elected_at, supporters, .. } = &self.stage else { return false };
        let waited = self.config.max_epoch_wait.is_some_and(|limit| now.since(*elected_at) > limit);
        let gives_up = waited && supporters.contains(&voter);
        if gives_up {
            self.step_down(StepDownReason::SupporterLeft { voter });
        }
        gives_up
    }

    /// How long a learner may be silent.
    ///
    /// A learner sends nothing while it installs a snapshot. Installing takes about as long as the transfer
    /// did, so the duration of the transfer is added to the limit.
    fn learner_timeout(&self, peer: &LearnerPeer) -> Duration {
        match peer.stage {
            At::Synced | At::Active => self.config.sync_timeout(),
            At::Syncing if peer.gets_snapshot() => {
                self.config.init_timeout() + peer.last_heard.since(peer.sync_started)
            }
            _ => self.config.init_timeout(),
        }
    }

    /// Disconnects the learners that are silent or have left a proposal unacknowledged for too long.
    fn disconnect_silent(&mut self, now: Instant) {
        let sync_limit = self.config.sync_timeout();
        let late = |p: &LearnerPeer| match p.unacked {
            Some((zxid, since)) if now.since(since) >= sync_limit => Some(HangupReason::AckTimeout { zxid }),
            // A learner that is waiting for the leader's next step has no reason to send anything.
            _ if matches!(p.stage, At::Identified | At::EpochAcked | At::SearchingLog) => None,
            _ if self.stage != LeaderStage::Serving && p.stage == At::Synced => None,
            _ if now.since(p.last_heard) >= self.learner_timeout(p) => Some(HangupReason::Silent),
            _ => None,
        };
        let gone: Vec<(LinkId, HangupReason)> =
            self.peers.iter().filter_map(|(link, p)| late(p).map(|why| (link, why))).collect();
        for (link, why) in gone {
            self.hang_up(link, why);
        }
    }

    /// Steps down unless a quorum is still in contact. In the paper, too, a leader that stops receiving
    /// heartbeats from a quorum gives up and starts a new election.
    fn check_quorum(&mut self, now: Instant) {
        let near = |p: &LearnerPeer| {
            // A follower that is still synchronizing is not pinged, so it gets `initLimit` in addition.
            let grace = if p.stage >= At::Synced { 0 } else { self.config.init_limit };
            p.stage > At::Connected
                && now.since(p.last_heard) < self.config.tick * (self.config.sync_limit + grace)
        };
        let heard = self.peers.iter().filter(|(_, p)| !p.observer && near(p)).map(|(_, p)| p.server);
        let have: BTreeSet<_> = heard.chain([self.config.me]).collect();
        if !self.quorums.contains_quorum(&have) && !mutant::on("leads-without-quorum") {
            self.give_up_on_quorum(QuorumLoss::SyncLimit);
        }
    }
}

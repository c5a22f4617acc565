//! Detects the loss of the quorum within `peerSilenceMs`, and decides whether the followers could do without
//! this leader.
//!
//! The leader does not disconnect an individual learner for being silent for `peerSilenceMs`. As long as the
//! others form a quorum, disconnecting would only force that learner to synchronize again. An individual
//! learner is still disconnected after `syncLimit`.

use super::peers::{LearnerPeer, PeerStage as At};
use super::reasons::QuorumLoss;
use super::{Leader, LeaderStage};
use crate::types::{Instant, ServerId, mutant};
use crate::zab::silence::peer_limit;
use std::collections::BTreeSet;
use std::time::Duration;

impl Leader {
    pub(super) fn silence_limit(&self) -> Option<Duration> {
        self.config.silence.map(|silence| peer_limit(silence, self.config.ping_interval))
    }

    pub(super) fn quorum_silence_due(&self) -> Option<Instant> {
        Some(self.quorum_silence?.due(self.silence_limit()?))
    }

    /// Steps down if no quorum has shown a sign of life within the limit.
    pub(super) fn check_quorum_silence(&mut self, now: Instant) {
        let (Some(limit), Some(mut timer)) = (self.silence_limit(), self.quorum_silence) else { return };
        if now < timer.due(limit) {
            return;
        }
        if let Some(heard) = self.quorum_heard(now) {
            timer.heard(heard);
        }
        timer.check(limit, now);
        self.quorum_silence = Some(timer);
        if timer.has_lasted(1) && !mutant::on("silent-quorum-awaited") && !mutant::on("leads-without-quorum")
        {
            self.give_up_on_quorum(QuorumLoss::PeerSilence);
        }
    }

    /// The latest time such that the leader has heard from every member of some quorum at that time or later.
    /// Returns `None` if no quorum is connected.
    fn quorum_heard(&self, now: Instant) -> Option<Instant> {
        // A ZooKeeper server may pause for garbage collection, and a follower that is synchronizing is not
        // pinged. Both count as present for as long as `syncLimit` and `initLimit` let them stay connected.
        let heard = |peer: &LearnerPeer| if peer.answers.is_native() { peer.last_heard } else { now };
        let mut voters: Vec<(Instant, ServerId)> =
            self.connected_followers().map(|peer| (heard(peer), peer.server)).collect();
        voters.push((now, self.config.me));
        if mutant::on("one-silent-follower-deposes") {
            return voters.iter().map(|(heard, _)| *heard).min();
        }
        self.quorums.highest_reached(voters)
    }

    fn connected_followers(&self) -> impl Iterator<Item = &LearnerPeer> {
        self.peers.iter().map(|(_, peer)| peer).filter(|peer| peer.stage > At::Connected && !peer.observer)
    }

    /// Whether the followers would form a working quorum without this leader, whose disk has stalled.
    ///
    /// During broadcast, a follower counts only if its disk is evidently faster: it must have acknowledged
    /// proposals that the leader has not logged, and must not have kept the leader waiting for `patience`.
    /// Before broadcast nothing is known about a follower's disk, so being connected is enough.
    pub(crate) fn is_dispensable(&self, patience: Duration, now: Instant) -> bool {
        let keeps_up = |peer: &LearnerPeer| {
            peer.stage == At::Active
                && peer.acked > *self.durable_end().get()
                && peer.unacked.is_none_or(|(_, since)| now.since(since) < patience)
        };
        let needs_proof = self.stage == LeaderStage::Serving && !mutant::on("gives-way-to-slow-disks");
        let able = self.connected_followers().filter(|peer| !needs_proof || keeps_up(peer));
        self.quorums.contains_quorum(&able.map(|peer| peer.server).collect::<BTreeSet<_>>())
    }
}

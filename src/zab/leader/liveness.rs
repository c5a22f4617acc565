//! Noticing within `peerSilenceMs` that the quorum is gone, and judging whether the others can do without this leader.
//!
//! The leader does not disconnect a learner that is silent for so short a time: as long as the others are a quorum, that
//! would only cost the learner a synchronization. `syncLimit` still applies to it.

use super::peers::{Peer, Stage as At};
use super::{Leader, Stage};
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
            self.give_up_on_quorum("no quorum of voters was heard within peerSilenceMs");
        }
    }

    /// The latest time since which every member of some quorum has been heard. `None` if no quorum is connected.
    fn quorum_heard(&self, now: Instant) -> Option<Instant> {
        // Other servers may pause to collect garbage, and a follower that synchronizes is not pinged. Both count as
        // present for as long as `syncLimit` and `initLimit` let them stay connected.
        let heard = |peer: &Peer| if peer.answers.is_native() { peer.heard } else { now };
        let mut voters: Vec<(Instant, ServerId)> =
            self.connected_followers().map(|peer| (heard(peer), peer.server)).collect();
        voters.push((now, self.config.me));
        if mutant::on("one-silent-follower-deposes") {
            return voters.iter().map(|(heard, _)| *heard).min();
        }
        self.quorums.reached(voters)
    }

    fn connected_followers(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().map(|(_, peer)| peer).filter(|peer| peer.stage > At::Fresh && !peer.observer)
    }

    /// Whether the followers would be a working quorum without this leader, whose disk is stalled.
    ///
    /// In broadcast, a follower proves that its disk is better by acknowledging, within `patience`, proposals that the
    /// leader has not logged. Before that nothing is known of its disk, and it is enough that it has connected.
    pub fn is_dispensable(&self, patience: Duration, now: Instant) -> bool {
        let keeps_up = |peer: &Peer| {
            peer.stage == At::Active
                && peer.acked > *self.own_end().get()
                && peer.unacked.is_none_or(|(_, since)| now.since(since) < patience)
        };
        let needs_proof = self.stage == Stage::Serving && !mutant::on("gives-way-to-slow-disks");
        let able = self.connected_followers().filter(|peer| !needs_proof || keeps_up(peer));
        self.quorums.holds(&able.map(|peer| peer.server).collect::<BTreeSet<_>>())
    }
}

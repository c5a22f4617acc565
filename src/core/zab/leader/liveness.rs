//! Reports when the leader last heard from a quorum, and whether the followers could do without this leader.
//!
//! The leader itself acts only on `syncLimit`. What happens after `peerSilenceMs` is decided by the
//! [pre-vote](crate::zab::pre_vote).

use super::peers::{LearnerPeer, PeerStage as At};
use super::{Leader, LeaderStage};
use crate::peer_proto::{LeaderReport, PingRound};
use crate::types::{Instant, ServerId, Zxid, mutant};
use crate::zab::silence::peer_limit;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

impl Leader {
    pub(super) fn silence_limit(&self) -> Option<Duration> {
        self.config.silence.map(|silence| peer_limit(silence, self.config.ping_interval))
    }

    /// Sets whether the pings report that this leader hears no quorum. The followers that it does reach then
    /// treat it as silent, so that they can help to replace it.
    pub(crate) fn set_quorum_lost(&mut self, is_lost: bool) {
        self.rounds.is_quorum_lost = is_lost && !mutant::on("lost-quorum-unreported");
    }

    /// The latest sign of life of each connected follower that counts. `answered` returns a follower's latest sign of
    /// life on the election connection, or `None` if the follower sends none.
    pub(crate) fn followers_heard(
        &self,
        answered: impl Fn(ServerId) -> Option<Instant>,
        now: Instant,
    ) -> BTreeMap<ServerId, Instant> {
        let heard = |peer: &LearnerPeer| match answered(peer.server) {
            _ if peer.answers.round() != PingRound::NEWLEADER => peer.last_heard,
            // A follower that is synchronizing is not pinged, and sends nothing while it waits for its disk.
            Some(at) => at.max(peer.last_heard),
            // Until it answers its first ping, a ZooKeeper server counts as present for as long as it is connected.
            None => now,
        };
        let uncounted = self.uncounted_followers();
        let counted = self.connected_followers().filter(|peer| !uncounted.contains(&peer.server));
        counted.map(|peer| (peer.server, heard(peer))).collect()
    }

    /// The latest time such that the leader has heard from every member of some quorum at that time or later.
    /// Returns `None` if no quorum is connected.
    pub(crate) fn quorum_heard(
        &self,
        followers: &BTreeMap<ServerId, Instant>,
        now: Instant,
    ) -> Option<Instant> {
        let mut voters: Vec<_> = followers.iter().map(|(server, heard)| (*heard, *server)).collect();
        voters.push((now, self.config.me));
        if mutant::on("one-silent-follower-deposes") {
            return voters.iter().map(|(heard, _)| *heard).min();
        }
        self.quorums.highest_reached(voters)
    }

    /// What the next ping to `receiver` reports about this leader.
    pub(super) fn report_for(&self, receiver: &LearnerPeer) -> LeaderReport {
        // A learner that fell silent while a quorum was still answering loses its sessions in ZooKeeper too.
        let is_present = |peer: &LearnerPeer| {
            Some(peer.last_heard + self.config.tick) >= self.confirmed()
                || mutant::on("absent-learner-awaited")
        };
        let learners = self.peers.active().filter(|(_, peer)| !peer.answers.is_native() && is_present(peer));
        LeaderReport {
            is_quorum_lost: self.rounds.is_quorum_lost,
            asks_for_room: !receiver.observer,
            // Only the next leader needs the list.
            zookeeper_learners: (!receiver.observer).then(|| learners.map(|(_, peer)| peer.server).collect()),
        }
    }

    /// The followers whose acceptance of the new epoch does not count, although it would count for another epoch. A
    /// follower that had to connect a second time reports that it has accepted this epoch before.
    pub(crate) fn uncounted_followers(&self) -> BTreeSet<ServerId> {
        let LeaderStage::ProposingEpoch { accepted_by, .. } = &self.stage else { return BTreeSet::new() };
        let is_uncounted = |peer: &&LearnerPeer| {
            peer.stage == At::EpochAcked
                && peer.last_zxid >= Zxid::ZERO
                && self.quorums.active().is_voter(peer.server)
                && !accepted_by.contains(&peer.server)
        };
        self.connected_followers().filter(is_uncounted).map(|peer| peer.server).collect()
    }

    fn connected_followers(&self) -> impl Iterator<Item = &LearnerPeer> {
        self.peers.iter().map(|(_, peer)| peer).filter(|peer| peer.stage > At::Connected && !peer.observer)
    }

    /// Whether a learner cannot catch up without this leader's log on disk.
    pub(crate) fn is_log_awaited(&self) -> bool {
        let waits = |peer: &LearnerPeer| peer.stage == At::SearchingLog || !peer.is_live();
        self.peers.iter().any(|(_, peer)| waits(peer))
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

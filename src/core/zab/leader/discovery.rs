//! The leader's discovery phase (phase 1 of the ZAB paper), in which it chooses a new epoch and has a quorum
//! accept it.
//!
//! 1. Each learner sends FOLLOWERINFO or OBSERVERINFO (CEPOCH in the paper) with its `acceptedEpoch`.
//! 2. Once a quorum has done so, the leader chooses a higher epoch, writes it to disk, and sends it in
//!    LEADERINFO (NEWEPOCH).
//! 3. Each learner writes the epoch to disk and replies with ACKEPOCH (ACK-E), which carries its
//!    `currentEpoch` and its last zxid.
//!
//! When a quorum has accepted the epoch, no earlier leader can commit anything new, and synchronization
//! begins.
//!
//! # Invariants
//!
//! * LEADERINFO is sent only after the leader's own `acceptedEpoch` is on disk.
//! * The leader's history is at least as recent as that of every member of the quorum that accepts the epoch.
//! * An ACKEPOCH with an epoch of -1 or a zxid of -1 does not count towards that quorum.

use super::peers::{LearnerPeer, PeerStage as At};
use super::reasons::{HangupReason, LearnerViolation};
use super::{Leader, LeaderOutput, LeaderStage};
use crate::disk::Durable;
use crate::limits::LEADER_LINKS;
use crate::peer_proto::payload::{PROTOCOL, decode_number, encode_number};
use crate::peer_proto::{LearnerInfo, Packet, PacketKind};
use crate::types::{Instant, LinkId, Zxid, invariant, mutant};
use crate::zab::quorum::{Quorum, Quorums};
use std::sync::Arc;

impl Leader {
    pub(super) fn handle_connected(&mut self, link: LinkId, now: Instant) {
        if self.peers.len() >= LEADER_LINKS {
            let why = HangupReason::TooManyLinks;
            self.out.push_back(LeaderOutput::Hangup { link, why });
            return;
        }
        self.peers.insert(link, LearnerPeer::new(now));
    }

    /// Handles a learner's first packet, FOLLOWERINFO or OBSERVERINFO (CEPOCH in the paper), which carries
    /// its id and its accepted epoch.
    pub(super) fn handle_learner_info(
        &mut self,
        link: LinkId,
        packet: &Packet,
        now: Instant,
    ) -> Result<(), HangupReason> {
        let observer = match packet.kind {
            PacketKind::FollowerInfo => false,
            PacketKind::ObserverInfo => true,
            other => {
                return Err(LearnerViolation::ExpectedLearnerInfo { kind: other }.into());
            }
        };
        let data = packet.data.clone().unwrap_or_default();
        let info = LearnerInfo::decode(&data).map_err(LearnerViolation::Malformed)?;
        if info.protocol < PROTOCOL {
            return Err(HangupReason::OldProtocol { version: info.protocol });
        }
        // A learner with a newer configuration shows that this leader is out of date, and may be counting the
        // wrong quorum. ZooKeeper rejects such a learner too.
        if info.config_version.is_some_and(|v| v > self.quorums.active().version()) {
            return Err(HangupReason::NewerConfig);
        }
        let accepted = packet.zxid.epoch();
        // The new epoch has to be higher than the learner's accepted epoch, but must not exceed `last_epoch`.
        if accepted >= self.last_epoch {
            return Err(HangupReason::NoHigherEpoch { accepted });
        }
        let server = info.server.unwrap_or_else(|| self.peers.assign_id());
        if server == self.config.me {
            return Err(HangupReason::SameId { server });
        }
        // A learner that reconnects has abandoned its old connection, even if the leader has not noticed yet.
        for older in self.peers.other_links_of(server, link) {
            self.hang_up(older, HangupReason::Replaced { server });
        }
        if let Some(peer) = self.peer(link) {
            (peer.server, peer.observer, peer.stage) = (server, observer, At::Identified);
        }
        if let LeaderStage::CollectingEpochs { reported_by, .. } = &mut self.stage {
            // The new epoch must be higher than every accepted epoch reported so far. Every established epoch
            // was accepted by a quorum, and any two quorums overlap, so the new epoch is higher than all of
            // those. An observer's epoch is taken into account, but the observer does not count towards the
            // quorum.
            self.epoch = self.epoch.max(accepted + 1);
            if self.quorums.active().is_voter(server) {
                reported_by.insert(server);
            }
            self.try_choose_epoch(now);
        } else if !matches!(self.stage, LeaderStage::PersistingEpoch { .. }) {
            // The epoch is already fixed and on disk, so a late learner gets it immediately. If the learner
            // has accepted a higher one, it will reject this leader.
            self.send_leader_info(link);
        }
        Ok(())
    }

    /// Once a quorum has reported its accepted epochs, fixes the new epoch and writes it to `acceptedEpoch`.
    pub(super) fn try_choose_epoch(&mut self, now: Instant) {
        if let LeaderStage::CollectingEpochs { reported_by, .. } = &self.stage
            && self.quorums.active().contains_quorum(reported_by)
        {
            let accepted = *self.durable.accepted_epoch.get();
            invariant!(
                self.epoch > accepted,
                "the new epoch {} is not higher than the accepted epoch {accepted}",
                self.epoch
            );
            self.stage = LeaderStage::PersistingEpoch { deadline: now + self.config.init_timeout() };
            // The leader is a member of the quorum that accepts the epoch, so it has to persist the epoch
            // like any follower. If it sent LEADERINFO first and then crashed, it could use the same epoch
            // again.
            self.out.push_back(LeaderOutput::PersistAccepted(self.epoch));
            if mutant::on("epoch-told-unwritten") {
                self.handle_accepted_epoch_written(self.durable.accepted_epoch.map(|_| self.epoch), now);
            }
        }
    }

    /// Continues once the leader's `acceptedEpoch` is on disk, by proposing the epoch to the learners that
    /// are waiting for it.
    pub(super) fn handle_accepted_epoch_written(&mut self, epoch: Durable<u32>, now: Instant) {
        self.durable.accepted_epoch = epoch;
        if !matches!(self.stage, LeaderStage::PersistingEpoch { .. }) || *epoch.get() != self.epoch {
            return;
        }
        self.stage = LeaderStage::ProposingEpoch {
            deadline: now + self.config.init_timeout(),
            accepted_by: [self.config.me].into(),
        };
        for link in self.peers.links_in_stage(At::Identified) {
            self.send_leader_info(link);
        }
        // The leader may be a quorum by itself.
        self.try_begin_synchronization(now);
    }

    /// Sends LEADERINFO (NEWEPOCH in the paper). The new epoch is the high half of the packet's zxid.
    fn send_leader_info(&mut self, link: LinkId) {
        let written = *self.durable.accepted_epoch.get();
        invariant!(
            written >= self.epoch,
            "epoch {} is about to be sent, but acceptedEpoch on disk is {written}",
            self.epoch
        );
        let zxid = Zxid::new(self.epoch, 0);
        if let Some(peer) = self.peer(link) {
            peer.stage = At::EpochSent;
        }
        self.send(link, Packet::with(PacketKind::LeaderInfo, zxid, encode_number(PROTOCOL)));
    }

    /// Handles ACKEPOCH (ACK-E in the paper). The packet's zxid is the learner's last zxid. Its payload is
    /// the learner's `currentEpoch`, or -1 if the learner had accepted this epoch before.
    pub(super) fn handle_ack_epoch(
        &mut self,
        link: LinkId,
        packet: &Packet,
        now: Instant,
    ) -> Result<(), HangupReason> {
        if packet.kind != PacketKind::AckEpoch {
            return Err(LearnerViolation::ExpectedAckEpoch { kind: packet.kind }.into());
        }
        let current =
            decode_number(packet.data.as_deref().unwrap_or_default()).map_err(LearnerViolation::Malformed)?;
        let Some(peer) = self.peers.get_mut(link) else { return Ok(()) };
        peer.stage = At::EpochAcked;
        peer.last_zxid = if packet.has_snapshot_request() { Zxid(-1) } else { packet.zxid };
        peer.offers_truncation = packet.has_truncation_offer();
        peer.holds_clients = packet.has_held_clients();
        let server = peer.server;
        // A quorum has already accepted the epoch, so the initial history of this epoch is fixed. Anything
        // that a late learner has beyond that history was never committed, and synchronization removes it.
        let LeaderStage::ProposingEpoch { accepted_by, .. } = &mut self.stage else {
            self.begin_sync(link, now);
            return Ok(());
        };
        // An epoch of -1 means that the learner accepted this epoch earlier, possibly from another
        // prospective leader that chose the same number. Counting it again could give two leaders a quorum
        // for the same epoch.
        if current != -1 {
            // In the paper, the leader now takes the most recent history in the quorum as its initial
            // history, comparing `f.a` first and the last zxid second. Here the leader keeps its own history,
            // so it may count only learners that are not ahead of it in that order. A learner that is ahead
            // may have committed transactions that the leader lacks.
            let own = (i64::from(*self.durable.current_epoch.get()), *self.durable.last_zxid.get());
            let its = (i64::from(current), packet.zxid);
            if its > own && !mutant::on("leads-against-newer") {
                return Err(HangupReason::Ahead {
                    zxid: its.1,
                    epoch: its.0,
                    leader_zxid: own.1,
                    leader_epoch: own.0,
                });
            }
            // A zxid of -1 means that the learner does not trust its data. It may have lost transactions that
            // it acknowledged, so it is no evidence that the leader's history is complete.
            if packet.zxid.0 != -1 && self.quorums.active().is_voter(server) {
                accepted_by.insert(server);
            }
        }
        self.try_begin_synchronization(now);
        Ok(())
    }

    /// Once a quorum has accepted the epoch, ends discovery and starts to synchronize the learners.
    fn try_begin_synchronization(&mut self, now: Instant) {
        let LeaderStage::ProposingEpoch { accepted_by, .. } = &self.stage else { return };
        if !self.quorums.active().contains_quorum(accepted_by) {
            return;
        }
        self.stage = LeaderStage::Synchronising { deadline: now + self.config.init_timeout() };
        self.assign_config_version();
        // The leader's history is already on its disk, so it can adopt the epoch at once. This write takes
        // the place of the leader's own ACK of NEWLEADER.
        self.out.push_back(LeaderOutput::PersistCurrent(self.epoch));
        for link in self.peers.links_in_stage(At::EpochAcked) {
            self.begin_sync(link, now);
        }
    }

    /// Gives a static configuration (version 0) the first zxid of the new epoch as its version, so that it
    /// takes precedence over initial configurations that were never established (ZOOKEEPER-1783).
    fn assign_config_version(&mut self) {
        let active = self.quorums.active().clone();
        if !self.config.reconfig || active.version() != 0 || self.quorums.next().is_some() {
            return;
        }
        let mut ensemble = active.ensemble().clone();
        ensemble.version = Zxid::new(self.epoch, 0).0.unsigned_abs();
        // The configuration is only proposed here. NEWLEADER carries it, and it is activated when the leader
        // is established.
        self.set_quorums(Quorums::new(active, Some(Arc::new(Quorum::new(&ensemble)))));
        let ensemble = Box::new(ensemble);
        self.out.push_back(LeaderOutput::NewConfig { ensemble, active: false, designated: None });
    }
}

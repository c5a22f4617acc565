//! The learner's discovery phase (phase 1 of the ZAB paper): it sends FOLLOWERINFO or OBSERVERINFO, receives
//! LEADERINFO, and replies with ACKEPOCH.
//!
//! # Invariants
//!
//! * An epoch that is lower than `acceptedEpoch` is rejected.
//! * Each epoch is accepted only once. If it is proposed again, ACKEPOCH carries -1, which the leader does
//!   not count.

use super::reasons::{LeaderViolation, LeaveReason};
use super::{Learner, LearnerOutput, LearnerStage};
use crate::peer_proto::payload::encode_number;
use crate::peer_proto::{LearnerInfo, Packet, PacketKind};
use crate::types::{Instant, Zxid, invariant, mutant};

impl Learner {
    /// Sends FOLLOWERINFO or OBSERVERINFO (CEPOCH in the paper). The high half of the packet's zxid is
    /// `acceptedEpoch`.
    pub(super) fn register(&mut self, now: Instant) {
        self.last_heard = now;
        let kind = match self.config.observer {
            true => PacketKind::ObserverInfo,
            false => PacketKind::FollowerInfo,
        };
        let info = LearnerInfo::ours(self.config.me, self.config.config_version);
        let zxid = Zxid::new(*self.durable.accepted_epoch.get(), 0);
        self.send(Packet::with(kind, zxid, info.encode()));
    }

    /// Handles LEADERINFO (NEWEPOCH in the paper), in which the leader proposes its epoch.
    pub(super) fn handle_leader_info(&mut self, packet: &Packet) -> Result<(), LeaveReason> {
        if packet.kind != PacketKind::LeaderInfo {
            return Err(LeaderViolation::ExpectedLeaderInfo { kind: packet.kind }.into());
        }
        let epoch = packet.zxid.epoch();
        let accepted = *self.durable.accepted_epoch.get();
        // By accepting an epoch, this member has promised never to follow a leader with a lower one. That
        // promise is what stops an old leader from committing once a quorum has accepted a new epoch.
        if epoch < accepted {
            return Err(LeaveReason::StaleEpoch { epoch, accepted });
        }
        self.epoch = epoch;
        let counts = epoch > accepted;
        self.stage = LearnerStage::PersistingEpoch { counts };
        if counts {
            // The promise has to survive a crash, so ACKEPOCH waits for this write.
            self.out.push_back(LearnerOutput::PersistAccepted(epoch));
            if mutant::on("epoch-acked-unwritten") {
                self.acknowledge_epoch(true);
            }
        } else {
            // The epoch was accepted before, typically because this member is reconnecting to the same
            // leader. It may follow, but must not help a second leader to establish the same epoch.
            self.acknowledge_epoch(false);
        }
        Ok(())
    }

    /// Sends ACKEPOCH once the new `acceptedEpoch` is on disk.
    pub(super) fn handle_accepted_epoch_written(&mut self, now: Instant) -> Result<(), LeaveReason> {
        if let LearnerStage::PersistingEpoch { counts } = self.stage
            && *self.durable.accepted_epoch.get() == self.epoch
        {
            // The time spent waiting for the local disk does not count as silence of the leader.
            self.last_heard = now;
            self.acknowledge_epoch(counts);
            self.process_held_packets()?;
        }
        Ok(())
    }

    /// Sends ACKEPOCH (ACK-E in the paper). `counts` is false if this member had accepted the epoch before.
    fn acknowledge_epoch(&mut self, counts: bool) {
        let written = *self.durable.accepted_epoch.get();
        invariant!(
            written >= self.epoch,
            "epoch {} is about to be acknowledged, but acceptedEpoch on disk is {written}",
            self.epoch
        );
        // In the paper, ACK-E carries `f.a` and the follower's whole history. Here `currentEpoch` and the
        // last zxid are enough for the leader to verify that it is not behind, and to choose between DIFF,
        // TRUNC and SNAP.
        let current = i32::try_from(*self.durable.current_epoch.get()).unwrap_or(i32::MAX);
        let number = if counts || mutant::on("epoch-acked-twice") { current } else { -1 };
        let last = if self.config.request_snapshot { Zxid(-1) } else { *self.durable.last_zxid.get() };
        self.stage = LearnerStage::Registered;
        self.send(Packet::with(PacketKind::AckEpoch, last, encode_number(number)));
    }
}

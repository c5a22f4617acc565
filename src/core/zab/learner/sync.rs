//! The learner's synchronization phase (phase 2 of the ZAB paper).
//!
//! The learner receives DIFF, TRUNC or SNAP, the transactions that it lacks, and NEWLEADER. It acknowledges
//! NEWLEADER once all of that is on disk, and starts to serve when UPTODATE arrives.
//!
//! # Invariants
//!
//! * The write of `currentEpoch` is queued after the history that belongs to that epoch, and the disk
//!   processes its queue in order.
//! * After TRUNC or SNAP, no packet is processed until the database has been reloaded from disk.
//! * If a truncation does not end at the requested zxid, the learner disconnects. It reports its new last
//!   zxid when it connects again.

use super::reasons::{LeaderViolation, LeaveReason};
use super::{Learner, LearnerOutput, LearnerStage};
use crate::config::quorum::Ensemble;
use crate::disk::Durable;
use crate::peer_proto::{Packet, PacketKind, PingRound};
use crate::types::{Instant, Zxid, invariant, mutant};
use crate::zab::types::Proposal;
use crate::zab::window::CommitWindow;

impl Learner {
    /// Handles the first packet after ACKEPOCH, which says how the learner is synchronized.
    pub(super) fn handle_sync_mode(&mut self, packet: &Packet) -> Result<(), LeaderViolation> {
        if mutant::on("epoch-before-history") {
            self.out.push_back(LearnerOutput::PersistCurrent(self.epoch));
        }
        match packet.kind {
            // The local history is a prefix of the leader's, and the missing transactions follow.
            PacketKind::Diff => {
                self.stage = LearnerStage::Syncing;
                if mutant::on("serves-before-synced") {
                    self.out.push_back(LearnerOutput::Serve { epoch: self.epoch });
                }
            }
            PacketKind::Snap if packet.zxid.0 < 0 || packet.zxid.epoch() > self.epoch => {
                return Err(LeaderViolation::InvalidSnapshotZxid { zxid: packet.zxid, epoch: self.epoch });
            }
            // The local history is replaced with the snapshot that follows.
            PacketKind::Snap => self.stage = LearnerStage::ReceivingSnapshot,
            // The local log ends with proposals that are not part of the leader's committed history. They may
            // have been applied when the log was loaded, so the database is reloaded as well.
            PacketKind::Trunc => {
                self.stage = LearnerStage::Reloading { to: Some(packet.zxid) };
                self.out.push_back(LearnerOutput::Truncate(packet.zxid));
            }
            other => {
                return Err(LeaderViolation::ExpectedSyncMode { kind: other });
            }
        }
        Ok(())
    }

    pub(super) fn snapshot_received(&mut self, zxid: Zxid) -> Result<(), LeaderViolation> {
        if self.stage != LearnerStage::ReceivingSnapshot {
            return Err(LeaderViolation::UnannouncedSnapshot);
        }
        self.stage = LearnerStage::Reloading { to: None };
        self.out.push_back(LearnerOutput::Install(zxid));
        Ok(())
    }

    /// Continues with the database that was reloaded after a truncation or a snapshot.
    pub(super) fn reloaded(
        &mut self,
        last: Durable<Zxid>,
        window: Vec<Proposal>,
        now: Instant,
    ) -> Result<(), LeaveReason> {
        let LearnerStage::Reloading { to } = self.stage else { return Ok(()) };
        self.last_heard = now;
        self.durable.last_zxid = last;
        let end = *last.get();
        self.window = CommitWindow::new(self.window.limit(), end, window);
        (self.last_appended, self.reported_commit) = (end, end);
        self.uncommitted.clear();
        self.to_ack.clear();
        // If the log does not end at the requested zxid, this member never had that transaction, and
        // appending to the log would leave a gap. A zxid with counter 0 is exempt, because it marks the start
        // of an epoch and is never in a log.
        if let Some(to) = to.filter(|to| end != *to && to.counter() != 0)
            && !mutant::on("truncation-unchecked")
        {
            return Err(LeaveReason::TruncatedElsewhere { to, end });
        }
        self.stage = LearnerStage::Syncing;
        self.process_held_packets()
    }

    /// Handles the packets of the sync stream, up to and including UPTODATE.
    pub(super) fn handle_sync_packet(&mut self, packet: Packet) -> Result<(), LeaderViolation> {
        match packet.kind {
            PacketKind::Proposal => {
                let proposal = proposal(&packet)?;
                // Skip a transaction that the snapshot already contained, or that the leader queued twice
                // while this learner was joining.
                if proposal.zxid > self.last_appended { self.append(proposal) } else { Ok(()) }
            }
            PacketKind::Commit => self.commit(packet.zxid),
            PacketKind::CommitAndActivate => self.commit_and_activate(&packet),
            PacketKind::Inform | PacketKind::InformAndActivate => self.inform(packet),
            PacketKind::NewLeader => self.handle_new_leader(&packet),
            PacketKind::UpToDate => self.handle_up_to_date(),
            // Pings are not answered yet, because the leader expects the ACK of NEWLEADER as the next packet.
            PacketKind::Ping => Ok(()),
            other => Err(LeaderViolation::UnexpectedDuringSync { kind: other }),
        }
    }

    /// Handles NEWLEADER, which marks the end of the leader's history. All of that history has been passed to
    /// the disk, but may not be durable yet.
    fn handle_new_leader(&mut self, packet: &Packet) -> Result<(), LeaderViolation> {
        if self.stage != LearnerStage::Syncing || packet.zxid != Zxid::new(self.epoch, 0) {
            return Err(LeaderViolation::UnexpectedNewLeader { zxid: packet.zxid, epoch: self.epoch });
        }
        // NEWLEADER carries the leader's newest configuration. It counts as proposed now, and UPTODATE
        // activates it.
        let text = packet.data.as_deref().filter(|d| d.len() > 1 && self.config.reconfig);
        if let Some(ensemble) = text.and_then(|d| Ensemble::parse(std::str::from_utf8(d).ok()?, true).ok()) {
            self.out.push_back(LearnerOutput::ConfigSeen(Box::new(ensemble.clone())));
            self.newleader_config = Some(Box::new(ensemble));
        }
        // Transactions that arrived with their COMMIT need no ACK of their own.
        let committed = self.window.end();
        self.to_ack.retain(|zxid| *zxid > committed);
        self.stage = LearnerStage::Adopting { end: self.last_appended };
        if mutant::on("epoch-at-uptodate") {
            self.stage = LearnerStage::AwaitingUpToDate;
            self.send(Packet::bare(PacketKind::Ack, Zxid::new(self.epoch, 0)));
            return Ok(());
        }
        // In the paper, the follower accepts the history and sets `f.a` in one atomic step. Here the same
        // safety comes from the order of the writes: first the history, then `currentEpoch`. After a crash in
        // between, the member simply has its old epoch. If the writes were in the opposite order, a crash
        // between them could let the member win an election with the new epoch but an incomplete history, and
        // committed transactions would be lost.
        self.out.push_back(LearnerOutput::PersistCurrent(self.epoch));
        if mutant::on("newleader-acked-early") {
            self.stage = LearnerStage::AwaitingUpToDate;
            self.send(Packet::bare(PacketKind::Ack, Zxid::new(self.epoch, 0)));
        }
        Ok(())
    }

    /// Acknowledges NEWLEADER (ACK-LD in the paper) once both the history and `currentEpoch` are on disk.
    ///
    /// The leader treats its initial history as committed when a quorum has sent this ACK, so both must
    /// survive a crash.
    pub(super) fn try_ack_newleader(&mut self, now: Instant) {
        if let LearnerStage::Adopting { end } = self.stage
            && *self.durable.current_epoch.get() == self.epoch
            && *self.durable.last_zxid.get() >= end
        {
            self.last_heard = now;
            self.pings.record_answer(PingRound::NEWLEADER, now);
            self.stage = LearnerStage::AwaitingUpToDate;
            self.send(Packet::bare(PacketKind::Ack, Zxid::new(self.epoch, 0)));
            // Proposals that reached the disk in the meantime can be acknowledged now.
            self.acknowledge();
        }
    }

    /// Handles UPTODATE (COMMIT-LD in the paper): the leader is established, and this learner may serve
    /// clients.
    fn handle_up_to_date(&mut self) -> Result<(), LeaderViolation> {
        if self.stage != LearnerStage::AwaitingUpToDate {
            return Err(LeaderViolation::EarlyUpToDate);
        }
        if let Some(ensemble) = self.newleader_config.take() {
            self.out.push_back(LearnerOutput::ConfigActive { ensemble, designated: None });
        }
        let adopted = *self.durable.current_epoch.get();
        invariant!(
            adopted == self.epoch,
            "about to serve in epoch {}, but currentEpoch on disk is {adopted}",
            self.epoch
        );
        // ZooKeeper's learners acknowledge NEWLEADER a second time here, so this one does too. The leader
        // ignores that ACK.
        self.send(Packet::bare(PacketKind::Ack, Zxid::new(self.epoch, 0)));
        self.stage = LearnerStage::Serving;
        self.out.push_back(LearnerOutput::Serve { epoch: self.epoch });
        Ok(())
    }
}

/// Extracts the transaction from a PROPOSAL or INFORM, and checks that it has the same zxid as the packet.
pub(super) fn proposal(packet: &Packet) -> Result<Proposal, LeaderViolation> {
    let bytes = packet.data.clone().ok_or(LeaderViolation::EmptyProposal)?;
    let proposal = Proposal { zxid: packet.zxid, bytes };
    match proposal.inner_zxid() == Some(packet.zxid) {
        true => Ok(proposal),
        false => Err(LeaderViolation::ZxidMismatch { zxid: packet.zxid }),
    }
}

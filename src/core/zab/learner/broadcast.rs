//! The learner's broadcast phase (phase 3 of the ZAB paper).
//!
//! A follower logs each PROPOSAL, sends an ACK once it is on disk, and applies it when the COMMIT arrives. An
//! observer receives only committed transactions, in INFORM packets. The synchronization phase uses the same
//! functions for the transactions that it receives. The invariants are listed in the parent module.

use super::reasons::LeaderViolation;
use super::relay::Relay;
use super::sync::proposal;
use super::{Learner, LearnerOutput, LearnerStage};
use crate::peer_proto::payload::decode_designated;
use crate::peer_proto::{Activation, Packet, PacketKind, Revalidation};
use crate::types::{ServerId, Zxid, invariant, mutant};
use crate::zab::types::Proposal;
use crate::zab::window::follows;

impl Learner {
    /// Handles a packet from the leader after UPTODATE.
    pub(super) fn handle_broadcast_packet(&mut self, packet: Packet) -> Result<(), LeaderViolation> {
        match packet.kind {
            // Observers take no part in the vote on a proposal, and ignore these packets as they do in
            // ZooKeeper.
            PacketKind::Proposal if self.config.observer => Ok(()),
            PacketKind::Commit | PacketKind::CommitAndActivate if self.config.observer => Ok(()),
            PacketKind::Proposal => self.append(proposal(&packet)?),
            PacketKind::Commit => self.commit(packet.zxid),
            PacketKind::CommitAndActivate => self.commit_and_activate(&packet),
            PacketKind::Inform | PacketKind::InformAndActivate => self.inform(packet),
            PacketKind::Ping => {
                self.handle_ping(&packet);
                Ok(())
            }
            PacketKind::Revalidate => {
                let data = packet.data.clone().unwrap_or_default();
                let word = Revalidation::decode(&data)?;
                match self.relay.as_mut().and_then(|relay| relay.revalidation_answered(word)) {
                    Some(link) => self.answer_observer(link, Packet { data: Some(data), ..packet }),
                    None => {
                        self.report_commits();
                        self.out.push_back(LearnerOutput::Revalidated(word));
                    }
                }
                Ok(())
            }
            PacketKind::Sync => {
                match self.relay.as_mut().and_then(Relay::sync_answered) {
                    Some(link) => self.answer_observer(link, packet),
                    None => {
                        // The client must see everything that was committed before the leader answered, so
                        // those commits have to be output first.
                        self.report_commits();
                        self.out.push_back(LearnerOutput::Synced);
                    }
                }
                Ok(())
            }
            other => Err(LeaderViolation::UnexpectedDuringBroadcast { kind: other }),
        }
    }

    /// Appends the next transaction to the log. A follower acknowledges it later, when the disk reports it as
    /// durable.
    pub(super) fn append(&mut self, proposal: Proposal) -> Result<(), LeaderViolation> {
        let zxid = proposal.zxid;
        if zxid.epoch() > self.epoch {
            return Err(LeaderViolation::LaterEpoch { zxid, epoch: self.epoch });
        }
        // ZAB relies on every history being a gapless prefix of a leader's history. Only then does an ACK, or
        // a zxid in a vote, cover all earlier transactions too.
        if !follows(self.last_appended, zxid) && !mutant::on("hole-logged") {
            return Err(LeaderViolation::Gap { zxid, last: self.last_appended });
        }
        self.last_appended = zxid;
        // A configuration applies from the moment it is proposed, because the leader may commit it and fail
        // before this member learns of the commit. The next election then needs both quorums.
        if self.config.reconfig
            && let Some(ensemble) = proposal.configuration()
        {
            self.out.push_back(LearnerOutput::ConfigSeen(Box::new(ensemble)));
        }
        if !self.config.observer {
            self.to_ack.push_back(zxid);
        }
        self.uncommitted.push_back(proposal.clone());
        if mutant::on("unlogged-before-uptodate") && self.stage == LearnerStage::AwaitingUpToDate {
            return Ok(());
        }
        self.out.push_back(LearnerOutput::Append(proposal));
        if mutant::on("ack-before-sync")
            && matches!(self.stage, LearnerStage::AwaitingUpToDate | LearnerStage::Serving)
        {
            self.acknowledge_upto(zxid);
        }
        Ok(())
    }

    /// Sends one ACK for each proposal that has reached the disk (ACK in the paper).
    pub(super) fn acknowledge(&mut self) {
        // The leader expects the ACK of NEWLEADER first, so ACKs of proposals are held back until then.
        if matches!(self.stage, LearnerStage::AwaitingUpToDate | LearnerStage::Serving) {
            self.acknowledge_upto(*self.durable.last_zxid.get());
        }
    }

    fn acknowledge_upto(&mut self, durable: Zxid) {
        while let Some(zxid) = self.to_ack.front().copied().filter(|z| *z <= durable) {
            self.to_ack.pop_front();
            let synced = *self.durable.last_zxid.get();
            invariant!(
                zxid <= synced,
                "{zxid} is about to be acknowledged, but the log is synced only up to {synced}"
            );
            self.send(Packet::bare(PacketKind::Ack, zxid));
        }
    }

    /// Handles the COMMIT of `zxid`, which must be the oldest uncommitted proposal.
    pub(super) fn commit(&mut self, zxid: Zxid) -> Result<(), LeaderViolation> {
        self.commit_as(zxid, None)
    }

    /// Like `commit`. For a reconfiguration, `designated` is the leader of the new configuration.
    fn commit_as(&mut self, zxid: Zxid, designated: Option<ServerId>) -> Result<(), LeaderViolation> {
        // During synchronization the leader may repeat commits that the learner already has, for example from
        // a snapshot.
        if zxid <= self.window.end() && self.stage != LearnerStage::Serving {
            return Ok(());
        }
        // Transactions are delivered strictly in zxid order. The proposal need not be on the local disk yet,
        // because a COMMIT proves that it is durable on a quorum.
        let next = self.uncommitted.front().map_or(Zxid::ZERO, |p| p.zxid);
        if mutant::on("hole-logged") && next < zxid {
            while self.uncommitted.front().is_some_and(|p| p.zxid < zxid) {
                self.uncommitted.pop_front();
            }
        } else if next != zxid {
            return Err(LeaderViolation::CommitOutOfOrder { zxid, next });
        }
        if let Some(proposal) = self.uncommitted.pop_front()
            && !(mutant::on("window-hole") && self.stage != LearnerStage::Serving)
        {
            self.inform_observers(&proposal, designated);
            self.window.push(proposal);
        }
        Ok(())
    }

    /// Handles COMMITANDACTIVATE, which commits a reconfiguration and names the leader of the new
    /// configuration.
    pub(super) fn commit_and_activate(&mut self, packet: &Packet) -> Result<(), LeaderViolation> {
        let data = packet.data.clone().unwrap_or_default();
        let designated = decode_designated(&data)?;
        let proposal = self.uncommitted.front().filter(|p| p.zxid == packet.zxid).cloned();
        self.commit_as(packet.zxid, Some(designated))?;
        self.activate(proposal.as_ref(), designated);
        Ok(())
    }

    fn activate(&mut self, proposal: Option<&Proposal>, designated: ServerId) {
        if let Some(ensemble) = proposal.and_then(Proposal::configuration).filter(|_| self.config.reconfig) {
            // Activating the configuration may end this role, so the commits up to here have to be output
            // first.
            self.report_commits();
            let ensemble = Box::new(ensemble);
            let designated = Some(designated);
            self.out.push_back(LearnerOutput::ConfigActive { ensemble, designated });
        }
    }

    /// Handles INFORM or INFORMANDACTIVATE, which gives an observer a proposal and its commit in one packet.
    pub(super) fn inform(&mut self, packet: Packet) -> Result<(), LeaderViolation> {
        let mut designated = None;
        let packet = match packet.kind {
            PacketKind::InformAndActivate => {
                let data = packet.data.clone().unwrap_or_default();
                let activation = Activation::decode(&data)?;
                designated = Some(activation.leader);
                Packet { data: Some(activation.txn), ..packet }
            }
            _ => packet,
        };
        let proposal = proposal(&packet)?;
        // As with proposals, a duplicate is tolerated only during synchronization.
        if proposal.zxid <= self.last_appended && self.stage != LearnerStage::Serving {
            return Ok(());
        }
        self.append(proposal.clone())?;
        self.commit_as(proposal.zxid, designated)?;
        if let Some(designated) = designated {
            self.activate(Some(&proposal), designated);
        }
        Ok(())
    }

    /// Reports all new commits to the driver in a single output. This is called before any output that must
    /// not overtake them.
    pub(super) fn report_commits(&mut self) {
        let end = self.window.end();
        if end > self.reported_commit {
            self.reported_commit = end;
            self.out.push_back(LearnerOutput::Commit(end));
        }
    }
}

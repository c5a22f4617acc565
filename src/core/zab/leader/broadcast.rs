//! The leader's broadcast phase (phase 3 of the ZAB paper): PROPOSAL, ACK and COMMIT, and the requests that
//! learners forward.
//!
//! # Invariants
//!
//! * Commits are sent in zxid order, to every learner whose sync stream has begun.
//! * On every link, replies are sent in the order of the requests. The reply to a write is its COMMIT or
//!   INFORM, and the reply to a `sync` is a SYNC packet. A ZooKeeper learner matches each reply against the
//!   oldest request that it forwarded. If a COMMIT overtakes a SYNC, that learner mistakes the write for
//!   another member's, and then waits for its commit forever.
//! * A learner that acknowledges a transaction that was never proposed is disconnected.

use super::peers::{LearnerPeer, PeerStage as At};
use super::reasons::{LearnerViolation, StepDownReason};
use super::{Leader, LeaderOutput, LeaderStage, Outstanding};
use crate::peer_proto::payload::encode_designated;
use crate::peer_proto::{Activation, ForwardedRequest, Packet, PacketKind, Pong, Touch};
use crate::txn;
use crate::types::{Instant, LinkId, ServerId, Zxid, invariant, mutant};
use crate::zab::learner::{MOVED_MARK, MOVED_OP};
use crate::zab::membership::designated_leader;
use crate::zab::quorum::{Quorum, Quorums};
use crate::zab::types::Proposal;
use crate::zab::window::follows;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Leader {
    /// Proposes the next transaction to all followers (PROPOSE in the paper).
    ///
    /// If this returns `true`, the caller appends the transaction to the local log. If it returns `false`,
    /// this member is not, or no longer, an established leader, and the caller must drop the transaction.
    pub fn propose(&mut self, proposal: &Proposal, now: Instant) -> bool {
        if self.stage != LeaderStage::Serving || self.has_sent_extra_txn() {
            return false;
        }
        let zxid = proposal.zxid;
        // The counter is the low 32 bits of the zxid, and must not overflow into the epoch. Stepping down
        // forces an election, and the next leader starts a new epoch.
        if zxid.counter() >= self.config.epoch_end && !mutant::on("counter-overflows") {
            self.step_down(StepDownReason::EpochExhausted);
            return false;
        }
        // Followers reject a gap, and the commit rule relies on consecutive zxids.
        if self.proposed.next() != Some(zxid) && !mutant::on("counter-overflows") {
            self.step_down(StepDownReason::ProposalGap { zxid, last: self.proposed });
            return false;
        }
        self.proposed = zxid;
        self.now = now;
        let bytes = proposal.bytes.len();
        self.proposed_bytes += bytes as u64;
        let configuration = proposal.configuration();
        // A new configuration applies as soon as it is proposed. This proposal and all later ones need a
        // quorum of both the old and the new configuration, until the reconfiguration is committed.
        if let Some(ensemble) = &configuration {
            let seen = Some(Arc::new(Quorum::new(ensemble)));
            self.set_quorums(Quorums::new(self.quorums.active().clone(), seen));
            let ensemble = Box::new(ensemble.clone());
            self.out.push_back(LeaderOutput::NewConfig { ensemble, active: false, designated: None });
        }
        let written = self.proposed_bytes;
        let most = self.lag_limits.queue;
        // Followers that are still synchronizing get the proposal too, queued after their sync stream.
        // Otherwise they would miss everything that is proposed before their ACK of NEWLEADER arrives.
        // Observers get a transaction only when it is committed.
        let is_recipient = |p: &LearnerPeer| receives_broadcast(p.stage) && p.is_live() && !p.observer;
        for (link, peer) in self.peers.iter_mut().filter(|(_, p)| is_recipient(p)) {
            peer.record_queued(zxid, bytes, most, written);
            let packet = Packet::with(PacketKind::Proposal, zxid, proposal.bytes.clone());
            self.out.push_back(LeaderOutput::Send { link, item: super::ToLearner::Packet(packet) });
            // `syncLimit` applies to an ACK only once the follower has finished synchronizing.
            if peer.stage >= At::Synced {
                peer.record_proposal(zxid, now);
            }
        }
        let quorums = self.quorums.clone();
        let proposal = proposal.clone();
        let activates = configuration.is_some();
        self.outstanding.push_back(Outstanding { proposal, proposed_at: now, quorums, activates });
        self.recheck_commits = true;
        true
    }

    /// Handles a packet from a learner that has acknowledged NEWLEADER.
    pub(super) fn handle_broadcast_packet(
        &mut self,
        link: LinkId,
        packet: Packet,
        now: Instant,
    ) -> Result<(), LearnerViolation> {
        let Some(&LearnerPeer { server, observer, .. }) = self.peers.get(link) else { return Ok(()) };
        let data = packet.data.unwrap_or_default();
        match packet.kind {
            // Counter 0 is the second ACK of NEWLEADER, which a learner sends after UPTODATE. An observer's
            // ACK never counts.
            PacketKind::Ack if packet.zxid.counter() == 0 || observer => {}
            // ACKs are cumulative, so an ACK beyond the last proposal would count for future proposals that
            // the follower has not logged.
            PacketKind::Ack if packet.zxid > self.proposed && !self.is_extra_txn(link, packet.zxid) => {
                return Err(LearnerViolation::NeverProposed { zxid: packet.zxid });
            }
            PacketKind::Ack => {
                if let Some(peer) = self.peers.get_mut(link) {
                    peer.record_ack(packet.zxid, now);
                }
                self.recheck_commits = true;
                self.hand_over_acked(link, packet.zxid);
            }
            // The answer to a ping lists the sessions that were active on the learner, which keeps them from
            // expiring.
            PacketKind::Ping => {
                let mut touches = Touch::decode_list(&data)?;
                let round = Pong::from_zxid(packet.zxid).round;
                let asked = self.peers.get_mut(link).and_then(|peer| peer.ping_timer.answered(round));
                self.responses.record(server, asked, &mut touches);
                if !touches.is_empty() {
                    self.out.push_back(LeaderOutput::Touched { server, touches });
                }
                self.handle_pong(link, packet.zxid, now);
            }
            PacketKind::Revalidate => {
                let touch = Touch::decode(&data)?;
                self.revalidations.record_request(link, packet.zxid);
                self.forward_request(LeaderOutput::Revalidate { link, server, touch });
            }
            PacketKind::Request if self.stage == LeaderStage::Serving => {
                let mut request = ForwardedRequest::decode(&data)?;
                if packet.zxid == MOVED_MARK {
                    request.op = MOVED_OP;
                }
                self.forward_request(LeaderOutput::Request { link, server, request, auth: packet.auth });
            }
            PacketKind::Request => {
                return Err(LearnerViolation::EarlyRequest);
            }
            other => return Err(LearnerViolation::UnexpectedPacket { kind: other }),
        }
        Ok(())
    }

    /// Outputs a learner's request that may lead to a proposal, or holds it back while writes are paused.
    fn forward_request(&mut self, request: LeaderOutput) {
        match &mut self.paused {
            Some(held) => held.push(request),
            None => self.out.push_back(request),
        }
    }

    /// Commits the outstanding proposals that a quorum has synced to disk, oldest first.
    ///
    /// This is ZAB's commit rule. Any two quorums share a member, and a new leader must have the most recent
    /// history of a quorum. A transaction that is durable on a quorum is therefore in the history of every
    /// later leader, and may be shown to clients. Every outstanding proposal is of this leader's epoch:
    /// earlier ones were committed as a whole when a quorum acknowledged NEWLEADER.
    pub(super) fn commit_ready(&mut self) {
        let before = self.window.end();
        let mut leads_on = true;
        while leads_on
            && let Some(head) = self.outstanding.front()
            && self.held_until(head).is_none()
        {
            // A proposal needs a quorum of each configuration that applied when it was made. While a
            // reconfiguration is pending there are two, because the next leader may be elected by either.
            let quorums = head.quorums.clone();
            let Some(upto) = self.quorum_acked(&quorums, head.proposal.zxid) else { break };
            // `upto` is valid only for proposals that need the same configurations as `head`. Only the oldest
            // proposal is ever committed, so there are no gaps, even if a later one reaches its quorum first.
            while leads_on
                && let Some(next) = self.outstanding.front()
                && next.proposal.zxid <= upto
                && same_quorums(&next.quorums, &quorums)
                && self.held_until(next).is_none()
                && let Some(next) = self.outstanding.pop_front()
            {
                self.answer_syncs_before(next.proposal.zxid);
                leads_on = self.commit(next);
                self.answer_revalidations();
                // One acknowledgement often commits several proposals. A sync that was admitted between two
                // of them must be answered between their commits.
                if !mutant::on("sync-after-later-commits") {
                    self.answer_syncs();
                }
            }
        }
        // A round of pings may have been confirmed, which can complete a sync without any commit.
        self.answer_syncs();
        // If flow control is delaying the oldest proposal, a timer has to trigger the next attempt.
        self.flow.held_until = self.outstanding.front().and_then(|head| self.held_until(head));
        let end = self.window.end();
        // The local replica is notified once for the whole batch.
        if end > before {
            self.out.push_back(LeaderOutput::Commit(end));
        }
        if !leads_on {
            return self.step_down(StepDownReason::Reconfigured);
        }
        // Lagging learners and a hand-over may have been waiting for these commits.
        for link in self.peers.lagging() {
            self.catch_up(link);
        }
        self.hand_over_advance();
    }

    /// The highest zxid that is durable on a quorum, unless it is lower than `oldest`.
    ///
    /// A member logs proposals in order, so its ACK of one proposal covers all earlier ones. Members are
    /// added from the most advanced downwards. When a member completes a quorum, everything that it has
    /// acknowledged is durable on the whole quorum.
    fn quorum_acked(&self, quorums: &Quorums, oldest: Zxid) -> Option<Zxid> {
        // A follower counts only after it has acknowledged NEWLEADER. Until then its `currentEpoch` is an old
        // one, so in an election it could lose against a member that lacks the transaction.
        let learners = self.peers.iter().filter(|(_, p)| p.stage >= At::Synced && !p.observer);
        // The leader counts like any other member, up to the point where its own log is synced. A quorum need
        // not include it.
        let own = if mutant::on("own-ack-early") { self.proposed } else { *self.durable_end().get() };
        let marks = learners.map(|(_, p)| (p.acked, p.server)).chain([(own, self.config.me)]);
        // This runs after every proposal, when usually no member has reached `oldest` and nothing is allocated.
        let marks: Vec<(Zxid, ServerId)> = marks.filter(|(zxid, _)| *zxid >= oldest).collect();
        if mutant::on("commit-without-quorum") {
            return marks.iter().map(|(zxid, _)| *zxid).max();
        }
        quorums.highest_reached(marks)
    }

    /// Commits a proposal and notifies all learners (COMMIT in the paper). Returns `false` if the proposal is
    /// a reconfiguration that designates another leader.
    fn commit(&mut self, entry: Outstanding) -> bool {
        let Outstanding { proposal, activates, .. } = entry;
        let zxid = proposal.zxid;
        let last = self.window.end();
        invariant!(
            follows(last, zxid),
            "cannot commit {zxid}: it does not directly follow the last commit, {last}"
        );
        let designated = activates.then(|| self.activate(zxid));
        if activates {
            self.disconnect_lagging(zxid);
        }
        let written = self.proposed_bytes;
        let most = self.lag_limits.queue;
        for (link, peer) in
            self.peers.iter_mut().filter(|(_, p)| receives_broadcast(p.stage) && p.gets_commit(zxid))
        {
            if peer.observer {
                peer.record_queued(zxid, proposal.bytes.len(), most, written);
            }
            // A follower already has the transaction, so it needs only the zxid. An observer never saw the
            // proposal, so INFORM carries the whole transaction. For a reconfiguration, both packets also
            // name the next leader.
            let packet = match (peer.observer, designated) {
                (false, None) => Packet::bare(PacketKind::Commit, zxid),
                (true, None) if peer.stage == At::Active && mutant::on("informed-otherwise") => {
                    // Send the transaction without its trailing digest, if it has one.
                    let has_digest = txn::decode(&proposal.bytes).is_ok_and(|r| r.digest.is_some());
                    let len = proposal.bytes.len() - if has_digest { 12 } else { 0 };
                    Packet::with(PacketKind::Inform, zxid, proposal.bytes.slice(..len))
                }
                (true, None) => Packet::with(PacketKind::Inform, zxid, proposal.bytes.clone()),
                (false, Some(leader)) => {
                    Packet::with(PacketKind::CommitAndActivate, zxid, encode_designated(leader))
                }
                (true, Some(leader)) => {
                    let activation = Activation { leader, txn: proposal.bytes.clone() };
                    Packet::with(PacketKind::InformAndActivate, zxid, activation.encode())
                }
            };
            self.out.push_back(LeaderOutput::Send { link, item: super::ToLearner::Packet(packet) });
        }
        self.flow.committed(&proposal, &self.lag_limits);
        self.window.push(proposal);
        designated.is_none_or(|leader| leader == self.config.me)
    }

    /// Activates the configuration of a committed reconfiguration, and returns its leader.
    fn activate(&mut self, zxid: Zxid) -> ServerId {
        let Some(next) = self.quorums.next().cloned() else { return self.config.me };
        let later: Vec<_> = self.outstanding.iter().map(|o| self.acked_by(o.proposal.zxid)).collect();
        let leader = designated_leader(self.config.me, &self.quorums, &self.acked_by(zxid), later.iter());
        let ensemble = Box::new(next.ensemble().clone());
        self.out.push_back(LeaderOutput::NewConfig { ensemble, active: true, designated: leader });
        self.set_quorums(Quorums::from(next));
        // Removed members may already have stopped, so the remaining proposals need only the new
        // configuration.
        for waiting in &mut self.outstanding {
            waiting.quorums = self.quorums.clone();
        }
        leader.unwrap_or(self.config.me)
    }

    /// The followers that have acknowledged `zxid`.
    fn acked_by(&self, zxid: Zxid) -> BTreeSet<ServerId> {
        let learners = self.peers.iter().filter(|(_, p)| p.stage >= At::Synced && !p.observer);
        learners.filter(|(_, p)| p.acked >= zxid).map(|(_, p)| p.server).collect()
    }
}

/// Whether a learner in this stage is sent new proposals and commits.
fn receives_broadcast(stage: At) -> bool {
    if mutant::on("proposals-to-synced-only") { stage >= At::Synced } else { stage >= At::Syncing }
}

/// Whether `a` and `b` refer to the same configurations. Pointers are compared because this runs for every
/// commit. A false negative only makes the caller compute the quorum again.
fn same_quorums(a: &Quorums, b: &Quorums) -> bool {
    let next = match (a.next(), b.next()) {
        (None, None) => true,
        (Some(a), Some(b)) => Arc::ptr_eq(a, b),
        _ => false,
    };
    next && Arc::ptr_eq(a.active(), b.active())
}

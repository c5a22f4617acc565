//! The leader's synchronization phase (phase 2 of the ZAB paper), in which the learners adopt the leader's
//! history.
//!
//! 1. The leader sends each learner a sync stream (DIFF, TRUNC or SNAP, and the missing transactions),
//!    followed by NEWLEADER. Together these correspond to the paper's NEWLEADER.
//! 2. The learner writes the history and then `currentEpoch` to disk, and acknowledges NEWLEADER (ACK-LD).
//! 3. Once a quorum has done so, the leader is established and sends UPTODATE (COMMIT-LD).
//!
//! For the client request called `sync`, see `syncs.rs`.
//!
//! # Invariants
//!
//! * From the moment a sync stream is chosen, the learner gets every new transaction, even before it has
//!   acknowledged anything. After a snapshot or a range of the log, it may get them with a delay (see
//!   `catch_up.rs`).
//! * A sync stream contains everything that is committed when it is chosen. For a follower, the outstanding
//!   proposals come next.
//! * Only transactions that are on the leader's disk are read from the log.
//! * UPTODATE is sent only after a quorum has acknowledged NEWLEADER. During a reconfiguration, that is a
//!   quorum of both configurations.

use super::peers::{Feed, LearnerPeer, NewLeaderState, PeerStage as At, StreamSource};
use super::reasons::{HangupReason, LearnerViolation, StepDownReason};
use super::{Leader, LeaderOutput, LeaderStage};
use crate::disk::Durable;
use crate::peer_proto::{Packet, PacketKind};
use crate::types::{Instant, LinkId, Zxid, invariant, mutant};
use crate::zab::choice::{SyncMode, choose, choose_by_log, prefer_truncation, sync_stream};
use crate::zab::quorum::Quorums;
use crate::zab::types::LogView;
use bytes::Bytes;
use std::collections::BTreeSet;

impl Leader {
    /// Starts to synchronize a learner. If the in-memory window is not enough to choose the mode, the log on
    /// disk is searched first.
    pub(super) fn begin_sync(&mut self, link: LinkId, now: Instant) {
        let from_log = self.peers.try_use_log(link) && self.config.from_log;
        let Some(peer) = self.peers.get_mut(link) else { return };
        let last = peer.last_zxid;
        let is_in_window = (self.window.start()..self.window.end()).contains(&last);
        let before = (peer.offers_truncation && is_in_window).then(|| self.window.around(last).0).flatten();
        let choice = match self.config.force_snapshot {
            true => SyncMode::Snapshot,
            false => prefer_truncation(choose(&self.window, last, from_log), last, before),
        };
        if choice == SyncMode::SearchLog {
            peer.stage = At::SearchingLog;
            self.out.push_back(LeaderOutput::FindInLog { link, zxid: last });
        } else {
            self.start_stream(link, choice, None, now);
        }
    }

    /// Continues `begin_sync` with the result of the search in the log.
    pub(super) fn handle_log_searched(&mut self, link: LinkId, view: &LogView, now: Instant) {
        let Some(peer) = self.peers.get(link).filter(|p| p.stage == At::SearchingLog) else { return };
        let view = &view.for_learner(peer.holds_clients);
        let before = view.floor.filter(|_| peer.offers_truncation && view.affordable);
        let choice = prefer_truncation(choose_by_log(peer.last_zxid, view), peer.last_zxid, before);
        self.start_stream(link, choice, view.floor, now);
    }

    /// Sends a snapshot, which comes from memory, to the learners that are waiting for a search in the log.
    pub(crate) fn abandon_log_searches(&mut self, now: Instant) {
        for link in self.peers.links_in_stage(At::SearchingLog) {
            self.start_stream(link, SyncMode::Snapshot, None, now);
        }
    }

    /// Queues a learner's sync stream. NEWLEADER follows immediately, unless the learner has to catch up
    /// after a long transfer.
    ///
    /// If the log on disk was searched, `floor` is the zxid after which reading the log has to start.
    fn start_stream(&mut self, link: LinkId, mut choice: SyncMode, floor: Option<Zxid>, now: Instant) {
        // The log has to supply everything up to the start of the window. If the leader's log is not durable
        // that far yet, only a snapshot is possible.
        if floor.is_some() && *self.durable_end().get() < self.window.start() {
            choice = SyncMode::Snapshot;
        }
        let snapshot = matches!(choice, SyncMode::Snapshot | SyncMode::SearchLog);
        if let Err(why) = self.throttle(link, snapshot) {
            return self.hang_up(link, why);
        }
        if mutant::on("diff-starts-late")
            && let SyncMode::Diff { after } = choice
            && let Some(first) = self.window.after(after).next()
        {
            choice = SyncMode::Diff { after: first.zxid };
        }
        let early = matches!(choice, SyncMode::Diff { .. }) && mutant::on("newleader-first");
        let from_log = floor.is_some_and(|floor| floor < self.window.start()) && !snapshot;
        for (n, item) in sync_stream(&self.window, choice, floor).into_iter().enumerate() {
            self.out.push_back(LeaderOutput::Send { link, item });
            if early && n == 0 {
                let newleader = self.newleader();
                self.send(link, newleader);
            }
        }
        // Transactions that are committed during a long transfer are not queued, but are sent from the log
        // afterwards. A leader that is not established accepts no writes, so in that case there is nothing to
        // catch up with.
        let long = (snapshot || from_log) && self.stage == LeaderStage::Serving;
        let end = self.window.end();
        let Some(peer) = self.peers.get_mut(link) else { return };
        peer.stage = At::Syncing;
        peer.source = StreamSource::of(choice, floor);
        peer.last_heard = now;
        peer.sync_started = now;
        (peer.synced_to, peer.pending_transfers) = (end, u32::from(snapshot || from_log));
        if long {
            peer.feed =
                Feed::FromLog { upto: end, transfer_started: true, proposed_bytes: self.proposed_bytes };
            return;
        }
        peer.newleader = NewLeaderState::Sent;
        match early {
            true => self.send_outstanding(link),
            false => self.finish_stream(link),
        }
    }

    /// Builds the NEWLEADER packet. Its zxid is the new epoch with counter 0, and its payload is the newest
    /// configuration.
    pub(super) fn newleader(&self) -> Packet {
        let text = Bytes::copy_from_slice(self.quorums.newest().text().as_bytes());
        Packet::with(PacketKind::NewLeader, Zxid::new(self.epoch, 0), text)
    }

    /// Rejects an observer if too many learners are already synchronizing. The observer will reconnect later.
    /// Followers count towards the limit, but are never rejected.
    fn throttle(&self, link: LinkId, snapshot: bool) -> Result<(), HangupReason> {
        let limit = if snapshot { self.config.max_snap_syncs } else { self.config.max_diff_syncs };
        let observer = self.peers.get(link).is_some_and(|p| p.observer);
        if observer && self.peers.syncing(snapshot) >= limit {
            return Err(HangupReason::TooManySyncs { limit });
        }
        Ok(())
    }

    /// Handles a packet from a synchronizing learner, which is normally the ACK of NEWLEADER (ACK-LD in the
    /// paper).
    ///
    /// Followers that run ZooKeeper 3.5.10 to 3.9.0 may acknowledge outstanding proposals first
    /// (ZOOKEEPER-4685).
    pub(super) fn handle_sync_ack(
        &mut self,
        link: LinkId,
        packet: &Packet,
        now: Instant,
    ) -> Result<(), HangupReason> {
        let Some(peer) = self.peers.get_mut(link) else { return Ok(()) };
        let proposed = packet.zxid.counter() != 0 && packet.zxid <= self.proposed;
        if packet.kind == PacketKind::Ack && peer.was_sent_newleader() && proposed {
            // The proposal is on the follower's disk, so record the ACK. The commit rule ignores it until the
            // follower has acknowledged NEWLEADER.
            peer.record_ack(packet.zxid, now);
            return Ok(());
        }
        if packet.kind != PacketKind::Ack
            || !peer.was_sent_newleader()
            || packet.zxid != Zxid::new(self.epoch, 0)
        {
            return Err(
                LearnerViolation::ExpectedNewLeaderAck { kind: packet.kind, zxid: packet.zxid }.into()
            );
        }
        if peer.is_live() {
            self.complete_join(link, now);
        } else {
            // The learner has fallen behind since NEWLEADER. UPTODATE would let it serve clients, so it has
            // to catch up first.
            peer.newleader = NewLeaderState::AckDeferred;
            self.catch_up(link);
        }
        Ok(())
    }

    /// Marks a learner as synchronized. It has the leader's history and the new `currentEpoch` on disk, so a
    /// follower's ACKs count from now on.
    pub(super) fn complete_join(&mut self, link: LinkId, now: Instant) {
        let Some(peer) = self.peers.get_mut(link) else { return };
        let end = peer.synced_to;
        peer.stage = At::Synced;
        peer.answers.record_newleader(self.rounds.upcoming());
        self.responses.record_join(peer.server);
        // The ACK of NEWLEADER covers all committed transactions in the sync stream.
        peer.record_ack(end, now);
        let acked = peer.acked;
        // The follower has been sent the outstanding proposals. Start the `syncLimit` timer for the first one
        // that it has not acknowledged.
        let first = self.outstanding.iter().find(|o| o.proposal.zxid > acked);
        if let (Some(first), false) = (first, peer.observer) {
            peer.record_proposal(first.proposal.zxid, now);
            peer.sent = self.proposed;
        }
        if self.stage == LeaderStage::Serving {
            // The leader is already established, so a late learner gets UPTODATE at once. ACKs that it sent
            // earlier may complete a quorum now.
            self.send_up_to_date(link);
            self.begin_regular_round(now);
            self.recheck_commits = true;
        } else {
            self.try_establish(now);
        }
    }

    /// Continues once the leader's own `currentEpoch` is on disk.
    pub(super) fn handle_current_epoch_written(&mut self, epoch: Durable<u32>, now: Instant) {
        self.durable.current_epoch = epoch;
        self.try_establish(now);
    }

    /// Establishes the leader and starts the broadcast phase, once a quorum has acknowledged NEWLEADER.
    ///
    /// This commits the leader's whole initial history, including proposals of earlier epochs that were never
    /// committed there. A quorum now has that history on disk with the new `currentEpoch`. Every later
    /// discovery quorum contains one of these members, so every later leader's history has this leader's
    /// initial history as a prefix.
    fn try_establish(&mut self, now: Instant) {
        if !matches!(self.stage, LeaderStage::Synchronising { .. }) {
            return;
        }
        let mut have: BTreeSet<_> = self.synchronized_voters().map(|peer| peer.server).collect();
        // The leader counts only once its own `currentEpoch` is on disk. It has to be part of the quorum,
        // because it is about to log transactions of the new epoch.
        if *self.durable.current_epoch.get() == self.epoch {
            have.insert(self.config.me);
        }
        let enough = have.contains(&self.config.me)
            && (self.quorums.contains_quorum(&have) || mutant::on("leads-while-establishing"));
        if !enough {
            return;
        }
        self.stage = LeaderStage::Serving;
        // The first proposal of the epoch has counter 1.
        self.proposed = Zxid::new(self.epoch, 0);
        self.whole_tick = false;
        self.next_half_tick = now + self.config.tick / 2;
        self.out.push_back(LeaderOutput::Established { epoch: self.epoch });
        self.confirm_establishment(now);
        let leads_on = self.activate_proposed_config();
        for link in self.peers.links_in_stage(At::Synced) {
            self.send_up_to_date(link);
        }
        if leads_on {
            self.begin_regular_round(now);
        } else {
            self.step_down(StepDownReason::Reconfigured);
        }
    }

    /// The learners whose ACK of NEWLEADER counts towards establishing this leader.
    ///
    /// As in ZooKeeper, this includes an observer that the proposed configuration makes a voter. It learns of its
    /// vote only when that configuration is committed, which may be impossible without it. Its ACK is as good as a
    /// follower's, because it too has the history and the epoch on disk.
    pub(super) fn synchronized_voters(&self) -> impl Iterator<Item = &LearnerPeer> {
        let counts = |peer: &LearnerPeer| {
            !peer.observer
                || (self.quorums.is_joining(peer.server) && !mutant::on("promoted-observer-uncounted"))
        };
        self.peers.iter().map(|(_, peer)| peer).filter(move |peer| peer.stage >= At::Synced && counts(peer))
    }

    /// Activates the proposed configuration, if there is one, because establishing the leader has committed
    /// it. Returns whether this member is still a voter and can therefore remain the leader.
    fn activate_proposed_config(&mut self) -> bool {
        let Some(next) = self.quorums.next().cloned() else { return true };
        let ensemble = Box::new(next.ensemble().clone());
        self.out.push_back(LeaderOutput::NewConfig { ensemble, active: true, designated: None });
        self.set_quorums(Quorums::from(next));
        self.quorums.is_voter(self.config.me)
    }

    /// Sends UPTODATE (COMMIT-LD in the paper), which allows the learner to serve clients.
    fn send_up_to_date(&mut self, link: LinkId) {
        invariant!(
            self.stage == LeaderStage::Serving,
            "UPTODATE is about to be sent on {link} before the leader is established"
        );
        if let Some(peer) = self.peers.get_mut(link) {
            peer.stage = At::Active;
            self.electorate_version += 1;
            self.send(link, Packet::bare(PacketKind::UpToDate, Zxid(-1)));
        }
    }
}

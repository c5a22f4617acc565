//! Lets a learner catch up under a heavy write load, without buffering its backlog in memory.
//!
//! Sending a snapshot or a long range of the log takes time, and new transactions are committed meanwhile.
//! They are not queued for the learner, but are read from the log on disk afterwards:
//!
//! 1. The leader sends the snapshot or the range of the log, and waits until the transfer has completed.
//! 2. If a large backlog has built up during that transfer, the leader sends the backlog as another range of
//!    the log, and repeats this step.
//! 3. Once the backlog is small, the leader sends the remaining committed transactions, the outstanding
//!    proposals and NEWLEADER. From then on the learner gets each transaction immediately.
//!
//! A synchronizing learner also falls back to the log if too much is queued for it after NEWLEADER.
//!
//! # Invariants
//!
//! * The memory used for a learner's backlog is bounded by [`LagLimits`], regardless of the write rate.
//! * A learner is sent every transaction exactly once and in order. Only transactions that are committed and
//!   on the leader's disk are read from the log.
//! * NEWLEADER is sent when the backlog is small, and UPTODATE only when no backlog is left.

use super::peers::{Feed, NewLeaderState, PeerStage as At};
use super::reasons::HangupReason;
use super::{Leader, LeaderOutput, ToLearner};
use crate::limits::{FLOW_CONTROL_BYTES, LARGE_REQUEST, LEARNER_GAP_BYTES, LEARNER_QUEUE_BYTES};
use crate::peer_proto::{Packet, PacketKind};
use crate::types::{Instant, LinkId, Zxid, mutant};

/// Limits on how far a learner may lag.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LagLimits {
    /// How many bytes may be queued for a synchronizing learner. Later transactions are read from the log
    /// instead.
    pub queue: usize,
    /// The backlog, in bytes, at or below which a learner switches from the log to the live stream.
    pub gap: u64,
    /// The minimum size, in bytes, of a transaction that is subject to flow control (see `flow_control.rs`).
    pub large: usize,
    /// How many bytes of large transactions a follower may leave unacknowledged. Beyond that, the commit of
    /// the next large transaction waits for the follower.
    pub lag: usize,
}

impl Default for LagLimits {
    fn default() -> LagLimits {
        LagLimits {
            queue: LEARNER_QUEUE_BYTES,
            gap: LEARNER_GAP_BYTES,
            large: LARGE_REQUEST,
            lag: FLOW_CONTROL_BYTES,
        }
    }
}

impl Leader {
    /// Handles the completed transfer of a snapshot or of a range of the log.
    pub(super) fn handle_transfer_done(&mut self, link: LinkId, now: Instant) {
        self.peers.record_activity(link, now);
        if let Some(peer) = self.peers.get_mut(link) {
            peer.pending_transfers = peer.pending_transfers.saturating_sub(1);
        }
        self.catch_up(link);
    }

    /// Sends a lagging learner the next range of the log, or switches it to the live stream if its backlog is
    /// small.
    pub(super) fn catch_up(&mut self, link: LinkId) {
        let end = self.window.end();
        let durable = *self.durable_end().get();
        let Some(peer) = self.peers.get_mut(link).filter(|p| p.stage == At::Syncing) else { return };
        let Feed::FromLog { upto, transfer_started: asked, proposed_bytes: mark } = peer.feed else { return };
        // Wait while a transfer is in progress. Also wait if the learner has been sent proposals that are not
        // committed yet, because their commits must arrive before those of later transactions.
        if peer.pending_transfers > 0 || upto > end {
            return;
        }
        // A quorum need not include the leader, so a committed transaction may not be in the local log yet.
        let readable = durable.min(end);
        let little = asked && self.proposed_bytes - mark <= self.lag_limits.gap;
        // Switching to the live stream requires evidence that the learner is reading from its connection. The
        // evidence is either a completed transfer during which little was written, or an ACK of NEWLEADER
        // from a learner that lacks no commits.
        if little || peer.newleader == NewLeaderState::AckDeferred && upto == end {
            self.go_live(link, upto);
        } else if readable > upto {
            peer.feed =
                Feed::FromLog { upto: readable, transfer_started: true, proposed_bytes: self.proposed_bytes };
            self.send_log(link, upto, readable);
        }
    }

    /// Switches a learner that has been sent everything up to `upto` to the live stream. Sends it the
    /// remaining transactions, and NEWLEADER if that has not been sent yet.
    fn go_live(&mut self, link: LinkId, upto: Zxid) {
        let start = self.window.start();
        let from = upto.max(start);
        // Transactions that have already left the window must come from the log.
        if upto < start {
            if *self.durable_end().get() < start {
                return; // This is retried when the local log has caught up.
            }
            self.send_log(link, upto, start);
        }
        let committed: Vec<_> = self.window.after(from).cloned().collect();
        for p in committed {
            self.send(link, Packet::with(PacketKind::Proposal, p.zxid, p.bytes));
            self.send(link, Packet::bare(PacketKind::Commit, p.zxid));
        }
        let end = self.window.end();
        let Some(peer) = self.peers.get_mut(link) else { return };
        peer.feed = Feed::Live { bytes: 0 };
        let newleader = std::mem::replace(&mut peer.newleader, NewLeaderState::Sent);
        if newleader == NewLeaderState::Unsent {
            peer.synced_to = end;
            self.finish_stream(link);
        } else {
            self.send_outstanding(link);
        }
        // The learner's ACK of NEWLEADER was deferred while it lagged, and takes effect now.
        if newleader == NewLeaderState::AckDeferred {
            self.complete_join(link, self.now);
        }
    }

    /// Ends a sync stream with the outstanding proposals, followed by NEWLEADER.
    pub(super) fn finish_stream(&mut self, link: LinkId) {
        self.send_outstanding(link);
        let newleader = self.newleader();
        self.send(link, newleader);
    }

    /// Sends a follower the uncommitted proposals. Observers receive them later, when they are committed.
    pub(super) fn send_outstanding(&mut self, link: LinkId) {
        if self.peers.get(link).is_none_or(|p| p.observer) || mutant::on("outstanding-not-sent") {
            return;
        }
        let pending: Vec<_> = self.outstanding.iter().map(|o| o.proposal.clone()).collect();
        for p in pending {
            self.send(link, Packet::with(PacketKind::Proposal, p.zxid, p.bytes));
        }
    }

    /// Queues the transactions after `after`, up to and including `upto`, to be read from the log on disk.
    fn send_log(&mut self, link: LinkId, after: Zxid, upto: Zxid) {
        assert!(after < upto && upto <= self.window.end(), "only what is committed is read from the log");
        if let Some(peer) = self.peers.get_mut(link) {
            peer.pending_transfers += 1;
        }
        self.out.push_back(LeaderOutput::Send { link, item: ToLearner::Log { after, upto } });
    }

    /// Disconnects the lagging learners that have been sent NEWLEADER but would not get the commit of
    /// reconfiguration `zxid`.
    ///
    /// Those learners would receive the reconfiguration from the log, as a plain COMMIT that does not name
    /// the designated leader. They have to synchronize again instead.
    pub(super) fn disconnect_lagging(&mut self, zxid: Zxid) {
        let misses = self.peers.iter().filter(|(_, p)| p.was_sent_newleader() && !p.gets_commit(zxid));
        let links: Vec<LinkId> = misses.map(|(link, _)| link).collect();
        for link in links {
            self.hang_up(link, HangupReason::ReconfiguredWhileLagging);
        }
    }
}

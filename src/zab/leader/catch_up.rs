//! Learners that join while much is written: what they lack waits in the log on disk, not in memory.
//!
//! ```text
//! snapshot or log --left--> what was written meanwhile, from the log --left--> ... --little is left--> the rest,
//! what is under way, NEWLEADER; from then on everything at once
//! ```
//!
//! # Invariants
//!
//! * Whatever a learner lacks, and however fast others write, the memory for it is bounded by [`Pace`].
//! * A learner is sent every transaction once and in order. What comes from the log is committed and durable here.
//! * NEWLEADER follows when little is missing, UPTODATE when nothing is.

use super::peers::{Feed, Stage as At};
use super::{Leader, LeaderOutput, ToLearner};
use crate::limits::{FLOW_CONTROL_BYTES, LARGE_REQUEST, LEARNER_GAP_BYTES, LEARNER_QUEUE_BYTES};
use crate::peer::{Packet, PacketKind};
use crate::types::{Instant, LinkId, Zxid, mutant};

/// How far a learner may lag.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pace {
    /// Bytes that may wait for its connection while it joins; what comes later is read from the log.
    pub queue: usize,
    /// So many bytes, written while a stretch of the log was sent, are little: the learner gets the rest at once.
    pub gap: u64,
    /// Bytes from which a transaction is subject to [flow control](super::flow_control).
    pub large: usize,
    /// Bytes of such transactions that a follower may lack before the next one waits for it.
    pub lag: usize,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace {
            queue: LEARNER_QUEUE_BYTES,
            gap: LEARNER_GAP_BYTES,
            large: LARGE_REQUEST,
            lag: FLOW_CONTROL_BYTES,
        }
    }
}

impl Leader {
    /// A snapshot or a stretch of the log has left.
    pub(super) fn sent(&mut self, link: LinkId, now: Instant) {
        self.peers.heard(link, now);
        if let Some(peer) = self.peers.get_mut(link) {
            peer.streams = peer.streams.saturating_sub(1);
        }
        self.catch_up(link);
    }

    /// Sends a learner that is behind the next stretch of the log, or all that is left if that is little.
    pub(super) fn catch_up(&mut self, link: LinkId) {
        let (end, durable) = (self.window.end(), *self.own_end().get());
        let Some(peer) = self.peers.get_mut(link).filter(|p| p.stage == At::Syncing) else { return };
        let Feed::Behind { upto, asked, mark } = peer.feed else { return };
        // Its stream is on its way, or it has proposals whose commits it gets first.
        if peer.streams > 0 || upto > end {
            return;
        }
        let readable = durable.min(end);
        let little = asked && self.written - mark <= self.pace.gap;
        // Who acknowledged NEWLEADER has read all that was before it.
        if little || peer.adopted && upto == end {
            self.go_live(link, upto);
        } else if readable > upto {
            peer.feed = Feed::Behind { upto: readable, asked: true, mark: self.written };
            self.send_log(link, upto, readable);
        }
    }

    /// Sends all that is left, and NEWLEADER if it was not sent.
    fn go_live(&mut self, link: LinkId, upto: Zxid) {
        let start = self.window.start();
        let from = upto.max(start);
        if upto < start {
            if *self.own_end().get() < start {
                return; // it is tried again when the log has it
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
        let adopted = std::mem::take(&mut peer.adopted);
        if !std::mem::replace(&mut peer.newleader, true) {
            peer.synced_to = end;
            self.finish_stream(link);
        } else {
            self.send_outstanding(link);
        }
        if adopted {
            self.has_joined(link, self.now);
        }
    }

    /// What is under way, and NEWLEADER behind it.
    pub(super) fn finish_stream(&mut self, link: LinkId) {
        self.send_outstanding(link);
        let newleader = self.newleader();
        self.send(link, newleader);
    }

    /// Proposals that are not committed; observers hear of them by their commits.
    pub(super) fn send_outstanding(&mut self, link: LinkId) {
        if self.peers.get(link).is_none_or(|p| p.observer) || mutant::on("outstanding-not-sent") {
            return;
        }
        let pending: Vec<_> = self.outstanding.iter().map(|o| o.proposal.clone()).collect();
        for p in pending {
            self.send(link, Packet::with(PacketKind::Proposal, p.zxid, p.bytes));
        }
    }

    fn send_log(&mut self, link: LinkId, after: Zxid, upto: Zxid) {
        assert!(after < upto && upto <= self.window.end(), "only what is committed is read from the log");
        if let Some(peer) = self.peers.get_mut(link) {
            peer.streams += 1;
        }
        self.out.push_back(LeaderOutput::Send { link, item: ToLearner::Log { after, upto } });
    }

    /// A configuration is committed that a learner behind NEWLEADER would read from the log, where a commit does not
    /// say who leads. It joins anew.
    pub(super) fn turn_back_lagging(&mut self, zxid: Zxid) {
        let misses = self.peers.iter().filter(|(_, p)| p.newleader && !p.gets_commit(zxid));
        let links: Vec<LinkId> = misses.map(|(link, _)| link).collect();
        for link in links {
            self.hang_up(link, "the configuration changed while it was behind");
        }
    }
}

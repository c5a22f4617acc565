//! The state that a leader keeps for each connected learner. A follower that serves observers uses the same
//! types.
//!
//! # Invariants
//!
//! * Each learner has at most one connection. A new connection replaces the old one.
//! * Iteration is ordered by link id, so the same inputs always produce the same outputs.
//! * If a learner disconnects while it is synchronized from the log on disk, its next attempt does not use
//!   the log. The log may have a gap, which is discovered only while it is being sent.
//! * A learner in the state `Feed::FromLog` has been sent every transaction up to `upto`, and none after it.

use super::answers::PingAnswers;
use super::choice::SyncMode;
use super::responses::PingTimer;
use crate::limits::LEADER_LINKS;
use crate::peer_proto::{PingRound, Pong};
use crate::types::{Instant, LinkId, ServerId, Zxid, mutant};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A learner's progress through the protocol. The variants are in protocol order, and the code compares them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum PeerStage {
    /// The learner has connected, but has not sent FOLLOWERINFO or OBSERVERINFO yet.
    Connected,
    /// The learner has identified itself, and is waiting for the leader to choose and persist the new epoch.
    Identified,
    /// LEADERINFO has been sent, and the leader is waiting for ACKEPOCH.
    EpochSent,
    /// The learner has sent ACKEPOCH, and is waiting until a quorum has done so.
    EpochAcked,
    /// The log on disk is being searched for the learner's last zxid.
    SearchingLog,
    /// The learner's sync stream has begun. NEWLEADER follows at its end.
    Syncing,
    /// The learner has acknowledged NEWLEADER.
    Synced,
    /// UPTODATE has been sent, so the learner serves clients.
    Active,
}

/// How a learner receives the transactions that are proposed and committed while it synchronizes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Feed {
    /// Transactions are sent immediately. `bytes` is how much has been sent in this state, all of which may
    /// still be queued for the connection.
    Live { bytes: usize },
    /// The learner lags. New transactions are not queued for it, but are read from the log on disk later.
    FromLog {
        /// Every transaction up to this one has been sent or queued.
        upto: Zxid,
        /// Whether a snapshot or a range of the log has been queued in this state. Once that transfer has
        /// completed, everything that was queued before it has been sent too.
        transfer_started: bool,
        /// The total number of bytes that the leader had proposed when `upto` was last set.
        proposed_bytes: u64,
    },
}

/// The origin of a learner's sync stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum StreamSource {
    /// The recent transactions in memory.
    Window,
    /// The transactions that a search of the log on disk has found.
    Log,
    Snapshot,
}

impl StreamSource {
    /// `floor` is the result of the search in the log, if there was one.
    pub(super) fn of(mode: SyncMode, floor: Option<Zxid>) -> StreamSource {
        match (mode, floor) {
            (SyncMode::Snapshot | SyncMode::SearchLog, _) => StreamSource::Snapshot,
            (_, Some(_)) => StreamSource::Log,
            (_, None) => StreamSource::Window,
        }
    }
}

/// The progress of the NEWLEADER exchange with a learner.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum NewLeaderState {
    Unsent,
    Sent,
    /// The learner acknowledged NEWLEADER while it was lagging. That ACK takes effect when it has caught up.
    AckDeferred,
}

/// The state of one connected learner, comparable to ZooKeeper's `LearnerHandler`.
#[derive(Clone, Debug)]
pub(super) struct LearnerPeer {
    pub server: ServerId,
    pub observer: bool,
    pub stage: PeerStage,
    /// When the learner last sent a packet, or its sync stream last made progress.
    pub last_heard: Instant,
    /// The last zxid of the learner's log, as reported in ACKEPOCH.
    pub last_zxid: Zxid,
    /// Whether the learner has verified that its history is the leader's, apart from uncommitted transactions at
    /// the end.
    pub offers_truncation: bool,
    /// Whether the learner has client connections that a snapshot would close.
    pub holds_clients: bool,
    /// The learner has every transaction up to this one on disk.
    pub acked: Zxid,
    /// The last committed transaction that was sent before NEWLEADER. The ACK of NEWLEADER acknowledges
    /// everything up to it.
    pub synced_to: Zxid,
    pub source: StreamSource,
    /// When the sync stream began.
    pub sync_started: Instant,
    pub feed: Feed,
    /// The number of snapshots and log ranges that have been queued but not completely sent.
    pub pending_transfers: u32,
    pub newleader: NewLeaderState,
    /// The oldest proposal that the learner has not acknowledged, and when the leader began to wait for it.
    pub unacked: Option<(Zxid, Instant)>,
    /// The last proposal that was sent to the learner.
    pub sent: Zxid,
    pub answers: PingAnswers,
    pub ping_timer: PingTimer,
    /// Whether the learner's last answer reported that its tree lags.
    reports_lag: bool,
}

impl LearnerPeer {
    pub(crate) fn new(now: Instant) -> LearnerPeer {
        LearnerPeer {
            server: ServerId::NOBODY,
            observer: false,
            stage: PeerStage::Connected,
            last_heard: now,
            last_zxid: Zxid::ZERO,
            offers_truncation: false,
            holds_clients: false,
            acked: Zxid(i64::MIN),
            synced_to: Zxid(i64::MIN),
            source: StreamSource::Window,
            sync_started: now,
            feed: Feed::Live { bytes: 0 },
            pending_transfers: 0,
            newleader: NewLeaderState::Unsent,
            unacked: None,
            sent: Zxid(i64::MIN),
            answers: PingAnswers::default(),
            ping_timer: PingTimer::default(),
            reports_lag: false,
        }
    }

    /// Records the lag flag of a pong. Keep-alives and partial answers name no round, and have no such flag.
    pub(crate) fn record_lag(&mut self, pong: Zxid) {
        if Pong::from_zxid(pong).round > PingRound::NEWLEADER {
            self.reports_lag = Pong::is_lagging(pong);
        }
    }

    /// Whether the learner both receives and applies commits in time. Pings queue up with the commits, so a
    /// late answer reveals a backlog on the link.
    pub(crate) fn keeps_up(&self, limit: Duration, now: Instant) -> bool {
        !(self.reports_lag || self.ping_timer.is_late(limit, now)) || mutant::on("lagging-learner-counted")
    }

    pub(crate) fn gets_snapshot(&self) -> bool {
        self.source == StreamSource::Snapshot
    }

    pub(crate) fn was_sent_newleader(&self) -> bool {
        self.newleader != NewLeaderState::Unsent
    }

    /// Whether new transactions are sent to the learner immediately.
    pub(crate) fn is_live(&self) -> bool {
        matches!(self.feed, Feed::Live { .. })
    }

    /// Whether the learner is sent the commit of `zxid`. A lagging learner gets only the commits of the
    /// proposals that it has been sent.
    pub(crate) fn gets_commit(&self, zxid: Zxid) -> bool {
        match self.feed {
            Feed::Live { .. } => true,
            Feed::FromLog { upto, .. } => zxid <= upto,
        }
    }

    /// Records that transaction `zxid`, of `more` bytes, was queued for a learner that is synchronizing.
    ///
    /// Once more than `most` bytes have been queued, the learner gets later transactions from the log
    /// instead. `mark` is the total number of bytes that the leader has proposed.
    pub(crate) fn record_queued(&mut self, zxid: Zxid, more: usize, most: usize, mark: u64) {
        if let Feed::Live { bytes } = &mut self.feed
            && self.stage == PeerStage::Syncing
        {
            *bytes += more;
            if *bytes > most {
                self.feed = Feed::FromLog { upto: zxid, transfer_started: false, proposed_bytes: mark };
            }
        }
    }

    /// Records that a proposal was sent, and starts waiting for its ACK unless an older one is still awaited.
    pub(crate) fn record_proposal(&mut self, zxid: Zxid, now: Instant) {
        self.sent = zxid;
        self.unacked = self.unacked.or(Some((zxid, now)));
    }

    /// Records that the learner has every transaction up to `zxid` on disk.
    pub(crate) fn record_ack(&mut self, zxid: Zxid, now: Instant) {
        self.acked = self.acked.max(zxid);
        // The learner is making progress, so the wait for the next unacknowledged proposal starts now.
        if self.unacked.is_some_and(|(first, _)| first <= zxid) {
            self.unacked = (self.sent > zxid).then_some((Zxid(zxid.0.saturating_add(1)), now));
        }
    }
}

/// All connected learners, by link.
#[derive(Clone, Debug, Default)]
pub(super) struct LearnerPeers {
    links: BTreeMap<LinkId, LearnerPeer>,
    /// The last id given to a learner that did not send one. These ids count down from -1.
    last_assigned_id: i64,
    /// Learners that disconnected while they were being synchronized from the log on disk.
    failed_log_syncs: BTreeSet<ServerId>,
}

impl LearnerPeers {
    pub(crate) fn len(&self) -> usize {
        self.links.len()
    }

    pub(crate) fn insert(&mut self, link: LinkId, peer: LearnerPeer) {
        self.links.insert(link, peer);
    }

    pub(crate) fn remove(&mut self, link: LinkId) -> Option<LearnerPeer> {
        let peer = self.links.remove(&link)?;
        let lost = peer.source == StreamSource::Log && peer.stage == PeerStage::Syncing && peer.server.0 >= 0;
        if lost && self.failed_log_syncs.len() < LEADER_LINKS {
            self.failed_log_syncs.insert(peer.server);
        }
        Some(peer)
    }

    /// Returns whether this learner may be synchronized from the log on disk.
    ///
    /// After such an attempt has failed, this returns `false` once and forgets the failure.
    pub(crate) fn try_use_log(&mut self, link: LinkId) -> bool {
        let server = self.links.get(&link).map(|peer| peer.server);
        !server.is_some_and(|server| self.failed_log_syncs.remove(&server))
    }

    pub(crate) fn get(&self, link: LinkId) -> Option<&LearnerPeer> {
        self.links.get(&link)
    }

    pub(crate) fn get_mut(&mut self, link: LinkId) -> Option<&mut LearnerPeer> {
        self.links.get_mut(&link)
    }

    pub(crate) fn stage(&self, link: LinkId) -> Option<PeerStage> {
        self.links.get(&link).map(|p| p.stage)
    }

    pub(crate) fn record_activity(&mut self, link: LinkId, now: Instant) {
        if let Some(peer) = self.links.get_mut(&link) {
            peer.last_heard = now;
        }
    }

    /// Returns a new, negative id for a learner that did not send one.
    pub(crate) fn assign_id(&mut self) -> ServerId {
        self.last_assigned_id -= 1;
        ServerId(self.last_assigned_id)
    }

    /// The connections of `server` other than `link`.
    pub(crate) fn other_links_of(&self, server: ServerId, link: LinkId) -> Vec<LinkId> {
        self.iter().filter(|(l, p)| *l != link && p.server == server).map(|(l, _)| l).collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (LinkId, &LearnerPeer)> {
        self.links.iter().map(|(link, peer)| (*link, peer))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (LinkId, &mut LearnerPeer)> {
        self.links.iter_mut().map(|(link, peer)| (*link, peer))
    }

    /// The links of the learners that are in `stage`.
    pub(crate) fn links_in_stage(&self, stage: PeerStage) -> Vec<LinkId> {
        self.iter().filter(|(_, p)| p.stage == stage).map(|(l, _)| l).collect()
    }

    /// The learners that have been sent UPTODATE.
    pub(crate) fn active(&self) -> impl Iterator<Item = (LinkId, &LearnerPeer)> {
        self.iter().filter(|(_, p)| p.stage == PeerStage::Active)
    }

    /// The links of the learners that are catching up from the log on disk.
    pub(crate) fn lagging(&self) -> Vec<LinkId> {
        self.iter().filter(|(_, p)| !p.is_live()).map(|(l, _)| l).collect()
    }

    /// The number of learners that are synchronizing with a snapshot (if `snapshot` is true) or without one.
    pub(crate) fn syncing(&self, snapshot: bool) -> usize {
        self.iter().filter(|(_, p)| p.stage == PeerStage::Syncing && p.gets_snapshot() == snapshot).count()
    }
}

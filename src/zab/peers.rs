//! Learners of a leader, or of a follower that serves observers: who they are and how far they are.
//!
//! # Invariants
//!
//! * A member has one connection: a newer one takes the place of the older.
//! * Iteration is by number of the link: the same for the same inputs.
//! * A learner that was lost while it was brought up from the log on disk is not brought up so the next time:
//!   the log may lack a part, which its sender alone finds out.
//! * Where a learner's [`Feed`] says that it is behind, it has been sent every transaction up to there and none later.

use super::answers::Answers;
use super::responses::PingTimer;
use crate::limits::LEADER_LINKS;
use crate::types::{Instant, LinkId, ServerId, Zxid};
use std::collections::{BTreeMap, BTreeSet};

/// How far a learner is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Stage {
    /// Connected, has not said who it is.
    Fresh,
    /// Waits for the new epoch.
    Introduced,
    /// Was told the new epoch.
    Asked,
    /// Accepted it, waits for a quorum to do so.
    Waiting,
    /// The log on disk is being looked up for it.
    Finding,
    /// Its stream has begun, NEWLEADER is on its way.
    Syncing,
    /// Acknowledged NEWLEADER.
    Synced,
    /// Was told to serve.
    Active,
}

/// How a learner that joins gets what is proposed and committed meanwhile.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Feed {
    /// At once. `bytes`: so much was sent since it is so, and may still wait for its connection.
    Live { bytes: usize },
    /// From the log on disk, later.
    Behind {
        /// Everything up to here was sent, or is on its way.
        upto: Zxid,
        /// Was a stretch of the log sent since it is behind? When that has left, so has all before it.
        asked: bool,
        /// How much the leader had ever proposed when that stretch was chosen, bytes.
        mark: u64,
    },
}

/// A learner.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub server: ServerId,
    pub observer: bool,
    pub stage: Stage,
    /// When it was heard last, or when its stream moved.
    pub heard: Instant,
    /// End of its log when it accepted the epoch.
    pub last: Zxid,
    /// It holds everything up to here durably.
    pub acked: Zxid,
    /// End of what its stream brings before NEWLEADER.
    pub synced_to: Zxid,
    /// A snapshot is part of its stream.
    pub snapshot: bool,
    /// A stretch of the log on disk is.
    pub from_log: bool,
    /// When its stream began.
    pub begun: Instant,
    pub feed: Feed,
    /// Snapshots and stretches of the log that are on their way.
    pub streams: u32,
    /// NEWLEADER was sent.
    pub newleader: bool,
    /// It was acknowledged while the learner was behind.
    pub adopted: bool,
    /// The first proposal that it has not acknowledged, and since when.
    pub unacked: Option<(Zxid, Instant)>,
    /// The last proposal sent to it.
    pub sent: Zxid,
    pub answers: Answers,
    pub ping_timer: PingTimer,
}

impl Peer {
    pub fn fresh(now: Instant) -> Peer {
        Peer {
            server: ServerId::NOBODY,
            observer: false,
            stage: Stage::Fresh,
            heard: now,
            last: Zxid::ZERO,
            acked: Zxid(i64::MIN),
            synced_to: Zxid(i64::MIN),
            snapshot: false,
            from_log: false,
            begun: now,
            feed: Feed::Live { bytes: 0 },
            streams: 0,
            newleader: false,
            adopted: false,
            unacked: None,
            sent: Zxid(i64::MIN),
            answers: Answers::default(),
            ping_timer: PingTimer::default(),
        }
    }

    /// Does it get what is proposed now?
    pub fn is_live(&self) -> bool {
        matches!(self.feed, Feed::Live { .. })
    }

    /// Does it get the commit of this transaction? Where it is behind, of those that it was sent.
    pub fn gets_commit(&self, zxid: Zxid) -> bool {
        match self.feed {
            Feed::Live { .. } => true,
            Feed::Behind { upto, .. } => zxid <= upto,
        }
    }

    /// So many bytes more, up to `zxid`, were sent to it while it joins. Past `most` the rest waits in the log.
    pub fn fed(&mut self, zxid: Zxid, more: usize, most: usize, mark: u64) {
        if let Feed::Live { bytes } = &mut self.feed
            && self.stage == Stage::Syncing
        {
            *bytes += more;
            if *bytes > most {
                self.feed = Feed::Behind { upto: zxid, asked: false, mark };
            }
        }
    }

    /// A proposal goes out to it.
    pub fn proposed(&mut self, zxid: Zxid, now: Instant) {
        self.sent = zxid;
        self.unacked = self.unacked.or(Some((zxid, now)));
    }

    /// It holds everything up to here.
    pub fn holds(&mut self, zxid: Zxid, now: Instant) {
        self.acked = self.acked.max(zxid);
        if self.unacked.is_some_and(|(first, _)| first <= zxid) {
            self.unacked = (self.sent > zxid).then_some((Zxid(zxid.0.saturating_add(1)), now));
        }
    }
}

/// All learners.
#[derive(Clone, Debug, Default)]
pub(super) struct Peers {
    links: BTreeMap<LinkId, Peer>,
    /// Learners without an id are numbered downwards.
    unnumbered: i64,
    /// Who was lost while the log was read for it.
    lost_by_log: BTreeSet<ServerId>,
}

impl Peers {
    pub fn len(&self) -> usize {
        self.links.len()
    }

    pub fn insert(&mut self, link: LinkId, peer: Peer) {
        self.links.insert(link, peer);
    }

    pub fn remove(&mut self, link: LinkId) -> Option<Peer> {
        let peer = self.links.remove(&link)?;
        let lost = peer.from_log && peer.stage == Stage::Syncing && peer.server.0 >= 0;
        if lost && self.lost_by_log.len() < LEADER_LINKS {
            self.lost_by_log.insert(peer.server);
        }
        Some(peer)
    }

    /// May the log on disk be read for this one? After a time without it: again.
    pub fn trusts_log(&mut self, link: LinkId) -> bool {
        let server = self.links.get(&link).map(|peer| peer.server);
        !server.is_some_and(|server| self.lost_by_log.remove(&server))
    }

    pub fn get(&self, link: LinkId) -> Option<&Peer> {
        self.links.get(&link)
    }

    pub fn get_mut(&mut self, link: LinkId) -> Option<&mut Peer> {
        self.links.get_mut(&link)
    }

    pub fn stage(&self, link: LinkId) -> Option<Stage> {
        self.links.get(&link).map(|p| p.stage)
    }

    pub fn heard(&mut self, link: LinkId, now: Instant) {
        if let Some(peer) = self.links.get_mut(&link) {
            peer.heard = now;
        }
    }

    /// An id for a learner that sent none.
    pub fn number(&mut self) -> ServerId {
        self.unnumbered -= 1;
        ServerId(self.unnumbered)
    }

    /// The connections of this member other than `link`.
    pub fn others_of(&self, server: ServerId, link: LinkId) -> Vec<LinkId> {
        self.iter().filter(|(l, p)| *l != link && p.server == server).map(|(l, _)| l).collect()
    }

    pub fn iter(&self) -> impl Iterator<Item = (LinkId, &Peer)> {
        self.links.iter().map(|(link, peer)| (*link, peer))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (LinkId, &mut Peer)> {
        self.links.iter_mut().map(|(link, peer)| (*link, peer))
    }

    /// Links in this stage.
    pub fn at(&self, stage: Stage) -> Vec<LinkId> {
        self.iter().filter(|(_, p)| p.stage == stage).map(|(l, _)| l).collect()
    }

    /// Learners that were told to serve.
    pub fn active(&self) -> impl Iterator<Item = (LinkId, &Peer)> {
        self.iter().filter(|(_, p)| p.stage == Stage::Active)
    }

    /// Learners that are behind.
    pub fn behind(&self) -> Vec<LinkId> {
        self.iter().filter(|(_, p)| !p.is_live()).map(|(l, _)| l).collect()
    }

    /// Streams under way, with or without a snapshot.
    pub fn syncing(&self, snapshot: bool) -> usize {
        self.iter().filter(|(_, p)| p.stage == Stage::Syncing && p.snapshot == snapshot).count()
    }
}

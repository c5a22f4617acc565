//! Hands the leadership over to a chosen follower.
//!
//! The leader pauses writes and waits until the follower has acknowledged every transaction. It then sends
//! one extra proposal, an error transaction without effect, to that follower alone. When the follower has
//! acknowledged it, the leader steps down. The follower now has the longest log, so it wins the election
//! under the ordinary rules, even if some members run ZooKeeper.
//!
//! # Invariants
//!
//! * Between the last commit and stepping down, the extra transaction is the only proposal.
//! * The leader neither logs nor commits the extra transaction. The next leader commits it as part of its
//!   initial history.
//! * Once the extra transaction has been sent, the leader steps down whatever happens, because that zxid
//!   cannot be used again.

use super::peers::{LearnerPeer, PeerStage as At};
use super::reasons::{HandOverFailure, HandOverRefusal, StepDownReason, SuccessorFault};
use super::{Leader, LeaderOutput, LeaderStage, ToLearner};
use crate::peer_proto::{Packet, PacketKind, PingRound};
use crate::txn::{Record, Txn, TxnHeader, kind};
use crate::types::{Instant, LinkId, Rule, ServerId, Zxid, mutant};

/// A hand-over in progress.
#[derive(Clone, Debug)]
pub(super) struct HandOver {
    /// The link of the chosen follower.
    to: LinkId,
    server: ServerId,
    /// The timestamp for the extra transaction, in milliseconds since the Unix epoch.
    wall_ms: i64,
    /// The zxid of the extra transaction, once it has been sent.
    extra_zxid: Option<Zxid>,
    /// The start of the current wait for the follower. It is set when the hand-over begins, and again when
    /// the extra transaction is sent.
    waits_since: Instant,
    /// When the hand-over times out.
    pub deadline: Instant,
}

/// What the leader knows about the room on a follower's disk, from the worst successor to the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum FollowerRoom {
    Lacking,
    /// The follower has not answered a ping yet.
    Awaited,
    /// The follower reports nothing, because it has little room, or runs ZooKeeper.
    Unknown,
    Enough,
}

impl FollowerRoom {
    fn of(peer: &LearnerPeer) -> FollowerRoom {
        match peer.answers.has_room {
            Some(true) => FollowerRoom::Enough,
            Some(false) => FollowerRoom::Lacking,
            None if peer.answers.round() == PingRound::NEWLEADER => FollowerRoom::Awaited,
            None => FollowerRoom::Unknown,
        }
    }
}

/// The error code of the extra transaction. Zero means that nothing happened, whereas a code such as
/// `RUNTIMEINCONSISTENCY` would look like a real fault.
const NO_EFFECT: i32 = 0;

impl Leader {
    /// Starts to hand the leadership over to `to` or, if that is `None`, to the most up-to-date follower.
    ///
    /// The caller must admit no more requests until it receives [`LeaderOutput::StepDown`] or
    /// [`LeaderOutput::HandOverFailed`].
    ///
    /// # Errors
    ///
    /// Fails if the leader is not established, writes are already paused, or no suitable follower is
    /// connected.
    pub(crate) fn hand_over(
        &mut self,
        to: Option<ServerId>,
        wall_ms: i64,
        now: Instant,
    ) -> Result<(), HandOverRefusal> {
        match (self.hand_over_among(|server| to.is_none_or(|to| to == server), wall_ms, now), to) {
            (Err(HandOverRefusal::NoCandidate), Some(to)) => Err(HandOverRefusal::Ineligible { to }),
            (result, _) => result,
        }
    }

    /// Like [`Leader::hand_over`], to the most up-to-date follower that satisfies `is_candidate`.
    pub(crate) fn hand_over_among(
        &mut self,
        is_candidate: impl Fn(ServerId) -> bool,
        wall_ms: i64,
        now: Instant,
    ) -> Result<(), HandOverRefusal> {
        if self.stage != LeaderStage::Serving {
            return Err(HandOverRefusal::NotEstablished);
        }
        if self.is_paused() {
            return Err(HandOverRefusal::InProgress);
        }
        let able = self.electable_followers().filter(|(_, p)| is_candidate(p.server));
        // Prefer a follower that has answered recently. The ACKs alone cannot reveal a follower that has gone
        // silent, because in an idle ensemble it has acknowledged just as much as the others.
        // A follower that lags would have to apply its backlog before it could lead.
        // One without room would have to hand over again, but one whose disk hangs cannot take over at all.
        let (to, server) = able
            .max_by_key(|(link, p)| {
                let is_logging = p.unacked.is_none_or(|(_, since)| self.is_recent(since, now));
                let room = FollowerRoom::of(p);
                let may_have_room = room != FollowerRoom::Lacking;
                (
                    self.is_recent(p.last_heard, now),
                    self.keeps_up(*link),
                    is_logging,
                    may_have_room,
                    p.acked,
                    room,
                    p.server,
                )
            })
            .map(|(link, p)| (link, p.server))
            .ok_or(HandOverRefusal::NoCandidate)?;
        let ends = now + self.config.sync_timeout();
        self.hand_over =
            Some(HandOver { to, server, wall_ms, extra_zxid: None, waits_since: now, deadline: ends });
        self.pause();
        self.recheck_commits = true;
        Ok(())
    }

    /// The followers that could take over at once, each with the room on its disk. The most up-to-date one is first.
    pub(crate) fn successors(&self, now: Instant) -> Vec<(ServerId, FollowerRoom)> {
        let mut ready: Vec<_> = self
            .electable_followers()
            .filter(|(link, peer)| self.is_recent(peer.last_heard, now) && self.keeps_up(*link))
            .collect();
        ready.sort_by_key(|(_, peer)| std::cmp::Reverse(peer.acked));
        ready.into_iter().map(|(_, peer)| (peer.server, FollowerRoom::of(peer))).collect()
    }

    fn electable_followers(&self) -> impl Iterator<Item = (LinkId, &LearnerPeer)> {
        let active = self.quorums.active();
        self.peers
            .active()
            .filter(move |(_, p)| !p.observer && active.is_voter(p.server) && active.weight(p.server) > 0)
    }

    fn is_recent(&self, time: Instant, now: Instant) -> bool {
        now.since(time) <= 3 * self.config.ping_interval
    }

    /// Pauses writes by holding back the requests of learners. The caller must stop admitting requests too.
    pub(crate) fn pause(&mut self) {
        self.paused.get_or_insert_default();
    }

    /// Pauses writes, and takes back requests of learners that the caller has not admitted yet.
    pub(crate) fn hold_back(&mut self, requests: Vec<LeaderOutput>) {
        self.paused.get_or_insert_default().splice(..0, requests);
    }

    /// Resumes writes, unless a hand-over is in progress.
    pub(crate) fn resume(&mut self) {
        if self.hand_over.is_none() {
            self.out.extend(self.paused.take().into_iter().flatten());
        }
    }

    /// Whether writes are paused, because a follower or the other site is about to take over.
    pub(crate) fn is_paused(&self) -> bool {
        self.paused.is_some()
    }

    /// Whether every proposal is committed and no hand-over is in progress.
    pub(crate) fn is_drained(&self) -> bool {
        self.outstanding.is_empty() && self.hand_over.is_none()
    }

    /// Sends the extra transaction once everything is committed and the chosen follower has acknowledged the
    /// last committed transaction.
    pub(super) fn hand_over_advance(&mut self) {
        let Some(h) = &mut self.hand_over else { return };
        let link = h.to;
        let end = self.window.end();
        let idle = self.outstanding.is_empty() && h.extra_zxid.is_none();
        if !idle || !self.peers.get(link).is_some_and(|p| p.stage == At::Active && p.acked >= end) {
            return;
        }
        let Some(zxid) = self.proposed.next().filter(|z| z.counter() < self.config.epoch_end) else {
            return self.step_down(StepDownReason::EpochExhausted);
        };
        h.extra_zxid = Some(zxid);
        h.waits_since = self.now;
        let header = TxnHeader { client_id: 0, cxid: 0, zxid, time: h.wall_ms, kind: kind::ERROR };
        let record = Record { header, txn: Txn::Error { err: NO_EFFECT }, digest: None };
        let packet = Packet::with(PacketKind::Proposal, zxid, record.to_bytes().into());
        self.out.push_back(LeaderOutput::Send { link, item: ToLearner::Packet(packet) });
    }

    pub(super) fn has_sent_extra_txn(&self) -> bool {
        self.hand_over.as_ref().is_some_and(|h| h.extra_zxid.is_some())
    }

    pub(super) fn is_extra_txn(&self, link: LinkId, zxid: Zxid) -> bool {
        self.hand_over.as_ref().is_some_and(|h| h.to == link && h.extra_zxid == Some(zxid))
    }

    /// Completes the hand-over if this ACK is the chosen follower's ACK of the extra transaction.
    pub(super) fn hand_over_acked(&mut self, link: LinkId, zxid: Zxid) {
        if self.is_extra_txn(link, zxid)
            && let Some(h) = &self.hand_over
        {
            let why = StepDownReason::HandedOver { to: h.server };
            self.out.push_back(LeaderOutput::HandedOver { to: h.server });
            self.step_down(why);
        }
    }

    pub(super) fn hand_over_lost(&mut self, link: LinkId) {
        if self.hand_over.as_ref().is_some_and(|h| h.to == link) {
            self.hand_over_failed(SuccessorFault::LinkLost);
        }
    }

    /// Abandons a hand-over that takes too long. This is called at least once per round of pings.
    pub(super) fn hand_over_timeout(&mut self, now: Instant) {
        let Some(h) = &self.hand_over else { return };
        if now >= h.deadline {
            self.hand_over_failed(SuccessorFault::TooSlow);
        } else if self.is_successor_stuck(h, now) && !mutant::on("frozen-successor-awaited") {
            Rule::StuckSuccessorAbandoned.mark();
            self.hand_over_failed(SuccessorFault::Stuck);
        }
    }

    /// Whether the chosen follower has stopped acknowledging. Writes are paused during a hand-over, so the
    /// leader does not wait the full `syncLimit` for a follower that is silent or whose disk has stalled.
    fn is_successor_stuck(&self, h: &HandOver, now: Instant) -> bool {
        let (Some(limit), Some(peer)) = (self.silence_limit(), self.peers.get(h.to)) else { return false };
        let awaited_since = match h.extra_zxid {
            Some(_) => Some(h.waits_since),
            None => peer.unacked.map(|(_, since)| since.max(h.waits_since)),
        };
        // The short limit applies only to Oxkeeper servers, because a ZooKeeper server may just be collecting
        // garbage.
        peer.answers.is_native() && awaited_since.is_some_and(|since| now.since(since) >= 2 * limit)
    }

    fn hand_over_failed(&mut self, fault: SuccessorFault) {
        let Some(h) = self.hand_over.take() else { return };
        let why = HandOverFailure { successor: h.server, fault };
        // The follower may have logged the extra transaction. If this leader continued, it would propose a
        // different transaction with the same zxid.
        if h.extra_zxid.is_some() {
            self.step_down(StepDownReason::HandOverFailed(why));
        } else {
            self.resume();
            self.out.push_back(LeaderOutput::HandOverFailed(why));
        }
    }
}

//! The leader hands over: it waits until one follower has everything, makes it the one with the
//! longest log, and steps down.
//!
//! The follower is sent one more transaction than anybody else, a failed operation without effect.
//! With it the follower wins every comparison of votes, in elections of Java's members, too.
//!
//! # Invariants
//!
//! * Nothing is proposed between the last commit and the step down but that one transaction.
//! * The leader neither logs nor counts it: it is the next leader's to commit.
//! * Once it has left, the leader steps down, whatever comes: its zxid is used up.

use super::peers::{Peer, Stage as At};
use super::{Leader, LeaderOutput, Stage, ToLearner};
use crate::peer::{Packet, PacketKind};
use crate::txn::{Record, Txn, TxnHeader, kind};
use crate::types::{Instant, LinkId, ServerId, Zxid, mutant};

/// A hand-over under way.
#[derive(Clone, Debug)]
pub(super) struct HandOver {
    to: LinkId,
    server: ServerId,
    wall_ms: i64,
    /// The transaction that only the chosen one gets.
    baton: Option<Zxid>,
    /// When the hand-over began, and later when the baton was sent.
    waits_since: Instant,
    /// When it is given up.
    pub ends: Instant,
}

/// Code of the failed operation: "nothing happened" (`RUNTIMEINCONSISTENCY` and its like are alarms).
const NO_EFFECT: i32 = 0;

impl Leader {
    /// Hands over to a member, or to the voter that is furthest. From now on the caller admits nothing
    /// until [`LeaderOutput::StepDown`], or [`LeaderOutput::Kept`] when it did not work out.
    ///
    /// # Errors
    ///
    /// Nobody can take over: why, in words.
    pub fn hand_over(&mut self, to: Option<ServerId>, wall_ms: i64, now: Instant) -> Result<(), String> {
        if self.stage != Stage::Serving {
            return Err("this member does not lead yet".into());
        }
        if self.is_paused() {
            return Err("the leadership is being handed over already".into());
        }
        let active = self.quorums.active();
        let able = self.peers.active().filter(|(_, p)| {
            !p.observer
                && active.votes(p.server)
                && active.weight(p.server) > 0
                && to.is_none_or(|t| t == p.server)
        });
        // In an idle ensemble a follower that has fallen silent has acknowledged as much as the others.
        let answers = |p: &Peer| now.since(p.heard) <= 3 * self.config.ping_interval;
        let Some((to, server)) =
            able.max_by_key(|(_, p)| (answers(p), p.acked, p.server)).map(|(link, p)| (link, p.server))
        else {
            return Err(match to {
                Some(to) => format!("{to} is no follower with a vote"),
                None => "no voter follows".into(),
            });
        };
        let ends = now + self.config.tick * self.config.sync_limit;
        self.hand_over = Some(HandOver { to, server, wall_ms, baton: None, waits_since: now, ends });
        self.pause();
        self.stale = true;
        Ok(())
    }

    /// Holds the requests of learners back. The caller admits nothing either.
    pub fn pause(&mut self) {
        self.paused.get_or_insert_default();
    }

    /// Lets writes go on, unless a follower is taking over.
    pub fn resume(&mut self) {
        if self.hand_over.is_none() {
            self.out.extend(self.paused.take().into_iter().flatten());
        }
    }

    /// Do writes wait, because a follower or the other site is to take over?
    pub fn is_paused(&self) -> bool {
        self.paused.is_some()
    }

    /// Is every proposal committed, and no follower taking over?
    pub fn is_drained(&self) -> bool {
        self.outstanding.is_empty() && self.hand_over.is_none()
    }

    /// Everything is committed and the chosen one has it: send it the one transaction more.
    pub(super) fn hand_over_advance(&mut self) {
        let Some(h) = &mut self.hand_over else { return };
        let (link, end) = (h.to, self.window.end());
        let idle = self.outstanding.is_empty() && h.baton.is_none();
        if !idle || !self.peers.get(link).is_some_and(|p| p.stage == At::Active && p.acked >= end) {
            return;
        }
        let Some(zxid) = self.proposed.next().filter(|z| z.counter() < self.config.epoch_end) else {
            return self.step_down("the zxid's counter is used up: a new epoch has to begin");
        };
        h.baton = Some(zxid);
        h.waits_since = self.now;
        let header = TxnHeader { client_id: 0, cxid: 0, zxid, time: h.wall_ms, kind: kind::ERROR };
        let record = Record { header, txn: Txn::Error { err: NO_EFFECT }, digest: None };
        let packet = Packet::with(PacketKind::Proposal, zxid, record.to_bytes().into());
        self.out.push_back(LeaderOutput::Send { link, item: ToLearner::Packet(packet) });
    }

    pub(super) fn has_passed_baton(&self) -> bool {
        self.hand_over.as_ref().is_some_and(|h| h.baton.is_some())
    }

    pub(super) fn is_baton(&self, link: LinkId, zxid: Zxid) -> bool {
        self.hand_over.as_ref().is_some_and(|h| h.to == link && h.baton == Some(zxid))
    }

    pub(super) fn hand_over_acked(&mut self, link: LinkId, zxid: Zxid) {
        if self.is_baton(link, zxid)
            && let Some(h) = &self.hand_over
        {
            let why = format!("the leadership was handed over to {}", h.server);
            self.out.push_back(LeaderOutput::HandedOver { to: h.server });
            self.step_down(why);
        }
    }

    pub(super) fn hand_over_lost(&mut self, link: LinkId) {
        if self.hand_over.as_ref().is_some_and(|h| h.to == link) {
            self.hand_over_failed("its connection was lost");
        }
    }

    /// This is called with every round of pings, at least.
    pub(super) fn hand_over_timeout(&mut self, now: Instant) {
        let Some(h) = &self.hand_over else { return };
        if now >= h.ends {
            self.hand_over_failed("it did not catch up within syncLimit");
        } else if self.is_successor_stuck(h, now) && !mutant::on("frozen-successor-awaited") {
            self.hand_over_failed("it acknowledged nothing for twice peerSilenceMs");
        }
    }

    /// Writes are paused meanwhile, so a chosen member that is silent or has a frozen disk is not awaited for syncLimit.
    fn is_successor_stuck(&self, h: &HandOver, now: Instant) -> bool {
        let (Some(limit), Some(peer)) = (self.silence_limit(), self.peers.get(h.to)) else { return false };
        let awaited_since = match h.baton {
            Some(_) => Some(h.waits_since),
            None => peer.unacked.map(|(_, since)| since.max(h.waits_since)),
        };
        peer.answers.is_native() && awaited_since.is_some_and(|since| now.since(since) >= 2 * limit)
    }

    fn hand_over_failed(&mut self, why: &str) {
        let Some(h) = self.hand_over.take() else { return };
        let why = format!("{} could not take over: {why}", h.server);
        if h.baton.is_some() {
            self.step_down(why);
        } else {
            self.resume();
            self.out.push_back(LeaderOutput::Kept(why));
        }
    }
}

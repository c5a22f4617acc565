//! Answers the leader's pings, and derives from them how recently the leader still had a quorum.
//!
//! `zab/answers.rs` describes the leader's side, and what it means to *vouch* for an answer.

use super::{Learner, LearnerOutput};
use crate::limits::{PENDING_ANSWERS, TOUCHES_PER_STEP};
use crate::peer_proto::{KEEP_ALIVE, LeaderReport, Packet, PacketKind, Ping, PingRound, Pong, Touch};
use crate::types::capacity::DataCapacity;
use crate::types::room::Room;
use crate::types::{Instant, ServerId, Zxid};
use crate::zab::silence::peer_limit;
use std::collections::VecDeque;
use std::time::Duration;

/// Answers that are closer together than this share one record, so that a burst of rounds cannot fill the
/// queue.
const RESOLUTION: Duration = Duration::from_millis(10);

#[derive(Clone, Debug, Default)]
pub(super) struct Pings {
    /// The last ping, if the leader is an Oxkeeper server that numbers its pings.
    pub last: Option<Ping>,
    /// The rounds that the leader has not vouched for yet, each with the time of this learner's answer. The
    /// rounds and the times are both in ascending order.
    answered: VecDeque<(PingRound, Instant)>,
    /// When the latest answer that the leader has vouched for was sent.
    confirmed: Option<Instant>,
    /// When the active sessions of this member are next reported to the leader.
    next_report: Instant,
    /// Whether the answers report that this member lags.
    is_lagging: bool,
    /// The room on this member's disk.
    room: Room,
    /// What the last ping reported about the leader.
    leader: LeaderReport,
}

impl Pings {
    /// Records that the answer to `round` is sent at `now` or later.
    pub(crate) fn record_answer(&mut self, round: PingRound, now: Instant) {
        if self.answered.back().is_some_and(|(last, at)| *last >= round || now.since(*at) < RESOLUTION) {
            return;
        }
        // Dropping a record is safe. The time of an earlier answer is used instead, which errs on the side of
        // caution.
        if self.answered.len() >= PENDING_ANSWERS {
            self.answered.pop_back();
        }
        self.answered.push_back((round, now));
    }

    fn receive(&mut self, ping: Ping, now: Instant) {
        let count = self.answered.partition_point(|(round, _)| Some(*round) <= ping.vouched);
        if let Some((_, at)) = self.answered.drain(..count).next_back() {
            self.confirmed = Some(at);
        }
        self.last = Some(ping);
        self.record_answer(ping.round, now);
    }
}

impl Learner {
    /// Whether the leader is an Oxkeeper server that numbers its pings.
    ///
    /// This is known from the first ping, which such a leader sends directly after UPTODATE. If this learner
    /// is connected to a relay, both the relay and the leader must be such servers.
    pub(crate) fn has_native_leader(&self) -> bool {
        self.pings.last.is_some()
    }

    /// The *confirmed time*: a time on this member's clock for which all of the following holds.
    ///
    /// * The leader has received a packet that this learner sent at or after that time. If the learner is
    ///   connected to a relay, the relay has received the packet, and the leader has received a later answer
    ///   of the relay.
    /// * Each member of some quorum followed the leader at or after that time, so no later leader was
    ///   established before it.
    /// * If that packet was the answer to a ping, the leader knows of every session that was active here up
    ///   to half a tick before that time. It may **not** know of more recent activity, because sessions are
    ///   reported only twice per tick.
    ///
    /// The first value is the time at which NEWLEADER was acknowledged. It becomes known one round trip after
    /// UPTODATE, or after three ping intervals through a relay. From then on the value is two to three ping
    /// intervals old, or one interval more through a relay. It is always `None` unless
    /// [`Learner::has_native_leader`] is true.
    pub(crate) fn confirmed(&self) -> Option<Instant> {
        self.pings.confirmed
    }

    /// The limit for `peerSilenceMs`. It applies only to an Oxkeeper leader, because other leaders do not
    /// guarantee frequent pings. Each ping carries the leader's ping interval, so the limit is correct even
    /// if the two members are configured differently.
    pub(crate) fn silence_limit(&self) -> Option<Duration> {
        Some(peer_limit(self.config.silence?, self.pings.last?.interval))
    }

    /// See [`LeaderReport::zookeeper_learners`].
    pub(crate) fn zookeeper_learners(&self) -> Option<&[ServerId]> {
        self.pings.leader.zookeeper_learners.as_deref()
    }

    /// When data last arrived from a leader that had not reported the loss of its quorum.
    pub(crate) fn last_sign_of_life(&self) -> Instant {
        self.last_sign_of_life
    }

    pub(super) fn record_sign_of_life(&mut self, now: Instant) {
        if !self.pings.leader.is_quorum_lost {
            self.last_sign_of_life = now;
        }
    }

    /// Handles the arrival of part of a large packet. The leader's pings are queued after that packet and
    /// cannot be answered yet, so the learner sends a keep-alive instead.
    pub(super) fn handle_progress(&mut self, now: Instant) {
        self.record_sign_of_life(now);
        if self.has_native_leader() {
            self.send(KEEP_ALIVE);
        }
    }

    pub(super) fn handle_ping(&mut self, packet: &Packet) {
        self.report_commits();
        // A ZooKeeper leader does not number its pings. Each of them is answered with the active sessions.
        let Some(ping) = Ping::from_packet(packet) else {
            self.out.push_back(LearnerOutput::WantTouches { zxid: packet.zxid });
            return;
        };
        let now = self.last_heard;
        self.pings.receive(ping, now);
        self.pings.leader = LeaderReport::from_packet(packet);
        let zxid = Pong { round: ping.round, is_native: true }.to_zxid();
        // Collecting the active sessions visits every connection, which is too expensive to do for each of
        // these frequent pings.
        if now >= self.pings.next_report {
            self.pings.next_report = now + self.config.tick / 2;
            self.out.push_back(LearnerOutput::WantTouches { zxid });
        } else {
            self.pong(zxid, &[]);
        }
        self.relay_ping(ping, now);
    }

    /// Like [`Learner::pong`], and also reports this member's capacity for znodes to an Oxkeeper leader.
    pub(crate) fn report(&mut self, zxid: Zxid, capacity: DataCapacity, touches: &[Touch]) {
        let zxid = if self.has_native_leader() { Pong::with_capacity(zxid, capacity) } else { zxid };
        self.pong(zxid, touches);
    }

    /// Sets whether the following answers ask an Oxkeeper leader not to count this learner as synchronized.
    pub(crate) fn set_lagging(&mut self, is_lagging: bool) {
        self.pings.is_lagging = is_lagging;
    }

    /// Sets what the following answers report to a leader that asks for the room on this member's disk.
    pub(crate) fn set_room(&mut self, room: Room) {
        self.pings.room = room;
    }

    /// Answers a ping with the sessions that have been active since the last report, split over as many
    /// packets as necessary.
    pub(crate) fn pong(&mut self, zxid: Zxid, touches: &[Touch]) {
        let is_native = self.has_native_leader();
        let zxid = Pong::with_lag(zxid, is_native && self.pings.is_lagging);
        // A follower with little room reports nothing. The leader then treats it like one that cannot report, and
        // tries it after those with enough room.
        let room = self.pings.room;
        let reports_room = self.pings.leader.asks_for_room && room != Room::Little;
        let zxid = if reports_room { Pong::with_room(zxid, room == Room::Enough) } else { zxid };
        // A relay also reports the sessions of its observers and, to an Oxkeeper leader, which observers have
        // answered.
        let all = self.relay.as_mut().map(|relay| {
            let mut all = relay.add_touches(touches);
            all.extend(relay.take_responses(self.last_heard).filter(|_| is_native));
            all
        });
        let mut rest = all.as_deref().unwrap_or(touches);
        // Only the last packet names the round, so that the leader vouches only for complete reports.
        let partial = Pong { round: PingRound::NEWLEADER, is_native: true }.to_zxid();
        let partial = if self.has_native_leader() { partial } else { zxid };
        while rest.len() > TOUCHES_PER_STEP {
            let (chunk, later) = rest.split_at(TOUCHES_PER_STEP);
            self.send(Packet::with(PacketKind::Ping, partial, Touch::encode_list(chunk)));
            rest = later;
        }
        self.send(Packet::with(PacketKind::Ping, zxid, Touch::encode_list(rest)));
    }
}

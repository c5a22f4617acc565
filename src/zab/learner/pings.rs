//! A learner's answers to pings, and what the leader's pings prove in return.

use super::{Learner, LearnerOutput, Stage};
use crate::limits::{PENDING_ANSWERS, TOUCHES_A_STEP};
use crate::peer::{KEEP_ALIVE, Packet, PacketKind, Ping, Pong, Round, Touch};
use crate::types::{Instant, Zxid, mutant};
use crate::zab::silence::peer_limit;
use std::collections::VecDeque;
use std::time::Duration;

/// Answers that follow each other more closely share one record, so that a burst of rounds cannot fill the queue.
const RESOLUTION: Duration = Duration::from_millis(10);

#[derive(Clone, Debug, Default)]
pub(super) struct Pings {
    /// The last ping, if the leader is an Oxkeeper that numbers them.
    pub last: Option<Ping>,
    /// Rounds that the leader has not vouched for yet, and when each was answered. Both ascend.
    answered: VecDeque<(Round, Instant)>,
    confirmed: Option<Instant>,
    /// When the sessions of this member's clients are reported next.
    next_report: Instant,
}

impl Pings {
    /// Records that `round` is answered at `now` or later.
    pub fn record_answer(&mut self, round: Round, now: Instant) {
        if self.answered.back().is_some_and(|(last, at)| *last >= round || now.since(*at) < RESOLUTION) {
            return;
        }
        // Without a record, the time of an earlier answer is used, which is the safe side.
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
    /// Whether the leader is an Oxkeeper that numbers its pings. This is known from the first ping, which such a leader
    /// sends directly after UPTODATE. Behind a relay, both the relay and the leader must be one.
    pub fn has_native_leader(&self) -> bool {
        self.pings.last.is_some()
    }

    /// A time on this member's clock, for which all of the following holds:
    ///
    /// * The leader has received a packet that this learner sent at or after that time. Behind a relay, the relay has
    ///   received it, and the leader has received a later answer of the relay.
    /// * Each member of a quorum followed the leader at or after that time, so no later leader was established before.
    /// * If that packet answered a ping, the leader has been told of every session that was active here up to half a
    ///   tick before that time. It may **not** know of more recent activity, because sessions are reported only twice
    ///   a tick.
    ///
    /// The first value is the time at which NEWLEADER was acknowledged. It is known one round trip after UPTODATE, and
    /// behind a relay after three ping intervals. From then on it is two to three intervals old, and one more behind a
    /// relay. It is always `None` unless [`Learner::has_native_leader`].
    pub fn confirmed(&self) -> Option<Instant> {
        self.pings.confirmed
    }

    /// Only an Oxkeeper promises frequent pings. It names their interval, so the two members' settings may differ.
    pub(super) fn silence_limit(&self) -> Option<Duration> {
        Some(peer_limit(self.config.silence?, self.pings.last?.interval))
    }

    /// Leaves a silent leader. That does not depose it: it keeps leading for as long as a quorum of the others follows.
    pub(super) fn check_silence(&mut self, now: Instant) {
        let Some(limit) = self.silence_limit() else { return };
        self.silence.check(limit, now);
        if self.silence.has_lasted(1) && !mutant::on("silent-leader-awaited") {
            self.stage = Stage::Over;
            self.out.push_back(LearnerOutput::MasterSilent);
        }
    }

    /// Part of a large packet has arrived. The pings are queued behind it, so the leader is sent a sign of life unasked.
    pub(super) fn handle_progress(&mut self, now: Instant) {
        self.silence.heard(now);
        if self.has_native_leader() {
            self.send(KEEP_ALIVE);
        }
    }

    pub(super) fn handle_ping(&mut self, packet: &Packet) {
        self.tell_committed();
        let Some(ping) = Ping::from_packet(packet) else {
            self.out.push_back(LearnerOutput::WantTouches { zxid: packet.zxid });
            return;
        };
        let now = self.heard;
        self.pings.receive(ping, now);
        let zxid = Pong { round: ping.round, is_native: true }.to_zxid();
        // Collecting the sessions visits every connection, which is too much work for each of these pings.
        if now >= self.pings.next_report {
            self.pings.next_report = now + self.config.tick / 2;
            self.out.push_back(LearnerOutput::WantTouches { zxid });
        } else {
            self.pong(zxid, &[]);
        }
        self.relay_ping(ping, now);
    }

    /// Answers a ping with the sessions that were active since the last report, in as many packets as they need.
    pub fn pong(&mut self, zxid: Zxid, touches: &[Touch]) {
        let is_native = self.has_native_leader();
        let all = self.relay.as_mut().map(|relay| {
            let mut all = relay.add_touches(touches);
            all.extend(relay.take_responses(self.heard).filter(|_| is_native));
            all
        });
        let mut rest = all.as_deref().unwrap_or(touches);
        // Only the last packet names the round, so that the leader vouches for complete reports only.
        let partial = Pong { round: Round::NEWLEADER, is_native: true }.to_zxid();
        let partial = if self.has_native_leader() { partial } else { zxid };
        while rest.len() > TOUCHES_A_STEP {
            let (chunk, later) = rest.split_at(TOUCHES_A_STEP);
            self.send(Packet::with(PacketKind::Ping, partial, Touch::encode_list(chunk)));
            rest = later;
        }
        self.send(Packet::with(PacketKind::Ping, zxid, Touch::encode_list(rest)));
    }
}

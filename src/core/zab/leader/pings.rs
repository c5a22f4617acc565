//! Sends the [rounds](super::rounds) of pings to the learners, and counts their answers.

use super::peers::{LearnerPeer, PeerStage as At};
use super::rounds::ConfirmedRound;
use super::{Leader, LeaderStage};
use crate::peer_proto::{Ping, PingRound, Pong};
use crate::types::capacity::DataCapacity;
use crate::types::{Instant, LinkId, ServerId, Zxid};

impl Leader {
    /// Requests a round that begins no earlier than this call, and returns its number.
    ///
    /// The round begins immediately, unless a requested round is already in flight. In that case all callers
    /// share the next one.
    pub(crate) fn request_round(&mut self, now: Instant) -> PingRound {
        let round = self.rounds.upcoming();
        if self.stage == LeaderStage::Serving && self.rounds.request() {
            // Observers do not count towards a quorum, so a requested round skips them.
            self.begin_round(now, |peer| !peer.observer);
        }
        round
    }

    /// The last round that a quorum has answered. It is [`PingRound::NEWLEADER`] when the leader has just
    /// been established.
    pub(crate) fn confirmed_round(&self) -> Option<ConfirmedRound> {
        self.rounds.confirmed()
    }

    /// The start time of the last confirmed round. Each member of some quorum still followed this leader at
    /// that time or later. It is `None` until the leader is established.
    pub(crate) fn confirmed(&self) -> Option<Instant> {
        self.rounds.confirmed().map(|confirmed| confirmed.sent)
    }

    /// Records the ACKs of NEWLEADER as the first confirmed round. Each ACK was sent after that learner's
    /// sync stream began, so the round is considered to have begun when the earliest of those streams did.
    pub(super) fn confirm_establishment(&mut self, now: Instant) {
        let sent = self.synchronized_voters().map(|peer| peer.sync_started).min().unwrap_or(now);
        self.rounds.confirm_newleader(sent);
    }

    /// Pings all learners that have been sent UPTODATE.
    pub(super) fn begin_regular_round(&mut self, now: Instant) {
        self.rounds.schedule_regular(now + self.config.ping_interval);
        self.begin_round(now, |_| true);
    }

    fn begin_round(&mut self, now: Instant, includes: fn(&LearnerPeer) -> bool) {
        let round = self.rounds.begin(now);
        let links: Vec<LinkId> =
            self.peers.active().filter(|(_, peer)| includes(peer)).map(|(link, _)| link).collect();
        for link in links {
            self.ping(link);
            if let Some(peer) = self.peers.get_mut(link) {
                peer.ping_timer.sent(round, now);
            }
        }
        // The leader may be a quorum by itself.
        self.count_answers(now);
    }

    fn ping(&mut self, link: LinkId) {
        let Some(peer) = self.peers.get(link) else { return };
        let vouched = peer.answers.vouched();
        let ping = Ping { round: self.rounds.last(), interval: self.config.ping_interval, vouched };
        self.send(link, self.report_for(peer).append_to(ping));
    }

    /// Records a learner's answer to a ping.
    pub(super) fn handle_pong(&mut self, link: LinkId, zxid: Zxid, now: Instant) {
        let pong = Pong::from_zxid(zxid);
        // An answer to a round that has not begun is invalid, and must not confirm that round in advance.
        let Some(peer) = self.peers.get_mut(link).filter(|_| pong.round <= self.rounds.last()) else {
            return;
        };
        peer.answers.record(pong, self.rounds.upcoming());
        peer.answers.capacity = Pong::capacity(zxid).or(peer.answers.capacity);
        // Keep-alives and the first parts of a long report name no round, and have no flags.
        if pong.round != PingRound::NEWLEADER {
            peer.answers.has_room = Pong::has_room(zxid);
        }
        peer.record_lag(zxid);
        if self.rounds.confirmed().is_some_and(|confirmed| confirmed.round < pong.round) {
            self.count_answers(now);
        }
    }

    /// Confirms the rounds that a quorum has answered, and starts the next requested round if one is waiting.
    fn count_answers(&mut self, now: Instant) {
        let Some(answered) = self.answered_by_quorum() else { return };
        let Some(round) = self.rounds.confirm(answered) else { return };
        // Pending syncs may be waiting for this confirmation.
        self.recheck_commits = true;

        // A learner that has just joined cannot reply to clients until the leader has vouched for one of its
        // answers, so that learner is pinged right away instead of in the next round.
        let mut newcomers = Vec::new();
        for (link, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.stage == At::Active) {
            if peer.answers.confirm(round) {
                newcomers.push(link);
            }
        }
        for link in newcomers {
            self.ping(link);
        }

        if self.rounds.is_queued_after(round) {
            self.begin_round(now, |peer| !peer.observer);
        }
    }

    /// Returns the largest capacity for znodes that every member of some connected quorum has.
    ///
    /// The smallest capacity of all would let one misconfigured member stop the writes of the ensemble, and the
    /// leader's own could exhaust the memory of a majority. A follower that reports none, such as a ZooKeeper
    /// server, is assumed to have the leader's.
    pub(crate) fn capacity_of_quorum(&self, own: DataCapacity) -> DataCapacity {
        // Round it like a report, or a new leader would accept more until its followers have reported.
        let own = Pong::capacity(Pong::with_capacity(Zxid::ZERO, own)).unwrap_or(own);
        let followers = self.peers.active().filter(|(_, peer)| !peer.observer);
        let reported = followers.map(|(_, peer)| (peer.answers.capacity.unwrap_or(own), peer.server));
        self.quorums.highest_reached(reported.chain([(own, self.config.me)]).collect()).unwrap_or(own)
    }

    /// The highest round that a quorum has answered. An answer to a round also counts for all earlier ones.
    fn answered_by_quorum(&self) -> Option<PingRound> {
        let followers = self.peers.active().filter(|(_, peer)| !peer.observer);
        let mut answers: Vec<(PingRound, ServerId)> =
            followers.map(|(_, peer)| (peer.answers.round(), peer.server)).collect();
        answers.push((self.rounds.last(), self.config.me));
        self.quorums.highest_reached(answers)
    }
}

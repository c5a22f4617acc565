//! The leader's timers: the deadlines of discovery and synchronization, regular pings, and the detection of
//! silent learners and of a lost quorum.
//!
//! # Invariants
//!
//! * Each stage before broadcast times out after `initLimit`. Synchronization is extended for as long as a
//!   follower's sync stream makes progress.
//! * A synchronized learner is disconnected if it is silent, or leaves a proposal unacknowledged, for
//!   `syncLimit`.
//! * An established leader steps down if it has not heard from a quorum within `syncLimit`.
//! * A pause of the leader's own process does not count as silence of its learners. They only answer pings,
//!   and the leader sent none during the pause.

use super::peers::{Peer, Stage as At};
use super::{Leader, Stage};
use crate::types::{Instant, LinkId, ServerId, mutant};
use std::collections::BTreeSet;
use std::time::Duration;

impl Leader {
    /// When [`Leader::timeout`] has to be called next.
    pub fn poll_timeout(&self) -> Instant {
        let next = match self.stage {
            Stage::Serving => self.next_half_tick.min(self.rounds.next_regular),
            _ => self.next_half_tick.min(self.stage_ends),
        };
        let next = self.quorum_silence_due().map_or(next, |due| next.min(due));
        let next = self.flow.held_until.map_or(next, |until| next.min(until));
        self.hand_over.as_ref().map_or(next, |h| next.min(h.ends))
    }

    /// Handles all timers that have expired.
    pub fn timeout(&mut self, now: Instant) {
        self.now = now;
        self.stale |= self.flow.held_until.take_if(|until| now >= *until).is_some();
        // This has to come before the checks that judge learners by their silence.
        self.excuse_learners(now);
        self.hand_over_timeout(now);
        if !matches!(self.stage, Stage::Serving | Stage::Over) && now >= self.stage_ends {
            self.stage_timeout(now);
        }
        if now >= self.next_half_tick && self.stage != Stage::Over {
            self.half_tick(now);
        }
        self.check_quorum_silence(now);
        if now >= self.rounds.next_regular && self.stage == Stage::Serving {
            self.begin_regular_round(now);
        }
    }

    fn half_tick(&mut self, now: Instant) {
        self.next_half_tick = now + self.config.tick / 2;
        self.cut_off_silent(now);
        if self.stage == Stage::Serving && self.whole_tick {
            self.check_quorum(now);
        }
        self.whole_tick = !self.whole_tick;
    }

    /// If the leader's own timer is at least half a tick late, credits the delay to every learner. The leader
    /// was busy or its machine was suspended, so it sent no pings that they could have answered.
    fn excuse_learners(&mut self, now: Instant) {
        let late = now.since(self.next_half_tick);
        if late < self.config.tick / 2 || self.stage == Stage::Over {
            return;
        }
        for (_, peer) in self.peers.iter_mut() {
            peer.heard = (peer.heard + late).min(now);
            peer.unacked = peer.unacked.map(|(zxid, since)| (zxid, (since + late).min(now)));
        }
    }

    /// Handles the deadline of a stage before broadcast: extends it or steps down.
    fn stage_timeout(&mut self, now: Instant) {
        // A large snapshot can take longer than `initLimit`. As long as a follower's stream is making
        // progress, stepping down would only restart the transfer.
        let moves = self.peers.iter().filter(|(_, p)| p.stage == At::Syncing && !p.observer);
        let last = moves.map(|(_, p)| p.heard + self.limit(p)).max();
        match last.filter(|end| self.stage == Stage::Synchronising && *end > now) {
            Some(end) => self.stage_ends = end,
            None => self.give_up_on_quorum(match self.stage {
                Stage::Gathering => "no quorum of voters connected within initLimit",
                Stage::Accepting | Stage::Proposing => "no quorum accepted the new epoch within initLimit",
                _ => "no quorum finished synchronizing within initLimit",
            }),
        }
    }

    /// Records which members voted for this leader. [`Leader::report_looking_voter`] uses them.
    pub fn supported_by(&mut self, voters: BTreeSet<ServerId>) {
        self.supporters = voters;
    }

    /// Reports that `voter` is in the LOOKING state (ZooKeeper's `Leader.reportLookingSid`). Returns `true`
    /// if the leader steps down as a result.
    ///
    /// The leader steps down if that member voted for it and no quorum has connected within
    /// `leader.maxTimeToWaitForEpoch`, because a quorum is then unlikely to form.
    pub fn voter_looks(&mut self, voter: ServerId, now: Instant) -> bool {
        let waited = self.config.disloyal_after.is_some_and(|limit| now.since(self.begun) > limit);
        let gives_up = waited && self.stage == Stage::Gathering && self.supporters.contains(&voter);
        if gives_up {
            self.step_down(format!("{voter} voted for this member but has started a new election, and no quorum connected \
                 within maxTimeToWaitForEpoch"));
        }
        gives_up
    }

    /// How long a learner may be silent.
    ///
    /// A learner sends nothing while it installs a snapshot, which takes about as long as the transfer did,
    /// so that time is added.
    fn limit(&self, peer: &Peer) -> Duration {
        match peer.stage {
            At::Synced | At::Active => self.config.tick * self.config.sync_limit,
            At::Syncing if peer.snapshot => {
                self.config.tick * self.config.init_limit + peer.heard.since(peer.begun)
            }
            _ => self.config.tick * self.config.init_limit,
        }
    }

    /// Disconnects the learners that are silent or have left a proposal unacknowledged for too long.
    fn cut_off_silent(&mut self, now: Instant) {
        let sync_limit = self.config.tick * self.config.sync_limit;
        let late = |p: &Peer| match p.unacked {
            Some((zxid, since)) if now.since(since) >= sync_limit => {
                Some(format!("the learner did not acknowledge {zxid} within syncLimit"))
            }
            // A learner that is waiting for the leader's next step has no reason to send anything.
            _ if matches!(p.stage, At::Introduced | At::Waiting | At::Finding) => None,
            _ if self.stage != Stage::Serving && p.stage == At::Synced => None,
            _ if now.since(p.heard) >= self.limit(p) => Some("the learner was silent for too long (see initLimit and syncLimit)".to_owned()),
            _ => None,
        };
        let gone: Vec<(LinkId, String)> =
            self.peers.iter().filter_map(|(link, p)| late(p).map(|why| (link, why))).collect();
        for (link, why) in gone {
            self.hang_up(link, why);
        }
    }

    /// Steps down unless a quorum is still in contact. In the paper, too, a leader that stops receiving
    /// heartbeats from a quorum gives up and starts a new election.
    fn check_quorum(&mut self, now: Instant) {
        let near = |p: &Peer| {
            // A follower that is still synchronizing is not pinged, so it gets `initLimit` in addition.
            let grace = if p.stage >= At::Synced { 0 } else { self.config.init_limit };
            p.stage > At::Fresh && now.since(p.heard) < self.config.tick * (self.config.sync_limit + grace)
        };
        let heard = self.peers.iter().filter(|(_, p)| !p.observer && near(p)).map(|(_, p)| p.server);
        let have: BTreeSet<_> = heard.chain([self.config.me]).collect();
        if !self.quorums.holds(&have) && !mutant::on("leads-without-quorum") {
            self.give_up_on_quorum("no quorum of voters responded within syncLimit");
        }
    }
}

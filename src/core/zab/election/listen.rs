//! Decides which notifications get a reply (ZooKeeper's `FastLeaderElection.Messenger.WorkerReceiver`).
//!
//! # Invariants
//!
//! * Replies must not trigger each other endlessly. Each rule for replying either applies to only one of the
//!   two members, or is rate-limited.
//! * A non-voter is answered, but its vote is never counted.
//! * A configuration from a notification is adopted only in the LOOKING state, and only if it is newer than
//!   the active one.
//! * A member never reports a role that it has given up.

use super::ballot::Candidate;
use super::claim::ABSTAINS;
use super::{Election, ElectionOutput, ElectionState};
use crate::config::quorum::Ensemble;
use crate::limits::ELECTION_NON_VOTERS_REMEMBERED;
use crate::peer_proto::{Notification, PeerState};
use crate::types::{Instant, ServerId, mutant};
use crate::zab::Vote;

impl Election {
    /// Handles a notification from a voter.
    pub(super) fn handle_voter(&mut self, from: ServerId, note: &Notification, now: Instant) {
        let theirs_looks = note.state == PeerState::Looking;
        match &mut self.state {
            // Store the sender's vote until this member starts its own round.
            ElectionState::Idle(heard) if theirs_looks => drop(heard.insert(from, (note.clone(), now))),
            ElectionState::Idle(_) => {}
            ElectionState::Looking(round) => {
                let theirs = (note.election_epoch, Candidate::of(note));
                // A sender in an earlier round needs a reply to learn the current round.
                let behind = theirs.0 < self.logical_clock;
                // A sender with a worse vote in this round has probably missed this member's notification,
                // because it started its election later. In ZooKeeper, such a sender has to wait for the next
                // resend, which adds 200 ms to every failover in which the followers notice the loss at
                // different times. Only one of two members can have the worse vote, so this cannot cause a
                // loop.
                let missed = theirs.0 == self.logical_clock && round.proposed.beats(&theirs.1);
                // A member without data waits to hear from every voter. It is answered only once for each of
                // its rounds, because two such members would otherwise answer each other forever.
                let asks = (note.zxid, note.peer_epoch) == (ABSTAINS, 0)
                    && round.answered_empty.insert(from, theirs.0) != Some(theirs.0);
                if theirs_looks && (behind || missed || asks) {
                    let vote = round.proposed.vote(self.logical_clock);
                    self.notify(from, PeerState::Looking, vote);
                }
                self.count_vote(from, note, now);
            }
            // Report the existing leader, so that the sender can join it.
            ElectionState::Settled { .. } if theirs_looks && !mutant::on("settled-silent") => {
                self.announce_role(from)
            }
            ElectionState::Settled { .. } => {}
        }
    }

    /// Sends this member's role and leader to `to`, if it has a role.
    pub(crate) fn announce_role(&mut self, to: ServerId) {
        if let ElectionState::Settled { state, vote } = self.state {
            self.notify(to, state, vote);
        }
    }

    /// Sends this member's vote to `to`, if it is taking part in a round.
    pub(crate) fn repeat_vote(&mut self, to: ServerId) {
        if let ElectionState::Looking(round) = &self.state {
            self.notify(to, PeerState::Looking, round.proposed.vote(self.logical_clock));
        }
    }

    /// Replies to an observer, or to a server that is not a voter in any known configuration.
    pub(super) fn answer_non_voter(&mut self, from: ServerId, note: &Notification, now: Instant) {
        let word = (Candidate::of(note), note.election_epoch);
        let answered = self.non_voters.get(&from);
        // Answer the same vote only once per interval. Two members that are missing from each other's
        // configuration would otherwise exchange replies forever.
        if answered.is_some_and(|&(candidate, round, at)| {
            (candidate, round) == word && now.since(at) < self.config.min_interval
        }) {
            return;
        }
        let (state, vote) = match &self.state {
            ElectionState::Idle(_) => return,
            // Reply with the current vote, which is more useful to the sender than the id of the previous
            // leader.
            ElectionState::Looking(round) => (PeerState::Looking, round.proposed.vote(self.logical_clock)),
            ElectionState::Settled { state, vote } => {
                (*state, Vote { election_epoch: self.logical_clock, ..*vote })
            }
        };
        if self.non_voters.len() >= ELECTION_NON_VOTERS_REMEMBERED {
            self.non_voters.clear();
        }
        self.non_voters.insert(from, (word.0, word.1, now));
        self.notify(from, state, vote);
    }

    /// Returns the configuration in a notification, if this member should activate it and start a new round.
    pub(super) fn newer_config(&self, note: &Notification) -> Option<Ensemble> {
        if !self.config.reconfig || !matches!(self.state, ElectionState::Looking(_)) {
            return None;
        }
        let text = note.config.as_deref()?;
        // In the usual case both members have the same configuration, and parsing can be skipped.
        if text == &**self.quorums.active().text() {
            return None;
        }
        // If the configuration cannot be parsed, the vote in the same notification is still processed.
        let theirs = Ensemble::parse(text, self.config.multi_address).ok()?;
        let newer = i64::try_from(theirs.version).is_ok_and(|v| v > self.quorums.active().version());
        newer.then_some(theirs)
    }

    fn notify(&mut self, to: ServerId, state: PeerState, vote: Vote) {
        self.out.push_back(ElectionOutput::Send { to, note: self.notification(state, vote) });
    }

    fn notification(&self, state: PeerState, vote: Vote) -> Notification {
        Notification {
            state,
            leader: vote.leader,
            zxid: vote.zxid,
            election_epoch: vote.election_epoch,
            peer_epoch: vote.peer_epoch,
            config: Some(self.quorums.active().text().to_string()),
            history: None,
        }
    }
}

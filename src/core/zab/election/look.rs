//! Counts the votes of one election round and decides when it ends (ZooKeeper's
//! `FastLeaderElection.lookForLeader`).
//!
//! A round can end in two ways. Either a quorum of members in this round votes for the same candidate, or a
//! quorum reports a leader that has already been elected.
//!
//! # Invariants
//!
//! * The round number never decreases, except when the member joins an existing leader and adopts the round
//!   number reported for that leader.
//! * Votes of LOOKING members count only in the round in which they were cast.
//! * Within a round, this member changes its vote only to a better candidate.

use super::ballot::{Candidate, ReceivedVote, VoteSet};
use super::claim::ABSTAINS;
use super::{Election, ElectionClaim, ElectionOutput, ElectionState};
use crate::peer_proto::{Notification, PeerState};
use crate::types::{Instant, ServerId, Zxid, invariant, mutant};
use crate::zab::DurableState;
use std::collections::BTreeMap;
use std::time::Duration;

/// The state of one election round.
#[derive(Clone, Debug)]
pub(super) struct ElectionRound {
    /// The vote with which this member entered the round.
    initial: Candidate,
    /// This member's current vote, which is the best candidate that it has seen in this round.
    pub proposed: Candidate,
    /// The votes cast in this round (ZooKeeper's `recvset`).
    votes: VoteSet,
    /// The votes of leaders and followers, from any round (ZooKeeper's `outofelection`).
    settled: VoteSet,
    /// How long to wait without receiving a notification before resending the vote.
    pub interval: Duration,
    pub repeat_at: Instant,
    /// When the election ends unless a better vote arrives. This is set once a quorum agrees.
    pub finalize_at: Option<Instant>,
    /// The voters without data that have been sent a reply, each with the round in which it asked.
    pub answered_empty: BTreeMap<ServerId, i64>,
    /// Whether this member has moved to a later round to discard a vote for a history that it has lost.
    has_skipped_stale_vote: bool,
}

impl ElectionRound {
    pub(crate) fn new(initial: Candidate, interval: Duration, now: Instant) -> ElectionRound {
        ElectionRound {
            initial,
            proposed: initial,
            votes: VoteSet::default(),
            settled: VoteSet::default(),
            interval,
            repeat_at: now + interval,
            finalize_at: None,
            answered_empty: BTreeMap::new(),
            has_skipped_stale_vote: false,
        }
    }

    fn abstains(&self) -> bool {
        self.initial.zxid == ABSTAINS
    }

    /// Whether `candidate` names member `me` with a more recent history than the one that `me` has.
    fn overstates_own_history(&self, me: ServerId, candidate: &Candidate) -> bool {
        candidate.leader == me && self.initial.leader == me && candidate.beats(&self.initial)
    }
}

impl Election {
    /// The candidate with which this member enters a round. A non-voter names `ServerId::NOBODY` instead of
    /// itself.
    pub(super) fn initial_candidate(&self, claim: ElectionClaim, promises: &DurableState) -> Candidate {
        let voter = self.quorums.active().is_voter(self.config.me);
        let leader = if voter { self.config.me } else { ServerId::NOBODY };
        // As in ZooKeeper, an observer reports the lowest possible history, so every real candidate beats it.
        if self.is_observer() {
            return Candidate { leader, zxid: Zxid(i64::MIN), epoch: i64::MIN };
        }
        claim.candidate(leader, promises)
    }

    /// Counts a voter's notification while this member is LOOKING.
    pub(super) fn count_vote(&mut self, from: ServerId, note: &Notification, now: Instant) {
        let ElectionState::Looking(round) = &mut self.state else { return };
        round.repeat_at = now + round.interval;
        // Only a voter can be elected.
        if !self.quorums.is_voter(note.leader) {
            return;
        }
        match note.state {
            PeerState::Looking => self.count_looking(from, note, now),
            // An observer does not know that a pending reconfiguration gives it a vote, which a quorum may need.
            PeerState::Observing if !self.quorums.is_joining(from) => {}
            PeerState::Observing | PeerState::Following | PeerState::Leading => {
                if self.is_missed_vote(from, note) {
                    self.count_looking(from, note, now);
                }
                self.count_settled(from, note)
            }
        }
    }

    /// Whether `from` has won this round or a later one with a better vote than this member's, and has not begun a
    /// new epoch.
    ///
    /// Its vote has then been lost on the way, or was cast while this member was down. The winner may depend on this
    /// member, for example if one of its voters has crashed since, or has a cloned id and is not admitted as a learner.
    fn is_missed_vote(&self, from: ServerId, note: &Notification) -> bool {
        let ElectionState::Looking(round) = &self.state else { return false };
        (note.state, note.leader) == (PeerState::Leading, from)
            && note.election_epoch >= self.logical_clock
            && note.peer_epoch == round.proposed.epoch
            && Candidate::of(note).beats(&round.proposed)
            && !mutant::on("missed-vote-of-winner-ignored")
    }

    /// Counts the vote of another LOOKING member.
    fn count_looking(&mut self, from: ServerId, note: &Notification, now: Instant) {
        let ElectionState::Looking(round) = &mut self.state else { return };
        // An abstention supports no candidate. A member that abstains does not adopt the votes of other
        // members either: it may have lost transactions that it once acknowledged, so it could help to elect
        // a leader that lacks them.
        if round.abstains() || note.zxid == ABSTAINS {
            return;
        }
        let candidate = Candidate::of(note);
        let may_lead = self.quorums.active().weight(note.leader) > 0;
        let better = may_lead && candidate.beats(&round.proposed);
        let newer = note.election_epoch > self.logical_clock;
        if note.election_epoch < self.logical_clock || (newer && !better && round.finalize_at.is_some()) {
            // A vote from an earlier round is out of date. A vote from a later round normally restarts the
            // count, but it is not allowed to break up a quorum that already agrees unless its candidate is
            // better.
            return;
        }
        let is_stale = (newer || better) && round.overstates_own_history(self.config.me, &candidate);
        if is_stale && !round.has_skipped_stale_vote {
            // The sender still holds a vote that this member cast before it lost the end of its log. Adopting
            // the vote could elect this member over members that are ahead of it, and they would then fail to
            // synchronize. Ignoring the vote would leave it in circulation. A later round makes every member
            // start again from its own initial vote.
            //
            // This is done only once, because an empty member can enter every round with that same vote.
            // Adopting it is still safe: a leader does not count learners that are ahead of it.
            round.has_skipped_stale_vote = true;
            self.logical_clock = note.election_epoch.saturating_add(1);
            round.votes.clear();
            round.proposed = round.initial;
            round.finalize_at = None;
            return self.notify_voters();
        }
        if newer {
            // Join the later round. The votes of the old round no longer count, so the sender's candidate is
            // compared with this member's initial vote, and not with a vote that this member adopted in the
            // old round.
            self.logical_clock = note.election_epoch;
            round.votes.clear();
            let beaten = may_lead && candidate.beats(&round.initial);
            round.proposed = if beaten { candidate } else { round.initial };
        } else if better {
            round.proposed = candidate;
        }
        round.votes.put(from, ReceivedVote::looking(candidate.vote(self.logical_clock)));
        // This member's round or vote has changed. Any quorum for its previous vote is void, and all voters
        // have to be sent the new vote.
        if newer || better {
            round.finalize_at = None;
            self.notify_voters();
        }
        self.try_conclude(now);
    }

    /// Counts the notification of a leader or follower. If a quorum reports the same leader, and that leader
    /// itself reports LEADING, this member joins the leader without further voting.
    fn count_settled(&mut self, from: ServerId, note: &Notification) {
        let ElectionState::Looking(round) = &mut self.state else { return };
        if mutant::on("settled-unheard") {
            return;
        }
        let heard = ReceivedVote::of(note);
        round.settled.put(from, heard);
        if note.election_epoch == self.logical_clock {
            // The sender finished its election in this member's current round, so members that are still
            // LOOKING and cast the same vote count towards its quorum too. As in ZooKeeper, the votes of
            // settled members are compared only by candidate here. Clearing `versioned` makes
            // `ReceivedVote::same` skip the comparison of their epochs.
            round.votes.put(from, ReceivedVote { versioned: false, ..heard });
            if self.is_leader_confirmed(|r| &r.votes, note, &heard) {
                return self.elect(Candidate::of(note), note.election_epoch);
            }
        }
        // Otherwise, look for a quorum among the settled members alone, whichever round each of them finished
        // in.
        if self.is_leader_confirmed(|r| &r.settled, note, &heard) || self.has_quorum_across_rounds(from, note)
        {
            return self.elect(Candidate::of(note), note.election_epoch);
        }
        // The sender has a leader that ranks above this member's candidate, so do not finish with that
        // candidate yet. The wait starts again with the next vote of this round or the next resend.
        if let ElectionState::Looking(round) = &mut self.state
            && Candidate::of(note).beats(&round.proposed)
            && self.quorums.active().weight(note.leader) > 0
        {
            round.finalize_at = None;
        }
    }

    /// Whether, in the set of votes selected by `ballot`, a quorum supports the leader named in `note` and
    /// that leader confirms its role.
    fn is_leader_confirmed(
        &self,
        ballot: fn(&ElectionRound) -> &VoteSet,
        note: &Notification,
        heard: &ReceivedVote,
    ) -> bool {
        let ElectionState::Looking(round) = &self.state else { return false };
        let ballot = ballot(round);
        // A leader that has crashed is still reported by followers that have not noticed yet, so the leader
        // itself must report LEADING (ZooKeeper's `checkLeader`).
        //
        // If the reported leader is this member, it accepts the role only if it was elected in the current
        // round and still trusts its database. Otherwise the followers will notice that their leader is gone.
        let trusted = !round.abstains() || mutant::on("doubtful-leads");
        let says_so = match note.leader == self.config.me {
            true => trusted && self.logical_clock == note.election_epoch,
            false => ballot.is_leading(note.leader),
        };
        says_so && self.quorums.contains_quorum(&ballot.agreeing(heard))
    }

    /// Whether this member's own candidate reports LEADING, and its followers form a quorum together with the
    /// members that vote for it in this round.
    ///
    /// Some voters can finish a round while others have begun the next with the same candidate. With five or more
    /// voters, neither group need be a quorum, and both would wait for `initLimit` ticks.
    fn has_quorum_across_rounds(&self, from: ServerId, note: &Notification) -> bool {
        let ElectionState::Looking(round) = &self.state else { return false };
        if (note.state, note.leader) != (PeerState::Leading, from) || Candidate::of(note) != round.proposed {
            return false;
        }
        let mut supporters = round.settled.agreeing(&ReceivedVote::of(note));
        supporters
            .extend(round.votes.agreeing(&ReceivedVote::looking(round.proposed.vote(self.logical_clock))));
        self.quorums.contains_quorum(&supporters)
    }

    /// Sends this member's current vote to all other voters, and counts it locally.
    pub(super) fn notify_voters(&mut self) {
        let ElectionState::Looking(round) = &mut self.state else { return };
        let proposed = round.proposed;
        let note = Notification {
            state: PeerState::Looking,
            leader: proposed.leader,
            zxid: proposed.zxid,
            election_epoch: self.logical_clock,
            peer_epoch: proposed.epoch,
            config: Some(self.quorums.active().text().to_string()),
            history: None,
        };
        for to in self.quorums.voters() {
            if to != self.config.me {
                self.out.push_back(ElectionOutput::Send { to, note: note.clone() });
            } else if !round.abstains() && self.quorums.is_voter(proposed.leader) {
                round.votes.put(to, ReceivedVote::looking(proposed.vote(self.logical_clock)));
            }
        }
    }

    /// Checks whether a quorum has cast the same vote as this member in this round. If so, ends the election,
    /// either at once or after a wait for better votes.
    pub(super) fn try_conclude(&mut self, now: Instant) {
        let ElectionState::Looking(round) = &self.state else { return };
        if round.abstains() {
            // A member that abstains can only join an existing leader. See `count_settled`.
            return;
        }
        let agreeing = round.votes.agreeing(&ReceivedVote::looking(round.proposed.vote(self.logical_clock)));
        if !self.quorums.contains_quorum(&agreeing) {
            return;
        }
        // The quorum's candidate has the most recent history within that quorum, which is enough for safety.
        // The wait gives a better candidate's vote time to arrive, so that the members do not finish with
        // different leaders. It is skipped if every other voter already agrees or has just become
        // unreachable, as the old leader has in a typical failover.
        let voters = self.quorums.voters();
        let mut others = voters.iter().filter(|id| !agreeing.contains(id));
        if others.all(|&id| self.recently_lost(id, now)) {
            self.elect_proposed();
        } else if let ElectionState::Looking(round) = &mut self.state {
            round.finalize_at.get_or_insert(now + self.config.finalize_wait);
        }
    }

    /// Stops counting the earlier vote of a member that now abstains, or supports an unacceptable candidate.
    pub(crate) fn retract_vote(&mut self, from: ServerId, now: Instant) {
        if let ElectionState::Looking(round) = &mut self.state
            && round.votes.remove(from)
        {
            round.finalize_at = None;
            self.try_conclude(now);
        }
    }

    /// Ends a running round by joining the leader that has sent `note`, without a quorum's confirmation. Discovery
    /// rejects a leader that is out of date.
    pub(crate) fn join(&mut self, note: &Notification) {
        if matches!(self.state, ElectionState::Looking(_)) {
            self.elect(Candidate::of(note), note.election_epoch);
        }
    }

    pub(super) fn elect_proposed(&mut self) {
        if let ElectionState::Looking(round) = &self.state {
            let proposed = round.proposed;
            let clock = self.logical_clock;
            self.elect(proposed, clock);
        }
    }

    /// Ends the election with `winner` as the prospective leader.
    fn elect(&mut self, winner: Candidate, election_epoch: i64) {
        if let ElectionState::Looking(round) = &self.state {
            let trusted = winner.leader != self.config.me || !round.abstains();
            invariant!(trusted, "this member was elected leader although it does not trust its database");
        }
        self.logical_clock = election_epoch;
        let state = if winner.leader == self.config.me {
            PeerState::Leading
        } else if self.is_observer() {
            PeerState::Observing
        } else {
            PeerState::Following
        };
        let vote = winner.vote(election_epoch);
        let previous = std::mem::replace(&mut self.state, ElectionState::Settled { state, vote });
        if let ElectionState::Looking(round) = previous {
            self.supporters = round.votes.agreeing(&ReceivedVote::looking(vote));
            // A new connection begins with the last notification to that peer. It must not say that this member is
            // empty, or a voter that loses its disk later would not wait for this member's copy.
            if round.abstains() && round.initial.epoch == 0 {
                let me = self.config.me;
                for voter in self.quorums.voters().into_iter().filter(|voter| *voter != me) {
                    self.announce_role(voter);
                }
            }
        }
        self.out.push_back(ElectionOutput::Elected { state, vote });
    }
}

//! The conditions under which a leader or a learner gives up a silent role.

use super::{MAX_DOUBLINGS, PreVote, STRIKES, Viewpoint, serves};
use crate::peer_proto::{Stance, Trust};
use crate::types::{Instant, Rule, ServerId, mutant};
use std::collections::{BTreeMap, BTreeSet};

/// How many times the limit a learner keeps dialing a leader that is still there. TCP sends three SYNs in this
/// time, and would pause for ever longer after that.
const UNREACHABLE_LIMITS: u32 = 4;

/// Why a member gives up a role in which it has heard nothing for `peerSilenceMs`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Verdict {
    #[error("{0} is already serving under another leader")]
    Superseded(ServerId),
    #[error("a quorum of voters agrees to elect a new leader")]
    QuorumAgrees,
    #[error("{0} reports that it is not the leader")]
    LeaderResigned(ServerId),
    #[error("{0} still has its role, so this member connects again")]
    OthersServe(ServerId),
    #[error("a quorum needs voters that cannot join without an election")]
    VotersWaiting,
    #[error("too few followers are connected")]
    FollowersGone,
}

/// What a learner can try if the ensemble turns out to be serving without it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fallback {
    /// Nothing that is better than the link to the leader which it already has.
    KeepLink,
    /// Its dial has not been answered, so a new one loses nothing.
    Redial,
    /// It is an observer of this relay, and can choose another.
    OtherRelay(ServerId),
}

impl Verdict {
    fn rule(self) -> Rule {
        match self {
            Verdict::Superseded(_) => Rule::RoleSuperseded,
            Verdict::QuorumAgrees => Rule::QuorumAgreesToElect,
            Verdict::LeaderResigned(_) => Rule::ResignedLeaderLeft,
            Verdict::OthersServe(_) => Rule::LearnerRedials,
            Verdict::VotersWaiting => Rule::LeaderYieldsToWaitingVoters,
            Verdict::FollowersGone => Rule::LeaderWithoutLinksStepsDown,
        }
    }
}

impl PreVote {
    /// Decides whether a follower or an observer of `leader` leaves it.
    pub(crate) fn learner_verdict(
        &self,
        leader: ServerId,
        fallback: Fallback,
        view: &Viewpoint,
    ) -> Option<Verdict> {
        if !self.is_silent() || mutant::on("silent-leader-awaited") {
            return None;
        }
        if self.can_elect(view) || mutant::on("suspicion-ends-role") {
            return Some(Verdict::QuorumAgrees);
        }
        // A winner may finish its election later than its supporters, so they wait for as long as its messages
        // may take.
        let has_resigned = self.opinion_of(leader, view.now).is_some()
            && self.last_support(leader, leader).is_none()
            && (view.is_serving() || self.has_waited_for(leader));
        let serving = self.opinions(view).find(|(voter, opinion)| {
            // A winner that is not established yet may be waiting for this very member.
            let is_waiting_winner = fallback == Fallback::Redial && *voter == leader;
            (serves(opinion) || is_waiting_winner)
                && match fallback {
                    Fallback::KeepLink => false,
                    Fallback::Redial => self.timer.strikes() >= STRIKES * UNREACHABLE_LIMITS,
                    Fallback::OtherRelay(relay) => *voter != relay && self.has_waited_for(*voter),
                }
        });
        self.ensemble_verdict(leader, view)
            .or(has_resigned.then_some(Verdict::LeaderResigned(leader)))
            .or(serving.map(|(voter, _)| Verdict::OthersServe(voter)))
    }

    /// Decides whether a leader that hears no quorum steps down. `followers` has the latest sign of life of each
    /// follower that has a link, except for the `uncounted` ones, which can only help to establish another epoch.
    pub(crate) fn leader_verdict(
        &self,
        followers: &BTreeMap<ServerId, Instant>,
        uncounted: &BTreeSet<ServerId>,
        view: &Viewpoint,
    ) -> Option<Verdict> {
        if !self.is_silent() || mutant::on("silent-quorum-awaited") || mutant::on("leads-without-quorum") {
            return None;
        }
        let (loyal, waiting) = self.loyal_and_waiting_voters(followers, view);
        let loyal = &loyal - uncounted;
        let waiting = &waiting | uncounted;
        let connected = followers.keys().copied().collect();
        let is_quorum = |voters: &BTreeSet<ServerId>| view.quorums.contains_quorum(voters);
        let needs_waiting_voters = !is_quorum(&loyal) && is_quorum(&(&loyal | &waiting));
        let has_lost_links = view.is_serving() && !is_quorum(&(&loyal | &connected));
        self.ensemble_verdict(self.me, view)
            .or(needs_waiting_voters.then_some(Verdict::VotersWaiting))
            .or((has_lost_links || mutant::on("unheard-leader-steps-down")).then_some(Verdict::FollowersGone))
    }

    /// Divides the voters that this leader reaches into those that support it, and those that only an election
    /// can bring back.
    fn loyal_and_waiting_voters(
        &self,
        followers: &BTreeMap<ServerId, Instant>,
        view: &Viewpoint,
    ) -> (BTreeSet<ServerId>, BTreeSet<ServerId>) {
        // A server that answers no probes shows its support on its link, and its wish for an election by a vote.
        let is_on_link =
            |voter, heard| view.now.since(heard) < self.limit && self.opinion_of(voter, view.now).is_none();
        let on_link = followers.iter().filter(|(voter, heard)| is_on_link(**voter, **heard));
        let mut loyal: BTreeSet<_> = on_link.map(|(voter, _)| *voter).chain([self.me]).collect();
        // A winner must not mistake the last votes of its own election for the start of another one.
        let age = if view.is_serving() { self.limit } else { self.limit / STRIKES };
        let votes = self.recent_voters(age, view.now).filter(|_| !mutant::on("waiting-zookeeper-ignored"));
        let mut waiting: BTreeSet<_> = votes.collect();
        for (voter, opinion) in self.opinions(view) {
            let is_waiting = match opinion.stance {
                Stance::Unavailable => continue,
                // A member without a leader joins only one that a quorum reports, and a follower that has given up
                // before it was synchronized cannot reach the quorum port.
                Stance::Electing { .. } | Stance::InRole { epoch: None, trust: Trust::GivenUp, .. } => true,
                Stance::InRole { leader, .. } => leader != self.me && !mutant::on("deserted-winner-waits"),
            };
            if !is_waiting {
                loyal.insert(voter);
            } else if self.has_waited_for(voter) {
                waiting.insert(voter);
            }
        }
        (loyal, waiting)
    }

    /// Returns the evidence that other members have replaced `leader`, or are about to.
    fn ensemble_verdict(&self, leader: ServerId, view: &Viewpoint) -> Option<Verdict> {
        self.opinions(view).find_map(|(voter, opinion)| match opinion.stance {
            Stance::InRole { leader: theirs, epoch: Some(epoch), .. }
                if epoch > view.current_epoch && (view.is_serving() || theirs != leader) =>
            {
                Some(Verdict::Superseded(voter))
            }
            // The supporters of an election have returned to the previous leader.
            Stance::InRole { leader: theirs, epoch: Some(epoch), trust: Trust::InContact }
                if epoch == view.current_epoch
                    && !view.is_serving()
                    && theirs != leader
                    && !mutant::on("deserted-winner-waits") =>
            {
                Some(Verdict::Superseded(voter))
            }
            // This member may not reach that quorum itself, but its vote can be needed for it.
            _ => (opinion.can_elect && self.has_waited_for(voter)).then_some(Verdict::QuorumAgrees),
        })
    }

    /// Records that the member acts on a verdict, and gives up its role under `leader`.
    pub(crate) fn abandon(&mut self, leader: ServerId, verdict: Verdict, view: &Viewpoint) {
        verdict.rule().mark();
        if matches!(verdict, Verdict::OthersServe(_)) {
            return;
        }
        self.abandoned = Some((leader, view.now + self.limit));
        if !view.is_serving() {
            Rule::JoinLimitDoubled.mark();
            self.failed_attempts = MAX_DOUBLINGS.min(self.failed_attempts + 1);
        }
    }

    /// Whether this member has only just left `leader`. Members that are about to leave it too still report it
    /// as their leader, and would lead this member back.
    pub(crate) fn has_abandoned(&self, leader: ServerId, now: Instant) -> bool {
        self.abandoned.is_some_and(|(abandoned, until)| abandoned == leader && now < until)
    }
}

//! Decides when a member gives up a role whose peers have gone silent, and whether it offers to lead.
//!
//! Silence does not show whether the leader has failed or the network has. Leaving a leader is expensive, and
//! useless unless another one can be elected, so a member that hears nothing keeps its links and starts an
//! *inquiry*: it asks the other voters for their [`Opinion`] four times per `peerSilenceMs`, until it serves
//! again. This resembles the pre-vote of Raft. `docs/internals/design.md` lists the rules.
//!
//! Nothing here affects safety. A wrong decision either starts an election, which any member may do at any
//! time, or keeps a role until `syncLimit` or `initLimit` ends it, as in ZooKeeper.
//!
//! # Patience
//!
//! After an outage, TCP resumes each connection at its next retransmission, and the pauses between
//! retransmissions double. Two followers may therefore hear each other again long before they hear the leader.
//! If a voter's answer was delayed, the network was probably at fault, so the two members agree on an election
//! only after the leader's link has had time to resume as well. The two directions of a link also resume
//! separately: delayed pings can end an inquiry although the leader still hears no follower. An inquiry that
//! directly follows another one therefore inherits its patience.

mod candidacy;
mod verdict;

#[cfg(test)]
mod tests;

pub(crate) use verdict::{Fallback, Verdict};

use super::ElectionClaim;
use super::quorum::Quorums;
use super::silence::{STRIKES, SilenceTimer};
use crate::peer_proto::{Opinion, Probe, Stance, Trust};
use crate::types::{Instant, Rule, ServerId, mutant};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The number of silent intervals after which an inquiry starts. Its first answers are then in when the limit
/// is reached, and an ordinary election is over before that.
const INQUIRY_STRIKES: u32 = STRIKES / 2;

/// The silence limit grows by this multiple of the longest wait for a voter's answer. A link resumes within
/// twice the length of an outage, and the inquiry misses the start of the outage.
const PATIENCE_FACTOR: u32 = 4;

/// For how many times the limit that patience can last once the voter has answered. After a long outage, an
/// election is faster than the next retransmission.
const MAX_PATIENCE_LIMITS: u32 = 4;

/// The limit for a new role doubles with each one that was abandoned before it served, at most this often. A
/// winner that is merely slow to respond therefore gets enough time eventually.
const MAX_DOUBLINGS: u32 = 3;

/// What an inquiry has learned from one voter.
#[derive(Debug, Default)]
struct Respondent {
    /// When the oldest unanswered question was sent.
    asked_at: Option<Instant>,
    longest_wait: Duration,
    /// The latest opinion and its time of arrival. It is `None` until the voter has answered, because a
    /// question from the voter does not show that it receives anything.
    opinion: Option<(Opinion, Instant)>,
    /// When the voter last sent a vote, if it is a server that answers no probes.
    voted_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct Inquiry {
    /// The number of intervals since the inquiry began.
    age: u32,
    voters: BTreeMap<ServerId, Respondent>,
    /// The opinion that each voter was last sent in a question.
    sent: BTreeMap<ServerId, Opinion>,
}

impl Inquiry {
    /// Returns an upper bound on the inquiry's duration, excluding pauses of this process. It limits the measured wait
    /// for a voter, so that a local pause does not make that voter look slow.
    fn length(&self, limit: Duration) -> Duration {
        limit / STRIKES * self.age.saturating_add(1)
    }

    /// Returns a new inquiry that knows only how long this one has waited for each voter.
    fn successor(&self, limit: Duration, now: Instant) -> Inquiry {
        let voters = self.voters.iter().map(|(id, voter)| {
            let unanswered =
                voter.asked_at.map_or(Duration::ZERO, |at| now.since(at).min(self.length(limit)));
            (*id, Respondent { longest_wait: voter.longest_wait.max(unanswered), ..Respondent::default() })
        });
        Inquiry { voters: voters.collect(), ..Inquiry::default() }
    }
}

/// The local member's state, as the pre-vote needs it for each decision.
#[derive(Clone, Debug)]
pub(crate) struct Viewpoint {
    /// In a role, `trust` is the most that the member may report: [`Trust::GivenUp`] only if it could vote
    /// for another leader.
    pub stance: Stance,
    pub current_epoch: u32,
    pub quorums: Quorums,
    pub now: Instant,
}

impl Viewpoint {
    fn is_serving(&self) -> bool {
        matches!(self.stance, Stance::InRole { epoch: Some(_), .. })
    }
}

#[derive(Debug)]
pub(crate) struct PreVote {
    me: ServerId,
    limit: Duration,
    /// Measures the time since the last sign of life in this role, or since the last role ended.
    timer: SilenceTimer,
    inquiry: Option<Inquiry>,
    /// How the next inquiry starts, if it does so before the given time.
    successor: Option<(Inquiry, Instant)>,
    /// The number of the latest inquiry.
    number: u32,
    /// How many roles were abandoned before they served, since the member last served.
    failed_attempts: u32,
    /// The leader that this member has left, and the time until which it does not return to it.
    abandoned: Option<(ServerId, Instant)>,
    /// Until this time, the member lets others lead, because its own last term ended without a quorum.
    yields_until: Instant,
    /// The claim with which the member has made way for another in this election, and until when it keeps to that.
    concession: Option<(ElectionClaim, Instant)>,
}

impl PreVote {
    pub(crate) fn new(me: ServerId, now: Instant) -> PreVote {
        PreVote {
            me,
            limit: Duration::ZERO,
            timer: SilenceTimer::new(now),
            inquiry: None,
            successor: None,
            number: 0,
            failed_attempts: 0,
            abandoned: None,
            yields_until: Instant::default(),
            concession: None,
        }
    }

    /// Called when a role begins or ends. The inquiry continues, but earlier delays say nothing about new links.
    pub(crate) fn restart(&mut self, now: Instant) {
        self.timer = SilenceTimer::new(now);
        self.concession = None;
        self.successor = None;
        for voter in self.inquiry.iter_mut().flat_map(|inquiry| inquiry.voters.values_mut()) {
            voter.asked_at = voter.asked_at.map(|_| now);
            voter.longest_wait = Duration::ZERO;
        }
    }

    /// When [`PreVote::advance`] has to be called next.
    pub(crate) fn due(&self, limit: Duration) -> Instant {
        self.timer.due(limit)
    }

    pub(crate) fn is_inquiring(&self) -> bool {
        self.inquiry.is_some()
    }

    /// Updates the measurement of the silence, and starts or ends the inquiry. `heard` is the latest sign of life
    /// from the role's peers, and `limit` is the tolerated silence, or `None` if the peers are not watched.
    pub(crate) fn advance(&mut self, view: &Viewpoint, heard: Option<Instant>, limit: Option<Duration>) {
        let Some(limit) = limit else {
            self.timer = SilenceTimer::new(view.now);
            self.inquiry = None;
            return;
        };
        self.limit = limit;
        heard.into_iter().for_each(|at| self.timer.heard(at, limit));
        let has_interval_ended = view.now >= self.timer.due(limit);
        self.timer.check(limit, view.now);
        if view.is_serving() {
            self.failed_attempts = 0;
        }
        let is_troubled = self.timer.strikes() >= INQUIRY_STRIKES;
        match &mut self.inquiry {
            None if is_troubled => {
                self.number = self.number.wrapping_add(1);
                let successor = self.successor.take().filter(|(_, until)| view.now < *until);
                self.inquiry = Some(successor.map(|(inquiry, _)| inquiry).unwrap_or_default());
            }
            Some(inquiry) if view.is_serving() && !is_troubled => {
                self.successor = Some((inquiry.successor(limit, view.now), view.now + limit));
                self.inquiry = None;
            }
            Some(inquiry) if has_interval_ended => {
                inquiry.age = inquiry.age.saturating_add(1);
                inquiry.sent.clear();
            }
            _ => {}
        }
    }

    /// Returns a question for `voter` if it has not been asked in this interval, or if this member's opinion has
    /// changed since then.
    pub(crate) fn poll_question(&mut self, voter: ServerId, view: &Viewpoint) -> Option<Probe> {
        let opinion = self.opinion_for(voter, view);
        let inquiry = self.inquiry.as_mut()?;
        if inquiry.sent.insert(voter, opinion) == Some(opinion) {
            return None;
        }
        inquiry.voters.entry(voter).or_default().asked_at.get_or_insert(view.now);
        Some(Probe { is_question: true, inquiry: self.number, opinion })
    }

    pub(crate) fn answer(&self, from: ServerId, question: &Probe, view: &Viewpoint) -> Probe {
        Probe { is_question: false, inquiry: question.inquiry, opinion: self.opinion_for(from, view) }
    }

    /// Records a voter's probe. Returns whether the voter has just been reached, or has changed its role.
    pub(crate) fn record_probe(&mut self, from: ServerId, probe: &Probe, now: Instant) -> bool {
        let before = self.opinion_of(from, now);
        let observed = self.inquiry.as_ref().map_or(Duration::ZERO, |inquiry| inquiry.length(self.limit));
        let Some(voter) = self.inquiry.as_mut().and_then(|inquiry| inquiry.voters.get_mut(&from)) else {
            return false;
        };
        let is_answer = !probe.is_question && probe.inquiry == self.number;
        // A question updates only a current opinion. After an outage, the voter's questions can arrive before
        // the answers from which the length of the outage is measured.
        if !(is_answer || probe.is_question && before.is_some()) {
            return false;
        }
        if let Some(asked_at) = voter.asked_at.take_if(|_| is_answer) {
            voter.longest_wait = voter.longest_wait.max(now.since(asked_at).min(observed));
        }
        voter.opinion = Some((probe.opinion, now));
        let role = |opinion: Opinion| match opinion.stance {
            Stance::InRole { leader, epoch, .. } => Some((leader, epoch)),
            Stance::Unavailable | Stance::Electing { .. } => None,
        };
        before.map(role) != Some(role(probe.opinion))
    }

    /// Records the vote of a ZooKeeper server or an earlier release, which shows that it has no leader.
    pub(crate) fn record_vote(&mut self, from: ServerId, now: Instant) {
        if let Some(inquiry) = &mut self.inquiry {
            inquiry.voters.entry(from).or_default().voted_at = Some(now);
        }
    }

    fn respondents(&self) -> impl Iterator<Item = (ServerId, &Respondent)> {
        self.inquiry.iter().flat_map(|inquiry| &inquiry.voters).map(|(id, respondent)| (*id, respondent))
    }

    /// Returns the servers that answer no probes, and have sent a vote less than `age` ago.
    fn recent_voters(&self, age: Duration, now: Instant) -> impl Iterator<Item = ServerId> {
        let is_recent = move |at| now.since(at) < age;
        self.respondents().filter(move |(_, voter)| voter.voted_at.is_some_and(is_recent)).map(|(id, _)| id)
    }

    /// Returns when `voter` last reported that it leads or follows `leader`.
    pub(crate) fn last_support(&self, voter: ServerId, leader: ServerId) -> Option<Instant> {
        let (opinion, at) = self.inquiry.as_ref()?.voters.get(&voter)?.opinion?;
        matches!(opinion.stance, Stance::InRole { leader: theirs, .. } if theirs == leader).then_some(at)
    }

    /// Whether the role's peers have been silent for the whole limit.
    pub(crate) fn is_silent(&self) -> bool {
        self.timer.strikes() >= self.tolerated_strikes()
    }

    /// Whether the voters that this member reaches leave room for a quorum that still serves clients.
    pub(crate) fn may_others_serve(&self, view: &Viewpoint) -> bool {
        let mut voters = view.quorums.voters();
        voters.remove(&self.me);
        voters.retain(|voter| self.opinion_of(*voter, view.now).as_ref().is_none_or(serves));
        view.quorums.contains_quorum(&voters)
    }

    fn tolerated_strikes(&self) -> u32 {
        STRIKES << if mutant::on("joins-never-get-longer") { 0 } else { self.failed_attempts }
    }

    /// Whether the silence has lasted for the limit, extended by the patience that the answers of `voter` call
    /// for.
    fn has_waited_for(&self, voter: ServerId) -> bool {
        let respondent = self.inquiry.as_ref().and_then(|inquiry| inquiry.voters.get(&voter));
        let wait = respondent.map_or(Duration::ZERO, |voter| voter.longest_wait);
        let patience = (wait * PATIENCE_FACTOR).min(wait + self.limit * MAX_PATIENCE_LIMITS);
        let Some(extra_strikes) = self.timer.strikes().checked_sub(self.tolerated_strikes()) else {
            return false;
        };
        Rule::RetransmissionAwaited.mark_if(patience >= self.limit);
        // The patience is rounded down to whole intervals, so that a fast network adds nothing.
        self.limit / STRIKES * extra_strikes.saturating_add(1) > patience || mutant::on("backoff-unawaited")
    }

    /// Returns the opinion of `voter`, unless it is older than the limit.
    fn opinion_of(&self, voter: ServerId, now: Instant) -> Option<Opinion> {
        let (opinion, at) = self.inquiry.as_ref()?.voters.get(&voter)?.opinion?;
        (now.since(at) < self.limit).then_some(opinion)
    }

    fn opinions(&self, view: &Viewpoint) -> impl Iterator<Item = (ServerId, Opinion)> {
        let voters = view.quorums.voters().into_iter();
        voters.filter_map(|voter| Some((voter, self.opinion_of(voter, view.now)?)))
    }

    fn opinion_for(&self, receiver: ServerId, view: &Viewpoint) -> Opinion {
        let mut stance = view.stance;
        if let Stance::InRole { trust, .. } = &mut stance {
            let agrees = self.opinion_of(receiver, view.now).is_some() && self.has_waited_for(receiver);
            let felt = match (agrees, self.is_silent()) {
                (true, _) => Trust::GivenUp,
                (false, true) => Trust::Waiting,
                (false, false) => Trust::InContact,
            };
            *trust = felt.min(*trust);
        }
        Opinion { stance, can_elect: self.can_elect(view) }
    }

    /// Returns the other voters that would take part in an election.
    fn willing_voters(&self, view: &Viewpoint) -> BTreeSet<ServerId> {
        let has_role = matches!(view.stance, Stance::InRole { .. });
        // An observer does not know that a pending reconfiguration gives it a vote, but it takes part in the election.
        let is_promoted = |voter, opinion: &Opinion| {
            view.quorums.is_joining(voter) && !serves(opinion) && !mutant::on("promoted-observer-unwilling")
        };
        let native = self
            .opinions(view)
            .filter(|(voter, opinion)| is_willing(opinion.stance) || is_promoted(*voter, opinion));
        let native = native.map(|(voter, _)| voter).filter(|voter| !has_role || self.has_waited_for(*voter));
        native.chain(self.recent_voters(self.limit, view.now)).collect()
    }

    fn can_elect(&self, view: &Viewpoint) -> bool {
        let has_role = matches!(view.stance, Stance::InRole { .. });
        if !is_willing(view.stance) || (has_role && !self.is_silent()) {
            return false;
        }
        let mut voters = self.willing_voters(view);
        voters.insert(self.me);
        view.quorums.contains_quorum(&voters)
    }
}

fn is_willing(stance: Stance) -> bool {
    matches!(stance, Stance::Electing { .. } | Stance::InRole { trust: Trust::GivenUp, .. })
}

fn serves(opinion: &Opinion) -> bool {
    matches!(opinion.stance, Stance::InRole { epoch: Some(_), trust: Trust::InContact, .. })
}

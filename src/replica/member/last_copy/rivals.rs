//! Keeps members whose histories conflict from electing each other.
//!
//! Two members are *rivals* if they have different transactions under the same zxid, or if the one that would
//! win an election lacks a transaction that the other knows to be committed. Neither can happen in ZAB, so one
//! of them has a history that is not the ensemble's. A member that has just been restored is also the
//! rival of those that were not. Rivals cannot tell which of them is right, and they do not have to:
//!
//! 1. A member ignores the votes of its rivals, and all votes for them. The history that a quorum shares is
//!    therefore the only one that can get a leader.
//! 2. A member abstains if it has a rival and cannot reach a quorum without it. Its vote could not succeed,
//!    but might attract a member that is needed on the other side, such as one that lags too far to notice
//!    the conflict.
//! 3. A member that has refused an established leader abstains until the conflict is resolved, even after a
//!    restart. Only an established leader counts, so a stray candidate cannot disable the intact members.
//! 4. ZooKeeper members vote for any higher zxid. A member that has run standalone therefore
//!    gives them `initLimit` ticks to elect a leader without it.
//! 5. So does a member that starts with files which the other voters cannot compare with theirs. This is
//!    always safe, because any quorum can elect a leader, and it is limited because nothing is proven.

use crate::lineage::{Conflict, ConflictKind, HistorySummary};
use crate::peer::{Notification, PeerState};
use crate::types::{Instant, Rule, ServerId, Zxid, mutant};
use crate::zab::{ElectionClaim, Quorums, Vote};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

/// Whether the histories of the other voters allow this member to vote.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Eligibility {
    #[default]
    Eligible,
    /// Rule 2.
    Outnumbered,
    /// Rule 3.
    Refusing,
    /// Rules 4 and 5.
    Unconfirmed,
}

/// A period in which the other voters may elect a leader without this member.
#[derive(Clone, Copy, Debug, Default)]
enum HeadStart {
    /// The period begins only when another voter is there to use it.
    Pending(Duration),
    Until(Instant),
    #[default]
    Over,
}

impl HeadStart {
    /// Begins the period if it `is_needed`, or ends it. Returns false once it is over.
    fn advance(&mut self, is_needed: bool, now: Instant) -> bool {
        match *self {
            HeadStart::Pending(length) if is_needed => *self = HeadStart::Until(now + length),
            HeadStart::Until(end) if now >= end => *self = HeadStart::Over,
            _ => {}
        }
        !matches!(self, HeadStart::Over)
    }

    fn end(self) -> Option<Instant> {
        match self {
            HeadStart::Until(end) => Some(end),
            HeadStart::Pending(_) | HeadStart::Over => None,
        }
    }
}

/// The latest notification of another voter.
#[derive(Debug)]
struct VoterReport {
    state: PeerState,
    claim: ElectionClaim,
    /// `None` if the voter runs ZooKeeper or an earlier release.
    history: Option<Arc<HistorySummary>>,
    /// Whether the voter itself has no data, whichever candidate it supports.
    is_empty: bool,
    is_connected: bool,
    is_rival: bool,
}

impl VoterReport {
    fn has_diverged(&self) -> bool {
        self.history.as_ref().is_some_and(|history| history.has_diverged)
    }

    /// Returns the vote with which this voter stands for election or leads. Its current vote would not do:
    /// that changes during a round, and a claim that followed it would keep starting new rounds.
    fn candidacy(&self, voter: ServerId) -> Option<Vote> {
        let (epoch, zxid) = self.history.as_ref()?.rank();
        let vote = match (self.state, self.claim) {
            (PeerState::Looking, ElectionClaim::For(vote)) => {
                Vote { leader: voter, zxid, peer_epoch: epoch.into(), ..vote }
            }
            _ => self.vote_for(voter)?,
        };
        Some(Vote { election_epoch: 0, ..vote })
    }

    fn vote_for(&self, candidate: ServerId) -> Option<Vote> {
        match self.claim {
            ElectionClaim::For(vote) if vote.leader == candidate => Some(vote),
            _ => None,
        }
    }
}

/// What this member knows about the histories of the other voters.
#[derive(Debug, Default)]
pub(crate) struct VoterHistories {
    reports: BTreeMap<ServerId, VoterReport>,
    /// The conflict that is recorded on disk.
    conflict: Option<Conflict>,
    /// The wait of rule 4.
    doubt: HeadStart,
    /// The wait of rule 5.
    probation: HeadStart,
    eligibility: Eligibility,
}

impl VoterHistories {
    pub(crate) fn new(probation: Duration) -> VoterHistories {
        VoterHistories { probation: HeadStart::Pending(probation), ..VoterHistories::default() }
    }

    /// Records a voter's notification. Returns whether it is the first since the voter connected.
    pub(crate) fn record_notification(&mut self, from: ServerId, note: &Notification, me: ServerId) -> bool {
        let claim = ElectionClaim::of(note);
        let is_empty = match (claim, &note.history) {
            (ElectionClaim::For(_), Some(history)) => history.epoch == 0 && history.committed == Zxid::ZERO,
            (ElectionClaim::For(vote), None) => {
                vote.leader == me && self.reports.get(&from).is_some_and(|previous| previous.is_empty)
            }
            _ => claim == ElectionClaim::Empty,
        };
        let report = VoterReport {
            state: note.state,
            claim,
            is_empty,
            history: note.history.clone(),
            is_connected: true,
            is_rival: false,
        };
        self.reports.insert(from, report).is_none_or(|previous| !previous.is_connected)
    }

    pub(crate) fn peer_lost(&mut self, peer: ServerId) {
        if let Some(report) = self.reports.get_mut(&peer) {
            report.is_connected = false;
        }
    }

    /// Makes rule 4 apply.
    pub(crate) fn set_doubt(&mut self, length: Duration) {
        self.doubt = HeadStart::Pending(length);
    }

    /// Ends the waits of rules 4 and 5, because the member has adopted a leader's history.
    pub(crate) fn history_adopted(&mut self) {
        self.doubt = HeadStart::Over;
        self.probation = HeadStart::Over;
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.doubt.end().into_iter().chain(self.probation.end()).min()
    }

    /// Determines again which voters are rivals, and whether this member may vote.
    pub(crate) fn review(
        &mut self,
        me: ServerId,
        own: &HistorySummary,
        quorums: &Quorums,
        conflicts_with: impl Fn(&HistorySummary) -> bool,
        now: Instant,
    ) {
        self.reports.retain(|voter, _| quorums.is_voter(*voter));
        for report in self.reports.values_mut() {
            report.is_rival = report.history.as_deref().is_some_and(&conflicts_with);
        }
        let has_rival = self.reports.values().any(|report| report.is_connected && report.is_rival);
        let is_outnumbered = has_rival && !quorums.contains_quorum(&self.allies(me, |_| true));
        let verified = self.allies(me, |report| report.history.is_some() || report.is_empty);
        let is_in_doubt =
            self.doubt.advance(!self.reports.is_empty(), now) && !quorums.contains_quorum(&verified);
        let mut histories = self.reports.values().filter_map(|report| report.history.as_deref());
        let is_unidentified = histories.any(|theirs| own.is_unidentified_to(theirs));
        let is_on_probation = self.probation.advance(is_unidentified, now) && is_unidentified;
        self.eligibility = if self.refusal().is_some() && !self.is_refusal_resolved(me, own, quorums) {
            Eligibility::Refusing
        } else if is_outnumbered && !mutant::on("outnumbered-member-votes") {
            Rule::OutnumberedMemberAbstains.mark();
            Eligibility::Outnumbered
        } else if is_in_doubt || is_on_probation {
            Rule::UnconfirmedMemberAbstains.mark();
            Eligibility::Unconfirmed
        } else {
            Eligibility::Eligible
        };
    }

    /// Returns this member and the connected voters that are not rivals and satisfy `condition`.
    fn allies(&self, me: ServerId, condition: impl Fn(&VoterReport) -> bool) -> BTreeSet<ServerId> {
        let is_ally = |report: &VoterReport| report.is_connected && !report.is_rival && condition(report);
        self.reports
            .iter()
            .filter(|(_, report)| is_ally(report))
            .map(|(voter, _)| *voter)
            .chain([me])
            .collect()
    }

    /// Returns whether the refused history has been given up: either a quorum now has this member's data, or
    /// every voter that lacks it is empty.
    fn is_refusal_resolved(&self, me: ServerId, own: &HistorySummary, quorums: &Quorums) -> bool {
        let has_own_data = |report: &VoterReport| {
            report.history.as_ref().is_some_and(|theirs| theirs.has_commits_of(own) == Some(true))
        };
        quorums.contains_quorum(&self.allies(me, has_own_data))
            || self
                .allies(me, |report| report.is_empty || has_own_data(report))
                .is_superset(&quorums.voters())
            || mutant::on("refusing-member-votes")
    }

    /// Returns the result of the latest [`VoterHistories::review`].
    pub(crate) fn eligibility(&self) -> Eligibility {
        self.eligibility
    }

    pub(crate) fn is_rival(&self, voter: ServerId) -> bool {
        self.reports.get(&voter).is_some_and(|report| report.is_rival)
    }

    pub(crate) fn has_report(&self, voter: ServerId) -> bool {
        self.reports.contains_key(&voter)
    }

    pub(crate) fn is_connected(&self, voter: ServerId) -> bool {
        self.reports.get(&voter).is_some_and(|report| report.is_connected)
    }

    /// Returns whether `voter` sends a summary of its history.
    pub(crate) fn is_native(&self, voter: ServerId) -> bool {
        self.reports.get(&voter).is_some_and(|report| report.history.is_some())
    }

    /// Returns the connected voters that run ZooKeeper or an earlier release.
    pub(crate) fn connected_non_native(&self) -> BTreeSet<ServerId> {
        let others =
            self.reports.iter().filter(|(_, report)| report.is_connected && report.history.is_none());
        others.map(|(voter, _)| *voter).collect()
    }

    /// Returns whether a quorum of the other voters has finished an election with this leader.
    pub(crate) fn is_elected(&self, leader: ServerId, quorums: &Quorums) -> bool {
        let supports = |report: &VoterReport| {
            report.is_connected && report.state != PeerState::Looking && report.vote_for(leader).is_some()
        };
        let supporters = self.reports.iter().filter(|(_, report)| supports(report));
        quorums.contains_quorum(&supporters.map(|(voter, _)| *voter).collect())
    }

    /// Returns the claim of a member whose log is complete, but whose tree is wrong.
    ///
    /// Such a member must not lead, because it would spread its tree. It may support a healthy voter whose
    /// log is at least as recent as its own. If the healthy voters are too few to ever form a quorum and none
    /// of them qualifies, it stands for election after all, as a ZooKeeper server would.
    pub(crate) fn claim_with_wrong_tree(
        &self,
        me: ServerId,
        own: &HistorySummary,
        quorums: &Quorums,
    ) -> ElectionClaim {
        let rank = |vote: &Vote| (vote.peer_epoch, vote.zxid);
        let healthy = self.allies(me, |report| !report.has_diverged());
        let votes = healthy.iter().filter_map(|voter| self.reports.get(voter)?.candidacy(*voter));
        let best = votes.max_by_key(rank).filter(|vote| rank(vote) >= (own.epoch.into(), own.lineage.last()));
        let diverged = self.allies(me, VoterReport::has_diverged);
        match best {
            Some(vote) => ElectionClaim::For(vote),
            None if quorums.contains_quorum(&(&quorums.voters() - &diverged)) => ElectionClaim::Withheld,
            None => ElectionClaim::Own,
        }
    }

    /// Returns the ensemble id that a leader without one should use.
    ///
    /// A new id is drawn only if every voter has reported that it has none. A voter that is down, or that ran
    /// Oxkeeper before the others did, could otherwise keep a different id and look foreign when it returns.
    pub(crate) fn ensemble_id(&self, me: ServerId, quorums: &Quorums, random: u64) -> Option<NonZeroU64> {
        let mut allies = self.reports.values().filter(|report| !report.is_rival);
        let have_all_reported =
            quorums.voters().into_iter().all(|voter| voter == me || self.is_native(voter));
        let known = allies.find_map(|report| report.history.as_ref()?.lineage.ensemble_id());
        known.or(NonZeroU64::new(random).filter(|_| have_all_reported))
    }

    pub(crate) fn conflict(&self) -> Option<&Conflict> {
        self.conflict.as_ref()
    }

    pub(crate) fn refusal(&self) -> Option<&Conflict> {
        self.conflict().filter(|conflict| conflict.kind == ConflictKind::RefusedLeader)
    }

    pub(crate) fn set_conflict(&mut self, conflict: Option<Conflict>) {
        self.conflict = conflict;
    }
}

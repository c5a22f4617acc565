//! Records what the other voters have reported about their histories, and how each relates to the local one.
//!
//! Where histories cannot be compared, a member gives the others a *head start* of up to `initLimit` ticks to elect
//! a leader without it. This is always safe, because any quorum can elect a leader, and it is limited because
//! nothing is proven. It applies in two cases:
//!
//! * The member has run standalone, and ZooKeeper members would vote for its higher zxid.
//! * Its files come from ZooKeeper, and begin too late to show that they continue those of the other voters.

use crate::lineage::{Comparison, Conflict, ConflictKind, HistorySummary, LineageTracker, Relation};
use crate::member::timing::ARRIVAL_WAIT;
use crate::peer_proto::{Notification, PeerState};
use crate::types::{Instant, ServerId, Zxid, mutant};
use crate::zab::{ElectionClaim, Quorums, Vote};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

/// A period in which this member lets other voters go first. It is granted once per process.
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
pub(super) struct VoterReport {
    state: PeerState,
    pub claim: ElectionClaim,
    /// `None` if the voter runs ZooKeeper.
    pub history: Option<Arc<HistorySummary>>,
    /// Whether the voter itself has no data, whichever candidate it supports.
    pub is_empty: bool,
    /// Whether an Oxkeeper voter votes for a new ensemble. This is no answer: a connection begins with the peer's
    /// last notification, which can date from the first election.
    pub is_founder: bool,
    pub relation: Relation,
    has_other_changes: bool,
    is_connected: bool,
}

impl VoterReport {
    pub(super) fn has_diverged(&self) -> bool {
        self.history.as_ref().is_some_and(|history| history.has_diverged)
    }

    fn is_rival(&self) -> bool {
        self.relation == Relation::Conflicts
    }

    /// Returns whether the voter votes with data that it trusts.
    pub(super) fn is_intact(&self) -> bool {
        matches!(self.claim, ElectionClaim::For(_))
            && !self.is_empty
            && self.history.as_ref().is_none_or(|history| history.doubt.is_none())
    }

    /// Returns whether the voter has files of which it cannot say how far they reach.
    pub(super) fn is_unreadable(&self) -> bool {
        let is_blank =
            |history: &Arc<HistorySummary>| history.doubt.is_none() && history.rank() == (0, Zxid::ZERO);
        self.claim == ElectionClaim::Withheld && self.history.as_ref().is_none_or(is_blank)
    }

    /// Returns the vote with which this voter stands for election or leads. Its current vote would not do:
    /// that changes during a round, and a claim that followed it would keep starting new rounds.
    fn candidacy(&self, voter: ServerId) -> Option<Vote> {
        let vote = match (self.state, self.claim, &self.history) {
            (PeerState::Looking, ElectionClaim::For(vote), Some(history)) => {
                let (epoch, zxid) = history.rank();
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
    /// The local history at the latest [`VoterHistories::review`].
    own: HistorySummary,
    after_standalone: HeadStart,
    while_unidentified: HeadStart,
    /// The part of `while_unidentified` that applies even though the connected voters are too few to use it.
    for_absent_voters: HeadStart,
    /// The time in which a branch with changes can take over from a quorum that has none.
    for_other_branch: HeadStart,
    gives_head_start: bool,
    has_had_leader: bool,
}

impl VoterHistories {
    pub(crate) fn new(head_start: Duration) -> VoterHistories {
        VoterHistories {
            while_unidentified: HeadStart::Pending(head_start),
            for_absent_voters: HeadStart::Pending(ARRIVAL_WAIT),
            for_other_branch: HeadStart::Pending(ARRIVAL_WAIT),
            ..VoterHistories::default()
        }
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
            is_founder: !note.abstains()
                && claim == ElectionClaim::Empty
                && note.history.as_ref().is_some_and(|history| history.doubt.is_none()),
            relation: Relation::Compatible,
            has_other_changes: true,
        };
        self.reports.insert(from, report).is_none_or(|previous| !previous.is_connected)
    }

    pub(crate) fn peer_lost(&mut self, peer: ServerId) {
        if let Some(report) = self.reports.get_mut(&peer) {
            report.is_connected = false;
        }
    }

    pub(crate) fn record_standalone_run(&mut self, head_start: Duration) {
        self.after_standalone = HeadStart::Pending(head_start);
    }

    pub(crate) fn history_adopted(&mut self) {
        self.after_standalone = HeadStart::Over;
        self.while_unidentified = HeadStart::Over;
        self.has_had_leader = true;
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let periods =
            [self.after_standalone, self.while_unidentified, self.for_absent_voters, self.for_other_branch];
        periods.into_iter().filter_map(HeadStart::end).min()
    }

    /// Compares the local history with that of each voter. `must_keep_commits` is asked about the voter's epoch.
    pub(crate) fn review(
        &mut self,
        me: ServerId,
        log: &LineageTracker,
        own: HistorySummary,
        quorums: &Quorums,
        must_keep_commits: impl Fn(u32) -> bool,
        now: Instant,
    ) {
        self.reports.retain(|voter, _| quorums.is_voter(*voter));
        let mut is_unidentified = false;
        for report in self.reports.values_mut() {
            if let Some(theirs) = &report.history {
                let comparison = Comparison { log, own: &own, theirs };
                report.relation = comparison.relation(must_keep_commits(theirs.epoch));
                report.has_other_changes = comparison.has_other_changes();
                is_unidentified |= comparison.is_unidentified();
            }
        }
        self.own = own;
        self.protect_quorum(me, quorums, now);
        let verified = self.allies(me, |report| report.history.is_some() || report.is_empty);
        let may_mislead = self.after_standalone.advance(!self.reports.is_empty(), now)
            && !quorums.contains_quorum(&verified);
        let can_others_elect = self.for_absent_voters.advance(is_unidentified, now)
            || quorums.contains_quorum(&self.connected(VoterReport::is_intact));
        let is_unproven = self.while_unidentified.advance(is_unidentified, now) && is_unidentified;
        self.gives_head_start = may_mislead || (is_unproven && can_others_elect);
    }

    /// Limits the cases in which a branch without changes gives way in an election.
    ///
    /// A quorum that has served keeps its history: it may be the result of a deliberate rollback, and its clients may
    /// hold locks. The record of the conflict carries that decision across restarts. Nor does a quorum wait for long
    /// for a branch that fails to take over.
    fn protect_quorum(&mut self, me: ServerId, quorums: &Quorums, now: Instant) {
        let shares_history = |report: &VoterReport| {
            // The last notification of a serving voter can date from the time when all were empty.
            let has_data = self.has_had_leader || !report.is_empty;
            report.relation == Relation::Compatible && has_data && !report.is_unreadable()
        };
        let has_quorum = quorums.contains_quorum(&self.allies(me, shares_history));
        let may_take_over = self.for_other_branch.advance(has_quorum && self.gives_way(), now);
        let has_served = has_quorum && self.has_had_leader && !mutant::on("served-majority-gives-way");
        let is_recorded = self.conflict.is_some() && !mutant::on("recorded-conflict-gives-way");
        let stays = has_served || is_recorded || (has_quorum && !may_take_over);
        for report in self.reports.values_mut() {
            report.relation = match report.relation {
                Relation::GivesWay if stays => Relation::Conflicts,
                Relation::Interchangeable if has_served => Relation::Prevails,
                unchanged => unchanged,
            };
        }
    }

    pub(super) fn own(&self) -> &HistorySummary {
        &self.own
    }

    pub(super) fn gives_head_start(&self) -> bool {
        self.gives_head_start
    }

    pub(crate) fn has_branched(&self) -> bool {
        self.reports.values().any(|report| report.relation != Relation::Compatible)
    }

    /// Returns whether the local history gives way to that of a connected voter.
    pub(crate) fn gives_way(&self) -> bool {
        self.reports.values().any(|report| report.is_connected && report.relation == Relation::GivesWay)
    }

    /// Returns the connected voters that satisfy `condition`.
    pub(super) fn connected(&self, condition: impl Fn(&VoterReport) -> bool) -> BTreeSet<ServerId> {
        let matching = self.reports.iter().filter(|(_, report)| report.is_connected && condition(report));
        matching.map(|(voter, _)| *voter).collect()
    }

    /// Returns this member and the connected voters that are not rivals and satisfy `condition`.
    pub(super) fn allies(
        &self,
        me: ServerId,
        condition: impl Fn(&VoterReport) -> bool,
    ) -> BTreeSet<ServerId> {
        let mut allies = self.connected(|report| !report.is_rival() && condition(report));
        allies.insert(me);
        allies
    }

    /// Returns the voters that abstain because of their own files.
    pub(crate) fn awaiting_leader(&self) -> BTreeSet<ServerId> {
        self.connected(|report| {
            let is_in_doubt = report.history.as_ref().is_some_and(|history| history.doubt.is_some());
            let abstains =
                report.state == PeerState::Looking && !matches!(report.claim, ElectionClaim::For(_));
            abstains
                && report.history.is_some()
                && !report.is_founder
                && (is_in_doubt || report.is_empty || report.is_unreadable())
        })
    }

    pub(crate) fn rivals(&self) -> BTreeSet<ServerId> {
        self.connected(VoterReport::is_rival)
    }

    /// Returns the best of the connected voters that stand for election, are not rivals and satisfy `condition`.
    pub(super) fn best_candidate(&self, condition: impl Fn(&VoterReport) -> bool) -> Option<Vote> {
        let voters = self.connected(|report| !report.is_rival() && condition(report));
        let votes = voters.into_iter().filter_map(|voter| self.reports[&voter].candidacy(voter));
        votes.max_by_key(|vote| (vote.peer_epoch, vote.zxid))
    }

    /// Returns the `currentEpoch` of each voter that could follow this member.
    pub(crate) fn epochs(&self) -> impl Iterator<Item = u32> {
        let allies = self.reports.values().filter(|report| report.is_connected && !report.is_rival());
        allies.filter_map(|report| Some(report.history.as_ref()?.epoch))
    }

    pub(crate) fn relation(&self, voter: ServerId) -> Relation {
        self.reports.get(&voter).map_or(Relation::Compatible, |report| report.relation)
    }

    pub(crate) fn is_rival(&self, voter: ServerId) -> bool {
        self.relation(voter) == Relation::Conflicts
    }

    /// Returns whether `voter` could follow this member without giving up a change to a znode.
    pub(crate) fn has_nothing_to_lose(&self, voter: ServerId) -> bool {
        self.reports.get(&voter).is_some_and(|report| !report.is_rival() && !report.has_other_changes)
    }

    /// Returns the connected voters whose trees differ from a digest that ZooKeeper may have computed.
    pub(crate) fn with_trees_in_doubt(&self) -> BTreeSet<ServerId> {
        self.connected(|report| report.history.as_ref().is_some_and(|history| history.is_tree_in_doubt))
    }

    pub(crate) fn has_report(&self, voter: ServerId) -> bool {
        self.reports.contains_key(&voter)
    }

    /// Returns whether `voter` sends a summary of its history.
    pub(crate) fn is_native(&self, voter: ServerId) -> bool {
        self.reports.get(&voter).is_some_and(|report| report.history.is_some())
    }

    /// Returns the connected voters that run ZooKeeper or an earlier release.
    pub(crate) fn connected_non_native(&self) -> BTreeSet<ServerId> {
        self.connected(|report| report.history.is_none())
    }

    /// Returns whether a quorum of the other voters has finished an election with this leader.
    pub(crate) fn is_elected(&self, leader: ServerId, quorums: &Quorums) -> bool {
        let supports =
            |report: &VoterReport| report.state != PeerState::Looking && report.vote_for(leader).is_some();
        quorums.contains_quorum(&self.connected(supports))
    }

    /// Returns the ensemble id that a leader without one should use.
    ///
    /// A new id is drawn only if every voter has reported that it has none. A voter that is down, or that ran
    /// Oxkeeper before the others did, could otherwise keep a different id and look foreign when it returns.
    pub(crate) fn ensemble_id(&self, me: ServerId, quorums: &Quorums, random: u64) -> Option<NonZeroU64> {
        let mut allies = self.reports.values().filter(|report| report.relation == Relation::Compatible);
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

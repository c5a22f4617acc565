//! Decides how a member may vote, or why it may not.
//!
//! 1. **A conflict is decided by the majority.** A member abstains if it cannot reach a quorum without its *rivals*,
//!    the voters whose histories [conflict](Relation::Conflicts) with its own. Its vote could not succeed, but might
//!    attract a member that lags too far to notice the conflict. After it has refused an established leader, it
//!    abstains until that history has been given up.
//! 2. **A member waits only while waiting can help.** If it may have lost acknowledged transactions, it leaves the
//!    election to an intact quorum, and otherwise waits for the voters that may have them. Once all have answered, it
//!    votes for the best history, which cannot lose anything that still exists.
//! 3. **Only znodes are worth a refusal.** A member whose branch has not changed any votes for a branch that has,
//!    even if its own ranks higher. Every change that it has acknowledged is in that branch too, so ZAB's argument
//!    from overlapping quorums still holds for changes. This does not apply to a quorum that has served, or while
//!    a conflict is recorded.

use super::history::HistoryState;
use super::voters::{VoterHistories, VoterReport};
use super::warning::Abstention;
use crate::lineage::{Doubt, Relation};
use crate::types::{Rule, ServerId, Zxid, mutant};
use crate::zab::{ElectionClaim, Quorums, Vote};
use std::collections::BTreeSet;

/// Everything on which the decision depends.
pub(crate) struct Situation<'a> {
    pub me: ServerId,
    pub history: &'a HistoryState,
    pub voters: &'a VoterHistories,
    pub quorums: Quorums,
    /// Whether an empty voter withdraws its vote for a new ensemble as soon as it sees any data.
    pub empty_voters_wait: bool,
}

impl Situation<'_> {
    /// Returns the vote with which the member may enter a round.
    pub(crate) fn decide(&self) -> Result<ElectionClaim, Abstention> {
        self.check_conflicts()?;
        let claim = match self.history {
            HistoryState::Trusted => ElectionClaim::Own,
            HistoryState::Suspect { doubt: Some(_), .. } => self.claim_in_doubt()?,
            HistoryState::Diverged => return self.claim_with_wrong_tree(),
            HistoryState::Damaged => return Err(Abstention::Unreadable),
            HistoryState::Missing | HistoryState::Suspect { .. } => return Err(Abstention::AwaitsLeader),
            HistoryState::Empty(_) | HistoryState::Unadopted(_) if self.history.abstains() => {
                return self.check_waiting_is_futile().and(Err(Abstention::AwaitsLeader));
            }
            HistoryState::Empty(_) | HistoryState::Unadopted(_) => return Ok(self.history.claim()),
        };
        Ok(self.vote_for_other_branch()?.map_or(claim, ElectionClaim::For))
    }

    /// Rule 1. A member that fails this check may have a history that is not the ensemble's.
    pub(crate) fn check_conflicts(&self) -> Result<(), Abstention> {
        if let Some(refusal) = self.voters.refusal().filter(|_| !self.is_refusal_resolved()) {
            return Err(Abstention::Conflict([refusal.server].into()));
        }
        let rivals = self.voters.rivals();
        let is_unrestored = |report: &VoterReport| {
            report.history.as_ref().is_some_and(|theirs| self.voters.own().is_restored_without(theirs))
        };
        // A restore raises the epoch, so a restored minority would win against newer data.
        let is_restored_minority = !self.voters.connected(is_unrestored).is_empty()
            && !self.quorums.contains_quorum(&self.allies(|report| !is_unrestored(report)));
        if !rivals.is_empty()
            && (is_restored_minority || !self.quorums.contains_quorum(&self.allies(|_| true)))
            && !mutant::on("outnumbered-member-votes")
        {
            Rule::OutnumberedMemberAbstains.mark();
            return Err(Abstention::Conflict(rivals));
        }
        if is_restored_minority {
            self.check_all_have_answered()?;
        }
        if self.voters.gives_head_start() {
            Rule::UnconfirmedMemberAbstains.mark();
            return Err(Abstention::Unconfirmed);
        }
        Ok(())
    }

    /// Returns whether a quorum now has this member's data, or no voter has any other data.
    fn is_refusal_resolved(&self) -> bool {
        let has_own_data = |report: &VoterReport| {
            // The zxids alone do not show this, because a standalone run reuses those of the ensemble.
            let lacks_changes = report.relation == Relation::Prevails && !mutant::on("zxids-resolve-refusal");
            !lacks_changes
                && report
                    .history
                    .as_ref()
                    .is_some_and(|theirs| theirs.has_commits_of(self.voters.own()) == Some(true))
        };
        let would_follow = |report: &VoterReport| report.is_empty || has_own_data(report);
        self.quorums.contains_quorum(&self.allies(has_own_data))
            || self.allies(would_follow).is_superset(&self.quorums.voters())
            || mutant::on("refusing-member-votes")
    }

    /// Rule 2, for a member whose files are readable.
    fn claim_in_doubt(&self) -> Result<ElectionClaim, Abstention> {
        self.check_waiting_is_futile()?;
        let own = self.own_vote();
        let better = self.voters.best_candidate(|report| report.relation != Relation::Prevails);
        let best = better.filter(|vote| rank(vote) > rank(&own)).unwrap_or(own);
        // A voter with a longer history may be in doubt too, and stands once it has come to the same conclusion.
        let may_be_better = |report: &VoterReport| {
            report.relation == Relation::Compatible
                && report.claim == ElectionClaim::Withheld
                && report.history.as_ref().is_some_and(|theirs| theirs.lineage.last() > best.zxid)
        };
        if !self.voters.connected(may_be_better).is_empty() || mutant::on("doubt-never-ends") {
            return Err(Abstention::AwaitsLeader);
        }
        let has_usual_rank = self.voters.own().doubt != Some(Doubt::Shortened);
        Ok(if best == own && has_usual_rank { ElectionClaim::Own } else { ElectionClaim::For(best) })
    }

    fn check_waiting_is_futile(&self) -> Result<(), Abstention> {
        let intact =
            self.voters.connected(|report| report.is_intact() && report.relation != Relation::Prevails);
        if self.quorums.contains_quorum(&intact) || !self.quorums.active().is_voter(self.me) {
            return Err(Abstention::AwaitsLeader);
        }
        self.check_all_have_answered()
    }

    fn check_all_have_answered(&self) -> Result<(), Abstention> {
        if self.voters.own().lineage.is_wait_waived() || mutant::on("absent-voter-unawaited") {
            return Ok(());
        }
        let expects_withdrawal = self.empty_voters_wait && self.voters.own().lineage.last() > Zxid::ZERO;
        let mut absent = &self.quorums.voters()
            - &self.voters.connected(|report| !(report.is_founder && expects_withdrawal));
        absent.remove(&self.me);
        if !absent.is_empty() {
            return Err(Abstention::AwaitsVoters(absent));
        }
        let unreadable = self.voters.connected(VoterReport::is_unreadable);
        if unreadable.is_empty() { Ok(()) } else { Err(Abstention::AwaitsRepair(unreadable)) }
    }

    /// Rule 3.
    fn vote_for_other_branch(&self) -> Result<Option<Vote>, Abstention> {
        if !self.voters.gives_way() {
            return Ok(None);
        }
        // Files without any znode may have replaced a lost disk, just like empty ones.
        if self.voters.own().lineage.last_change() == Zxid::ZERO {
            self.check_all_have_answered()?;
        }
        let best = self.voters.best_candidate(|report| report.relation == Relation::GivesWay);
        best.map(Some).ok_or(Abstention::AwaitsLeader)
    }

    /// Returns the claim of a member whose log is complete, but whose tree is wrong.
    ///
    /// Such a member must not lead, because it would spread its tree. It may support a healthy voter whose
    /// log is at least as recent as its own. If the healthy voters are too few to ever form a quorum and none
    /// of them qualifies, it stands for election after all, as a ZooKeeper server would.
    fn claim_with_wrong_tree(&self) -> Result<ElectionClaim, Abstention> {
        let best = self.voters.best_candidate(|report| report.history.is_some() && !report.has_diverged());
        let healthy = &self.quorums.voters() - &self.allies(VoterReport::has_diverged);
        match best.filter(|vote| rank(vote) >= rank(&self.own_vote())) {
            Some(vote) => Ok(ElectionClaim::For(vote)),
            None if self.quorums.contains_quorum(&healthy) => Err(Abstention::AwaitsLeader),
            None => Ok(ElectionClaim::Own),
        }
    }

    fn own_vote(&self) -> Vote {
        let (epoch, zxid) = self.voters.own().rank();
        Vote { leader: self.me, zxid, peer_epoch: epoch.into(), election_epoch: 0 }
    }

    fn allies(&self, condition: impl Fn(&VoterReport) -> bool) -> BTreeSet<ServerId> {
        self.voters.allies(self.me, condition)
    }
}

fn rank(vote: &Vote) -> (i64, Zxid) {
    (vote.peer_epoch, vote.zxid)
}

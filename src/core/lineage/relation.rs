//! Determines which of two histories has to give way.
//!
//! Two histories have *branched* if they have different transactions under one zxid, or if the one that would win an
//! election lacks a transaction that the other knows to be committed. Neither can happen in ZAB, so an operator has
//! replaced files or run a member alone. Only znodes are worth protecting then: a branch that has merely opened and
//! closed sessions gives way.

use super::{HistorySummary, LineageTracker};
use crate::types::{Zxid, mutant};

/// How the local history relates to another member's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Relation {
    /// The histories have not branched, so ZAB's own rules apply.
    Compatible,
    /// Neither branch has changed a znode.
    Interchangeable,
    /// Only the local branch has changed znodes.
    Prevails,
    /// Only the other branch has changed znodes.
    GivesWay,
    /// Both have changed znodes, or an operator has chosen the one that has not.
    Conflicts,
}

/// The local history, and the one that another member has reported.
pub(crate) struct Comparison<'a> {
    pub log: &'a LineageTracker,
    pub own: &'a HistorySummary,
    pub theirs: &'a HistorySummary,
}

impl Comparison<'_> {
    /// `must_keep_commits` is false across a site promotion, which discards commits on purpose.
    pub(crate) fn relation(&self, must_keep_commits: bool) -> Relation {
        let Comparison { log, own, theirs } = *self;
        let endangers = |a: &HistorySummary, b| a.would_erase(b) || a.is_restored_without(b);
        let loses_commits =
            (endangers(theirs, own) || endangers(own, theirs)) && !mutant::on("commits-uncompared");
        let has_branched = log.contradicts(theirs) || (loses_commits && must_keep_commits);
        if !has_branched {
            return Relation::Compatible;
        }
        match (self.has_own_changes(), self.has_other_changes()) {
            _ if !must_keep_commits => Relation::Conflicts,
            (false, false) => Relation::Interchangeable,
            (true, false) if !self.has_proof_of_other_changes() => Relation::Conflicts,
            (true, false) if !theirs.lineage.is_chosen_after(own.epoch) => Relation::Prevails,
            (false, true) if !own.lineage.is_chosen_after(theirs.epoch) => Relation::GivesWay,
            _ => Relation::Conflicts,
        }
    }

    /// Returns whether the local history may have changes to znodes that the other one lacks.
    pub(crate) fn has_own_changes(&self) -> bool {
        self.own.lineage.last_change() > self.shared_up_to()
    }

    /// Returns whether the other history may have changes to znodes that the local one lacks.
    pub(crate) fn has_other_changes(&self) -> bool {
        self.theirs.lineage.last_change() > self.shared_up_to()
    }

    /// Returns whether more than its zxid shows that the other history's last change is in the local one.
    ///
    /// A standalone ZooKeeper server continues the last span, and reuses the zxids of the changes that the ensemble
    /// makes meanwhile. By the spans, that ensemble has merely lost the end of the epoch. Only the member with the
    /// longer span can tell the difference, so it needs proof before it accepts the votes of the others.
    fn has_proof_of_other_changes(&self) -> bool {
        let Comparison { log, own, theirs } = *self;
        log.has_last_of(theirs) == Some(true)
            || log.has_change_of(theirs) == Some(true)
            || theirs.lineage.last_change() <= own.lineage.proven_up_to(&theirs.lineage)
            // The other member is the one that has strayed.
            || theirs.lineage.has_standalone_tail()
            || mutant::on("zxids-prove-changes")
    }

    /// Returns whether nothing shows that the local history continues the other one: its lineage begins too late,
    /// and only the other one has an ensemble id that can be trusted. Files from ZooKeeper can look like this.
    pub(crate) fn is_unidentified(&self) -> bool {
        (self.own.lineage.ensemble_id.is_none() || self.log.has_unknown_writer())
            && self.theirs.lineage.ensemble_id.is_some()
            && self.own.has_commits_of(self.theirs).is_none()
            && !mutant::on("unidentified-history-stands")
    }

    /// Returns the highest zxid up to which the histories are known to be equal.
    pub(crate) fn shared_up_to(&self) -> Zxid {
        let own = &self.own.lineage;
        let theirs = &self.theirs.lineage;
        let by_spans = own.shared_up_to(theirs);
        // The spans do not show where in this epoch the histories part.
        let before_epoch_of = |zxid: Zxid| by_spans.min(Zxid::new(zxid.epoch(), 0));
        match (self.log.has_last_of(self.theirs), self.log.has_change_of(self.theirs)) {
            (Some(true), _) => theirs.last(),
            (_, Some(false)) if theirs.last_change() <= by_spans => before_epoch_of(theirs.last_change()),
            (Some(false), _) if !own.differs_from(theirs) => before_epoch_of(theirs.last()),
            _ => by_spans,
        }
    }
}

//! Determines what a member risks by giving up its files for a leader's history.
//!
//! [`Comparison::relation`] rests on a member's record of commits. Files from ZooKeeper, a copy or a restore have no
//! such record, and damaged files can be read only in part. The rules here need less, and do less: they never make a
//! member refuse a leader, but only keep its files. A snapshot proves no commit, because ZooKeeper also writes one of
//! a log that ends in uncommitted transactions.

use super::{Comparison, Conflict, Lineage, LineageTracker, Overlap};
use crate::types::{Zxid, mutant};

/// How much of a member's history its lineage describes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Readability {
    Whole,
    /// Some transactions cannot be read, and any of them may have changed a znode.
    Partial,
}

/// What a member can still read of its damaged files.
#[derive(Clone, Debug)]
pub(crate) struct ReadableHistory {
    pub log: LineageTracker,
    /// The highest zxid that is recorded as committed.
    pub committed: Zxid,
    pub readability: Readability,
}

impl Lineage {
    /// Returns whether the history is known to consist of nothing but sessions and failed requests.
    pub(crate) fn has_never_changed(&self) -> bool {
        // The start of an epoch proves nothing. Releases up to 0.6.0 take that zxid from `/zookeeper/config`, where it
        // hides any earlier change.
        self.last_change == Zxid::ZERO
    }

    /// Returns whether `other` lacks a transaction of this history from before `epoch`.
    fn has_more_than(&self, other: &Lineage, epoch: u32) -> bool {
        let mut ends = self.spans.iter().map(|span| span.last).chain([self.base]);
        ends.any(|end| end.epoch() < epoch && end.counter() != 0 && other.contains(end) == Some(false))
    }
}

/// In these methods, the other history is that of a leader, or of a relay that does not lag.
impl Comparison<'_> {
    /// Returns whether there is evidence that the other history lacks local data which is more than an uncommitted
    /// tail.
    pub(crate) fn shows_missing_data(&self, readability: Readability) -> bool {
        let Comparison { log, own, theirs } = *self;
        let is_partial = readability == Readability::Partial;
        let is_contradicted = log.contradicts(theirs);
        let lacks_commit = (is_contradicted || theirs.has_commits_of(own) == Some(false))
            && (is_partial || self.has_own_changes());
        let lacks_change =
            log.committed_change().is_some_and(|zxid| theirs.lineage.contains(zxid) == Some(false));
        let may_have_changed = is_partial && theirs.lineage.contains(own.lineage.last()) == Some(false);
        let has_data = log.seen_change().is_some() || may_have_changed;
        // Sessions alone can take an empty ensemble past the zxid of the last local change.
        let lacks_all_changes = theirs.lineage.has_never_changed()
            && log.seen_change().is_some_and(|zxid| theirs.lineage.contains(zxid) == Some(true));
        (lacks_commit || lacks_change || lacks_all_changes || (has_data && self.is_other_ensemble()))
            && !mutant::on("missing-data-unnoticed")
    }

    /// Returns whether there is evidence that the two histories have different origins.
    fn is_other_ensemble(&self) -> bool {
        let Comparison { log, own, theirs } = *self;
        let own = &own.lineage;
        let theirs = &theirs.lineage;
        if own.ensemble_id.is_some() && own.ensemble_id == theirs.ensemble_id {
            return false;
        }
        // Two prospective leaders can each assign an id, but their histories then have something in common.
        let is_unrelated = self.shared_up_to() == Zxid::ZERO && theirs.contains(own.last()) != Some(true);
        // The lineage of files from ZooKeeper begins at their snapshot. It also shares nothing with the leader's if that
        // snapshot has an uncommitted tail, or if the leader's lineage begins later. Only an ensemble's first change can
        // be both a foundation and uncommitted. Of damaged files, nothing but their last zxid may be known.
        let lacks = |zxid| theirs.contains(zxid) == Some(false);
        let lacks_foundation =
            log.foundations().any(lacks) || (log.seen_change().is_none() && lacks(own.last()));
        (is_unrelated && (lacks_foundation || theirs.has_never_changed() || own.has_other_id_than(theirs)))
            || log.predates(theirs)
    }

    /// Returns whether only a snapshot may replace the local history.
    ///
    /// A truncation below the local snapshot would destroy files of which nothing proves that they are uncommitted.
    /// And a leader writes transactions only on top of the final history of all earlier epochs, so histories that
    /// differ before the last local epoch have branched, whichever zxids they share after that.
    pub(crate) fn needs_snapshot(&self) -> bool {
        let own = &self.own.lineage;
        let theirs = &self.theirs.lineage;
        let snapshot = self.log.snapshot();
        let epoch = own.last().epoch();
        (snapshot.counter() != 0 && theirs.contains(snapshot) == Some(false))
            || own.has_more_than(theirs, epoch)
            || theirs.has_more_than(own, epoch)
    }
}

impl Conflict {
    /// Returns whether the leader is known to have all of the member's commits, so that only the member's higher epoch
    /// keeps it from following.
    pub fn concerns_only_epochs(&self) -> bool {
        let Conflict { local, other, .. } = self;
        // Without a record of commits, any transaction may be committed.
        let needed = if local.committed > Zxid::ZERO { local.committed } else { local.lineage.last() };
        let is_shared = matches!(local.lineage.overlap(&other.lineage), Overlap::EqualUpTo(end) if end >= needed)
            && local.lineage.ensemble_id.is_some()
            && local.lineage.ensemble_id == other.lineage.ensemble_id;
        (local.lineage.last().epoch()..local.epoch).contains(&other.epoch)
            && (is_shared || needed == Zxid::ZERO)
    }
}

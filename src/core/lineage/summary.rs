//! What a member reports about its history, and the record of a conflict between two histories.

use super::{Lineage, Overlap};
use crate::types::{ServerId, Zxid, mutant};

/// Why a member's readable files may lack transactions that it has acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Doubt {
    /// The end of the log may be missing. A power failure can cause this on all members at once.
    Tail,
    /// The member has had a longer history.
    Shortened,
}

/// The state of a member's history. It is appended to election notifications and to the packets that start a
/// synchronization, where ZooKeeper ignores it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HistorySummary {
    /// The member's `currentEpoch`.
    pub epoch: u32,
    /// The highest zxid that the member knows to be committed.
    pub(crate) committed: Zxid,
    /// The hash of the last transaction's fingerprint, if the member knows it.
    pub(crate) last_hash: Option<u32>,
    /// The same for the last transaction that changed a znode.
    pub(crate) change_hash: Option<u32>,
    /// Whether the member's tree does not match the digests in its log.
    pub(crate) has_diverged: bool,
    /// Whether it differs from the last digest, which ZooKeeper may have computed.
    pub(crate) is_tree_in_doubt: bool,
    pub(crate) doubt: Option<Doubt>,
    pub lineage: Lineage,
}

impl HistorySummary {
    /// Returns the values by which an election ranks this history.
    pub(crate) fn rank(&self) -> (u32, Zxid) {
        let last = self.lineage.last();
        // `currentEpoch` claims the whole history of that epoch's leader, which a shortened log may not have.
        let is_overstated = self.doubt == Some(Doubt::Shortened);
        (if is_overstated { self.epoch.min(last.epoch()) } else { self.epoch }, last)
    }

    /// Returns whether this history has every transaction that `other` knows to be committed, or `None` if
    /// the lineages do not show that. The caller checks separately that they do not contradict each other.
    pub(crate) fn has_commits_of(&self, other: &HistorySummary) -> Option<bool> {
        let is_shared =
            matches!(self.lineage.overlap(&other.lineage), Overlap::EqualUpTo(end) if end >= other.committed);
        if is_shared || other.committed == Zxid::ZERO {
            return Some(true);
        }
        // The ids are the last resort, because they are weaker evidence than the transactions: two
        // prospective leaders of one ensemble may each have assigned an id.
        let is_foreign = other.lineage.last() < self.lineage.base
            && self.lineage.has_other_id_than(&other.lineage)
            && !mutant::on("ensemble-id-ignored");
        if is_foreign { Some(false) } else { self.lineage.contains(other.committed) }
    }

    /// Returns whether this history could win an election against `other` although it lacks a transaction
    /// that `other` knows to be committed. ZAB rules this out among members that keep their files.
    pub(crate) fn would_erase(&self, other: &HistorySummary) -> bool {
        self.rank() >= other.rank() && self.has_commits_of(other) == Some(false)
    }

    /// Returns whether an operator has restored this history, but not the one of `other`, and no leader has
    /// been elected since. The restore has raised the epoch, so this history would win against newer data.
    pub(crate) fn is_restored_without(&self, other: &HistorySummary) -> bool {
        let is_restored = |history: &HistorySummary| history.lineage.chosen_at == Some(history.epoch);
        is_restored(self)
            && !is_restored(other)
            && (1..self.epoch).contains(&other.epoch)
            && !mutant::on("minority-restore-wins")
    }
}

/// The part that the other server of a [`Conflict`] played.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConflictKind {
    /// It is a voter. This member does not vote for it, but is otherwise unaffected.
    Voter,
    /// It is an established leader, which this member has refused. This member no longer votes.
    RefusedLeader,
}

/// Two histories of which only one can be kept.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Conflict {
    pub kind: ConflictKind,
    /// The server that has the other history.
    pub server: ServerId,
    pub local: HistorySummary,
    pub other: HistorySummary,
}

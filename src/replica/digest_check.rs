//! Compares the tree's digest with the digests that a leader recorded in its transactions.
//!
//! A plain comparison would raise false alarms, because a ZooKeeper leader (3.6 and later) sometimes records
//! a wrong digest. It predicts each digest from the changes that it has proposed but not yet applied. It
//! keeps those changes by path, and uses two keys for the root: `/` for a write to the root itself, and the
//! empty string when the root changes as the parent of a top-level znode. While one change of each kind is
//! pending, neither takes the other into account, so the predicted digest is wrong although every server's
//! tree is correct. Each later prediction builds on the previous one and is wrong by the same offset. The
//! error disappears once the leader has no pending changes, because it then predicts from its tree again.
//!
//! A mismatch is treated as such a *misprediction* only if all of these conditions hold:
//!
//! * It begins within [`MISPREDICTION_MS`] of a write to the root's data or ACL.
//! * The offset appears or changes only at transactions that change the root.
//! * It lasts no longer than [`MISPREDICTION_MS`].
//!
//! A tree that has really diverged violates at least the last condition. All times are taken from the
//! transactions, so replaying a log gives the same results as following the leader did.

use crate::limits::MISPREDICTION_MS;
use crate::tree::Tree;
use crate::txn::{Record, Txn};

/// The result of comparing the tree with a transaction's digest.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum DigestVerdict {
    Equal,
    /// The leader mispredicted the digest (see the module documentation), so the mismatch says nothing about
    /// the tree.
    Mispredicted,
    Different,
}

/// The outcome of the previous comparison.
#[derive(Clone, Copy, Debug, Default)]
enum PreviousVerdict {
    /// Nothing has been compared yet, so a misprediction may already be in progress.
    #[default]
    Unknown,
    Equal,
    Mispredicted {
        /// The recorded digest minus the tree's digest.
        offset: i64,
        /// Time of the first transaction with a wrong digest.
        since: i64,
    },
    Different,
}

/// Checks the digests of one sequence of transactions, which must be passed in order.
#[derive(Debug, Default)]
pub(super) struct DigestCheck {
    previous: PreviousVerdict,
    /// The time of the last change to the root's ACL. It is tracked here because the root's stat records only
    /// when its data changed.
    root_acl_time: Option<i64>,
}

impl DigestCheck {
    /// Records an applied transaction. Call this for every transaction with a digest, even if that digest is
    /// not compared.
    pub(crate) fn observe(&mut self, record: &Record) {
        if sets_root_acl(&record.txn) {
            self.root_acl_time = Some(record.header.time);
        }
    }

    /// Compares the digest `recorded` in a transaction with the tree after that transaction.
    pub(crate) fn compare(&mut self, record: &Record, recorded: i64, tree: &Tree) -> DigestVerdict {
        let offset = recorded.wrapping_sub(tree.digest());
        if offset == 0 {
            self.previous = PreviousVerdict::Equal;
            return DigestVerdict::Equal;
        }
        let time = record.header.time;
        // If the mismatch fits the pattern of a misprediction, find the time at which the misprediction
        // began.
        let since = match self.previous {
            // The misprediction may have begun before the first comparison, so this transaction does not have
            // to change the root.
            PreviousVerdict::Unknown if self.was_root_written_near(time, tree) => Some(time),
            PreviousVerdict::Equal if changes_root(&record.txn) && self.was_root_written_near(time, tree) => {
                Some(time)
            }
            PreviousVerdict::Mispredicted { offset: before, since }
                if offset == before || changes_root(&record.txn) =>
            {
                Some(since)
            }
            _ => None,
        };
        // A mismatch that lasts too long is a real difference.
        if let Some(since) = since.filter(|since| is_near(*since, time)) {
            self.previous = PreviousVerdict::Mispredicted { offset, since };
            DigestVerdict::Mispredicted
        } else {
            self.previous = PreviousVerdict::Different;
            DigestVerdict::Different
        }
    }

    fn was_root_written_near(&self, time: i64, tree: &Tree) -> bool {
        let root = tree.get("/").map(|root| root.persisted());
        // An `mzxid` of 0 means that the root's data has never been written.
        let data_time = root.filter(|stat| stat.mzxid != 0).map(|stat| stat.mtime);
        [data_time, self.root_acl_time].into_iter().flatten().any(|written| is_near(written, time))
    }
}

/// Returns whether two times are at most `MISPREDICTION_MS` apart, in either order, because the leader's wall
/// clock can be set back.
fn is_near(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= MISPREDICTION_MS
}

fn sets_root_acl(txn: &Txn) -> bool {
    match txn {
        Txn::SetAcl { path, .. } => path == "/",
        Txn::Multi(parts) => parts.iter().any(|part| sets_root_acl(&part.txn)),
        Txn::CreateSession { .. }
        | Txn::CloseSession { .. }
        | Txn::Create(_)
        | Txn::CreateTtl(..)
        | Txn::CreateContainer(_)
        | Txn::Delete { .. }
        | Txn::SetData { .. }
        | Txn::Check { .. }
        | Txn::Error { .. } => false,
    }
}

/// Whether the transaction writes the root, or adds or removes one of its children.
fn changes_root(txn: &Txn) -> bool {
    let is_top_level = |path: &str| path.rfind('/') == Some(0);
    match txn {
        Txn::SetData { path, .. } | Txn::SetAcl { path, .. } => path == "/",
        Txn::Create(new) | Txn::CreateTtl(new, _) | Txn::CreateContainer(new) => is_top_level(&new.path),
        Txn::Delete { path } => is_top_level(path),
        // If the transaction does not list its ephemerals, any of them could have been a top-level znode.
        Txn::CloseSession { paths } => {
            paths.as_ref().is_none_or(|paths| paths.iter().any(|path| is_top_level(path)))
        }
        Txn::Multi(parts) => parts.iter().any(|part| changes_root(&part.txn)),
        Txn::CreateSession { .. } | Txn::Check { .. } | Txn::Error { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use super::DigestVerdict::{Different, Equal, Mispredicted};
    use super::*;
    use crate::tree::{Changes, TreeConfig};
    use crate::txn::{CreateTxn, TxnHeader};
    use crate::types::{Acl, Zxid};

    const LATE: i64 = MISPREDICTION_MS as i64 + 1;

    fn create(path: &str) -> Txn {
        let acl = vec![Acl::open()];
        Txn::Create(CreateTxn { path: path.to_owned(), acl, parent_cversion: -1, ..CreateTxn::default() })
    }

    fn set(path: &str) -> Txn {
        Txn::SetData { path: path.to_owned(), data: None, version: 1 }
    }

    fn close(path: &str) -> Txn {
        Txn::CloseSession { paths: Some(vec![path.to_owned()]) }
    }

    /// Applies the transactions and returns the verdict for the last one. Each comes with its time and the
    /// offset that is added to its correct digest.
    fn verdict(history: &[(Txn, i64, i64)]) -> DigestVerdict {
        let mut tree = Tree::new(TreeConfig::default());
        let mut check = DigestCheck::default();
        let mut last = Equal;
        for (zxid, (txn, time, offset)) in (1..).zip(history) {
            let header = TxnHeader { zxid: Zxid(zxid), time: *time, ..TxnHeader::default() };
            let record = Record { header, txn: txn.clone(), digest: None };
            tree.apply(&record.header, &record.txn, &mut Changes::default());
            check.observe(&record);
            assert_ne!(last, Different, "before transaction {zxid}");
            last = check.compare(&record, tree.digest() + offset, &tree);
        }
        last
    }

    #[test]
    fn a_root_write_next_to_a_top_level_change_can_be_mispredicted() {
        let set_acl = Txn::SetAcl { path: "/".to_owned(), acl: vec![Acl::open()], version: 1 };
        for write in [set("/"), set_acl] {
            for change in [create("/b"), Txn::Delete { path: "/a".to_owned() }, close("/a")] {
                for (first, second) in [(&write, &change), (&change, &write)] {
                    let history = [(create("/a"), 0, 0), (first.clone(), 0, 0), (second.clone(), 1, 7)];
                    assert_eq!(verdict(&history), Mispredicted, "{history:?}");
                }
            }
        }
    }

    #[test]
    fn a_mismatch_needs_a_recent_write_to_the_root_and_a_change_of_the_root() {
        assert_eq!(verdict(&[(create("/a"), 0, 7)]), Different);
        assert_eq!(verdict(&[(create("/a"), 0, 0), (create("/b"), 0, 7)]), Different);
        assert_eq!(verdict(&[(set("/"), 0, 0), (create("/a"), LATE, 7)]), Different);
        for other in [set("/a"), create("/a/b"), close("/a/b")] {
            assert_eq!(verdict(&[(create("/a"), 0, 0), (set("/"), 0, 0), (other, 0, 7)]), Different);
        }
    }

    #[test]
    fn the_offset_changes_only_with_the_root_and_does_not_last() {
        let after_race = |txn, time, offset| {
            verdict(&[(create("/a"), 0, 0), (set("/"), 0, 7), (set("/"), LATE / 2, 8), (txn, time, offset)])
        };
        assert_eq!(after_race(set("/a"), LATE - 1, 8), Mispredicted);
        assert_eq!(after_race(create("/b"), LATE - 1, 9), Mispredicted);
        assert_eq!(after_race(set("/a"), LATE, 0), Equal);
        assert_eq!(after_race(set("/a"), LATE - 1, 9), Different);
        assert_eq!(after_race(set("/a"), LATE, 8), Different);
        assert_eq!(after_race(set("/"), LATE, 9), Different);
    }
}

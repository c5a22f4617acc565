//! Finds recursive deletes in the transaction log.
//!
//! The protocol has no recursive delete. A client deletes the descendants first, singly or in multis, and the
//! root last. The log therefore shows only series of deletes by one session, which this module calls
//! *deletions*. A `deleteall` that failed and was repeated consists of several deletions, and an application's
//! routine deletes form deletions too. [`latest`] joins those that clearly belong together. [`doubtful`] and
//! [`fragments`] find those about which the operator has to decide.
//!
//! # Invariants
//!
//! * The writes of a restore are never a deletion, so an interrupted `undelete` finds the same ones again.

use super::archive::Archive;
use super::archive::verify::log_file;
use crate::common::error::{CommandError, sanitize};
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::storage::log::walk::walk;
use crate::txn::{Change, Txn, TxnHeader, kind};
use crate::types::Zxid;
use crate::types::java::rfc3339;
use crate::types::path::{is_at_or_below, split};
use crate::types::text::counted;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::fmt;
use std::ops::ControlFlow;
use std::path::Path;

/// The longest pause within one series of deletes, in milliseconds. It covers an election and a reconnect.
pub(super) const DELETION_PAUSE_MS: i64 = 60_000;

/// The pause after a whole branch has been deleted from which the session's next delete counts as another command,
/// in milliseconds. A program that walks a tree continues at once.
const DELETION_COMMAND_MS: i64 = 2_000;

/// The longest time between two attempts at the same recursive delete, in milliseconds. An operator may have
/// to obtain other credentials in between.
const DELETION_RETRY_MS: i64 = 3_600_000;

/// Number of deletes in a series that indicates a recursive delete even by an application, whose routine
/// deletes alternate with creates.
const DELETION_WRITER_ZNODES: usize = 100;

/// Number of single deletes that indicates a recursive delete if the session writes nothing else. An operator
/// rarely types so many.
const DELETION_BULK_ZNODES: usize = 10;

/// Number of series of deletes that a search of the log retains, preferring recursive and recent ones. They
/// take a few megabytes.
const DELETIONS_KEPT: usize = 10_000;

/// A series of deletes by one session within the subtree that was searched.
pub(crate) struct Deletion {
    pub first: TxnHeader,
    pub last: TxnHeader,
    pub znodes: usize,
    /// The closest path that all deleted znodes are at or below.
    pub scope: String,
    /// Whether the series may have begun before the available log does.
    pub may_be_truncated: bool,
    extent: Extent,
    largest_batch: usize,
    /// Whether the first transaction deleted only one znode, counting those outside the subtree too.
    began_singly: bool,
    /// Whether the session had also written to the subtree, as an application does.
    is_by_writer: bool,
    /// Whether a failed request followed the last delete, as when a `deleteall` meets a new child or an ACL.
    has_failed: bool,
}

/// What a deletion had removed when it ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    /// Some descendants of its scope.
    Partial,
    /// Its scope, which is below the root of the search.
    Branch,
    /// The root of the search.
    Root,
}

impl Deletion {
    /// Returns whether the transaction is in this series.
    pub(crate) fn contains(&self, header: &TxnHeader) -> bool {
        header.client_id == self.first.client_id && (self.first.zxid..=self.last.zxid).contains(&header.zxid)
    }

    /// Returns whether this looks like a recursive delete, as opposed to an application's routine work.
    fn is_recursive(&self) -> bool {
        self.extent == Extent::Root
            || self.znodes >= DELETION_WRITER_ZNODES
            || (!self.is_by_writer && (self.largest_batch > 1 || self.znodes >= DELETION_BULK_ZNODES))
    }

    /// Returns whether this may be anything other than an application's routine work.
    pub(crate) fn may_be_accident(&self) -> bool {
        self.is_recursive() || !self.is_by_writer
    }

    fn is_shortly_before(&self, later: &Deletion) -> bool {
        later.first.time.saturating_sub(self.last.time) <= DELETION_RETRY_MS
    }

    fn is_continued_by(&self, header: &TxnHeader, effects: &Effects<'_>) -> bool {
        // A client that deletes in batches starts with a full one.
        let starts_batches = self.began_singly && effects.deleted.len() > 1;
        let is_finished = self.extent == Extent::Branch && self.znodes > 1;
        let longest_pause = if is_finished { DELETION_COMMAND_MS } else { DELETION_PAUSE_MS };
        self.extent != Extent::Root
            && !effects.creates
            && !starts_batches
            && header.time.saturating_sub(self.last.time) <= longest_pause
    }

    fn extend(&mut self, header: &TxnHeader, paths: &[&str], top: &str) {
        self.last = *header;
        self.has_failed = false;
        self.znodes += paths.len();
        self.largest_batch = self.largest_batch.max(paths.len());
        for &path in paths {
            while !is_at_or_below(path, &self.scope) {
                self.scope = String::from(split(&self.scope).map_or("/", |(parent, _)| parent));
            }
            self.extent = if path == top {
                Extent::Root
            } else if path == self.scope {
                Extent::Branch
            } else {
                Extent::Partial
            };
        }
    }
}

impl fmt::Display for Deletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} at {}: session 0x{:x} deleted {} {} {}",
            self.first.zxid,
            rfc3339(self.first.time),
            self.first.client_id,
            counted(self.znodes, "znode"),
            if self.extent == Extent::Partial { "below" } else { "ending with" },
            sanitize(&self.scope)
        )
    }
}

/// What a client's transaction does to a subtree.
#[derive(Default)]
pub(crate) struct Effects<'t> {
    pub deleted: Vec<&'t str>,
    deletes_elsewhere: bool,
    creates: bool,
    sets_data: bool,
    /// Whether the request failed. The log does not record which paths it concerned.
    fails: bool,
}

impl<'t> Effects<'t> {
    pub(crate) fn of(txn: &'t Txn, top: &str) -> Effects<'t> {
        let mut effects = Effects { fails: txn.has_failed(), ..Effects::default() };
        for (change, path) in txn.changes() {
            match (change, is_at_or_below(path, top)) {
                (Change::Delete, true) => effects.deleted.push(path),
                (Change::Delete, false) => effects.deletes_elsewhere = true,
                (Change::Create | Change::CreateEphemeral, true) => effects.creates = true,
                (Change::SetData, true) => effects.sets_data = true,
                _ => {}
            }
        }
        // A multi that also creates znodes moves or replaces them, or advances a sequence counter.
        if effects.creates {
            effects.deleted.clear();
        }
        effects
    }
}

#[derive(Default)]
struct SessionActivity {
    has_written: bool,
    deletion: Option<Deletion>,
}

/// Groups the transactions of a log into deletions.
#[derive(Default)]
struct Scanner {
    /// The time of the first transaction since the start of the log or its last gap.
    log_start: Option<i64>,
    sessions: HashMap<i64, SessionActivity>,
    finished: Vec<Deletion>,
}

impl Scanner {
    fn add(&mut self, header: &TxnHeader, txn: &Txn, top: &str) {
        let log_start = *self.log_start.get_or_insert(header.time);
        // The server itself removes empty containers and expired znodes.
        if header.kind == kind::DELETE_CONTAINER {
            return;
        }
        let is_new = !self.sessions.contains_key(&header.client_id);
        let session = self.sessions.entry(header.client_id).or_default();
        let effects = Effects::of(txn, top);
        session.has_written |= effects.creates || effects.sets_data;
        self.finished.extend(session.deletion.take_if(|open| !open.is_continued_by(header, &effects)));
        if let Some(&path) = effects.deleted.first() {
            let is_by_writer = session.has_written;
            let deletion = session.deletion.get_or_insert_with(|| Deletion {
                first: *header,
                last: *header,
                znodes: 0,
                scope: path.to_owned(),
                may_be_truncated: is_new && header.time.saturating_sub(log_start) <= DELETION_PAUSE_MS,
                extent: Extent::Partial,
                largest_batch: 0,
                began_singly: effects.deleted.len() == 1 && !effects.deletes_elsewhere,
                is_by_writer,
                has_failed: false,
            });
            deletion.extend(header, &effects.deleted, top);
        }
        if let Some(deletion) = &mut session.deletion {
            deletion.has_failed |= effects.fails;
        }
        if header.kind == kind::CLOSE_SESSION {
            self.finished.extend(self.sessions.remove(&header.client_id).and_then(|closed| closed.deletion));
        }
        if self.finished.len() >= 2 * DELETIONS_KEPT {
            self.finished.sort_by_key(|deletion| Reverse((deletion.is_recursive(), deletion.last.zxid)));
            self.finished.truncate(DELETIONS_KEPT);
        }
    }

    /// Ends all series, at the end of the log or at a gap in it.
    fn interrupt(&mut self) {
        self.log_start = None;
        self.finished.extend(self.sessions.drain().filter_map(|(_, session)| session.deletion));
    }

    fn finish(mut self) -> Vec<Deletion> {
        self.interrupt();
        self.finished.sort_by_key(|deletion| deletion.last.zxid);
        self.finished
    }
}

/// Returns the deletions at or below `top`, in the order in which they ended.
pub(crate) fn scan<D: Disk>(
    archive: &Archive<D>,
    top: &str,
    progress: &mut Progress,
) -> Result<Vec<Deletion>, CommandError> {
    let mut scanner = Scanner::default();
    let mut previous = Zxid::ZERO;
    for log in &archive.manifest.logs {
        if archive.require(&log.file).is_err() {
            scanner.interrupt();
            continue;
        }
        if !log.continues(previous) {
            scanner.interrupt();
        }
        let name = Path::new(&log.file.name);
        progress.begin(name, 0);
        walk(&archive.disk, &[log_file(log)], log.last.0, &mut |step| {
            if step.entry.zxid > previous {
                let record = step.decode(name)?;
                scanner.add(&record.header, &record.txn, top);
            }
            progress.set_offset(step.end);
            Ok(ControlFlow::Continue(()))
        })?;
        previous = log.last.0;
    }
    Ok(scanner.finish())
}

/// Returns the last recursive delete, preferring one that reached the root, and its attempts that failed.
///
/// An earlier series without a failure may be an interrupted attempt, but also a cleanup such as `prune`.
pub(crate) fn latest(all: &[Deletion]) -> Vec<&Deletion> {
    let of_root = all.iter().rfind(|deletion| deletion.extent == Extent::Root);
    let Some(last) = of_root.or_else(|| all.iter().rfind(|deletion| deletion.is_recursive())) else {
        return Vec::new();
    };
    let mut parts = attempts(all, last);
    parts.retain(|part| part.contains(&last.first) || (part.has_failed && !part.is_by_writer));
    parts
}

/// Returns `last` and the unfinished batched deletions that may have led up to it, oldest first.
fn attempts<'d>(all: &'d [Deletion], last: &'d Deletion) -> Vec<&'d Deletion> {
    let at = all.partition_point(|deletion| deletion.last.zxid < last.last.zxid);
    let mut parts: Vec<&Deletion> = all[..at]
        .iter()
        .rev()
        .take_while(|earlier| earlier.extent != Extent::Root && earlier.is_shortly_before(last))
        .filter(|earlier| {
            earlier.extent == Extent::Partial && earlier.largest_batch > 1 && earlier.is_recursive()
        })
        .chain([last])
        .collect();
    parts.sort_by_key(|deletion| deletion.first.zxid);
    parts
}

/// Returns whether `other` may be an interrupted attempt at a deletion of the root that is in `chosen`.
fn may_be_interrupted_attempt(all: &[Deletion], chosen: &[&Deletion]) -> impl Fn(&Deletion) -> bool + use<> {
    let of_root = chosen.iter().find(|deletion| deletion.extent == Extent::Root);
    let starts: HashSet<Zxid> =
        of_root.into_iter().flat_map(|last| attempts(all, last)).map(|attempt| attempt.first.zxid).collect();
    move |other| starts.contains(&other.first.zxid)
}

/// Returns the deletions that are not in `chosen`, but may be the accident or a part of it.
pub(crate) fn doubtful<'d>(all: &'d [Deletion], chosen: &[&Deletion]) -> Vec<&'d Deletion> {
    let (Some(first), Some(last)) = (chosen.first(), chosen.last()) else { return Vec::new() };
    let znodes: usize = chosen.iter().map(|deletion| deletion.znodes).sum();
    let is_doubtful = |other: &Deletion| {
        let may_be_attempt = other.extent == Extent::Partial || last.extent != Extent::Root;
        other.last.zxid > last.last.zxid
            || other.znodes > 2 * znodes
            || (may_be_attempt && other.is_shortly_before(first))
    };
    // A create by the same session splits a series, and a depth-first delete can stop at the end of a branch.
    let may_be_beginning = |other: &Deletion| {
        other.extent != Extent::Root
            && other.znodes >= DELETION_BULK_ZNODES
            && other.is_shortly_before(first)
            && (other.first.client_id == last.first.client_id || (other.began_singly && !other.is_by_writer))
    };
    // However small it is, an operator's later delete may be the reason for this repair.
    let may_be_meant = |other: &Deletion| other.may_be_accident() && other.first.zxid > last.last.zxid;
    let is_fragment = may_be_interrupted_attempt(all, chosen);
    others(all, chosen)
        .into_iter()
        .filter(|other| !is_fragment(other))
        .filter(|other| {
            may_be_meant(other) || may_be_beginning(other) || (other.is_recursive() && is_doubtful(other))
        })
        .collect()
}

/// Returns the earlier deletions that may be the start of `chosen`, but do not justify delaying its repair:
/// interrupted attempts, those by the same session, and unfinished ones by a session that only deletes. Finished
/// ones count too if together they far exceed `chosen`, as after a script that deletes each child in a new session.
pub(crate) fn fragments<'d>(all: &'d [Deletion], chosen: &[&Deletion]) -> Vec<&'d Deletion> {
    let (Some(first), Some(last)) = (chosen.first(), chosen.last()) else { return Vec::new() };
    let mut found: Vec<&Deletion> = others(all, chosen)
        .into_iter()
        .rev()
        .skip_while(|other| other.last.zxid > last.last.zxid)
        .take_while(|earlier| earlier.extent != Extent::Root && earlier.is_shortly_before(first))
        .collect();
    let omitted: usize =
        found.iter().filter(|earlier| !earlier.is_by_writer).map(|earlier| earlier.znodes).sum();
    let is_most_omitted = omitted > 2 * chosen.iter().map(|part| part.znodes).sum::<usize>();
    let is_attempt = may_be_interrupted_attempt(all, chosen);
    found.retain(|earlier| {
        is_attempt(earlier)
            || chosen.iter().any(|part| part.first.client_id == earlier.first.client_id)
            || (!earlier.is_by_writer && (earlier.extent == Extent::Partial || is_most_omitted))
    });
    found.reverse();
    found
}

/// Returns the deletions that are not in `chosen`.
pub(crate) fn others<'d>(all: &'d [Deletion], chosen: &[&Deletion]) -> Vec<&'d Deletion> {
    all.iter().filter(|other| !chosen.iter().any(|deletion| deletion.contains(&other.first))).collect()
}

/// Returns the first part of a recursive delete that had begun but not ended at `point`.
pub(crate) fn in_progress_at(all: &[Deletion], point: Zxid) -> Option<&Deletion> {
    all.iter()
        .filter(|deletion| deletion.last.zxid > point && deletion.is_recursive())
        .map(|deletion| if deletion.extent == Extent::Root { attempts(all, deletion)[0] } else { deletion })
        .filter(|deletion| deletion.first.zxid <= point)
        .min_by_key(|deletion| deletion.first.zxid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::SubTxn;

    /// Scans multis, each given as its session, its time in seconds and its paths. A multi without paths
    /// has failed. Zxids start at 1.
    fn scanned(multis: &[(i64, i64, &str)]) -> Vec<Deletion> {
        let mut scanner = Scanner::default();
        for (zxid, &(client_id, seconds, paths)) in (1..).zip(multis) {
            let header =
                TxnHeader { client_id, cxid: 0, zxid: Zxid(zxid), time: seconds * 1000, kind: kind::MULTI };
            let delete =
                |path: &str| SubTxn { kind: kind::DELETE, txn: Txn::Delete { path: path.to_owned() } };
            let parts = match paths {
                "" => vec![SubTxn { kind: kind::ERROR, txn: Txn::Multi(Vec::new()) }],
                _ => paths.split(' ').map(delete).collect(),
            };
            scanner.add(&header, &Txn::Multi(parts), "/a");
        }
        scanner.finish()
    }

    fn starts(deletions: &[&Deletion]) -> Vec<i64> {
        deletions.iter().map(|deletion| deletion.first.zxid.0).collect()
    }

    #[test]
    fn a_depth_first_delete_that_stopped_after_a_branch_is_doubtful() {
        let paths: Vec<_> = (0..9).map(|number| format!("/a/x/{number}")).collect();
        let mut multis: Vec<_> = paths.iter().map(|path| (1, 0, path.as_str())).collect();
        multis.extend([(1, 0, "/a/x"), (2, 5, "/a/1 /a/2 /a/3 /a/4 /a/5 /a")]);
        let all = scanned(&multis);
        assert_eq!(starts(&doubtful(&all, &latest(&all))), [1]);
    }

    #[test]
    fn a_batch_with_only_one_znode_of_the_subtree_belongs_to_the_series() {
        let all = scanned(&[(1, 0, "/b/1/deep /a/1/deep"), (1, 0, "/a/1 /a")]);
        assert_eq!(latest(&all)[0].znodes, 3);
    }

    #[test]
    fn a_retry_is_joined_with_its_first_attempt_but_not_with_other_deletes() {
        let all = scanned(&[
            (1, 0, "/a/old/x /a/old"),
            (2, 1, "/a/single"),
            (2, 2, "/a/1 /a/2"),
            (2, 2, ""),
            (3, 3, "/a/routine"),
            (4, 300, "/a/3 /a"),
            (3, 301, "/ab"),
        ]);
        assert_eq!(starts(&latest(&all)), [3, 6]);
        assert!(doubtful(&all, &latest(&all)).is_empty());
        let begun =
            [2, 3, 5, 6].map(|point| in_progress_at(&all, Zxid(point)).map(|found| found.first.zxid.0));
        assert_eq!(begun, [None, Some(3), Some(3), None]);
    }

    #[test]
    fn a_second_deleteall_in_the_same_shell_is_another_deletion() {
        let all = scanned(&[(1, 0, "/a/old/x /a/old"), (1, 10, "/a/1 /a")]);
        assert_eq!(starts(&latest(&all)), [2]);
        assert_eq!(starts(&fragments(&all, &latest(&all))), [1]);
    }

    #[test]
    fn a_fragment_is_recent_and_either_unfinished_or_by_the_same_session() {
        let all = scanned(&[
            (1, 0, "/a/old"),
            (2, 9000, "/a/routine"),
            (3, 9001, "/a/1"),
            (3, 9001, "/a/2"),
            (1, 9002, "/a/3"),
            (1, 9003, "/a/4 /a"),
            (1, 9004, "/a/later"),
        ]);
        assert_eq!(starts(&fragments(&all, &latest(&all))), [3, 5]);
    }

    #[test]
    fn children_that_were_deleted_in_separate_sessions_are_fragments() {
        let all = scanned(&[(1, 0, "/a/1"), (2, 1, "/a/2/x /a/2"), (3, 2, "/a")]);
        assert_eq!(starts(&fragments(&all, &latest(&all))), [1, 2]);
    }

    #[test]
    fn a_much_larger_deletion_is_doubtful_however_old_it_is() {
        let all = scanned(&[(1, 0, "/a/1 /a/2 /a/3"), (2, 90_000, "/a")]);
        assert_eq!(starts(&latest(&all)), [2]);
        assert_eq!(starts(&doubtful(&all, &latest(&all))), [1]);
    }

    #[test]
    fn only_a_deletion_at_the_start_of_the_log_may_be_truncated() {
        assert!(scanned(&[(1, 0, "/a")])[0].may_be_truncated);
        assert!(!scanned(&[(1, 0, "/b"), (1, 0, "/a")])[0].may_be_truncated);
        assert!(!scanned(&[(2, 0, "/b"), (1, 600, "/a")])[0].may_be_truncated);
    }
}

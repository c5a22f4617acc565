//! Decides what a backup copies from a data directory, whose server may be running.
//!
//! Planning reads and validates the snapshots and logs, but does not copy them. The result is a
//! [`BackupPlan`] with the byte ranges to copy.
//!
//! # Invariants
//!
//! * The data directory is not modified.
//! * Every planned record was read completely, and its log was synced afterwards. So a backup never contains
//!   a transaction that the server could still lose in a crash.
//! * The plan keeps its files open, so a concurrent purge cannot remove data before it has been copied.

use super::checksum::{CopyThrottle, MemberHasher, copy};
use super::disk::MemberLocation;
use super::empty::{empty_snapshot, starts_from_empty_tree};
use super::manifest::{FOLDER, FileSums, HexZxid, LogMember, RecordedDigest, SnapshotMember};
use crate::common::error::CommandError;
use crate::common::progress::Progress;
use crate::disk::{Disk, DiskFile};
use crate::limits::SNAPSHOT_CANDIDATES;
use crate::storage::log::coverage::is_covered;
use crate::storage::log::follows;
use crate::storage::log::format::{self, FRAME};
use crate::storage::log::walk::{Gaps, LogWalk, SegmentOutcome, WalkedRecord};
use crate::storage::mark::{MarkFiles, MarkSet};
use crate::storage::names::{self, Dirs, SegmentFile, SnapshotFile, log_name};
use crate::storage::snapshot::{SnapshotInfo, SnapshotVisitor, find_valid, read_snapshot};
use crate::storage::{StorageError, StorageErrorKind};
use crate::tree::CONFIG_PATH;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::txn::{self, TxnDigest};
use crate::types::Zxid;
use std::convert::Infallible;
use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::rc::Rc;

/// The source of one archive member: an open file, and the byte ranges to copy from it.
pub(crate) struct PlannedMember<D: Disk> {
    file: Rc<D::File>,
    path: PathBuf,
    /// Bytes to write before those from the file. This is the file header for a log, and all of a
    /// snapshot that the server does not have.
    head: Vec<u8>,
    /// The ranges of the file to copy, as offset and length.
    extents: Vec<(u64, u64)>,
    /// The checksums that the copy must have, computed during planning. This is `None` for a snapshot,
    /// because a snapshot is verified during planning and its file never changes.
    expected: Option<FileSums>,
    /// The member's path in the archive.
    pub name: String,
}

impl<D: Disk> PlannedMember<D> {
    /// Returns the length that the member will have in the archive.
    pub(crate) fn size(&self) -> u64 {
        self.head.len() as u64 + self.extents.iter().map(|(_, len)| len).sum::<u64>()
    }

    /// Returns the server's file up to the end of the member, for reading it in place.
    pub(super) fn location(&self) -> MemberLocation {
        let len = self.extents.last().map_or(0, |(at, len)| at + len);
        MemberLocation { file: self.path.clone(), at: 0, len }
    }

    /// Passes the member's bytes to `to`, and returns its checksums.
    pub(crate) fn copy(
        &self,
        pace: &mut CopyThrottle,
        to: &mut dyn FnMut(&[u8]) -> Result<(), CommandError>,
    ) -> Result<FileSums, CommandError> {
        let mut sums = MemberHasher::default();
        sums.update(&self.head);
        if !self.head.is_empty() {
            to(&self.head)?;
        }
        for (at, len) in &self.extents {
            copy(&*self.file, &self.path, *at, *len, pace, &mut |bytes| {
                sums.update(bytes);
                to(bytes)
            })?;
        }
        let found = sums.finish(self.name.clone());
        // The server may have truncated or rewritten the log since the plan was made.
        match &self.expected {
            Some(expected) if *expected != found => Err(CommandError::Refused(format!(
                "{} was truncated or rewritten while it was being read; run the backup again",
                self.path.display()
            ))),
            _ => Ok(found),
        }
    }
}

/// Everything that one backup will copy.
pub(crate) struct BackupPlan<D: Disk> {
    /// The snapshots, oldest first. Their checksums are filled in when they are copied.
    pub snapshots: Vec<(SnapshotMember, PlannedMember<D>)>,
    /// The parts of the log, oldest first.
    pub logs: Vec<(LogMember, PlannedMember<D>)>,
    /// The last digest that is recorded in the log.
    pub digest: Option<RecordedDigest>,
    /// Notes to print for the operator.
    pub notices: Vec<String>,
    /// Whether valid transactions are left out because they follow an invalid record.
    pub omits_records: bool,
    /// Whether the server's log still contains the last transaction of the previous backup.
    overlaps: bool,
    /// Whether the end of a damaged log is left out, because a snapshot covers it.
    skips_damage: bool,
}

impl<D: Disk> BackupPlan<D> {
    /// Returns the zxids on either side of each gap in the logs after `reached`.
    fn gaps(&self, mut reached: Zxid) -> Vec<(Zxid, Zxid)> {
        let mut gaps = Vec::new();
        for (log, _) in &self.logs {
            if log.first.0 > reached && !log.continues(reached) {
                gaps.push((reached, log.first.0));
            }
            reached = reached.max(log.last.0);
        }
        gaps
    }
}

/// Returns the oldest snapshot from which a restore can start after the gap between `from` and `to`.
fn first_after_gap<T>(snapshots: &[(SnapshotMember, T)], from: Zxid, to: Zxid) -> Option<Zxid> {
    snapshots.iter().map(|(s, _)| s.zxid.0).find(|zxid| *zxid > from && (*zxid >= to || follows(*zxid, to)))
}

/// The point at which the previous backup ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PreviousBackup {
    /// The last zxid in the archive.
    pub last: Zxid,
    /// The checksum of that transaction, or `None` if the archive ends with a snapshot and does not contain
    /// the transaction itself.
    pub checksum: Option<u32>,
}

/// What the planned log continues.
#[derive(Clone, Copy)]
enum LogStart {
    /// The verified snapshots of a full backup. The log is needed from `oldest` on, and may be damaged up to `newest`.
    Snapshots {
        oldest: Zxid,
        newest: Zxid,
    },
    Previous(PreviousBackup),
}

/// How the planned members will be read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// They are copied, so a segment can be split at a gap that a snapshot covers. A ZooKeeper learner has such a gap
    /// after it has received a snapshot from its leader.
    Copy,
    /// Each member is the beginning of one of the server's files.
    InPlace,
}

/// Plans a full backup: the newest snapshot and the log after it or, with `all`, every snapshot and the log
/// after the oldest one.
pub(crate) fn full<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    all: bool,
    pace: &mut CopyThrottle,
) -> Result<BackupPlan<D>, CommandError> {
    if let Some(plan) = without_snapshot(disk, dirs, pace)? {
        return Ok(plan);
    }
    let plan = longest_history(disk, dirs, all, Access::Copy, pace, &mut Progress::silent())?;
    // A snapshot is fuzzy: it may contain effects of transactions after its own zxid. It can only be restored
    // to a consistent state if the log includes all of them.
    let reach = plan.snapshots.iter().filter_map(|(s, _)| Some(s.reach?.0)).max();
    let newest = plan.snapshots.last().map(|(s, _)| s.zxid.0).unwrap_or_default();
    let last = plan.logs.last().map_or(newest, |(l, _)| newest.max(l.last.0));
    match reach {
        Some(reach) if reach > last && !plan.logs.is_empty() => Err(CommandError::Refused(format!(
            "a snapshot contains changes up to {reach}, but the logs end at {last}, because the \
             snapshot was still being written; run the backup again"
        ))),
        _ => Ok(plan),
    }
}

/// Plans the backup of a ZooKeeper 3.4 server that has not written a snapshot yet, by adding an empty one. Returns
/// `None` for any other directory.
fn without_snapshot<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    pace: &mut CopyThrottle,
) -> Result<Option<BackupPlan<D>>, CommandError> {
    if !names::snapshots(disk, &dirs.snap())?.is_empty() || !starts_from_empty_tree(disk, dirs)? {
        return Ok(None);
    }
    let start = LogStart::Snapshots { oldest: Zxid::ZERO, newest: Zxid::ZERO };
    let mut plan = plan_logs(disk, dirs, start, Access::Copy, pace, &mut Progress::silent())?;
    // A server that records digests writes a snapshot before its first log, so that snapshot has been lost.
    let Some((_, log)) = plan.logs.first().filter(|_| plan.digest.is_none()) else { return Ok(None) };
    let (member, head) = empty_snapshot();
    let name = member.file.name.clone();
    let source = PlannedMember {
        file: log.file.clone(),
        path: log.path.clone(),
        head,
        extents: Vec::new(),
        expected: None,
        name,
    };
    plan.snapshots.push((member, source));
    plan.notices.push(
        "there is no snapshot, as is usual for ZooKeeper 3.4, so the backup starts from an empty tree; it is \
         not verified that no snapshot was lost, so use another member if this one runs a later release"
            .to_owned(),
    );
    Ok(Some(plan))
}

/// Plans the newest snapshot or, with `all`, every snapshot from which the log can be read to its end, and that log.
/// A fault in the older logs must not make the recent history unusable.
pub(super) fn longest_history<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    all: bool,
    access: Access,
    pace: &mut CopyThrottle,
    progress: &mut Progress,
) -> Result<BackupPlan<D>, CommandError> {
    let mut notices = Vec::new();
    let mut snapshots = plan_snapshots(disk, dirs, all, pace, &mut notices)?;
    loop {
        let oldest = snapshots.first().map(|(s, _)| s.zxid.0).unwrap_or_default();
        let newest = snapshots.last().filter(|_| access == Access::Copy).map_or(oldest, |(s, _)| s.zxid.0);
        match plan_logs(disk, dirs, LogStart::Snapshots { oldest, newest }, access, pace, progress) {
            Ok(mut plan) => {
                let start = plan.logs.first().map_or(oldest, |(first, _)| first.first.0);
                if let Some((from, to)) =
                    plan.gaps(start).into_iter().rfind(|(from, to)| !follows(*from, *to))
                    && first_after_gap(&snapshots, from, to).is_none()
                {
                    return Err(CommandError::Refused(format!(
                        "the transactions between {from} and {to} are missing, and no intact snapshot covers \
                         them; use another member, and check this one with oxkeeper fsck"
                    )));
                }
                plan.notices.extend(notices);
                return Ok(BackupPlan { snapshots, ..plan });
            }
            Err(CommandError::Storage(e)) if e.kind == StorageErrorKind::Damage && snapshots.len() > 1 => {
                notices.push(format!(
                    "skipped snapshot {oldest}, because the log after it is incomplete: {}",
                    e.message
                ));
                snapshots.remove(0);
            }
            Err(e) => return Err(e),
        }
    }
}

/// Plans an incremental backup into an archive that ends at `known`, and whose newest snapshot has the zxid
/// `have`.
///
/// The plan contains the log after `known` and, if `from_scratch` is set, the server's newest snapshot. If the
/// server's log has a gap after `known`, the newest snapshot is always included, so that a restore can start after
/// the gap. With `all`, so are the other snapshots after `known`.
pub(crate) fn incremental<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    known: PreviousBackup,
    have: Zxid,
    from_scratch: bool,
    all: bool,
    pace: &mut CopyThrottle,
) -> Result<BackupPlan<D>, CommandError> {
    // Read snapshots before the log. The log then extends at least as far as the snapshots do, with no gap in
    // between.
    let mut notices = Vec::new();
    let newest_on_server = names::snapshots(disk, &dirs.snap())?.first().map(|s| s.zxid).unwrap_or_default();
    let mut newest =
        if from_scratch { plan_snapshots(disk, dirs, false, pace, &mut notices)? } else { Vec::new() };
    let mut plan = plan_continuation(disk, dirs, known, pace)?;
    // A server that received a snapshot from the leader may have data after `known`, but no log that contains
    // those transactions.
    let logged = plan.logs.last().map_or(known.last, |(log, _)| log.last.0);
    let is_ahead = newest_on_server > logged
        && (plan.logs.is_empty() || plan.skips_damage || newest_on_server.counter() != 0);
    let has_gap = is_ahead || !plan.gaps(known.last).is_empty();
    if has_gap && (all || !from_scratch) {
        notices.clear();
        newest = plan_snapshots(disk, dirs, all, pace, &mut notices)?;
        // Plan the log again, because it must be read after the snapshot.
        plan = plan_continuation(disk, dirs, known, pace)?;
    }
    let after = if has_gap { known.last } else { have };
    plan.snapshots = newest.into_iter().filter(|(s, _)| s.zxid.0 > after).collect();
    plan.notices.extend(notices);
    for (from, to) in plan.gaps(known.last) {
        let Some(snapshot) = first_after_gap(&plan.snapshots, from, to) else {
            return Err(CommandError::Refused(format!(
                "the server's logs lack the transactions between {from} and {to}, and no newer snapshot \
                 covers the gap; start a new backup directory, and run backups more often than \
                 autopurge deletes logs"
            )));
        };
        plan.notices.push(if plan.skips_damage {
            format!("the transactions between {from} and {to} are missing, so the backup continues with snapshot {snapshot}")
        } else {
            format!(
                "the logs between {from} and {to} were purged before they were backed up, or a leader has sent a \
                 snapshot instead, so the backup continues with snapshot {snapshot}; run backups more often than \
                 autopurge deletes logs"
            )
        });
    }
    Ok(plan)
}

/// Plans the log after the previous backup.
fn plan_continuation<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    known: PreviousBackup,
    pace: &mut CopyThrottle,
) -> Result<BackupPlan<D>, CommandError> {
    let mut plan =
        plan_logs(disk, dirs, LogStart::Previous(known), Access::Copy, pace, &mut Progress::silent())?;
    // The first zxid of an epoch can follow any earlier zxid, so zxids alone do not reveal a gap at the start
    // of an epoch. A gap can only be ruled out if the server still has the backup's last transaction, either
    // in its log or as the zxid of a snapshot.
    let snapshots = names::snapshots(disk, &dirs.snap())?;
    let is_anchored = plan.overlaps || snapshots.iter().any(|s| s.zxid == known.last);
    if let Some((next, _)) = plan.logs.first_mut().filter(|_| !is_anchored)
        && follows(known.last, next.first.0)
        && next.first.0.epoch() > known.last.epoch()
    {
        next.gap_after = Some(HexZxid(known.last));
    }
    Ok(plan)
}

/// Verifies and plans the newest valid snapshot or, with `all`, every valid snapshot, oldest first. Damaged
/// snapshots are skipped with a notice.
fn plan_snapshots<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    all: bool,
    pace: &mut CopyThrottle,
    notices: &mut Vec<String>,
) -> Result<Vec<(SnapshotMember, PlannedMember<D>)>, CommandError> {
    let mut found: Vec<(SnapshotMember, PlannedMember<D>)> = Vec::new();
    for snapshot in find_valid(disk, &dirs.snap(), if all { usize::MAX } else { SNAPSHOT_CANDIDATES })? {
        if found.last().is_some_and(|(s, _)| s.zxid.0 == snapshot.zxid) {
            continue; // The same snapshot with a different compression.
        }
        // Open the file before verifying it, so that the verified file can still be copied if the server
        // purges it.
        let open = disk.open_read(&snapshot.path);
        let file = open.map_err(|e| CommandError::io("cannot open", &snapshot.path, &e))?;
        let mut reach = MaxZxidVisitor { pace, zxid: snapshot.zxid };
        match read_snapshot(disk, &snapshot, &mut reach) {
            Ok(info) => {
                let seen = reach.zxid;
                found.push(snapshot_member(file, snapshot, &info, seen)?);
                if !all {
                    break;
                }
            }
            Err(e) if e.kind == StorageErrorKind::Damage => {
                notices.push(format!("skipped a damaged snapshot: {e}"))
            }
            Err(e) => return Err(e.into()),
        }
    }
    if found.is_empty() {
        let what = format!("{} contains no valid snapshot", dirs.snap().display());
        let remedy = "check that dataDir and dataLogDir are those in the server's configuration, or restart the \
             server so that it takes a snapshot";
        return Err(StorageError::directory(what, remedy).into());
    }
    found.reverse();
    Ok(found)
}

/// Builds the manifest entry and the copy source for a verified snapshot. `seen` is the highest zxid in its
/// znodes.
fn snapshot_member<D: Disk>(
    file: D::File,
    snapshot: SnapshotFile,
    info: &SnapshotInfo,
    seen: Zxid,
) -> Result<(SnapshotMember, PlannedMember<D>), CommandError> {
    let len = file.len().map_err(|e| CommandError::io("cannot read", &snapshot.path, &e))?;
    let name = snapshot.path.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
    let name = format!("{FOLDER}{name}");
    let sums = FileSums { name: name.clone(), size: len, sha256: String::new(), blocks: Vec::new() };
    let recorded_zxid = info.last_zxid.or(info.digest.map(|d| d.zxid));
    let member = SnapshotMember {
        file: sums,
        zxid: HexZxid(snapshot.zxid),
        reach: recorded_zxid.map(|z| HexZxid(z.max(seen))),
        znodes: info.nodes,
    };
    let extents = vec![(0, len)];
    let piece = PlannedMember {
        file: Rc::new(file),
        path: snapshot.path,
        head: Vec::new(),
        extents,
        expected: None,
        name,
    };
    Ok((member, piece))
}

/// A snapshot visitor that finds the highest zxid in the stat of any znode, and throttles the reading.
pub(crate) struct MaxZxidVisitor<'p> {
    pace: &'p mut CopyThrottle,
    zxid: Zxid,
}

impl SnapshotVisitor for MaxZxidVisitor<'_> {
    type Error = Infallible;

    fn head(&mut self, _: SnapshotHead) -> Result<(), Infallible> {
        Ok(())
    }

    fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), Infallible> {
        let s = &node.stat;
        // A server stamps this znode with the version of its configuration file, without a transaction.
        if node.path != CONFIG_PATH {
            self.zxid = self.zxid.max(Zxid(s.czxid.max(s.mzxid).max(s.pzxid)));
        }
        // This approximates the size of the znode's record, with 80 bytes for the fixed-size fields.
        self.pace.consume(node.path.len() + node.data.map_or(0, <[u8]>::len) + 80);
        Ok(())
    }
}

/// Plans the copy of the log segments that may contain transactions after `start`. Those of a previous backup are
/// left out.
fn plan_logs<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    start: LogStart,
    access: Access,
    pace: &mut CopyThrottle,
    progress: &mut Progress,
) -> Result<BackupPlan<D>, CommandError> {
    let (after, known) = match start {
        LogStart::Snapshots { oldest, .. } => (oldest, None),
        LogStart::Previous(known) => (known.last, Some(known)),
    };
    // The marks are read before the logs, so that they are never ahead of them.
    let marks = MarkFiles::load(disk, dirs);
    let all = names::logs(disk, &dirs.log())?;
    let segments = names::logs_after(&all, after).to_vec();
    // Open all segments first, so that they can still be copied if the server purges them.
    let mut files = Vec::with_capacity(segments.len());
    for s in &segments {
        files.push(disk.open_read(&s.path).map_err(|e| CommandError::io("cannot open", &s.path, &e))?);
    }
    let snapshots: Vec<Zxid> = find_valid(disk, &dirs.snap(), usize::MAX)?.iter().map(|s| s.zxid).collect();
    let covered =
        snapshots.first().filter(|_| access == Access::Copy).map_or(after, |newest| after.max(*newest));
    let mut taking = LogPlanner::new(after, known, access, snapshots);
    let source = LogSource { disk, dirs, segments: &segments, marks, start };
    let (notices, omits_records) = source.read(Gaps::UpTo(covered), &mut taking, pace, progress)?;
    if let (Some(newest), Some(log)) = (files.last_mut(), segments.last()) {
        // The records that were read are complete, but the server may not have synced them yet. Sync the
        // newest segment so that the server cannot lose them in a crash.
        match newest.sync() {
            Err(e) if e.kind() != io::ErrorKind::ReadOnlyFilesystem => {
                return Err(CommandError::io("cannot sync", &log.path, &e));
            }
            _ => {}
        }
    }
    taking.check_same_history()?;
    taking.close();
    let files: Vec<_> = files.into_iter().map(Rc::new).collect();
    let mut logs = Vec::new();
    for built in taking.done {
        let (Some(file), Some(log)) = (files.get(built.segment).cloned(), segments.get(built.segment)) else {
            return Err(StorageError::bug("a planned part of the log has no segment file").into());
        };
        let name = built.member.file.name.clone();
        let expected = Some(built.member.file.clone());
        let head = format::header().to_vec();
        logs.push((
            built.member,
            PlannedMember { file, path: log.path.clone(), head, extents: built.extents, expected, name },
        ));
    }
    Ok(BackupPlan {
        snapshots: Vec::new(),
        logs,
        digest: taking.digest,
        omits_records,
        notices,
        overlaps: taking.found_previous_end,
        skips_damage: taking.damaged_until.is_some(),
    })
}

/// The segments that a backup reads.
struct LogSource<'a, D> {
    disk: &'a D,
    dirs: &'a Dirs,
    segments: &'a [SegmentFile],
    marks: Option<MarkSet>,
    start: LogStart,
}

impl<D: Disk> LogSource<'_, D> {
    /// Passes the transactions to `planner`. Returns the notices for the operator, and whether valid transactions at
    /// the end of the log were left out.
    fn read(
        &self,
        gaps: Gaps,
        planner: &mut LogPlanner,
        pace: &mut CopyThrottle,
        progress: &mut Progress,
    ) -> Result<(Vec<String>, bool), CommandError> {
        let mut walk = LogWalk::new(self.disk, self.segments, gaps);
        let mut notices = Vec::new();
        let mut verified = 0;
        for (index, log) in self.segments.iter().enumerate() {
            let outcome = walk.read_segment(index, &mut |step| {
                pace.consume(step.entry.bytes.len() + FRAME);
                planner.step(step, self.segments)?;
                verified += 1;
                progress.count(verified, "transactions");
                Ok(ControlFlow::Continue(()))
            });
            let is_damaged = match &outcome {
                Err(e) => e.kind == StorageErrorKind::Damage,
                Ok(SegmentOutcome::Torn(end)) if end.hides_records => true,
                Ok(_) => self.ends_before_mark(index, walk.last()),
            };
            if is_damaged && let Some(snapshot) = self.covering_snapshot(index, pace)? {
                planner.skip_damage(walk.last(), snapshot);
                notices.push(format!(
                    "{} is damaged, but snapshot {snapshot} covers it, so the backup leaves out the rest of that \
                     file; check the disk",
                    log.path.display()
                ));
            } else if let SegmentOutcome::Torn(end) = outcome? {
                notices.push(end.notice);
                return Ok((notices, end.hides_records));
            }
        }
        Ok((notices, false))
    }

    /// Returns whether a segment that was read up to `last` has lost records that the next one does not supply.
    fn ends_before_mark(&self, index: usize, last: Option<Zxid>) -> bool {
        let mark = self.marks.as_ref().and_then(|marks| marks.get(self.segments[index].first));
        let next = self.segments.get(index + 1).map(|next| next.first);
        mark.is_some_and(|mark| mark.first != 0 && Some(mark.last) > last)
            && (next.is_none() || last.and_then(Zxid::next) != next)
    }

    /// Returns the newest snapshot if it covers a segment. Only a snapshot that has been verified can replace
    /// the lost transactions.
    fn covering_snapshot(&self, index: usize, pace: &mut CopyThrottle) -> Result<Option<Zxid>, CommandError> {
        let snapshot = match self.start {
            LogStart::Snapshots { newest, .. } => newest,
            LogStart::Previous(_) => {
                let newest = plan_snapshots(self.disk, self.dirs, false, pace, &mut Vec::new())?;
                newest.last().map_or(Zxid::ZERO, |(snapshot, _)| snapshot.zxid.0)
            }
        };
        let log = &self.segments[index];
        let next = self.segments.get(index + 1);
        Ok(is_covered(self.disk, log, next, self.marks.as_ref(), snapshot)?.then_some(snapshot))
    }
}

/// A log member to which transactions are still being added.
struct LogMemberBuilder {
    segment: usize,
    member: LogMember,
    sums: MemberHasher,
    extents: Vec<(u64, u64)>,
}

/// A complete log member, and the byte ranges to copy from its segment.
struct FinishedLogMember {
    segment: usize,
    member: LogMember,
    extents: Vec<(u64, u64)>,
}

/// Receives the transactions of the log in order, and builds one archive member from each segment, or from each
/// part of it that has no gap.
struct LogPlanner {
    access: Access,
    /// The zxids of the server's snapshots.
    snapshots: Vec<Zxid>,
    known: Option<PreviousBackup>,
    /// Whether the log should contain the previous backup's last transaction. This is set if the log has an
    /// earlier zxid, or has that zxid with a different checksum. If it is set but `found_previous_end` is
    /// not, the server's history differs from the archive's.
    expects_previous_end: bool,
    /// Whether the previous backup's last transaction was found, with a matching checksum if one is known.
    found_previous_end: bool,
    /// The last transaction that was planned, or else the zxid at which the plan starts.
    last: Zxid,
    /// The snapshot up to which transactions may be missing because of damage.
    damaged_until: Option<Zxid>,
    /// Whether no transaction has been planned since the damage.
    is_at_damage: bool,
    open: Option<LogMemberBuilder>,
    done: Vec<FinishedLogMember>,
    digest: Option<RecordedDigest>,
}

impl LogPlanner {
    fn new(last: Zxid, known: Option<PreviousBackup>, access: Access, snapshots: Vec<Zxid>) -> LogPlanner {
        LogPlanner {
            access,
            snapshots,
            known,
            expects_previous_end: false,
            found_previous_end: false,
            last,
            damaged_until: None,
            is_at_damage: false,
            open: None,
            done: Vec::new(),
            digest: None,
        }
    }

    /// Records that a segment could be read only up to `reached`, and that `snapshot` covers the rest.
    fn skip_damage(&mut self, reached: Option<Zxid>, snapshot: Zxid) {
        self.damaged_until = Some(snapshot);
        self.is_at_damage = true;
        // As after a purge, the end of the previous backup is not there to be compared.
        if self.known.is_some_and(|known| reached < Some(known.last)) {
            self.expects_previous_end = false;
        }
    }

    /// Returns whether `next` begins an epoch, and a snapshot or damage shows that the log lacks transactions before it.
    fn hides_gap(&self, next: Zxid) -> bool {
        let is_between = |zxid: Zxid| self.last < zxid && zxid < next;
        next.epoch() > self.last.epoch()
            && follows(self.last, next)
            && (self.snapshots.iter().any(|zxid| is_between(*zxid) && zxid.counter() != 0)
                || (self.is_at_damage && Some(self.last) < self.damaged_until))
    }

    fn step(&mut self, step: &WalkedRecord<'_>, segments: &[SegmentFile]) -> Result<(), StorageError> {
        let entry = &step.entry;
        if let Some(known) = self.known.filter(|k| entry.zxid <= k.last) {
            self.expects_previous_end |= entry.zxid < known.last;
            if entry.zxid == known.last {
                self.found_previous_end = known.checksum.is_none_or(|sum| sum == entry.checksum);
                self.expects_previous_end |= !self.found_previous_end;
            }
            return Ok(());
        }
        let path = segments.get(step.segment).map(|s| s.path.as_path()).unwrap_or(std::path::Path::new(""));
        let record = txn::decode(entry.bytes)
            .map_err(|e| StorageError::damage(path, entry.offset, Some(entry.zxid), e.to_string()))?;
        let gap_after = self.hides_gap(entry.zxid).then_some(HexZxid(self.last));
        let splits = self.access == Access::Copy && (gap_after.is_some() || !follows(self.last, entry.zxid));
        if splits || self.open.as_ref().is_some_and(|o| o.segment != step.segment) {
            self.close();
        }
        self.last = entry.zxid;
        self.is_at_damage = false;
        let open = self.open.get_or_insert_with(|| {
            LogMemberBuilder::new(step.segment, entry.zxid, record.header.time, gap_after)
        });
        open.add(step, record.header.time);
        if let Some(TxnDigest { version, digest }) = record.digest {
            self.digest = Some(RecordedDigest {
                zxid: HexZxid(entry.zxid),
                version,
                digest: format!("0x{:x}", digest as u64),
            });
        }
        Ok(())
    }

    fn close(&mut self) {
        if let Some(mut open) = self.open.take() {
            open.member.file = open.sums.finish(open.member.file.name);
            self.done.push(FinishedLogMember {
                segment: open.segment,
                member: open.member,
                extents: open.extents,
            });
        }
    }

    /// Checks that the server's log continues the history in the archive.
    fn check_same_history(&self) -> Result<(), CommandError> {
        let Some(known) = self.known else { return Ok(()) };
        let remedy = "start a new backup directory for this server";
        // An archive can end with a snapshot whose zxid no log contains: one from a leader, or from the start of an
        // epoch.
        let continues_epoch = known.last.counter() == 0 && self.last > known.last;
        let shares_snapshot =
            known.checksum.is_none() && (continues_epoch || self.snapshots.contains(&known.last));
        if self.expects_previous_end && !self.found_previous_end && !shares_snapshot {
            return Err(CommandError::Refused(format!(
                "the server's history differs from this backup: transaction {} of the backup is missing \
                 or different on the server (the server was restored to an earlier point, uncommitted \
                 transactions were rolled back, or this is a different server); {remedy}",
                known.last
            )));
        }
        Ok(())
    }
}

impl LogMemberBuilder {
    fn new(segment: usize, first: Zxid, time: i64, gap_after: Option<HexZxid>) -> LogMemberBuilder {
        let mut sums = MemberHasher::default();
        sums.update(&format::header());
        let name = format!("{FOLDER}{}", log_name(first));
        let member = LogMember {
            file: FileSums { name, size: 0, sha256: String::new(), blocks: Vec::new() },
            first: HexZxid(first),
            last: HexZxid(first),
            transactions: 0,
            first_time: time,
            latest_time: time,
            last_checksum: 0,
            gap_after,
        };
        LogMemberBuilder { segment, member, sums, extents: Vec::new() }
    }

    fn add(&mut self, step: &WalkedRecord<'_>, time: i64) {
        let mut frame = Vec::with_capacity(step.entry.bytes.len() + FRAME);
        format::frame(step.entry.bytes, &mut frame);
        self.sums.update(&frame);
        let from = step.entry.offset;
        let len = step.end - step.entry.offset;
        // Records are normally adjacent and extend the current range. A skipped duplicate starts a new range.
        match self.extents.last_mut() {
            Some((at, so_far)) if *at + *so_far == from => *so_far += len,
            _ => self.extents.push((from, len)),
        }
        let m = &mut self.member;
        (m.last, m.last_checksum) = (HexZxid(step.entry.zxid), step.entry.checksum);
        m.latest_time = m.latest_time.max(time);
        m.transactions += 1;
    }
}

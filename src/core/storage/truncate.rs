//! Truncates the history, to remove transactions that the leader does not have.
//!
//! # Invariants
//!
//! * A crash at any point leaves a prefix of the old history that contains all of the new history.
//! * No transaction at or before the truncation point is lost. If the logs do not lead from the remaining
//!   snapshot to that point, the truncation fails without changing anything.
//! * Success is reported only once the whole truncation is durable. Damage before the truncation point causes
//!   an error, and is never cut off silently.

use super::error::{Result, StorageError};
use super::log::follows;
use super::log::format::HEADER;
use super::log::iter::LogReader;
use super::mark::{MarkFiles, SegmentMark};
use super::names::{self, SegmentFile};
use super::side_files::SideFiles;
use super::snapshot::find_valid;
use crate::disk::{Disk, DiskFile, Durable, Synced};
use crate::limits::SNAPSHOT_CANDIDATES;
use crate::types::{Zxid, mutant};

/// The point at which the log will end after the truncation.
struct TruncationPoint {
    /// The segment that holds the last record to keep.
    log: SegmentFile,
    /// The mark of that segment after the truncation. Its `size` is the new length of the file.
    mark: SegmentMark,
}

/// Removes all transactions and snapshots after `to`, and returns the zxid at which the history then ends.
pub(super) fn truncate<D: Disk>(
    reader: &LogReader<D>,
    marks: &mut MarkFiles<D>,
    to: Zxid,
) -> Result<Durable<Zxid>> {
    let disk = &reader.disk;
    let dirs = &reader.dirs;
    // Do all checks before changing anything, so that a refused truncation leaves the files as they were.
    // Applied transactions cannot be undone, so the tree has to be rebuilt from a snapshot at or before `to`.
    let base = find_valid(disk, &dirs.snap(), SNAPSHOT_CANDIDATES)?.into_iter().find(|s| s.zxid <= to);
    let Some(base) = base else {
        return Err(StorageError::unavailable(format!(
            "there is no snapshot at or before {to} from which the database could be rebuilt"
        )));
    };
    let logs = names::logs(disk, &dirs.log())?;
    let cut = find_truncation_point(reader, &logs, to)?;
    check_logs_cover(reader, &logs, base.zxid, cut.as_ref(), to)?;
    // The snapshot may be newer than the last remaining log record.
    let last = cut.as_ref().map_or(base.zxid, |c| c.mark.last.max(base.zxid));
    // Lower the recorded commit point and the marks before removing any data. A crash after this step leaves
    // more data than the marks cover, which is harmless. In the opposite order, a crash would leave less data
    // than the marks cover, which recovery reports as damage.
    SideFiles::new(disk, dirs).forget_commits_after(last)?;
    lower_marks(marks, cut.as_ref(), last)?;
    // Snapshots after `to` contain the effects of the transactions being removed, so they have to go too.
    // They are removed first, so that a crash never leaves one without the logs that lead up to it.
    let later = |s: &&names::SnapshotFile| s.zxid > to && !mutant::on("cut-keeps-snapshots");
    for s in names::snapshots(disk, &dirs.snap())?.iter().filter(later) {
        let _name = remove(disk, &s.path, &dirs.snap())?;
    }
    // Remove the later segments newest first, and sync the directory after each one. Unsynced removals can
    // reach the disk in any order, so a crash could otherwise leave a gap in the middle of the log.
    let mut synced = None;
    for log in logs.iter().rev().filter(|l| cut.as_ref().is_none_or(|c| l.first > c.log.first)) {
        synced = Some(remove(disk, &log.path, &dirs.log())?);
    }
    // Shorten the last remaining segment only now. Shortening it while later segments exist would also create
    // a gap.
    if let Some(c) = cut {
        synced = Some(shorten(disk, &c)?);
    }
    let synced = match synced {
        Some(s) => s,
        None => disk.sync_dir(&dirs.log()).map_err(|e| StorageError::io("cannot sync", &dirs.log(), &e))?,
    };
    Ok(Durable::new(last, &synced))
}

/// Checks that removing the snapshots after `to` loses no transaction at or before `to`.
///
/// A snapshot received from a leader can contain transactions that were never in the local log. So if any
/// snapshot has to be removed, the logs must lead without a gap from the snapshot `base` to a transaction
/// after `to`.
fn check_logs_cover<D: Disk>(
    reader: &LogReader<D>,
    logs: &[SegmentFile],
    base: Zxid,
    cut: Option<&TruncationPoint>,
    to: Zxid,
) -> Result<()> {
    if names::snapshots(&reader.disk, &reader.dirs.snap())?.iter().all(|s| s.zxid <= to) {
        return Ok(());
    }
    let mut at = base;
    for log in names::logs_after(logs, base) {
        let mut segment = reader.open(log, at)?;
        while let Some(entry) = segment.next_entry()? {
            if entry.zxid <= at {
                continue;
            }
            if !follows(at, entry.zxid) {
                break;
            }
            if entry.zxid > to {
                return Ok(());
            }
            at = entry.zxid;
        }
    }
    let known = cut.map_or(base, |c| c.mark.last);
    Err(StorageError::unavailable(format!(
        "the logs after snapshot {base} end at {known}, so the history up to {to} exists only in a \
         later snapshot that the truncation would remove"
    )))
}

/// Finds the segment that holds the last record at or before `to`, and the offset at which that record ends.
/// Returns `None` if there is no such record.
fn find_truncation_point<D: Disk>(
    reader: &LogReader<D>,
    logs: &[SegmentFile],
    to: Zxid,
) -> Result<Option<TruncationPoint>> {
    for log in logs.iter().rev().filter(|l| l.first <= to) {
        let mut segment = reader.open(log, to)?;
        let mut mark =
            SegmentMark { name: log.first, size: HEADER as u64, sum: 0, first: 0, last: Zxid::ZERO };
        let mut passed = false;
        while let Some(entry) = segment.next_entry()? {
            if entry.zxid > to {
                passed = true;
                break;
            }
            mark.last = mark.last.max(entry.zxid);
            mark.size = segment.position();
            mark.sum = segment.sum();
            mark.first = segment.first_checksum().unwrap_or(0);
        }
        // If reading stopped at an invalid record, the rest of the segment may hold acknowledged transactions
        // at or before `to`, and truncating here would drop them. The invalid record is harmless only if a
        // record after `to` came first, or if the next segment continues directly after the last valid
        // record.
        let goes_on = logs.iter().find(|l| l.first > log.first).is_some_and(|l| follows(mark.last, l.first));
        let flaw = segment.end().and_then(|end| end.flaw).filter(|_| !passed && !goes_on);
        if let Some(flaw) = flaw.filter(|_| !mutant::on("cut-at-damage")) {
            let what = format!("cannot truncate the history after {to}: {}", flaw.text());
            return Err(StorageError::damage(&log.path, segment.position(), Some(to), what));
        }
        // If this segment has no record to keep, try the previous one.
        if mark.first != 0 {
            return Ok(Some(TruncationPoint { log: log.clone(), mark }));
        }
    }
    Ok(None)
}

/// Durably changes the marks to describe the history as it will be after the truncation.
fn lower_marks<D: Disk>(marks: &mut MarkFiles<D>, cut: Option<&TruncationPoint>, last: Zxid) -> Result<()> {
    marks.change(|m| {
        m.segments.retain(|s| cut.is_some_and(|c| s.name < c.log.first));
        if let Some(c) = cut {
            m.put(c.mark);
        }
        (m.floor, m.doubtful) = (last, false);
    });
    // Write both copies. Recovery falls back to the older copy if the newer one is damaged, and must not find
    // the old marks there.
    marks.write(true)?;
    marks.write(true)
}

fn remove<D: Disk>(disk: &D, path: &std::path::Path, dir: &std::path::Path) -> Result<Synced> {
    disk.remove(path).map_err(|e| StorageError::io("cannot remove", path, &e))?;
    disk.sync_dir(dir).map_err(|e| StorageError::io("cannot sync", dir, &e))
}

fn shorten<D: Disk>(disk: &D, cut: &TruncationPoint) -> Result<Synced> {
    let path = &cut.log.path;
    let mut file = disk.open_write(path).map_err(|e| StorageError::io("cannot open", path, &e))?;
    file.set_len(cut.mark.size).map_err(|e| StorageError::io("cannot truncate", path, &e))?;
    file.sync().map_err(|e| StorageError::io("cannot sync", path, &e))
}

//! The changes that recovery makes to the files after it has examined and accepted them.
//!
//! # Invariants
//!
//! * Only the following is removed: the remains of a torn write, segments without records at the end of the
//!   log, and temporary files. If the remains might be damaged records instead, the caller has already set
//!   the `doubtful` flag.
//! * A damaged segment that the snapshot covers is not changed, and neither is anything that proves it covered.
//! * Space is released only if it holds nothing but zeros. Releasing erases it, also in hard-linked copies.
//! * Every file that the database was loaded from is synced, and so is its directory entry.
//! * Records that may not have been synced are rewritten before they are synced (see `make_durable`).

use super::replay::{Replay, ReplayedSegment, Tail};
use crate::disk::{Disk, DiskFile, Synced};
use crate::storage::error::{Notice, Result, StorageError};
use crate::storage::log::format::{self, HEADER};
use crate::storage::mark::{MarkSet, SegmentMark};
use crate::storage::names::{self, Dirs, SnapshotFile, TEMP_PREFIX};
use crate::types::mutant;
use std::path::Path;

/// Size of the chunks in which recovery rewrites the end of a log, in bytes.
const REWRITE_STEP: usize = 1 << 20;

/// Removes the remains of interrupted writes and syncs the recovered files.
///
/// Returns marks that describe the resulting log, and the proof of the final sync. The marks are not written
/// to disk here.
pub(super) fn repair_files<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    replay: &Replay,
    snapshot: Option<&SnapshotFile>,
    mut set: MarkSet,
    notices: &mut Vec<Notice>,
) -> Result<(MarkSet, Synced)> {
    let present = names::logs(disk, &dirs.log())?;
    // Drop the marks of segments that no longer exist, for example after a purge.
    set.segments.retain(|m| present.iter().any(|l| l.first == m.name));
    let newest = replay.segments.iter().rev().find(|s| s.last.is_some()).map(|s| s.name);
    for s in &replay.segments {
        if s.tail == Tail::Damaged {
            set.segments.retain(|m| m.name != s.name || !s.foreign);
            continue;
        }
        let Some(last) = s.last else {
            set.segments.retain(|m| m.name != s.name);
            continue;
        };
        // Each segment is synced before its mark is raised, so the marks never cover unsynced data.
        make_durable(disk, s, newest == Some(s.name))?;
        let mark = SegmentMark { name: s.name, size: s.end, sum: s.sum, first: s.first.unwrap_or(0), last };
        set.segments.retain(|m| m.name != s.name);
        set.put(mark);
    }
    set.segments.sort_by_key(|m| m.name);
    remove_empty_segments(disk, replay, notices)?;
    remove_temp_files(disk, &dirs.snap())?;
    // The previous process may have been killed before it synced the snapshot or the directories, so sync
    // them all before reporting the history as durable.
    if let Some(snapshot) = snapshot {
        sync(disk, &snapshot.path)?;
    }
    let names = |dir: &Path| disk.sync_dir(dir).map_err(|e| StorageError::io("cannot sync", dir, &e));
    let _snapshots = names(&dirs.snap())?;
    let synced = names(&dirs.log())?;
    set.installing = None;
    Ok((set, synced))
}

/// Removes the segments without records at the end of the log, which a crash just after their creation leaves.
/// Otherwise their names would misplace the transactions that are appended to an earlier segment.
///
/// A segment stays if its name shows that the snapshot covers its predecessor. Without it, the next start, also
/// of ZooKeeper, would judge a predecessor that this one has not needed. Such a name is harmless, because no later
/// transaction has a lower zxid, and the writer reuses an empty file.
fn remove_empty_segments<D: Disk>(disk: &D, replay: &Replay, notices: &mut Vec<Notice>) -> Result<()> {
    for s in replay.segments.iter().rev().take_while(|s| s.last.is_none() && s.tail != Tail::Damaged) {
        let follows_damage = replay.has_unneeded_damage && replay.base.next() == Some(s.name);
        if s.name <= replay.base || follows_damage {
            reduce_to_header(disk, s)?;
        } else {
            disk.remove(&s.path).map_err(|e| StorageError::io("cannot remove", &s.path, &e))?;
            notices
                .push(Notice::info(format!("removed {}, which contained no transactions", s.path.display())));
        }
    }
    Ok(())
}

/// Removes the remains of a torn write from a segment without records, and completes its header. ZooKeeper would
/// fail on either.
fn reduce_to_header<D: Disk>(disk: &D, s: &ReplayedSegment) -> Result<()> {
    if s.end == HEADER as u64 && s.tail != Tail::Torn {
        return Ok(());
    }
    let reduce = || {
        let mut file = disk.open_write(&s.path)?;
        // In the other order, a crash could leave a valid header before records that were not replayed.
        file.set_len(s.end)?;
        let _cut = file.sync()?;
        file.write_all_at(&format::header(), 0)?;
        file.sync().map(drop)
    };
    match reduce().map_err(|e| StorageError::io("cannot truncate", &s.path, &e)) {
        // The server must be able to start on a full disk, and needs only the name of the file.
        Err(e) if e.is_full() => Ok(()),
        result => result,
    }
}

/// Makes a segment durable up to its last valid record, and removes the remains of a torn write. Also frees
/// its preallocated space, because nothing will be appended to it again.
///
/// `newest` is true for the last segment that contains records.
fn make_durable<D: Disk>(disk: &D, s: &ReplayedSegment, newest: bool) -> Result<()> {
    // The sync of the records after the mark may have failed in the previous run. The kernel can keep the
    // affected pages in its cache and flag them as clean, so they are readable but a new sync would skip
    // them. Writing them again makes the sync cover them. This is unnecessary for an older segment without a
    // mark: another server wrote it, and synced it before starting the next one.
    let unsure = s.marked < s.end && (s.marked > 0 || newest);
    if s.tail == Tail::Torn || unsure {
        let mut file = disk.open_write(&s.path).map_err(|e| StorageError::io("cannot open", &s.path, &e))?;
        // Scripts choose the files to delete by their age.
        file.keep_modification_time();
        if unsure && !mutant::on("failed-sync-forgotten") {
            rewrite_unmarked(&mut file, s)?;
        }
        match s.tail {
            Tail::Torn => {
                file.set_len(s.end).map_err(|e| StorageError::io("cannot truncate", &s.path, &e))?
            }
            Tail::Zeros => file.release(s.end),
            Tail::Kept | Tail::Damaged => {}
        }
        let _contents = file.sync().map_err(|e| StorageError::io("cannot sync", &s.path, &e))?;
        return Ok(());
    }
    if s.tail == Tail::Zeros {
        disk.release(&s.path, s.end);
    }
    sync(disk, &s.path)
}

/// Rewrites the bytes between the mark and the end of the last valid record in place, so that the next sync
/// covers them.
fn rewrite_unmarked<F: DiskFile>(file: &mut F, s: &ReplayedSegment) -> Result<()> {
    let io = |e: std::io::Error| StorageError::io("cannot rewrite", &s.path, &e);
    // If there is no mark, the header may not be durable either.
    let mut at = if s.marked >= HEADER as u64 { s.marked } else { 0 };
    let mut piece = Vec::new();
    while at < s.end {
        piece.resize(usize::try_from(s.end - at).map_or(REWRITE_STEP, |rest| rest.min(REWRITE_STEP)), 0);
        let read = file.read_at(&mut piece, at).map_err(io)?;
        let bytes = piece.get(..read).filter(|b| !b.is_empty());
        let bytes = bytes.ok_or_else(|| io(std::io::ErrorKind::UnexpectedEof.into()))?;
        file.write_all_at(bytes, at).map_err(io)?;
        at += read as u64;
    }
    Ok(())
}

fn sync<D: Disk>(disk: &D, path: &Path) -> Result<()> {
    let mut file = disk.open_read(path).map_err(|e| StorageError::io("cannot open", path, &e))?;
    let _contents = file.sync().map_err(|e| StorageError::io("cannot sync", path, &e))?;
    Ok(())
}

/// Removes the temporary files that an interrupted run left in `dir`.
fn remove_temp_files<D: Disk>(disk: &D, dir: &Path) -> Result<()> {
    for name in names::file_names(disk, dir)?.iter().filter(|n| n.starts_with(TEMP_PREFIX)) {
        let path = dir.join(name);
        disk.remove(&path).map_err(|e| StorageError::io("cannot remove", &path, &e))?;
    }
    Ok(())
}

/// Removes the file `initialize`, which allows an empty database for one start only.
pub(super) fn remove_initialize<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    let path = dirs.initialize();
    let io = |e: std::io::Error| StorageError::io("cannot remove", &path, &e);
    if disk.exists(&path).map_err(io)? {
        disk.remove(&path).map_err(io)?;
        let _name = disk.sync_dir(dirs.data_log()).map_err(io)?;
    }
    Ok(())
}

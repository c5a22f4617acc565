//! Removes snapshots and logs that are no longer needed (ZooKeeper's `PurgeTxnLog`).
//!
//! # Invariants
//!
//! * The newest [`MIN_KEPT`] valid snapshots are always kept, along with every log that may contain a
//!   transaction after the oldest kept snapshot.
//! * A crash at any point of a purge leaves a directory that recovers to the same state.

use super::error::{Notice, Result, StorageError};
use super::names::{self, Dirs, SnapshotFile};
use super::snapshot::read::kind_of;
use super::snapshot::{SnapshotKind, looks_valid};
use crate::disk::Disk;
use crate::types::Zxid;
use std::path::PathBuf;

/// The minimum number of snapshots to keep, as in ZooKeeper.
pub const MIN_KEPT: usize = 3;

/// Files that are no longer needed.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Outdated {
    pub snapshots: Vec<PathBuf>,
    pub logs: Vec<PathBuf>,
}

/// Lists the files that can be removed if the newest `keep` valid snapshots are kept. Does not change
/// anything.
pub fn outdated<D: Disk>(disk: &D, dirs: &Dirs, keep: usize) -> Result<Outdated> {
    let kept = regular_snapshots(disk, dirs, keep.max(MIN_KEPT))?;
    kept.last().map_or(Ok(Outdated::default()), |oldest| older_than(disk, dirs, oldest.zxid))
}

/// Returns up to `count` valid snapshots that are not [interim](super::interim), newest first.
///
/// The oldest snapshot is the base of the whole history, so it counts even if it was copied or restored from an
/// interim one.
pub(super) fn regular_snapshots<D: Disk>(disk: &D, dirs: &Dirs, count: usize) -> Result<Vec<SnapshotFile>> {
    let snapshots = names::snapshots(disk, &dirs.snap())?;
    let oldest = snapshots.last().map(|snapshot| snapshot.zxid);
    let counts = |snapshot: &SnapshotFile| {
        looks_valid(disk, &snapshot.path, snapshot.compression).unwrap_or(false)
            && (Some(snapshot.zxid) == oldest || kind_of(disk, snapshot) == SnapshotKind::Regular)
    };
    Ok(snapshots.into_iter().filter(counts).take(count).collect())
}

/// Lists the files that are not needed to recover from the snapshot at `oldest`.
pub(super) fn older_than<D: Disk>(disk: &D, dirs: &Dirs, oldest: Zxid) -> Result<Outdated> {
    let logs = names::logs(disk, &dirs.log())?;
    // The last segment that starts at or before the oldest kept snapshot may extend past that snapshot, so it
    // is still needed.
    let needed = names::logs_after(&logs, oldest).first().map(|l| l.first);
    let old_logs = logs.iter().filter(|l| l.first < oldest && needed.is_some_and(|n| l.first < n));
    let snapshots = names::snapshots(disk, &dirs.snap())?;
    let old_snapshots = snapshots.iter().filter(|s| s.zxid < oldest);
    Ok(Outdated {
        snapshots: old_snapshots.map(|s| s.path.clone()).collect(),
        logs: old_logs.map(|l| l.path.clone()).collect(),
    })
}

/// Removes all files that the newest `keep` valid snapshots make obsolete. Returns a notice for each file.
pub(crate) fn purge<D: Disk>(disk: &D, dirs: &Dirs, keep: usize) -> Result<Vec<Notice>> {
    remove_all(disk, dirs, outdated(disk, dirs, keep)?)
}

/// Removes the files that [`outdated`] listed. Returns a notice for each file.
pub fn remove_all<D: Disk>(disk: &D, dirs: &Dirs, old: Outdated) -> Result<Vec<Notice>> {
    // The snapshots are removed, and their directory synced, before any log is removed. Otherwise a crash
    // could leave an old snapshot that looks usable although the logs that follow it are gone.
    let mut removed = remove(disk, &dirs.snap(), old.snapshots)?;
    removed.extend(remove(disk, &dirs.log(), old.logs)?);
    Ok(removed)
}

fn remove<D: Disk>(disk: &D, dir: &std::path::Path, files: Vec<PathBuf>) -> Result<Vec<Notice>> {
    for path in &files {
        match disk.remove(path) {
            // Another purge has removed the file already. `oxkeeper purge` may run while the server is
            // running.
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
            removed => removed.map_err(|e| StorageError::io("cannot remove", path, &e))?,
        }
    }
    if !files.is_empty() {
        let _names = disk.sync_dir(dir).map_err(|e| StorageError::io("cannot sync", dir, &e))?;
    }
    Ok(files.iter().map(|p| Notice::info(format!("removed {}", p.display()))).collect())
}

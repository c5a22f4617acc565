//! The snapshots that follow a start or an election.
//!
//! ZooKeeper writes one at those times, and scripts that keep only the newest few files rely on that. If they counted
//! like other snapshots, a few restarts would fill the disk, or make a purge remove all history. They are therefore
//! marked as *interim*, in a field of the header that ZooKeeper ignores. They replace each other, and a purge does
//! not count them.

use super::error::Result;
use super::names::{self, Dirs, SnapshotFile};
use super::purge::{Outdated, regular_snapshots, remove_all};
use super::snapshot::read::kind_of;
use super::snapshot::{SnapshotKind, find_valid};
use crate::disk::Disk;
use crate::limits::SNAPSHOT_CANDIDATES;
use crate::types::Zxid;

/// The older one is the fallback if the newer one is damaged and a script has removed the earlier logs.
const KEPT: usize = 2;

/// The number of logs after which a start writes a regular snapshot. Each start begins a log and counts towards
/// `snapCount` from zero, so the logs of a server that is often restarted could otherwise never be purged.
const LOGS_PER_REGULAR_SNAPSHOT: usize = 10;

/// Returns the kind of snapshot to write for a tree at `zxid`, or `None` if the newest snapshot has that tree.
pub fn next_kind<D: Disk>(disk: &D, dirs: &Dirs, zxid: Zxid) -> Result<Option<SnapshotKind>> {
    if find_valid(disk, &dirs.snap(), 1)?.first().is_some_and(|newest| newest.zxid >= zxid) {
        return Ok(None);
    }
    let logs = names::logs(disk, &dirs.log())?;
    let regular = regular_snapshots(disk, dirs, 1)?.pop();
    let is_recent =
        regular.is_some_and(|base| names::logs_after(&logs, base.zxid).len() < LOGS_PER_REGULAR_SNAPSHOT);
    Ok(Some(if is_recent { SnapshotKind::Interim } else { SnapshotKind::Regular }))
}

/// Removes the interim snapshots that are neither the oldest snapshot nor among the [`KEPT`] newest.
pub fn remove_superseded<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    let older = find_valid(disk, &dirs.snap(), SNAPSHOT_CANDIDATES)?.into_iter().skip(KEPT).rev().skip(1);
    let is_interim = |snapshot: &SnapshotFile| kind_of(disk, snapshot) == SnapshotKind::Interim;
    let snapshots = older.filter(is_interim).map(|snapshot| snapshot.path).collect();
    remove_all(disk, dirs, Outdated { snapshots, logs: Vec::new() }).map(drop)
}

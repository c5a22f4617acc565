//! Reads and changes Oxkeeper's records of how far the history has reached, for the offline commands.

use crate::disk::Disk;
use crate::storage::error::Result;
use crate::storage::mark::{MarkFiles, MarkSet};
use crate::storage::names::{self, Dirs};
use crate::storage::side_files::SideFiles;
use crate::types::Zxid;
use std::path::PathBuf;

/// Returns the highest zxid that Oxkeeper's own files mention.
pub fn recorded_last<D: Disk>(disk: &D, dirs: &Dirs) -> Option<Zxid> {
    let marked = MarkFiles::load(disk, dirs)
        .map(|marks| marks.segments.iter().map(|s| s.last).fold(marks.floor, Zxid::max));
    marked.max(SideFiles::new(disk, dirs).committed())
}

/// Makes the next recovery find that the server has had a history up to `previous_last`.
pub fn record_longer_history<D: Disk>(disk: &D, dirs: &Dirs, previous_last: Zxid) -> Result<()> {
    let set =
        MarkSet { floor: previous_last, doubtful: true, ..MarkFiles::load(disk, dirs).unwrap_or_default() };
    MarkFiles::new(disk.clone(), dirs.clone(), set).sync()
}

/// Makes the next recovery accept a history that ends at `last`.
pub fn forget_longer_history<D: Disk>(disk: &D, dirs: &Dirs, last: Zxid) -> Result<()> {
    SideFiles::new(disk, dirs).forget_commits_after(last)?;
    let Some(set) = MarkFiles::load(disk, dirs) else { return Ok(()) };
    MarkFiles::new(disk.clone(), dirs.clone(), MarkSet { floor: last, doubtful: false, ..set }).sync()
}

/// Returns the paths of Oxkeeper's files that describe the history and must be removed when it is replaced.
/// Some of them may not exist.
///
/// The marks come last in the list, so that the server still doubts the older state if the removal is
/// interrupted.
pub fn history_metadata_files(dirs: &Dirs) -> Vec<PathBuf> {
    let own = [names::RELEARN].into_iter().chain(names::HISTORY_METADATA.into_iter().rev());
    own.map(|name| dirs.oxkeeper().join(name)).collect()
}

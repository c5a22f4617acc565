//! Compares the history in the files with the one that the server is known to have had, for the offline commands.
//!
//! Backup tools for ZooKeeper restore by emptying `version-2` and copying a snapshot into it. A member that has lost
//! its logs by accident looks exactly the same, so recovery lets any newer history win. An operator can make the
//! older one prevail with `oxkeeper restore --accept-older`.

use crate::disk::Disk;
use crate::storage::error::{Result, StorageError};
use crate::storage::log::index::LogIndex;
use crate::storage::mark::MarkFiles;
use crate::storage::recover::{LogWriter, examine, examine_against, recorded_last};
use crate::storage::{
    DatabaseLoader, Dirs, EmptySnapshot, SnapshotFile, SnapshotInfo, SnapshotVisitor, StorageRules,
};
use crate::txn::Record;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::types::Zxid;
use std::convert::Infallible;

/// Describes a database that is intact, but ends before the one that the server had.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OlderState {
    /// The last zxid in the snapshots and logs.
    pub last: Zxid,
    /// The highest zxid that the server is known to have had.
    pub previous_last: Zxid,
}

/// How far the files reach, and how far they once did if that was further.
pub struct Extent {
    pub last: Zxid,
    pub previous_last: Option<Zxid>,
}

/// Verifies the files as recovery does, without building a tree or changing anything.
pub fn measure_history<D: Disk>(disk: &D, dirs: &Dirs) -> Result<Extent> {
    let found = examine(disk, dirs, &StorageRules::default(), &mut NullLoader)?;
    Ok(Extent { last: found.last, previous_last: found.previous_last })
}

/// Checks whether the files hold an older state than the server has recorded, without changing anything.
///
/// Returns `None` if the files agree with the marks, if any, and reach the committed zxid.
///
/// # Errors
///
/// Fails if there is no snapshot, or if the files are damaged even when the marks are ignored.
pub fn find_older_state<D: Disk>(disk: &D, dirs: &Dirs) -> Result<Option<OlderState>> {
    let examine = |marks| {
        examine_against(
            disk,
            dirs,
            &StorageRules::default(),
            &mut NullLoader,
            &LogIndex::default(),
            marks,
            LogWriter::Stopped,
        )
    };
    // Examine the files twice, without and with the marks. If only the second pass finds damage, the files
    // are consistent and merely contradict the marks.
    let unmarked = examine(None)?;
    if unmarked.snapshot.is_none() {
        let what = format!("{} has no complete snapshot", dirs.snap().display());
        return Err(StorageError::directory(
            what,
            "copy the snapshot that you want to restore into that directory, name it \
             snapshot.<zxid in hex>, and run the command again",
        ));
    }
    // Without that directory, a checkpoint was copied here with the files and describes another server.
    let has_run_here = disk.exists(&dirs.oxkeeper()).unwrap_or(false);
    let is_older = match examine(MarkFiles::load(disk, dirs)) {
        Ok(marked) => marked.previous_last.is_some() && has_run_here,
        Err(e) if e.is_damage() => true,
        Err(e) => return Err(e),
    };
    let previous_last = recorded_last(disk, dirs).filter(|_| is_older);
    Ok(previous_last.map(|previous_last| OlderState { last: unmarked.last, previous_last }))
}

/// A loader that drops all data, used to verify checksums and the order of transactions without building a
/// tree.
struct NullLoader;

impl SnapshotVisitor for NullLoader {
    type Error = Infallible;

    fn head(&mut self, _: SnapshotHead) -> std::result::Result<(), Infallible> {
        Ok(())
    }

    fn node(&mut self, _: &SnapshotNode<'_>) -> std::result::Result<(), Infallible> {
        Ok(())
    }
}

impl DatabaseLoader for NullLoader {
    fn begin(&mut self, _: &SnapshotFile) {}

    fn loaded(&mut self, _: &SnapshotInfo) -> std::result::Result<(), Infallible> {
        Ok(())
    }

    fn fresh(&mut self) -> EmptySnapshot {
        EmptySnapshot::default()
    }

    fn txn(&mut self, _: Record) -> std::result::Result<(), Infallible> {
        Ok(())
    }
}

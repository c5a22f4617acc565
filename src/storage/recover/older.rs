//! Recognizes a database that is intact, but older than the one that this server had before.
//!
//! Backup tools for ZooKeeper restore by emptying `version-2` and copying a snapshot into it. The durable
//! marks are stored outside that directory and still describe the newer history, so recovery treats the files
//! as damaged. Recovery must do so, because a member that lost its logs by accident looks exactly the same.
//! Only an operator can distinguish the two cases. The operator confirms a deliberate restore with
//! `oxkeeper restore --accept-older`.

use super::{DatabaseLoader, EmptySnapshot, StorageRules, examine_against};
use crate::disk::Disk;
use crate::storage::committed;
use crate::storage::error::{Result, StorageError};
use crate::storage::log::index::LogIndex;
use crate::storage::mark::MarkFiles;
use crate::storage::names::{self, Dirs, SnapshotFile};
use crate::storage::snapshot::{SnapshotInfo, SnapshotVisitor};
use crate::txn::Record;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::types::Zxid;
use std::convert::Infallible;
use std::path::PathBuf;

/// Describes a database that is intact, but ends before the one that the server had.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct OlderState {
    /// The last zxid in the snapshots and logs.
    pub last: Zxid,
    /// The highest zxid that the server is known to have had.
    pub previous_last: Zxid,
}

/// Checks whether the files hold an older state than the server has recorded, without changing anything.
///
/// Returns `None` if the files agree with the marks, if any, and reach the committed zxid.
///
/// # Errors
///
/// Fails if there is no snapshot, or if the files are damaged even when the marks are ignored.
pub(crate) fn find_older_state<D: Disk>(disk: &D, dirs: &Dirs) -> Result<Option<OlderState>> {
    let examine = |marks| {
        examine_against(disk, dirs, &StorageRules::default(), &mut NullLoader, &LogIndex::default(), marks)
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
    // Recovery accepts logs that another program has written, whatever the marks say. Only the committed zxid
    // shows that such logs are older.
    let committed = committed::read(disk, dirs);
    let lost = committed.filter(|zxid| *zxid > unmarked.last);
    let older = lost.map(|previous_last| OlderState { last: unmarked.last, previous_last });
    let Some(marks) = MarkFiles::load(disk, dirs) else {
        // Without that directory, the checkpoint was copied here with the files and describes another server.
        return Ok(older.filter(|_| disk.exists(&dirs.oxkeeper()).unwrap_or(false)));
    };
    let marked = marks.segments.iter().map(|segment| segment.last);
    let had = marked.chain(committed).fold(marks.floor, Zxid::max);
    match examine(Some(marks)) {
        Ok(_) => Ok(older.map(|older| OlderState { previous_last: had, ..older })),
        Err(e) if e.is_damage() => Ok(Some(OlderState { last: unmarked.last, previous_last: had })),
        Err(e) => Err(e),
    }
}

/// Returns the paths of Oxkeeper's files that describe the history and must be removed when it is replaced.
/// Some of them may not exist.
///
/// The marks come last in the list, so that the server still refuses the older state if the removal is
/// interrupted.
pub(crate) fn history_metadata_files(dirs: &Dirs) -> Vec<PathBuf> {
    let own = [names::RELEARN].into_iter().chain(names::HISTORY_METADATA.into_iter().rev());
    own.map(|name| dirs.oxkeeper().join(name)).collect()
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

//! Recognizes a database that is intact in itself, but older than the one that this server has had.
//!
//! Tools for ZooKeeper restore by emptying `version-2` and putting a snapshot there. The durable marks lie outside that
//! directory and still describe the later history, so a start treats the files as damaged. It has to: a member that lost
//! its logs by accident looks the same. Only an operator can tell the two apart.

use super::{Fresh, Loader, Rules, examine_against};
use crate::disk::Disk;
use crate::storage::error::{Result, StorageError};
use crate::storage::log::index::LogIndex;
use crate::storage::mark::Marks;
use crate::storage::names::{Dirs, SnapshotFile};
use crate::storage::snapshot::{SnapshotInfo, SnapshotVisitor};
use crate::storage::{committed, set_aside};
use crate::txn::Record;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::types::Zxid;
use std::path::PathBuf;

/// A database that a start refuses only because the server has had a later one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OlderState {
    /// Where the files end.
    pub last: Zxid,
    /// The latest transaction that the server is known to have had.
    pub had: Zxid,
}

/// Reads the files and changes nothing. Returns `None` if they agree with the marks.
///
/// # Errors
///
/// The files are damaged in themselves, or there is no snapshot.
pub fn find_older_state<D: Disk>(disk: &D, dirs: &Dirs) -> Result<Option<OlderState>> {
    let examine =
        |marks| examine_against(disk, dirs, &Rules::default(), &mut Discard, &LogIndex::default(), marks);
    let unmarked = examine(None)?;
    if unmarked.snapshot.is_none() {
        let what = format!("{} has no complete snapshot", dirs.snap().display());
        return Err(StorageError::directory(
            what,
            "put the snapshot there first, named snapshot.<zxid in hex>",
        ));
    }
    let Some(marks) = Marks::load(disk, dirs) else { return Ok(None) };
    let marked = marks.segments.iter().map(|segment| segment.last);
    let had = marked.chain(committed::read(disk, dirs)).fold(marks.floor, Zxid::max);
    match examine(Some(marks)) {
        Ok(_) => Ok(None),
        Err(e) if e.is_damage() => Ok(Some(OlderState { last: unmarked.last, had })),
        Err(e) => Err(e),
    }
}

/// The files that describe the server's history and have to go when it is replaced. Not all of them exist.
///
/// The marks come last, so that a start is still refused if the removal is interrupted.
pub fn history_records(dirs: &Dirs) -> Vec<PathBuf> {
    let own = [set_aside::MARKER].into_iter().chain(set_aside::OURS.into_iter().rev());
    own.map(|name| dirs.own().join(name)).collect()
}

/// Checksums and the order of transactions are verified without building a tree.
struct Discard;

impl SnapshotVisitor for Discard {
    fn head(&mut self, _: SnapshotHead) -> std::result::Result<(), String> {
        Ok(())
    }

    fn node(&mut self, _: &SnapshotNode<'_>) -> std::result::Result<(), String> {
        Ok(())
    }
}

impl Loader for Discard {
    fn begin(&mut self, _: &SnapshotFile) {}

    fn loaded(&mut self, _: &SnapshotInfo) -> std::result::Result<(), String> {
        Ok(())
    }

    fn fresh(&mut self) -> Fresh {
        Fresh::default()
    }

    fn txn(&mut self, _: Record) -> std::result::Result<(), String> {
        Ok(())
    }
}

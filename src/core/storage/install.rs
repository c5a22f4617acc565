//! Replaces a member's history with a snapshot received from the leader.
//!
//! Installing a snapshot does not clear the `doubtful` flag in the durable marks, because the member may have
//! acknowledged transactions that come after the snapshot. Only [`super::Storage::clear_doubtful`] or a
//! truncation clears it.
//!
//! # Invariants
//!
//! * The old history stays intact until the snapshot has been durably renamed to its final name. From then on
//!   recovery uses the new snapshot, even if files of the old history still exist. The exception is a last copy on a
//!   full disk, whose snapshot is moved away first if the new one would overwrite it.
//! * If the installation over a last copy fails, it is undone. Only an error for a full disk leaves the storage usable.
//! * No log record of the old history is ever replayed on top of the new snapshot.

use super::error::{Result, StorageError};
use super::mark::MarkFiles;
use super::names::Dirs;
use super::replaced::undo::OriginalFiles;
use super::side_files::SideFiles;
use super::snapshot::{SnapshotWriter, ZxidDigest};
use super::{log_witness, replaced, set_aside};
use crate::disk::{Disk, Durable};
use crate::types::Zxid;

/// The optional trailers at the end of a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SnapshotTrailers {
    /// The digest of the tree. Present if `digest.enabled` is set.
    pub digest: Option<ZxidDigest>,
    /// The last processed zxid. Present if `serializeLastProcessedZxid.enabled` is set.
    pub last_zxid: Option<Zxid>,
}

/// Finishes the snapshot in `writer` and sets aside the history that it replaces.
pub(super) fn install<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    marks: &mut MarkFiles<D>,
    writer: SnapshotWriter<D>,
    tail: SnapshotTrailers,
) -> Result<Durable<Zxid>> {
    let zxid = writer.zxid();
    let last_copy = OriginalFiles::list(disk, dirs).map_err(StorageError::into_fatal)?;
    let committed = SideFiles::new(disk, dirs).committed();
    if let Err(cause) = replaced::keep_namesake(disk, dirs, zxid) {
        let is_undone = last_copy.is_some_and(|files| files.move_back().is_ok());
        return Err(if is_undone { cause } else { cause.into_fatal() });
    }
    let durable = switch(disk, dirs, marks, writer, tail).map_err(|cause| {
        let undo = |files: OriginalFiles<'_, D>| {
            // Until the new snapshot is gone, recovery completes the installation, so the other files return first.
            files.move_back()?;
            files.remove_snapshot(zxid)?;
            marks.change(|m| m.installing = None);
            marks.write(true)?;
            marks.write(true)?;
            committed.map_or(Ok(()), |zxid| SideFiles::new(disk, dirs).record_committed(zxid))
        };
        if last_copy.map(undo) == Some(Ok(())) { cause } else { cause.into_fatal() }
    })?;
    begin_history(disk, dirs, marks, zxid).map_err(StorageError::into_fatal)?;
    Ok(durable)
}

/// Makes the snapshot the current history, and moves the old one away.
fn switch<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    marks: &mut MarkFiles<D>,
    writer: SnapshotWriter<D>,
    tail: SnapshotTrailers,
) -> Result<Durable<Zxid>> {
    let zxid = writer.zxid();
    // The recorded commit point describes the old history, so it must not survive the switch.
    SideFiles::new(disk, dirs).forget_commits_after(Zxid::ZERO)?;
    // Record the pending installation in the marks. Recovery discards the old history only if it finds both
    // `installing` and a snapshot with that zxid, so a crash before the rename below leaves the old history
    // in effect. The marks are written twice to update both copies, because recovery falls back to the older
    // copy if the newer one is damaged.
    marks.change(|m| m.installing = Some(zxid));
    marks.write(true)?;
    marks.write(true)?;
    // This syncs and renames the snapshot, which is the commit point of the installation. After a crash
    // between here and the next update of the marks, recovery moves the old files itself.
    let durable = writer.finish(tail.digest, tail.last_zxid)?;
    replaced::set_aside(disk, dirs, zxid)?;
    Ok(durable.map(|_| zxid))
}

fn begin_history<D: Disk>(disk: &D, dirs: &Dirs, marks: &mut MarkFiles<D>, zxid: Zxid) -> Result<()> {
    // The old files are durably gone. Clear `installing` before anything is appended. Otherwise the next
    // recovery would discard the new log segments as well.
    marks.change(|m| {
        m.installing = None;
        m.segments.clear();
        m.floor = zxid;
    });
    marks.write(true)?;
    marks.write(true)?;
    log_witness::record(disk, dirs, marks)?;
    // If this member was repairing itself after damage, it now has a database again.
    set_aside::remove_marker(disk, dirs)
}

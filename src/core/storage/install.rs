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
//! * No log record of the old history is ever replayed on top of the new snapshot.

use super::error::Result;
use super::mark::MarkFiles;
use super::names::Dirs;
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
    replaced::keep_namesake(disk, dirs, zxid)?;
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
    set_aside::remove_marker(disk, dirs)?;
    Ok(durable.map(|_| zxid))
}

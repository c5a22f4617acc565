//! Detects the loss of a separate `dataLogDir`.
//!
//! Snapshots without logs are a valid database, and the durable marks that would reveal the missing logs are on the lost
//! disk too. So the file `oxkeeper.has-log-dir` in the snapshot directory records that the log directory has marks. It
//! lies among the snapshots, so that it goes away with them when an operator or a repair replaces the database.
//!
//! # Invariants
//!
//! * The marks are durable before the witness is written, so no crash looks like a lost disk.

use super::error::{Result, StorageError, Trouble};
use super::mark::Marks;
use super::names::{self, Dirs};
use crate::disk::Disk;
use crate::types::mutant;
use std::path::PathBuf;

const TEXT: &str = "The transaction logs that follow these snapshots are in dataLogDir. While this file exists, Oxkeeper \
    takes an empty dataLogDir for a lost disk.\n";

/// Where the witness lies.
pub fn path(dirs: &Dirs) -> PathBuf {
    dirs.snap().join("oxkeeper.has-log-dir")
}

/// Writes the witness if it is needed and missing.
pub(super) fn record<D: Disk>(disk: &D, dirs: &Dirs, marks: &mut Marks<D>) -> Result<()> {
    let path = path(dirs);
    let failed = |e| StorageError::io("cannot write", &path, &e);
    if !dirs.are_separate() || disk.exists(&path).map_err(failed)? {
        return Ok(());
    }
    let written = marks.settle().and_then(|()| disk.replace(&path, TEXT.as_bytes()).map_err(failed));
    match written {
        // A server has to start on a full disk. The next start tries again.
        Err(e) if !e.is_full() => Err(e),
        _ => Ok(()),
    }
}

/// Fails if the log directory was in use and is empty now.
pub(super) fn check<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    let path = path(dirs);
    let exists =
        |path: &PathBuf| disk.exists(path).map_err(|e| StorageError::io("cannot look for", path, &e));
    if !exists(&path)? || Marks::load(disk, dirs).is_some() || mutant::on("lost-log-disk-unnoticed") {
        return Ok(());
    }
    if exists(&dirs.log())? && !names::logs(disk, &dirs.log())?.is_empty() {
        return Ok(());
    }
    Err(StorageError {
        trouble: Trouble::Damage,
        what: format!(
            "{} is empty, but the snapshots in {} were followed by transaction logs",
            dirs.data_log().display(),
            dirs.snap().display()
        ),
        cure: format!(
            "check dataLogDir and whether its disk is mounted; to go on from the newest snapshot and give up all later \
             transactions, remove {}; nothing was changed",
            path.display()
        ),
        place: None,
    })
}

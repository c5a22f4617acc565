//! Detects the loss of a separate `dataLogDir`.
//!
//! Snapshots without logs form a valid database, and the durable marks that would reveal the missing logs are
//! lost together with `dataLogDir`. A *witness* file in the snapshot directory, `oxkeeper.has-log-dir`,
//! therefore records that the log directory contains marks. The witness is stored next to the snapshots so
//! that it disappears with them when an operator or a repair replaces the database.

use super::error::{Result, StorageError, StorageErrorKind};
use super::mark::MarkFiles;
use super::names::{self, Dirs};
use crate::disk::Disk;
use crate::types::mutant;
use std::path::PathBuf;

const TEXT: &str = "The transaction logs that follow these snapshots are in dataLogDir. While this file exists, Oxkeeper \
    treats an empty dataLogDir as a lost disk.\n";

/// Returns the path of the witness file.
pub(crate) fn path(dirs: &Dirs) -> PathBuf {
    dirs.snap().join(names::LOG_WITNESS)
}

/// Writes the witness file if `dataLogDir` is a separate directory and the file does not exist yet.
pub(super) fn record<D: Disk>(disk: &D, dirs: &Dirs, marks: &mut MarkFiles<D>) -> Result<()> {
    let path = path(dirs);
    let failed = |e| StorageError::io("cannot write", &path, &e);
    if !dirs.are_separate() || disk.exists(&path).map_err(failed)? {
        return Ok(());
    }
    // The marks must be durable first. Otherwise a crash could leave a witness without marks, which looks
    // like a lost disk.
    let written = marks.sync().and_then(|()| disk.replace(&path, TEXT.as_bytes()).map_err(failed));
    match written {
        // The server must be able to start on a full disk. The next start will try again.
        Err(e) if !e.is_full() => Err(e),
        _ => Ok(()),
    }
}

/// Fails if the witness file exists but `dataLogDir` contains neither marks nor logs.
pub(super) fn check<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    let path = path(dirs);
    let exists =
        |path: &PathBuf| disk.exists(path).map_err(|e| StorageError::io("cannot check for", path, &e));
    if !exists(&path)? || MarkFiles::load(disk, dirs).is_some() || mutant::on("lost-log-disk-unnoticed") {
        return Ok(());
    }
    if exists(&dirs.log())? && !names::logs(disk, &dirs.log())?.is_empty() {
        return Ok(());
    }
    Err(StorageError {
        kind: StorageErrorKind::Damage,
        message: format!(
            "{} is empty, but the snapshots in {} were written by a server that also had transaction logs",
            dirs.data_log().display(),
            dirs.snap().display()
        ),
        remedy: format!(
            "check that dataLogDir is correct and its disk is mounted; to start from the newest \
             snapshot and lose all later transactions, remove {}; nothing was changed",
            path.display()
        ),
        location: None,
    })
}

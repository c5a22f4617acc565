//! Detects the loss of a separate `dataLogDir`.
//!
//! Snapshots without logs form a valid database, and the durable marks that would reveal the missing logs are
//! lost together with `dataLogDir`. A *witness* file in the snapshot directory, `oxkeeper.has-log-dir`,
//! therefore records that the log directory contains marks. The witness is stored next to the snapshots so
//! that it disappears with them when an operator or a repair replaces the database. It names the directory for which
//! it was written, because it says nothing about the logs of a host to which only the snapshots were copied.

use super::error::{Result, StorageError, StorageErrorKind};
use super::mark::MarkFiles;
use super::names::{self, Dirs};
use crate::disk::Disk;
use crate::types::mutant;
use std::path::PathBuf;

const TEXT: &str = "The transaction logs that follow these snapshots are in dataLogDir. While this file exists, Oxkeeper \
    treats an empty dataLogDir as a lost disk.\n";

const IDENTITY_LABEL: &str = "Inode of this directory: ";
const MAX_FILE_BYTES: usize = 1024;

fn recorded_identity<D: Disk>(disk: &D, dirs: &Dirs) -> Option<u64> {
    let text = String::from_utf8(disk.read_small(&path(dirs), MAX_FILE_BYTES).ok()?).ok()?;
    text.lines().find_map(|line| line.strip_prefix(IDENTITY_LABEL))?.parse().ok()
}

/// Returns the path of the witness file.
pub fn path(dirs: &Dirs) -> PathBuf {
    dirs.snap().join(names::LOG_WITNESS)
}

/// Writes the witness file if `dataLogDir` is a separate directory and the file does not describe it yet.
pub(super) fn record<D: Disk>(disk: &D, dirs: &Dirs, marks: &mut MarkFiles<D>) -> Result<()> {
    let path = path(dirs);
    let failed = |e| StorageError::io("cannot write", &path, &e);
    let identity = disk.identity(&dirs.snap());
    if !dirs.are_separate()
        || (disk.exists(&path).map_err(failed)? && recorded_identity(disk, dirs) == identity)
    {
        return Ok(());
    }
    let text = identity.map_or(TEXT.to_owned(), |identity| format!("{TEXT}{IDENTITY_LABEL}{identity}\n"));
    // The marks must be durable first. Otherwise a crash could leave a witness without marks, which looks
    // like a lost disk.
    let written = marks.sync().and_then(|()| disk.replace(&path, text.as_bytes()).map_err(failed));
    match written {
        // The server must be able to start on a full disk. The next start will try again.
        Err(e) if !e.is_full() => Err(e),
        _ => Ok(()),
    }
}

/// Fails if the witness file exists but `dataLogDir` contains neither marks nor logs.
pub fn check<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    let path = path(dirs);
    let exists =
        |path: &PathBuf| disk.exists(path).map_err(|e| StorageError::io("cannot check for", path, &e));
    if !exists(&path)? || MarkFiles::load(disk, dirs).is_some() || mutant::on("lost-log-disk-unnoticed") {
        return Ok(());
    }
    let is_copy =
        recorded_identity(disk, dirs).zip(disk.identity(&dirs.snap())).is_some_and(|(then, now)| then != now);
    if is_copy || (exists(&dirs.log())? && !names::logs(disk, &dirs.log())?.is_empty()) {
        return Ok(());
    }
    Err(StorageError {
        kind: StorageErrorKind::Damage,
        message: format!(
            "{} is empty, but the snapshots in {} were written by a server that also had transaction logs",
            dirs.data_log().display(),
            dirs.snap().display()
        ),
        remedy:
            "check that dataLogDir is correct and its disk is mounted; if the logs are lost, run oxkeeper \
                 resolve; nothing was changed"
                .to_owned(),
        location: None,
    })
}

//! Replaces the `version-2` directories of a stopped server, and keeps the old ones.
//!
//! `dataDir` and `dataLogDir` cannot be changed together atomically. The new directories are therefore renamed
//! to [`RESTORING`] before anything else changes, and a server does not start while that name exists.

use super::directory::{move_records_aside, unused_suffix};
use crate::common::error::CommandError;
use crate::storage::StorageError;
use crate::storage::names::{self, Dirs, RESTORING};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

/// New `version-2` directories that are not in use yet.
pub(crate) struct Staging<'a> {
    dirs: &'a Dirs,
}

impl<'a> Staging<'a> {
    /// Creates empty directories, in place of any that an interrupted command has left.
    pub(crate) fn create(dirs: &'a Dirs) -> Result<Staging<'a>, CommandError> {
        for dir in dirs.folders().map(|folder| folder.with_file_name(names::STAGING)) {
            match fs::remove_dir_all(&dir) {
                Err(e) if e.kind() != std::io::ErrorKind::NotFound => {
                    return Err(CommandError::io("cannot remove", &dir, &e));
                }
                _ => create_directory(&dir)?,
            }
        }
        Ok(Staging { dirs })
    }

    pub(crate) fn snap(&self) -> PathBuf {
        self.dirs.data().join(names::STAGING)
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.dirs.data_log().join(names::STAGING)
    }

    /// Puts the new directories in place, and returns the new name of the old ones.
    pub(crate) fn exchange(self) -> Result<String, CommandError> {
        let leftovers = names::set_aside_name(&unused_suffix(self.dirs));
        for real in self.dirs.folders() {
            mark_ready(&real, &leftovers).map_err(|e| unfinished(&real, &e))?;
        }
        let suffix = unused_suffix(self.dirs);
        move_records_aside(self.dirs, &suffix)?;
        let aside = names::set_aside_name(&suffix);
        for real in self.dirs.folders() {
            put_in_place(&real, &aside).map_err(|e| unfinished(&real, &e))?;
        }
        Ok(aside)
    }
}

impl Drop for Staging<'_> {
    /// Frees the space of a restore that has failed. After an exchange, these names no longer exist.
    fn drop(&mut self) {
        for dir in [self.snap(), self.log()] {
            let _ = fs::remove_dir_all(dir);
        }
    }
}

pub(crate) fn create_directory(dir: &Path) -> Result<(), CommandError> {
    let made = fs::DirBuilder::new().recursive(true).mode(0o750).create(dir);
    made.map_err(|e| CommandError::io("cannot create", dir, &e))
}

fn unfinished(real: &Path, cause: &std::io::Error) -> CommandError {
    let error = StorageError::io("cannot replace", real, cause);
    error
        .with_remedy("remove the cause, and run the command again with --force before you start the server")
        .into()
}

/// Renames the staging directory next to `real` to [`RESTORING`].
fn mark_ready(real: &Path, leftovers: &str) -> std::io::Result<()> {
    let staging = real.with_file_name(names::STAGING);
    let restoring = real.with_file_name(RESTORING);
    fs::File::open(&staging)?.sync_all()?;
    // An interrupted exchange may have left the server's previous data under this name.
    if restoring.exists() {
        fs::rename(&restoring, real.with_file_name(leftovers))?;
    }
    fs::rename(staging, restoring)?;
    sync_parent(real)
}

fn put_in_place(real: &Path, aside: &str) -> std::io::Result<()> {
    let restoring = real.with_file_name(RESTORING);
    if real.exists() {
        swap(&restoring, real)?;
        // `restoring` now holds the old data. Removing it succeeds only if there is nothing to keep.
        fs::remove_dir(&restoring).or_else(|_| fs::rename(&restoring, real.with_file_name(aside)))?;
    } else {
        fs::rename(&restoring, real)?;
    }
    sync_parent(real)
}

fn sync_parent(path: &Path) -> std::io::Result<()> {
    fs::File::open(path.with_file_name("."))?.sync_all()
}

/// Exchanges two directories atomically, or with three renames if the file system does not support that.
fn swap(staging: &Path, real: &Path) -> std::io::Result<()> {
    use rustix::io::Errno;
    match renameat_with(CWD, staging, CWD, real, RenameFlags::EXCHANGE) {
        Err(Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP) => {
            let between = staging.with_extension("exchanged");
            fs::rename(real, &between)?;
            fs::rename(staging, real)?;
            fs::rename(&between, staging)
        }
        other => other.map_err(std::io::Error::from),
    }
}

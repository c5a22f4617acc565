//! Loads and repairs the data directories of a stopped server, for `fsck` and `resolve`.

pub(crate) mod discard;
pub(crate) mod loader;

use std::io;
use std::path::Path;

use crate::common::error::CommandError;
use crate::common::output;
use crate::os::disk::RealDisk;
use crate::storage::{Dirs, StorageError};

/// Does the work of `fsck --repair` for a caller that has locked and copied the directories. Returns whether a server
/// would start.
pub(crate) fn discard_damage(disk: &RealDisk, dirs: &Dirs) -> Result<bool, CommandError> {
    discard::discard_all_damage(disk, dirs, &[], &mut output::stdout()).map_err(|error| match error {
        FsckError::Storage(e) => CommandError::Storage(e),
        FsckError::Output(e) => CommandError::Output(e),
    })
}

/// An error that aborts the check. Damage in a file is reported in the output instead.
#[derive(Debug)]
pub(crate) enum FsckError {
    Storage(StorageError),
    Output(io::Error),
}

impl From<StorageError> for FsckError {
    fn from(e: StorageError) -> FsckError {
        FsckError::Storage(e)
    }
}

impl From<io::Error> for FsckError {
    fn from(e: io::Error) -> FsckError {
        FsckError::Output(e)
    }
}

pub(crate) fn file_name_of(path: &Path) -> String {
    path.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default()
}

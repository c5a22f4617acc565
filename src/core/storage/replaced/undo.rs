//! Moves the files of a [last copy](super::last_copy) back if only some of them have reached their set.

use super::last_copy;
use crate::disk::Disk;
use crate::storage::error::{Result, StorageError};
use crate::storage::names::{self, Dirs};
use crate::types::Zxid;
use std::io;
use std::path::PathBuf;

/// Where the files of a last copy were before the first of them was moved.
pub(in crate::storage) struct OriginalFiles<'a, D> {
    disk: &'a D,
    dirs: &'a Dirs,
    pub(in crate::storage) set: Dirs,
    /// The path of each file, and the path that it would have in the set.
    paths: Vec<(PathBuf, PathBuf)>,
}

impl<'a, D: Disk> OriginalFiles<'a, D> {
    /// Returns `None` unless a set is waiting for the files.
    pub(in crate::storage) fn list(disk: &'a D, dirs: &'a Dirs) -> Result<Option<Self>> {
        let unlisted = |e| StorageError::io("cannot list", dirs.data(), &e);
        let Some(set) = last_copy::incomplete(disk, dirs).map_err(unlisted)? else { return Ok(None) };
        let mut paths = Vec::new();
        for (from, to) in [(dirs.snap(), set.snap()), (dirs.log(), set.log()), (dirs.oxkeeper(), set.log())] {
            let entries = disk.list(&from).map_err(unlisted)?;
            paths.extend(entries.iter().map(|entry| (from.join(&entry.name), to.join(&entry.name))));
        }
        Ok(Some(OriginalFiles { disk, dirs, set, paths }))
    }

    /// Durably returns the files that have been moved. That needs no space, because their directories had room for them.
    pub(in crate::storage) fn move_back(&self) -> Result<()> {
        let move_all = || {
            // After a crash, an earlier move must not take effect on top of its reversal.
            self.set.folders().try_for_each(|folder| self.disk.sync_dir(&folder).map(drop))?;
            for (original, moved) in &self.paths {
                if !self.disk.exists(original)? && self.disk.exists(moved)? {
                    self.disk.rename(moved, original)?;
                }
            }
            self.sync()
        };
        move_all().map_err(|e| self.cannot_undo(&e))
    }

    /// Durably removes the snapshot that was being installed, and returns the one that it may have overwritten.
    /// [`keep_namesake`](super::keep_namesake) must have succeeded, so that the set has a complete copy.
    pub(in crate::storage) fn remove_snapshot(&self, zxid: Zxid) -> Result<()> {
        for snapshot in names::snapshots(self.disk, &self.dirs.snap())?.iter().filter(|s| s.zxid == zxid) {
            let undo = || match self.paths.iter().find(|(original, _)| *original == snapshot.path) {
                Some((original, kept)) if self.disk.exists(kept)? => self.disk.rename(kept, original),
                // It had been moved instead of copied, and is back already.
                Some(_) => Ok(()),
                None => self.disk.remove(&snapshot.path),
            };
            undo().map_err(|e| self.cannot_undo(&e))?;
        }
        self.sync().map_err(|e| self.cannot_undo(&e))
    }

    fn sync(&self) -> io::Result<()> {
        let mut folders = self.dirs.folders().chain([self.dirs.oxkeeper()]).chain(self.set.folders());
        folders.try_for_each(|folder| self.disk.sync_dir(&folder).map(drop))
    }

    fn cannot_undo(&self, cause: &io::Error) -> StorageError {
        StorageError::io("cannot move the old files back from", self.set.data(), cause)
    }
}

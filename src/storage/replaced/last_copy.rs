//! Keeps the files of a member whose leader demonstrably lacks some of their data.
//!
//! The files of one incident form a numbered *set*, in the directories `last-copy-<n>` under `dataDir` and
//! `dataLogDir`. These have the layout of data directories, so `oxkeeper diff` can read them. [`begin`] only creates
//! an empty set. The installation of a snapshot, or the repair of damaged files, then moves the files there instead
//! of to its usual place.
//!
//! # Invariants
//!
//! * A set accepts files only while it has the empty file [`names::INCOMPLETE`]. A move that recovery completes
//!   therefore goes to the same set, and no later one can overwrite it. Removing that file needs no free space.
//! * Nothing in Oxkeeper deletes or reduces a set.

use super::{create_set, numbered_dirs, set_numbers};
use crate::disk::Disk;
use crate::storage::Storage;
use crate::storage::error::{Result, StorageError};
use crate::storage::names::{self, Dirs, LAST_COPY_PREFIX};
use std::io;
use std::path::PathBuf;

const README: &str = "These are the files that this server had before it followed a leader that lacked some of their \
    data. They may be the last copy of that data. Compare them with the ensemble using `oxkeeper diff`. Then move \
    this directory, and the directory of the same name in dataLogDir, off this disk.\n";

/// Makes sure that a set is waiting for files, and returns its directory in `dataDir`.
pub(crate) fn begin<D: Disk>(storage: &Storage<D>) -> Result<PathBuf> {
    let files = storage.reader();
    begin_in(&files.disk, &files.dirs)
}

fn begin_in<D: Disk>(disk: &D, dirs: &Dirs) -> Result<PathBuf> {
    let create = || -> io::Result<Dirs> {
        if let Some(set) = incomplete(disk, dirs)? {
            return Ok(set);
        }
        let newest = set_numbers(disk, dirs, LAST_COPY_PREFIX)?.pop().unwrap_or(0);
        let set = numbered_dirs(dirs, LAST_COPY_PREFIX, newest.saturating_add(1));
        create_set(disk, &set)?;
        let _marked = disk.replace(&set.data().join(names::INCOMPLETE), b"")?;
        // The files are worth keeping even if there is no room for their description.
        let _ = disk.replace(&set.data().join(names::README), README.as_bytes());
        Ok(set)
    };
    let set = create().map_err(|e| StorageError::io("cannot keep the old files in", dirs.data(), &e))?;
    Ok(set.data().to_owned())
}

/// Returns the set that is waiting for files, if there is one.
pub(in crate::storage) fn incomplete<D: Disk>(disk: &D, dirs: &Dirs) -> io::Result<Option<Dirs>> {
    let numbers = match set_numbers(disk, dirs, LAST_COPY_PREFIX) {
        // A server that may only enter its data directories has no sets.
        Err(e) if e.kind() == io::ErrorKind::PermissionDenied => return Ok(None),
        numbers => numbers?,
    };
    let Some(&newest) = numbers.last() else { return Ok(None) };
    let set = numbered_dirs(dirs, LAST_COPY_PREFIX, newest);
    Ok(disk.exists(&set.data().join(names::INCOMPLETE))?.then_some(set))
}

/// Closes a set. The new names of its files must already be durable.
pub(in crate::storage) fn complete<D: Disk>(disk: &D, set: &Dirs) -> io::Result<()> {
    disk.remove(&set.data().join(names::INCOMPLETE))?;
    disk.sync_dir(set.data()).map(drop)
}

/// Returns the directories of all sets that hold any file of a history.
pub(crate) fn kept<D: Disk>(disk: &D, dirs: &Dirs) -> Vec<PathBuf> {
    let numbers = set_numbers(disk, dirs, LAST_COPY_PREFIX).unwrap_or_default();
    let folders =
        numbers.into_iter().flat_map(|number| numbered_dirs(dirs, LAST_COPY_PREFIX, number).folders());
    let filled = folders.filter(|folder| disk.list(folder).is_ok_and(|files| !files.is_empty()));
    filled.filter_map(|folder| Some(folder.parent()?.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::mem::MemDisk;
    use crate::storage::{replaced, set_aside};
    use crate::types::Zxid;
    use std::path::Path;

    fn with_files(content: u8) -> (MemDisk, Dirs) {
        let disk = MemDisk::new();
        let dirs = Dirs::new(Path::new("/data"), Path::new("/log"));
        for folder in dirs.folders().chain([dirs.oxkeeper()]) {
            disk.create_dir_all(&folder).unwrap();
        }
        write_files(&disk, &dirs, content);
        (MemDisk::with(disk.state()), dirs)
    }

    fn write_files(disk: &MemDisk, dirs: &Dirs, content: u8) {
        for file in [dirs.snap().join("snapshot.0"), dirs.log().join("log.1")] {
            let _written = disk.replace(&file, &[content; 1000]).unwrap();
        }
    }

    fn install(disk: &MemDisk, dirs: &Dirs, zxid: Zxid) -> Result<()> {
        replaced::keep_namesake(disk, dirs, zxid)?;
        replaced::set_aside(disk, dirs, zxid)
    }

    fn assert_whole(disk: &MemDisk, dirs: &Dirs) {
        assert_eq!(kept(disk, dirs), ["/data/last-copy-1", "/log/last-copy-1"].map(PathBuf::from));
        for file in ["/data/last-copy-1/version-2/snapshot.0", "/log/last-copy-1/version-2/log.1"] {
            assert_eq!(disk.read_small(Path::new(file), 1000).unwrap(), [1; 1000], "{file}");
        }
        assert_eq!(incomplete(disk, dirs).unwrap(), None);
    }

    #[test]
    fn a_set_survives_later_snapshots_purges_and_a_full_disk() {
        // A leader without any transaction sends a snapshot with the name of the first local one.
        for zxid in [Zxid::ZERO, Zxid(9)] {
            let (disk, dirs) = with_files(1);
            begin_in(&disk, &dirs).unwrap();
            assert!(kept(&disk, &dirs).is_empty());
            install(&disk, &dirs, zxid).unwrap();
            for content in 2..7 {
                write_files(&disk, &dirs, content);
                install(&disk, &dirs, Zxid(9)).unwrap();
            }
            replaced::purge(&disk, &dirs, 3);
            disk.set_capacity(Some(disk.used()));
            replaced::trim(&disk, &dirs, 10_000);
            assert_whole(&disk.crash_losing_all(), &dirs);
        }
    }

    #[test]
    fn damaged_files_go_to_the_set_and_are_not_offered_for_removal() {
        let (disk, dirs) = with_files(1);
        begin_in(&disk, &dirs).unwrap();
        let disk = disk.crash_losing_all();
        set_aside::set_aside(&disk, &dirs, 1, "a flipped bit").unwrap();
        assert!(set_aside::resume(&disk, &dirs).unwrap());
        assert_whole(&disk, &dirs);
        assert_eq!(set_aside::count(&disk, &dirs), 0);
    }
}

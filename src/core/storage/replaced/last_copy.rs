//! Keeps the files of a member whose leader demonstrably lacks some of their data.
//!
//! The files of one incident form a numbered *set*, in the directories `last-copy-<n>` under `dataDir` and
//! `dataLogDir`. These have the layout of data directories, so `oxkeeper diff` can read them. [`begin`] only creates
//! an empty set. The installation of a snapshot, or the repair of damaged files, then moves the files there instead
//! of to its usual place.
//!
//! The files must be able to get there by renaming, because a copy might not fit. If `version-2` is a file system of
//! its own, or if the directories cannot be created beside it, the set is therefore created inside `version-2`.
//! Neither Oxkeeper nor ZooKeeper reads or purges a directory there.
//!
//! # Invariants
//!
//! * A set accepts files only while it has the empty file [`names::INCOMPLETE`]. A move that recovery completes
//!   therefore goes to the same set, and no later one can overwrite it. Removing that file needs no free space.
//! * Nothing in Oxkeeper deletes or reduces a set that has files, or deletes a file that cannot be moved to its set.

use super::{create_set, numbered_dirs, set_numbers};
use crate::disk::Disk;
use crate::storage::discarded::remove_files_in;
use crate::storage::error::{Result, StorageError};
use crate::storage::names::{self, Dirs, LAST_COPY_PREFIX};
use crate::storage::{LogReader, Storage};
use std::io;
use std::path::{Path, PathBuf};

const README: &str = "These are the files that this server had before it followed a leader that lacked some of their \
    data. They may be the last copy of that data. Compare them with the ensemble using `oxkeeper diff`. Then move \
    this directory, and the directory of the same name in dataLogDir, off this disk.\n";

/// Makes sure that a set is waiting for files, and returns its directory in `dataDir`.
pub(crate) fn begin<D: Disk>(storage: &Storage<D>) -> Result<PathBuf> {
    let files = storage.reader();
    begin_in(&files.disk, &files.dirs)
}

/// Finds out whether [`begin`] would succeed. It leaves no new set, which would take the files of the next installation
/// even if that one's leader has all data.
pub(crate) fn try_begin<D: Disk>(storage: &Storage<D>) -> Result<()> {
    let LogReader { disk, dirs, .. } = storage.reader();
    let try_create = || match incomplete(&disk, &dirs)? {
        Some(_) => Ok(()),
        None => remove_empty(&disk, &create(&disk, &dirs)?),
    };
    try_create().map_err(|e| cannot_keep(&dirs, &e))
}

pub fn begin_in<D: Disk>(disk: &D, dirs: &Dirs) -> Result<PathBuf> {
    let set = incomplete(disk, dirs).and_then(|waiting| waiting.map_or_else(|| create(disk, dirs), Ok));
    Ok(set.map_err(|e| cannot_keep(dirs, &e))?.data().to_owned())
}

fn cannot_keep(dirs: &Dirs, cause: &io::Error) -> StorageError {
    StorageError::io("cannot keep the old files in", dirs.data(), cause)
}

fn create<D: Disk>(disk: &D, dirs: &Dirs) -> io::Result<Dirs> {
    if dirs.folders().any(|folder| is_own_mount(disk, &folder)) {
        create_in(disk, &inside(dirs))
    } else {
        create_in(disk, dirs).or_else(|_| create_in(disk, &inside(dirs)))
    }
}

/// Returns the parents of the sets that are inside `version-2`.
fn inside(dirs: &Dirs) -> Dirs {
    Dirs::new(&dirs.snap(), &dirs.log())
}

/// Returns whether no file can be renamed from `folder` to its parent. The kernel reports that before it looks for the
/// file. Device numbers would not reveal a bind mount.
fn is_own_mount<D: Disk>(disk: &D, folder: &Path) -> bool {
    let missing = format!("{}probe", names::TEMP_PREFIX);
    let renamed = disk.rename(&folder.join(&missing), &folder.with_file_name(&missing));
    renamed.is_err_and(|e| e.kind() == io::ErrorKind::CrossesDevices)
}

fn create_in<D: Disk>(disk: &D, parents: &Dirs) -> io::Result<Dirs> {
    let newest = set_numbers(disk, parents, LAST_COPY_PREFIX)?.pop().unwrap_or(0);
    let set = numbered_dirs(parents, LAST_COPY_PREFIX, newest.saturating_add(1));
    let marked = create_set(disk, &set).and_then(|()| disk.replace(&set.data().join(names::INCOMPLETE), b""));
    // Repeated attempts must not use up the last inodes.
    let _marked = marked.inspect_err(|_| drop(remove_empty(disk, &set)))?;
    // The files are worth keeping even if there is no room for their description.
    let _ = disk.replace(&set.data().join(names::README), README.as_bytes());
    Ok(set)
}

/// Removes what has been created of a new set. This fails if the set has a file of a history.
fn remove_empty<D: Disk>(disk: &D, set: &Dirs) -> io::Result<()> {
    for root in [set.data(), set.data_log()] {
        if !disk.exists(root)? {
            continue;
        }
        let folder = root.join(names::VERSION_DIR);
        if disk.exists(&folder)? {
            disk.remove_dir(&folder)?;
        }
        remove_files_in(disk, root)?;
        disk.remove_dir(root)?;
        let _removed = disk.sync_dir(root.parent().unwrap_or(root))?;
    }
    Ok(())
}

/// Returns the set that is waiting for files, if there is one.
pub fn incomplete<D: Disk>(disk: &D, dirs: &Dirs) -> io::Result<Option<Dirs>> {
    for parents in [dirs, &inside(dirs)] {
        let newest = match set_numbers(disk, parents, LAST_COPY_PREFIX) {
            // A server that may only enter its data directories has no sets in them.
            Err(e) if matches!(e.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::NotFound) => None,
            numbers => numbers?.pop(),
        };
        if let Some(set) = newest.map(|number| numbered_dirs(parents, LAST_COPY_PREFIX, number))
            && disk.exists(&set.data().join(names::INCOMPLETE))?
        {
            return Ok(Some(set));
        }
    }
    Ok(None)
}

pub(in crate::storage) fn is_waiting<D: Disk>(disk: &D, dirs: &Dirs) -> bool {
    matches!(incomplete(disk, dirs), Ok(Some(_)))
}

/// Returns whether an entry of `version-2` with this name is a set, and so no part of the current history.
pub fn is_set(name: &str) -> bool {
    name.starts_with(LAST_COPY_PREFIX)
}

/// Closes a set. The new names of its files must already be durable.
pub(in crate::storage) fn complete<D: Disk>(disk: &D, set: &Dirs) -> io::Result<()> {
    disk.remove(&set.data().join(names::INCOMPLETE))?;
    disk.sync_dir(set.data()).map(drop)
}

/// Returns the directories of all sets that hold any file of a history. That includes those inside a `version-2` that
/// a restore has set aside.
pub fn kept<D: Disk>(disk: &D, dirs: &Dirs) -> Vec<PathBuf> {
    let entries = |parent: &Path, is_wanted: fn(&str) -> bool| -> Vec<PathBuf> {
        let found = disk.list(parent).unwrap_or_default().into_iter();
        let mut paths: Vec<_> = found.filter(|e| is_wanted(&e.name)).map(|e| parent.join(e.name)).collect();
        paths.sort();
        paths
    };
    let mut parents = vec![dirs.data().to_owned(), dirs.data_log().to_owned()];
    parents.dedup();
    for root in parents.clone() {
        parents.extend(entries(&root, |name| name.starts_with(names::VERSION_DIR)));
    }
    let is_filled =
        |set: &PathBuf| disk.list(&set.join(names::VERSION_DIR)).is_ok_and(|files| !files.is_empty());
    parents.iter().flat_map(|parent| entries(parent, is_set)).filter(is_filled).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::mem::{InjectedIoError, MemDisk};
    use crate::storage::{replaced, set_aside};
    use crate::types::Zxid;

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
    fn a_snapshot_with_the_leaders_zxid_is_kept_although_no_copy_fits() {
        let (disk, dirs) = with_files(1);
        begin_in(&disk, &dirs).unwrap();
        disk.set_capacity(Some(disk.used()));
        install(&disk, &dirs, Zxid::ZERO).unwrap();
        assert_whole(&disk.crash_losing_all(), &dirs);
    }

    #[test]
    fn no_file_is_lost_whichever_step_of_the_installation_finds_no_space() {
        let (whole, dirs) = with_files(1);
        begin_in(&whole, &dirs).unwrap();
        let before = whole.state();
        let begun = whole.ops();
        install(&whole, &dirs, Zxid::ZERO).unwrap();
        for step in 0..whole.ops() - begun {
            let disk = MemDisk::with(before.clone());
            disk.fail_at(disk.ops() + 1 + step, InjectedIoError::NoSpace, true);
            if install(&disk, &dirs, Zxid::ZERO).is_err() {
                let healed = MemDisk::with(disk.state());
                install(&healed, &dirs, Zxid(9)).unwrap();
                assert_whole(&healed, &dirs);
            } else {
                assert_whole(&MemDisk::with(disk.state()), &dirs);
            }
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

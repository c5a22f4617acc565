//! Keeps the files that an installed snapshot has replaced.
//!
//! The files of one installation form a numbered *set*, in the directories `before-snapshot-<n>` under
//! `dataDir` and `dataLogDir`. These have the layout of data directories, so the offline commands can read
//! them. The files are renamed, which takes neither time nor space.
//!
//! # Invariants
//!
//! * The `README` of a set is created last. An interrupted installation continues the set that has none.
//! * At most [`KEPT_SETS`] sets are kept, and they give way to the live database (see [`trim`]). Files that must
//!   stay go to a set of [`last_copy`] instead.

pub mod last_copy;
pub(super) mod undo;

use super::discarded::{self, Deletion, Naming, copy, delete_copy, is_complete};
use super::error::{Notice, Result, StorageError};
use super::names::{self, Dirs};
use super::purge::Outdated;
use super::snapshot::find_valid;
use crate::disk::{Disk, DiskFile, is_full};
use crate::types::{Zxid, mutant};
use std::io;
use std::path::{Path, PathBuf};

/// More than one set is kept because an interrupted synchronization is followed by another installation.
const KEPT_SETS: usize = 3;

const README: &str = "These are the files that this server had before it installed a snapshot. The server deletes \
    them when it has newer sets or needs the space. To keep them, move or rename this directory, and the \
    directory of the same name in dataLogDir.\n";

fn set_dirs(dirs: &Dirs, number: u64) -> Dirs {
    numbered_dirs(dirs, names::BEFORE_SNAPSHOT_PREFIX, number)
}

fn numbered_dirs(dirs: &Dirs, prefix: &str, number: u64) -> Dirs {
    let name = format!("{prefix}{number}");
    Dirs::new(&dirs.data().join(&name), &dirs.data_log().join(&name))
}

/// Returns the numbers of the sets, oldest first.
fn numbers<D: Disk>(disk: &D, dirs: &Dirs) -> io::Result<Vec<u64>> {
    set_numbers(disk, dirs, names::BEFORE_SNAPSHOT_PREFIX)
}

fn set_numbers<D: Disk>(disk: &D, dirs: &Dirs, prefix: &'static str) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for parent in [dirs.data(), dirs.data_log()] {
        let sets = discarded::list(disk, parent, Naming::DirectoryByCount(prefix))?;
        numbers.extend(sets.into_iter().map(|(number, _)| number));
    }
    numbers.sort_unstable();
    numbers.dedup();
    Ok(numbers)
}

/// Creates the directories of the next set, unless an interrupted installation has done so.
fn open_set<D: Disk>(disk: &D, dirs: &Dirs) -> io::Result<Dirs> {
    let number = match numbers(disk, dirs)?.pop() {
        Some(last) if is_complete(disk, set_dirs(dirs, last).data())? => last.saturating_add(1),
        Some(last) => last,
        None => 1,
    };
    let set = set_dirs(dirs, number);
    create_set(disk, &set)?;
    Ok(set)
}

fn create_set<D: Disk>(disk: &D, set: &Dirs) -> io::Result<()> {
    for folder in set.folders() {
        disk.create_dir_all(&folder)?;
        for parent in folder.ancestors().skip(1).take(2) {
            let _named = disk.sync_dir(parent)?;
        }
    }
    Ok(())
}

/// Turns the errors which mean that there is no room for a set into `None`. A member must still be able to
/// synchronize if its disk is full, or if it may write only inside `version-2`.
fn if_possible<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    use io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem};
    match result {
        Err(e) if is_full(&e) || matches!(e.kind(), PermissionDenied | ReadOnlyFilesystem) => Ok(None),
        other => other.map(Some),
    }
}

fn copy_again<D: Disk>(disk: &D, file: &Path, folder: &Path) -> io::Result<()> {
    let target = folder.join(file.file_name().unwrap_or_default());
    if disk.exists(&target)? {
        disk.remove(&target)?;
    }
    // A partial copy would keep the disk full.
    copy(disk, file, folder).inspect_err(|_| drop(disk.remove(&target)))
}

/// A copy is preferred, because it leaves the old history usable if the installation is interrupted. After a move, the
/// member may have to repair itself, but the file still exists.
fn copy_or_move<D: Disk>(disk: &D, file: &Path, folder: &Path) -> io::Result<()> {
    if if_possible(copy_again(disk, file, folder))?.is_none() {
        disk.rename(file, &folder.join(file.file_name().unwrap_or_default()))?;
    }
    disk.sync_dir(folder).map(drop)
}

/// Keeps a snapshot that has the same zxid as the one being installed, and is about to be overwritten.
pub fn keep_namesake<D: Disk>(disk: &D, dirs: &Dirs, zxid: Zxid) -> Result<()> {
    for old in names::snapshots(disk, &dirs.snap())?.iter().filter(|old| old.zxid == zxid) {
        let copy_to_new_set = || copy_again(disk, &old.path, &open_set(disk, dirs)?.snap());
        let copied = last_copy::incomplete(disk, dirs).and_then(|kept| match kept {
            // The logs of a last copy may have no other snapshot to start from, so it also needs the empty one.
            Some(set) => copy_or_move(disk, &old.path, &set.snap()),
            None if zxid == Zxid::ZERO => Ok(()),
            None => if_possible(copy_to_new_set()).map(drop),
        });
        copied.map_err(|e| cannot_set_aside(&old.path, &e))?;
    }
    Ok(())
}

/// Moves everything that the snapshot at `zxid` replaces into a set: the logs, the other snapshots and the
/// lineage. Recovery calls this function again if an installation was interrupted.
pub fn set_aside<D: Disk>(disk: &D, dirs: &Dirs, zxid: Zxid) -> Result<()> {
    let logs = names::logs(disk, &dirs.log())?;
    let mut snapshots = names::snapshots(disk, &dirs.snap())?;
    snapshots.retain(|snapshot| snapshot.zxid != zxid);
    let has_data = !logs.is_empty() || snapshots.iter().any(|snapshot| snapshot.zxid > Zxid::ZERO);
    let move_all = || {
        let is_kept = has_data && !mutant::on("replaced-files-deleted");
        let last_copy = last_copy::incomplete(disk, dirs)?;
        let set = match &last_copy {
            None if is_kept => if_possible(open_set(disk, dirs))?,
            set => set.clone(),
        };
        let lineage = dirs.snap().join(names::LINEAGE);
        let lineage = disk.exists(&lineage)?.then_some(&lineage);
        let set_file_aside = |file: &Path, folder: Option<PathBuf>| match folder {
            Some(folder) if last_copy.is_some() => move_file(disk, file, &folder),
            Some(folder) => {
                if_possible(move_file(disk, file, &folder))?.map_or_else(|| disk.remove(file), Ok)
            }
            None => disk.remove(file),
        };
        for file in snapshots.iter().map(|snapshot| &snapshot.path).chain(lineage) {
            set_file_aside(file, set.as_ref().map(Dirs::snap))?;
        }
        for log in &logs {
            set_file_aside(&log.path, set.as_ref().map(Dirs::log))?;
        }
        // The new names become durable before the old ones disappear.
        for folder in set.iter().chain([dirs]).flat_map(Dirs::folders) {
            let _names = disk.sync_dir(&folder)?;
        }
        match set {
            Some(set) if last_copy.is_some() => last_copy::complete(disk, &set),
            Some(set) => if_possible(discarded::mark_complete(disk, set.data(), README)).map(drop),
            None => Ok(()),
        }
    };
    move_all().map_err(|e| cannot_set_aside(dirs.data(), &e))
}

/// A lack of space is an error only for a last copy. The remedy is for a move that cannot be undone, which stops the
/// server.
fn cannot_set_aside(path: &Path, cause: &io::Error) -> StorageError {
    let error = StorageError::io("cannot set aside the replaced data in", path, cause);
    if !error.is_full() {
        return error;
    }
    error.with_remedy(
        "free some disk space, and start the server again; remove nothing from version-2 or last-copy-*, which may \
         have the last copy of some data",
    )
}

fn move_file<D: Disk>(disk: &D, file: &Path, folder: &Path) -> io::Result<()> {
    match disk.rename(file, &folder.join(file.file_name().unwrap_or_default())) {
        // `version-2` is a mount point, or a link to another file system.
        Err(e) if e.kind() == io::ErrorKind::CrossesDevices => {
            copy_again(disk, file, folder)?;
            disk.remove(file)
        }
        renamed => renamed,
    }
}

/// The bytes that the sets occupy in `dataDir` and in `dataLogDir`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeptBytes([u64; 2]);

impl KeptBytes {
    fn measure<D: Disk>(disk: &D, sets: &[Dirs]) -> KeptBytes {
        let mut bytes = [0; 2];
        for set in sets {
            for (sum, folder) in bytes.iter_mut().zip(set.folders()) {
                let files = disk.list(&folder).unwrap_or_default();
                let length = |name| disk.open_read(&folder.join(name))?.len();
                *sum += files.iter().filter_map(|file| length(&file.name).ok()).sum::<u64>();
            }
        }
        KeptBytes(bytes)
    }

    /// Returns whether the sets occupy more of a file system than is free there, or less than `min_free`
    /// bytes are free.
    pub(super) fn is_excessive<D: Disk>(self, disk: &D, dirs: &Dirs, min_free: u64) -> bool {
        self.0.into_iter().zip([dirs.data(), dirs.data_log()]).any(|(bytes, dir)| {
            bytes > 0 && matches!(disk.space(dir), Ok(Some(space)) if space.free < bytes.max(min_free))
        })
    }
}

/// Deletes sets, oldest first, until they are neither too many nor [excessive](KeptBytes::is_excessive).
/// Before the newest set is deleted, it is reduced to the files that its final state needs.
///
/// A file that cannot be deleted is left alone, because that is no reason to stop the server.
pub(super) fn trim<D: Disk>(disk: &D, dirs: &Dirs, min_free: u64) -> (KeptBytes, Vec<Notice>) {
    let mut notices = Vec::new();
    let numbers = numbers(disk, dirs).unwrap_or_default();
    let sets: Vec<Dirs> = numbers.into_iter().map(|number| set_dirs(dirs, number)).collect();
    let fitting =
        |sets| Some(KeptBytes::measure(disk, sets)).filter(|kept| !kept.is_excessive(disk, dirs, min_free));
    for (index, oldest) in sets.iter().enumerate() {
        let remaining = &sets[index..];
        if remaining.len() == 1 && fitting(remaining).is_none() {
            notices.extend(reduce(disk, oldest, Deletion::LowSpace));
        }
        if let Some(kept) = fitting(remaining).filter(|_| remaining.len() <= KEPT_SETS) {
            return (kept, notices);
        }
        let why = if remaining.len() > KEPT_SETS { Deletion::Superseded } else { Deletion::LowSpace };
        notices.extend(remove_set(disk, oldest, why));
    }
    (KeptBytes::default(), notices)
}

/// Deletes what ZooKeeper's purge would have deleted if the files had stayed in `version-2`: each set counts as one
/// of the `keep` snapshots. The final state of the newest set is always kept.
pub fn purge<D: Disk>(disk: &D, dirs: &Dirs, keep: usize) -> Vec<Notice> {
    let mut notices = Vec::new();
    let live = super::purge::regular_snapshots(disk, dirs, keep).unwrap_or_default();
    let kept_sets = keep.saturating_sub(live.len()).max(1);
    let sets = numbers(disk, dirs).unwrap_or_default().into_iter().rev().map(|number| set_dirs(dirs, number));
    // A running server may still be filling a set that has no README.
    let complete = sets.filter(|set| is_complete(disk, set.data()).unwrap_or(false));
    for (age, set) in complete.enumerate() {
        if age >= kept_sets {
            notices.extend(remove_set(disk, &set, Deletion::Superseded));
        } else if age > 0 || live.len() >= keep {
            notices.extend(reduce(disk, &set, Deletion::Superseded));
        }
    }
    notices
}

fn remove_set<D: Disk>(disk: &D, set: &Dirs, why: Deletion) -> Vec<Notice> {
    [set.data_log(), set.data()].into_iter().filter_map(|root| delete_copy(disk, root, why)).collect()
}

/// Deletes all files of a set except the newest snapshot and the logs after it.
fn reduce<D: Disk>(disk: &D, set: &Dirs, why: Deletion) -> Option<Notice> {
    let newest = find_valid(disk, &set.snap(), 1).ok()?.pop()?;
    let older = super::purge::older_than(disk, set, newest.zxid).ok()?;
    if older == Outdated::default() {
        return None;
    }
    let outcome = super::purge::remove_all(disk, set, older).map_or("some", |_| "all");
    Some(
        why.notice(format_args!(
            "{outcome} files of {} that precede its newest snapshot",
            set.data().display()
        )),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::mem::MemDisk;

    /// Returns a disk on which a log of 1,000 bytes has been replaced `count` times.
    fn after_installations(count: u8) -> (MemDisk, Dirs) {
        let disk = MemDisk::new();
        let dirs = Dirs::new(Path::new("/data"), Path::new("/log"));
        dirs.folders().for_each(|folder| disk.create_dir_all(&folder).unwrap());
        for n in 1..=count {
            let _written = disk.replace(&dirs.log().join("log.1"), &[n; 1000]).unwrap();
            set_aside(&disk, &dirs, Zxid(9)).unwrap();
            trim(&disk, &dirs, 0);
        }
        (disk, dirs)
    }

    #[test]
    fn the_newest_sets_are_kept_and_survive_a_power_failure() {
        let (disk, dirs) = after_installations(5);
        assert_eq!(numbers(&disk, &dirs).unwrap(), [3, 4, 5]);
        let disk = disk.crash_losing_all();
        assert_eq!(disk.read_small(&set_dirs(&dirs, 5).log().join("log.1"), 1000).unwrap(), [5; 1000]);
    }

    #[test]
    fn a_purge_counts_sets_as_snapshots_but_keeps_the_newest() {
        let (disk, dirs) = after_installations(3);
        for (snapshot, left) in [("snapshot.9", &[2, 3][..]), ("snapshot.a", &[3]), ("snapshot.b", &[3])] {
            let bytes = [&[0; 9][..], &crate::storage::snapshot::SEAL].concat();
            let _written = disk.replace(&dirs.snap().join(snapshot), &bytes).unwrap();
            purge(&disk, &dirs, 3);
            assert_eq!(numbers(&disk, &dirs).unwrap(), left);
        }
    }

    #[test]
    fn sets_give_way_when_the_disk_fills() {
        let (disk, dirs) = after_installations(3);
        disk.set_capacity(Some(disk.used() + 1500));
        trim(&disk, &dirs, 0);
        assert_eq!(numbers(&disk, &dirs).unwrap(), [2, 3]);
        let (_, notices) = trim(&disk, &dirs, 10_000);
        for set in ["/log/before-snapshot-2", "/log/before-snapshot-3"] {
            let text = format!("deleted the old data in {set}, because the disk is low on space");
            assert!(notices.contains(&Notice::warning(text)), "{notices:?}");
        }
        assert!(numbers(&disk, &dirs).unwrap().is_empty());
    }
}

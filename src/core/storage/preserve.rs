//! Saves a copy of a member's history when it may contain acknowledged writes that the leader lacks.
//!
//! The copy is named `dataDir/before-promotion-<generation>` after a standby site has been promoted, and
//! `dataDir/before-resync-<zxid>` otherwise. It has the layout of a data directory, so `oxkeeper diff` and
//! `oxkeeper dump` can read it.
//!
//! # Invariants
//!
//! * A copy is durable by the time its path is returned.
//! * The `README` of a copy is written last and marks it as complete. A copy without one is redone from
//!   scratch.
//! * A complete copy is never modified, and a `before-promotion-*` copy is never removed.
//! * Only the newest [`RESYNC_COPIES`] `before-resync-*` copies are kept. An old one is removed only after
//!   the new one is complete.

use super::discarded::{self, Deletion, Naming, copy, delete_copy, is_complete, remove_files_in};
use super::error::{Notice, Result, StorageError};
use super::names::{self, Dirs};
use super::snapshot::find_valid;
use crate::disk::Disk;
use crate::types::{Generation, Zxid};
use std::io;
use std::path::{Path, PathBuf};

/// Maximum number of `before-resync-<zxid>` directories that are kept. Each is as large as a snapshot with
/// its logs. The oldest is removed once a new copy is complete.
const RESYNC_COPIES: usize = 3;

const README: &str = "This is a copy of this server's data from before it synchronized with a leader that may lack \
    some of it. Compare it with the ensemble using `oxkeeper diff`, then move it off this disk.\n";

/// The prefix of the last line of a `README`. That line holds the sequence number of the copy. Zxids cannot
/// be used to order the copies, because a member that follows a new ensemble starts again at a low zxid.
const NUMBER_PREFIX: &str = "Copy number: ";

/// Size limit for reading a `README`. The ones that Oxkeeper writes are much smaller.
const README_BYTES: usize = 4096;

pub(super) fn before_promotion<D: Disk>(disk: &D, dirs: &Dirs, generation: Generation) -> Result<PathBuf> {
    preserve(disk, dirs, dirs.data().join(format!("{}{generation}", names::BEFORE_PROMOTION_PREFIX)), README)
}

/// Copies the history, which ends at `last`, to `before-resync-<last>` and removes the oldest such copies.
/// Returns the path of the copy, and a notice for each removed one.
pub(super) fn before_resync<D: Disk>(disk: &D, dirs: &Dirs, last: Zxid) -> Result<(PathBuf, Vec<Notice>)> {
    let root = dirs.data().join(format!("{}{:x}", names::BEFORE_RESYNC_PREFIX, last.0));
    let mut others =
        resync_copies(disk, dirs).map_err(|e| StorageError::io("cannot list", dirs.data(), &e))?;
    others.retain(|(_, path)| *path != root);
    let number = others.last().and_then(|(number, _)| *number).unwrap_or(0).saturating_add(1);
    let text = format!(
        "{README}Only the {RESYNC_COPIES} newest such directories are kept. To keep this one, move or rename it.\n\
         {NUMBER_PREFIX}{number}\n"
    );
    let root = preserve(disk, dirs, root, &text)?;
    // Remove incomplete copies, and complete ones beyond the limit. The new copy counts toward the limit.
    let mut notices = Vec::new();
    for (age, (number, path)) in others.iter().rev().enumerate() {
        if number.is_none() || age + 1 >= RESYNC_COPIES {
            // The new copy is already durable, so a failed removal must not stop the member. It is retried
            // when the next copy is made.
            notices.extend(delete_copy(disk, path, Deletion::Superseded));
        }
    }
    Ok((root, notices))
}

/// Lists the `before-resync-*` directories with their sequence numbers, oldest first. Incomplete copies have
/// no number and come first.
fn resync_copies<D: Disk>(disk: &D, dirs: &Dirs) -> io::Result<Vec<(Option<u64>, PathBuf)>> {
    let mut copies = Vec::new();
    for (_, root) in discarded::list(disk, dirs.data(), Naming::DirectoryByZxid(names::BEFORE_RESYNC_PREFIX))?
    {
        // If an operator has edited the number out of the README, the copy is still complete. It is treated as
        // the oldest.
        let number =
            is_complete(disk, &root)?.then(|| read_number(disk, &root.join(names::README)).unwrap_or(0));
        copies.push((number, root));
    }
    copies.sort();
    Ok(copies)
}

fn read_number<D: Disk>(disk: &D, readme: &Path) -> Option<u64> {
    let text = String::from_utf8(disk.read_small(readme, README_BYTES).ok()?).ok()?;
    text.lines().find_map(|line| line.strip_prefix(NUMBER_PREFIX))?.parse().ok()
}

/// Copies the newest snapshot and the logs after it to `root`, unless `root` already holds a complete copy.
fn preserve<D: Disk>(disk: &D, dirs: &Dirs, root: PathBuf, text: &str) -> Result<PathBuf> {
    let failed = |e| StorageError::io("cannot save a copy of the old history in", &root, &e);
    let folder = Dirs::new(&root, &root).snap();
    if is_complete(disk, &root).map_err(failed)? {
        // The previous attempt may have been killed after it renamed the README but before it synced the
        // directory.
        let _name = disk.sync_dir(&root).map_err(failed)?;
        return Ok(root);
    }
    let snapshot = find_valid(disk, &dirs.snap(), 1)?.into_iter().next();
    let logs = names::logs(disk, &dirs.log())?;
    let logs = snapshot.as_ref().map_or(&logs[..], |snapshot| names::logs_after(&logs, snapshot.zxid));
    let mut files = snapshot.iter().map(|snapshot| &snapshot.path).chain(logs.iter().map(|log| &log.path));
    // Discard any files from an interrupted attempt.
    disk.create_dir_all(&folder).and_then(|()| remove_files_in(disk, &folder)).map_err(failed)?;
    if let Err(e) = files.try_for_each(|file| copy(disk, file, &folder)) {
        // A partial copy would keep the disk full. If this cleanup fails too, the original error is still the
        // one to report.
        let _ = remove_files_in(disk, &folder);
        return Err(failed(e));
    }
    // The file contents are already synced. Sync the directory entries as well before the README declares the
    // copy complete.
    for dir in [&folder, &root, dirs.data()] {
        let _names = disk.sync_dir(dir).map_err(failed)?;
    }
    discarded::mark_complete(disk, &root, text).map_err(failed)?;
    Ok(root)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::mem::MemDisk;

    fn with_a_log() -> (MemDisk, Dirs) {
        let disk = MemDisk::new();
        let dirs = Dirs::new(Path::new("/z"), Path::new("/z"));
        disk.create_dir_all(&dirs.log()).unwrap();
        let _written = disk.replace(&dirs.log().join("log.1"), b"transactions").unwrap();
        (disk, dirs)
    }

    fn copies(disk: &MemDisk) -> Vec<String> {
        let mut names: Vec<String> =
            disk.list(Path::new("/z")).unwrap().into_iter().map(|e| e.name).collect();
        names.retain(|name| name.starts_with("before-"));
        names.sort();
        names
    }

    #[test]
    fn the_copies_made_last_are_kept_whatever_their_zxids() {
        let (disk, dirs) = with_a_log();
        for zxid in [9, 8, 1, 7, 2, 2] {
            before_resync(&disk, &dirs, Zxid(zxid)).unwrap();
        }
        assert_eq!(copies(&disk), ["before-resync-1", "before-resync-2", "before-resync-7"]);
        let log = Path::new("/z/before-resync-1/version-2/log.1");
        assert_eq!(disk.read_small(log, 100).unwrap(), b"transactions");
    }

    #[test]
    fn an_interrupted_copy_is_removed_and_displaces_no_complete_one() {
        let (disk, dirs) = with_a_log();
        before_resync(&disk, &dirs, Zxid(1)).unwrap();
        before_resync(&disk, &dirs, Zxid(2)).unwrap();
        disk.create_dir_all(Path::new("/z/before-resync-3/version-2")).unwrap();
        before_resync(&disk, &dirs, Zxid(4)).unwrap();
        assert_eq!(copies(&disk), ["before-resync-1", "before-resync-2", "before-resync-4"]);
    }

    #[test]
    fn renamed_copies_and_those_of_promotions_are_never_removed() {
        let (disk, dirs) = with_a_log();
        let promotion = before_promotion(&disk, &dirs, Generation::FIRST).unwrap();
        let renamed = preserve(&disk, &dirs, "/z/before-resync-1.keep".into(), README).unwrap();
        for zxid in 2..10 {
            before_resync(&disk, &dirs, Zxid(zxid)).unwrap();
        }
        assert_eq!(copies(&disk).len(), RESYNC_COPIES + 2);
        for root in [promotion, renamed] {
            assert!(disk.exists(&root.join("version-2/log.1")).unwrap(), "{}", root.display());
        }
    }
}

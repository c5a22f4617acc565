//! Copies a member's history aside when it may hold acknowledged writes that the leader lacks.
//!
//! The copy is `dataDir/before-promotion-<generation>` after a promotion, and `dataDir/before-resync-<zxid>` otherwise.
//! It has the layout of a data directory, so `oxkeeper diff` and `oxkeeper dump` read it.
//!
//! # Invariants
//!
//! * The copy is durable before this returns. Its `README` is written last; a copy without one is made anew.
//! * A complete copy is never changed or removed.

use super::error::{Result, StorageError};
use super::names::{self, Dirs};
use super::snapshot::find_valid;
use crate::disk::{Disk, DiskFile};
use crate::limits::STORAGE_READ_BUFFER;
use std::io;
use std::path::{Path, PathBuf};

const README: &str = "This server held these data when it met a leader that may lack some. Compare them with the ensemble by \
    `oxkeeper diff`, then remove this directory.\n";

/// Copies the newest snapshot and the logs behind it.
pub(super) fn preserve<D: Disk>(disk: &D, dirs: &Dirs, name: &str) -> Result<PathBuf> {
    let root = dirs.data().join(name);
    let failed = |e| StorageError::io("cannot keep the old history in", &root, &e);
    let (readme, folder) = (root.join("README"), Dirs::new(&root, &root).snap());
    if disk.exists(&readme).map_err(failed)? {
        let _name = disk.sync_dir(&root).map_err(failed)?;
        return Ok(root);
    }
    let snapshot = find_valid(disk, &dirs.snap(), 1)?.into_iter().next();
    let logs = names::logs(disk, &dirs.log())?;
    let logs = snapshot.as_ref().map_or(&logs[..], |snapshot| names::logs_after(&logs, snapshot.zxid));
    let mut files = snapshot.iter().map(|snapshot| &snapshot.path).chain(logs.iter().map(|log| &log.path));
    disk.create_dir_all(&folder).and_then(|()| empty(disk, &folder)).map_err(failed)?;
    if let Err(e) = files.try_for_each(|file| copy(disk, file, &folder)) {
        // Half a copy would keep the disk full. The first error is the one to tell.
        let _ = empty(disk, &folder);
        return Err(failed(e));
    }
    for dir in [&folder, &root, dirs.data()] {
        let _names = disk.sync_dir(dir).map_err(failed)?;
    }
    let _complete = disk.replace(&readme, README.as_bytes()).map_err(failed)?;
    Ok(root)
}

fn empty<D: Disk>(disk: &D, folder: &Path) -> io::Result<()> {
    disk.list(folder)?.iter().try_for_each(|entry| disk.remove(&folder.join(&entry.name)))
}

fn copy<D: Disk>(disk: &D, file: &Path, folder: &Path) -> io::Result<()> {
    let from = disk.open_read(file)?;
    let mut to = disk.create_new(&folder.join(file.file_name().unwrap_or_default()))?;
    let (mut buffer, mut at) = (vec![0; STORAGE_READ_BUFFER], 0);
    loop {
        let read = from.read_at(&mut buffer, at)?;
        if read == 0 {
            return to.sync().map(drop);
        }
        to.write_all_at(&buffer[..read], at)?;
        at += read as u64;
    }
}

//! Moves the files of a damaged member out of the way before it fetches a snapshot from the leader.
//!
//! The files of one incident form a numbered *set*. Set `n` is stored in the directories
//! `version-2.damaged-<n>` under `dataDir` and `dataLogDir`, together with a file that gives the reason. The
//! marker file `oxkeeper/relearn` exists from before the first file is moved until the leader's snapshot has
//! been installed. If the leader lacks data of these files, they go to a set of [`last_copy`] instead.
//!
//! # Invariants
//!
//! * No file is moved before the marker is durable. If recovery finds the marker, it finishes the interrupted
//!   move.
//! * Files are only moved, never modified or removed, and a later incident never reuses an existing set. Once
//!   there are [`KEPT`] sets, an operator has to intervene.
//! * While the marker exists, an empty database must not be trusted, because the member may have acknowledged
//!   transactions in the files that were set aside.

use super::error::{Result, StorageError};
use super::names::{self, Dirs};
use super::replaced::last_copy;
use super::replaced::undo::OriginalFiles;
use crate::disk::Disk;
use crate::limits::MARK_FILE_BYTES;
use std::path::{Path, PathBuf};

/// The maximum number of sets. A member that has been damaged this often needs a new disk.
pub(crate) const KEPT: u32 = 3;

/// The contents of the marker file `relearn`.
struct RelearnMarker {
    set: u32,
    /// Whether all files have been moved into the set's directories.
    moved: bool,
    reason: String,
}

impl RelearnMarker {
    fn encode(&self) -> Vec<u8> {
        let state = if self.moved { "moved" } else { "moving" };
        let mut text = format!("{state} {}\n{}\n", self.set, self.reason);
        // `load` reads at most `MARK_FILE_BYTES`, so a long reason is truncated.
        while text.len() > MARK_FILE_BYTES {
            text.pop();
        }
        text.into_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<RelearnMarker> {
        let text = String::from_utf8_lossy(bytes);
        let (first, reason) = text.split_once('\n')?;
        let (state, set) = first.split_once(' ')?;
        let moved = match state {
            "moved" => true,
            "moving" => false,
            _ => return None,
        };
        let set = set.parse().ok().filter(|set| (1..=KEPT).contains(set))?;
        Some(RelearnMarker { set, moved, reason: reason.trim_end().to_owned() })
    }

    fn load<D: Disk>(disk: &D, dirs: &Dirs) -> Result<Option<RelearnMarker>> {
        let path = dirs.oxkeeper().join(names::RELEARN);
        let io = |e: std::io::Error| StorageError::io("cannot read", &path, &e);
        if !disk.exists(&path).map_err(io)? {
            return Ok(None);
        }
        let bytes = disk.read_small(&path, MARK_FILE_BYTES).map_err(io)?;
        let said = RelearnMarker::decode(&bytes);
        said.map(Some).ok_or_else(|| {
            StorageError::damage(&path, 0, None, "the file does not name a valid set of damaged files")
        })
    }

    fn write<D: Disk>(&self, disk: &D, dirs: &Dirs) -> Result<()> {
        let path = dirs.oxkeeper().join(names::RELEARN);
        let written = disk.replace(&path, &self.encode());
        written.map(drop).map_err(|e| StorageError::io("cannot write", &path, &e))
    }

    /// Moves all files that have not been moved yet, and records in the marker that the move is complete.
    ///
    /// Every step can be repeated, so recovery calls this again after a crash at any point.
    fn complete<D: Disk>(&mut self, disk: &D, dirs: &Dirs) -> Result<()> {
        let unlisted = |e| StorageError::io("cannot list", dirs.data(), &e);
        let kept = last_copy::incomplete(disk, dirs).map_err(unlisted)?;
        let [snap, log] =
            kept.as_ref().map_or(set_directories(dirs, self.set), |set| [set.snap(), set.log()]);
        for (folder, parent) in [(&snap, dirs.data()), (&log, dirs.data_log())] {
            let io = |e: std::io::Error| StorageError::io("cannot create", folder, &e);
            disk.create_dir_all(folder).map_err(io)?;
            let _named = disk.sync_dir(parent).map_err(io)?;
        }
        let path = snap.join(names::REASON);
        let written = disk.replace(&path, format!("{}\n", self.reason).as_bytes());
        let _written = written.map_err(|e| StorageError::io("cannot write", &path, &e))?;
        move_files(disk, &dirs.oxkeeper(), &log, |name| names::HISTORY_METADATA.contains(&name))?;
        let is_current = |name: &str| !last_copy::is_set(name);
        move_files(disk, &dirs.log(), &log, is_current)?;
        move_files(disk, &dirs.snap(), &snap, is_current)?;
        if let Some(set) = kept {
            last_copy::complete(disk, &set).map_err(|e| StorageError::io("cannot update", set.data(), &e))?;
        }
        // The `moved` state must be durable before new files are created in `version-2`. Otherwise the next
        // recovery would move the new files into the set as well.
        self.moved = true;
        self.write(disk, dirs)
    }
}

/// Returns the two directories of a set: the one for snapshots and the one for logs.
fn set_directories(dirs: &Dirs, set: u32) -> [PathBuf; 2] {
    let name = names::set_aside_name(&format!("damaged-{set}"));
    [dirs.data().join(&name), dirs.data_log().join(&name)]
}

fn move_files<D: Disk>(disk: &D, from: &Path, to: &Path, which: impl Fn(&str) -> bool) -> Result<()> {
    let entries = disk.list(from).map_err(|e| StorageError::io("cannot list", from, &e))?;
    for entry in entries.iter().filter(|entry| which(&entry.name)) {
        let path = from.join(&entry.name);
        let moved = disk.rename(&path, &to.join(&entry.name));
        moved.map_err(|e| StorageError::io("cannot set aside", &path, &e))?;
    }
    // Sync the destination before the source, so that a file's removal from the source is not forced to disk
    // ahead of its new name.
    for folder in [to, from] {
        let _names = disk.sync_dir(folder).map_err(|e| StorageError::io("cannot sync", folder, &e))?;
    }
    Ok(())
}

/// Returns the number of sets that exist.
pub fn count<D: Disk>(disk: &D, dirs: &Dirs) -> u32 {
    let there = |set: &u32| set_directories(dirs, *set).iter().any(|f| disk.exists(f).unwrap_or(true));
    (1..=KEPT).filter(there).count() as u32
}

/// Returns an unused set number, or `None` if there are already [`KEPT`] sets.
pub(super) fn unused_set<D: Disk>(disk: &D, dirs: &Dirs) -> Option<u32> {
    (1..=KEPT)
        .find(|set| set_directories(dirs, *set).iter().all(|f| disk.exists(f).is_ok_and(|there| !there)))
}

/// Moves the logs, snapshots, epoch files and marks into the given set, and records `reason` there.
///
/// The call may be repeated if it fails because the disk is full. If a last copy cannot be moved whole, its files are
/// moved back.
pub fn set_aside<D: Disk>(disk: &D, dirs: &Dirs, set: u32, reason: &str) -> Result<()> {
    // The marker of an earlier attempt or repair must stay.
    let is_first = disk.exists(&dirs.oxkeeper().join(names::RELEARN)).is_ok_and(|exists| !exists);
    let last_copy = OriginalFiles::list(disk, dirs)?.filter(|_| is_first);
    let mut relearn = RelearnMarker { set, moved: false, reason: reason.to_owned() };
    relearn.write(disk, dirs)?;
    relearn.complete(disk, dirs).inspect_err(|_| {
        // If this fails too, the marker stays, and the next attempt or start completes the move.
        let _ = last_copy.map(|files| undo(disk, dirs, &files));
    })
}

fn undo<D: Disk>(disk: &D, dirs: &Dirs, files: &OriginalFiles<'_, D>) -> Result<()> {
    // A set that has been closed has all files, and would not accept them again.
    if !last_copy::is_waiting(disk, dirs) {
        return Ok(());
    }
    files.move_back()?;
    // The reason may not have been written yet.
    let _ = disk.remove(&files.set.snap().join(names::REASON));
    remove_marker(disk, dirs)
}

/// Finishes a move that a crash interrupted.
///
/// Returns whether the marker exists, in which case an empty database must not be trusted.
pub(super) fn resume<D: Disk>(disk: &D, dirs: &Dirs) -> Result<bool> {
    let Some(mut relearn) = RelearnMarker::load(disk, dirs)? else { return Ok(false) };
    if !relearn.moved {
        relearn.complete(disk, dirs)?;
    }
    Ok(true)
}

/// Removes the marker. Call this once the member has a leader's snapshot, or its own files again.
pub(super) fn remove_marker<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    let path = dirs.oxkeeper().join(names::RELEARN);
    let io = |e: std::io::Error| StorageError::io("cannot remove", &path, &e);
    if disk.exists(&path).map_err(io)? {
        disk.remove(&path).map_err(io)?;
        let _name = disk.sync_dir(&dirs.oxkeeper()).map_err(io)?;
    }
    Ok(())
}

//! Damaged files of a member: moved out of the way, whole, before it learns everything anew from a leader.
//!
//! The set n of them lies in the folders `version-2.damaged-n` of `dataDir` and `dataLogDir`, with a file that says why.
//! While it is moved, and until a leader's snapshot is installed, the file `relearn` of ours says so.
//!
//! # Invariants
//!
//! * Nothing moves before `relearn` is durable; a start that finds it completes what was begun.
//! * Files are moved, not changed and not removed. A set is never added to: [`KEPT`] of them, then a person has to look.
//! * While `relearn` is there an empty database is not to be trusted: the member may have promised what was set aside.

use super::error::{Result, StorageError};
use super::names::Dirs;
use crate::disk::Disk;
use crate::limits::MARK_FILE_BYTES;
use std::path::{Path, PathBuf};

/// Sets that are kept at most: one that was damaged so often needs another disk.
pub const KEPT: u32 = 3;

pub(super) const MARKER: &str = "relearn";
const REASON: &str = "reason.txt";
/// Files of ours that describe the history, and are worth nothing without it.
pub(super) const OURS: [&str; 4] = ["mark.0", "mark.1", "exact-from", super::committed::NAME];

/// What the file `relearn` says.
struct Relearn {
    set: u32,
    /// All files of the set are in its folders.
    moved: bool,
    reason: String,
}

impl Relearn {
    fn encode(&self) -> Vec<u8> {
        let state = if self.moved { "moved" } else { "moving" };
        let mut text = format!("{state} {}\n{}\n", self.set, self.reason);
        while text.len() > MARK_FILE_BYTES {
            text.pop();
        }
        text.into_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<Relearn> {
        let text = String::from_utf8_lossy(bytes);
        let (first, reason) = text.split_once('\n')?;
        let (state, set) = first.split_once(' ')?;
        let moved = match state {
            "moved" => true,
            "moving" => false,
            _ => return None,
        };
        let set = set.parse().ok().filter(|set| (1..=KEPT).contains(set))?;
        Some(Relearn { set, moved, reason: reason.trim_end().to_owned() })
    }

    fn load<D: Disk>(disk: &D, dirs: &Dirs) -> Result<Option<Relearn>> {
        let path = dirs.own().join(MARKER);
        let io = |e: std::io::Error| StorageError::io("cannot read", &path, &e);
        if !disk.exists(&path).map_err(io)? {
            return Ok(None);
        }
        let bytes = disk.read_small(&path, MARK_FILE_BYTES).map_err(io)?;
        let said = Relearn::decode(&bytes);
        said.map(Some)
            .ok_or_else(|| StorageError::damage(&path, 0, None, "the file names no set of damaged files"))
    }

    fn write<D: Disk>(&self, disk: &D, dirs: &Dirs) -> Result<()> {
        let path = dirs.own().join(MARKER);
        let written = disk.replace(&path, &self.encode());
        written.map(drop).map_err(|e| StorageError::io("cannot write", &path, &e))
    }

    /// Moves what is not moved yet.
    fn complete<D: Disk>(&mut self, disk: &D, dirs: &Dirs) -> Result<()> {
        let [snap, log] = folders(dirs, self.set);
        for (folder, parent) in [(&snap, dirs.data()), (&log, dirs.data_log())] {
            let io = |e: std::io::Error| StorageError::io("cannot make", folder, &e);
            disk.create_dir_all(folder).map_err(io)?;
            let _named = disk.sync_dir(parent).map_err(io)?;
        }
        let path = snap.join(REASON);
        let told = disk.replace(&path, format!("{}\n", self.reason).as_bytes());
        let _told = told.map_err(|e| StorageError::io("cannot write", &path, &e))?;
        move_files(disk, &dirs.own(), &log, |name| OURS.contains(&name))?;
        move_files(disk, &dirs.log(), &log, |_| true)?;
        move_files(disk, &dirs.snap(), &snap, |_| true)?;
        self.moved = true;
        self.write(disk, dirs)
    }
}

/// Where a set lies: snapshots, logs.
fn folders(dirs: &Dirs, set: u32) -> [PathBuf; 2] {
    let name = format!("version-2.damaged-{set}");
    [dirs.data().join(&name), dirs.data_log().join(&name)]
}

fn move_files<D: Disk>(disk: &D, from: &Path, to: &Path, which: impl Fn(&str) -> bool) -> Result<()> {
    let entries = disk.list(from).map_err(|e| StorageError::io("cannot list", from, &e))?;
    for entry in entries.iter().filter(|entry| which(&entry.name)) {
        let path = from.join(&entry.name);
        let moved = disk.rename(&path, &to.join(&entry.name));
        moved.map_err(|e| StorageError::io("cannot set aside", &path, &e))?;
    }
    for folder in [to, from] {
        let _names = disk.sync_dir(folder).map_err(|e| StorageError::io("cannot sync", folder, &e))?;
    }
    Ok(())
}

/// How many sets are kept.
pub fn count<D: Disk>(disk: &D, dirs: &Dirs) -> u32 {
    let there = |set: &u32| folders(dirs, *set).iter().any(|f| disk.exists(f).unwrap_or(true));
    (1..=KEPT).filter(there).count() as u32
}

/// A number for one more set; none when [`KEPT`] are there.
pub(super) fn free<D: Disk>(disk: &D, dirs: &Dirs) -> Option<u32> {
    (1..=KEPT).find(|set| folders(dirs, *set).iter().all(|f| disk.exists(f).is_ok_and(|there| !there)))
}

/// Moves everything that describes the history into the set, and says why. May be repeated where it found no room.
pub(super) fn set_aside<D: Disk>(disk: &D, dirs: &Dirs, set: u32, reason: &str) -> Result<()> {
    let mut relearn = Relearn { set, moved: false, reason: reason.to_owned() };
    relearn.write(disk, dirs)?;
    relearn.complete(disk, dirs)
}

/// Completes what a crash interrupted. True: what is there now is not to be trusted while it is empty.
pub(super) fn resume<D: Disk>(disk: &D, dirs: &Dirs) -> Result<bool> {
    let Some(mut relearn) = Relearn::load(disk, dirs)? else { return Ok(false) };
    if !relearn.moved {
        relearn.complete(disk, dirs)?;
    }
    Ok(true)
}

/// A leader's snapshot is installed: the member has a history again.
pub(super) fn learned<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    let path = dirs.own().join(MARKER);
    let io = |e: std::io::Error| StorageError::io("cannot remove", &path, &e);
    if disk.exists(&path).map_err(io)? {
        disk.remove(&path).map_err(io)?;
        let _name = disk.sync_dir(&dirs.own()).map_err(io)?;
    }
    Ok(())
}

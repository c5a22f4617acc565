//! The files `acceptedEpoch` and `currentEpoch`.
//!
//! The accepted epoch is the latest epoch that this server has agreed to take part in. The current epoch is
//! that of the last leader whose history the server has adopted completely.
//!
//! The log may end in a later epoch than the current one. This happens if the server crashes after it has
//! logged a new leader's history but before it has written `currentEpoch`. The server then votes with its
//! current epoch, because it may hold only a part of the later history. ZooKeeper refuses such files.
//!
//! # Invariants
//!
//! * Neither epoch ever decreases.
//! * The current epoch never exceeds the accepted epoch, even after a crash, because `acceptedEpoch` is
//!   written first.
//! * The log never ends in an epoch later than the accepted one.
//! * An epoch is reported to other members only with a [`Durable`], which comes from writing its file or from
//!   syncing the file when it is loaded.

use super::error::{Result, StorageError};
use super::names::{self, Dirs};
use crate::disk::{Disk, DiskFile, Durable, Synced, is_full};
use crate::limits::SMALL_FILE_BYTES;
use crate::types::{Zxid, mutant};
use std::path::PathBuf;

/// The current and the accepted epoch of this server, backed by their files.
pub struct Epochs<D: Disk> {
    files: EpochFiles<D>,
    current: Durable<u32>,
    accepted: Durable<u32>,
}

impl<D: Disk> Epochs<D> {
    /// Creates a placeholder with both epochs set to 0, for a member whose files are damaged.
    ///
    /// The member's real epochs are unknown. This function does not access the disk, and the epochs must not
    /// be changed until [`Epochs::recreate`] has been called.
    pub(crate) fn unknown(disk: &D, dirs: &Dirs, evidence: &Synced) -> Epochs<D> {
        let files = EpochFiles { disk: disk.clone(), dirs: dirs.clone() };
        Epochs { files, current: Durable::new(0, evidence), accepted: Durable::new(0, evidence) }
    }

    /// Creates new epoch files with epoch 0. Call this after the damaged files have been set aside.
    pub(crate) fn recreate(&mut self) -> Result<()> {
        *self = Epochs::load(&self.files.disk, &self.files.dirs, Zxid::ZERO)?;
        Ok(())
    }

    /// Loads both epochs and makes them durable (`QuorumPeer.loadDataBase`).
    ///
    /// `last` is the last zxid in the database. A missing file is created from the epoch of that zxid.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read or written, or if the epochs contradict each other or `last`.
    pub fn load(disk: &D, dirs: &Dirs, last: Zxid) -> Result<Epochs<D>> {
        let files = EpochFiles { disk: disk.clone(), dirs: dirs.clone() };
        let StoredEpochs { current, accepted, write_current, write_accepted } = files.examine(last)?;
        let accepted = if mutant::on("accepted-forgotten") { current } else { accepted };
        let write =
            |name, epoch, changed| if changed { files.write(name, epoch) } else { files.sync(name, epoch) };
        // `acceptedEpoch` goes first, so that a crash between the two steps cannot leave it below
        // `currentEpoch`.
        let accepted = write(names::ACCEPTED_EPOCH, accepted, write_accepted)?;
        let current = write(names::CURRENT_EPOCH, current, write_current)?;
        Ok(Epochs { files, current, accepted })
    }

    /// Fails if [`Epochs::load`] would reject the files, but changes nothing.
    pub fn check(disk: &D, dirs: &Dirs, last: Zxid) -> Result<()> {
        EpochFiles { disk: disk.clone(), dirs: dirs.clone() }.examine(last).map(drop)
    }

    /// Returns the current epoch if `last` belongs to a later one, as after an interrupted synchronization.
    /// ZooKeeper does not start on such files. Raising the epoch is no remedy: the member would then claim the
    /// whole history of that epoch's leader, and could win an election with a part of it.
    pub fn current_if_behind(disk: &D, dirs: &Dirs, last: Zxid) -> Result<Option<u32>> {
        let stored = EpochFiles { disk: disk.clone(), dirs: dirs.clone() }.examine(last)?;
        Ok(Some(stored.current).filter(|current| *current < last.epoch()))
    }

    /// Returns whether the member has adopted the history of the last leader that it has accepted. Its data
    /// cannot be ahead of the current epoch then.
    pub fn are_settled(disk: &D, dirs: &Dirs) -> Result<bool> {
        let files = EpochFiles { disk: disk.clone(), dirs: dirs.clone() };
        Ok(files.read(names::CURRENT_EPOCH)? == files.read(names::ACCEPTED_EPOCH)?)
    }

    /// Returns the epoch in `currentEpoch`, or `None` if that file is missing or unreadable.
    pub(crate) fn read_current(disk: &D, dirs: &Dirs) -> Option<u32> {
        EpochFiles { disk: disk.clone(), dirs: dirs.clone() }.read(names::CURRENT_EPOCH).ok().flatten()
    }

    /// Replaces files that [`Epochs::load`] rejects. The member then claims only the history that it has, but keeps
    /// any promise that can still be read.
    pub fn repair(disk: &D, dirs: &Dirs, last: Zxid) -> Result<()> {
        let files = EpochFiles { disk: disk.clone(), dirs: dirs.clone() };
        let readable =
            [names::ACCEPTED_EPOCH, names::CURRENT_EPOCH].map(|name| files.read(name).ok().flatten());
        let accepted = readable.into_iter().flatten().fold(last.epoch(), u32::max);
        let _accepted = files.write(names::ACCEPTED_EPOCH, accepted)?;
        files.write(names::CURRENT_EPOCH, last.epoch()).map(drop)
    }

    /// Returns the epoch of the last leader whose history this server has adopted.
    pub fn current(&self) -> u32 {
        *self.current.get()
    }

    /// Returns the latest epoch that this server has agreed to take part in.
    pub fn accepted(&self) -> u32 {
        *self.accepted.get()
    }

    /// Returns the current and the accepted epoch, in that order, with proof that they are durable.
    pub(crate) fn durable(&self) -> (Durable<u32>, Durable<u32>) {
        (self.current, self.accepted)
    }

    /// Durably records `epoch` as accepted. It must not be less than the epoch that is already accepted.
    pub fn set_accepted(&mut self, epoch: u32) -> Result<Durable<u32>> {
        let known = self.accepted();
        if epoch < known {
            return Err(StorageError::bug(format!("attempt to lower acceptedEpoch from {known} to {epoch}")));
        }
        self.accepted = self.files.update(names::ACCEPTED_EPOCH, self.accepted, epoch)?;
        Ok(self.accepted)
    }

    /// Durably records `epoch` as the current epoch.
    ///
    /// The epoch must have been accepted, and the caller must have made its leader's history durable first.
    pub fn set_current(&mut self, epoch: u32) -> Result<Durable<u32>> {
        let current = self.current();
        let accepted = self.accepted();
        if epoch < current || epoch > accepted {
            return Err(StorageError::bug(format!(
                "attempt to change currentEpoch from {current} to {epoch} while acceptedEpoch is {accepted}"
            )));
        }
        self.current = self.files.update(names::CURRENT_EPOCH, self.current, epoch)?;
        Ok(self.current)
    }
}

/// The epochs with which a member starts, and which of their files have to be written for that.
struct StoredEpochs {
    current: u32,
    accepted: u32,
    write_current: bool,
    write_accepted: bool,
}

/// Reads and writes the epoch files, which are in the snapshot directory.
struct EpochFiles<D: Disk> {
    disk: D,
    dirs: Dirs,
}

impl<D: Disk> EpochFiles<D> {
    fn examine(&self, last: Zxid) -> Result<StoredEpochs> {
        // A negative zxid can only come from a malformed file. Clamp it to zero, because this function would
        // otherwise write an epoch that it cannot read back.
        let of_zxid = last.max(Zxid::ZERO).epoch();
        let accepted = self.read(names::ACCEPTED_EPOCH)?;
        let current = self.read(names::CURRENT_EPOCH)?;
        let mut known = current.unwrap_or(of_zxid);
        let mut write_current = current.is_none();
        // The log may legitimately be ahead of `currentEpoch` if the log's epoch has been accepted. In that
        // case, the server crashed while it was synchronizing with that epoch's leader.
        let interrupted = accepted.is_some_and(|a| a >= of_zxid);
        // `currentEpoch.tmp` is left by a crash during an update of `currentEpoch`. It may be incomplete, so
        // it is ignored if it cannot be parsed or does not fit the log and the accepted epoch.
        let adopted = self.read(names::CURRENT_EPOCH_TEMP).ok().flatten();
        let adopted = adopted.filter(|t| *t >= of_zxid && accepted.is_none_or(|a| *t <= a));
        if of_zxid > known
            && let Some(adopted) = adopted
        {
            // The server crashed between writing the temporary file and renaming it. That file is written
            // only after the leader's history is durable, so it is safe to finish the update.
            (known, write_current) = (adopted, true);
        } else if of_zxid > known && !interrupted {
            return Err(StorageError::epochs(
                format!(
                    "currentEpoch is {known}, but the last transaction {last} belongs to the later \
                     epoch {of_zxid}"
                ),
                "the snapshots or logs come from another server or are newer than the epoch files: \
                 restore the whole data directory from a single source, or empty it so that this member \
                 fetches all data from the leader",
            ));
        }
        let accepted_epoch = accepted.unwrap_or(of_zxid.max(known));
        if accepted_epoch < known {
            return Err(StorageError::epochs(
                format!("acceptedEpoch is {accepted_epoch}, which is less than currentEpoch {known}"),
                "restore both files from the same source; nothing was changed",
            ));
        }
        Ok(StoredEpochs {
            current: known,
            accepted: accepted_epoch,
            write_current,
            write_accepted: accepted.is_none(),
        })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dirs.snap().join(name)
    }

    fn read(&self, name: &str) -> Result<Option<u32>> {
        let path = self.path(name);
        let io = |e: std::io::Error| StorageError::io("cannot read", &path, &e);
        if !self.disk.exists(&path).map_err(io)? {
            return Ok(None);
        }
        let bytes = self.disk.read_small(&path, SMALL_FILE_BYTES).map_err(io)?;
        // Like ZooKeeper, parse only the first line. `Long.parseLong` does not allow surrounding spaces.
        let line = bytes.split(|b| *b == b'\n').next().unwrap_or(&[]);
        let number =
            std::str::from_utf8(line).ok().and_then(|t| t.trim_end_matches('\r').parse::<u32>().ok());
        // The epoch is the upper half of a zxid, so an epoch above `i32::MAX` would produce negative zxids.
        let number = number.filter(|epoch| i32::try_from(*epoch).is_ok());
        number
            .map(Some)
            .ok_or_else(|| StorageError::damage(&path, 0, None, "the file does not contain a valid epoch"))
    }

    /// Changes a file from the epoch `old` to `new`.
    ///
    /// An election waits for three of these updates in a row, and replacing a file takes two syncs. Usually only
    /// the last digit changes. A write of one byte cannot be torn, so it is done in place, with a single sync.
    fn update(&self, name: &str, old: Durable<u32>, new: u32) -> Result<Durable<u32>> {
        // After a failed replacement, the file has another value, and its name may not be durable.
        let is_intact = self.read(name) == Ok(Some(*old.get())) && !mutant::on("epoch-unsynced");
        if is_intact && new == *old.get() {
            return Ok(old);
        }
        if is_intact
            && new / 10 == old.get() / 10
            && let Some(mut file) = self.open_in_place(name, *old.get())
        {
            let synced = write_last_digit(&mut file, new).and_then(|()| file.sync());
            let synced = synced.map_err(|e| StorageError::io("cannot write", &self.path(name), &e))?;
            return Ok(Durable::new(new, &synced));
        }
        self.write(name, new)
    }

    /// Opens a file that contains `epoch`. Returns `None` if it is not writable or was formatted by hand.
    fn open_in_place(&self, name: &str, epoch: u32) -> Option<D::File> {
        let path = self.path(name);
        let text = self.disk.read_small(&path, SMALL_FILE_BYTES).ok()?;
        self.disk.open_write(&path).ok().filter(|_| text == epoch.to_string().as_bytes())
    }

    fn write(&self, name: &str, epoch: u32) -> Result<Durable<u32>> {
        let path = self.path(name);
        if mutant::on("epoch-unsynced") {
            let text = epoch.to_string();
            let again = self
                .disk
                .exists(&path)
                .and_then(|there| if there { self.disk.remove(&path) } else { Ok(()) });
            let made = again.and_then(|()| self.disk.create_new(&path));
            let mut file = made.map_err(|e| StorageError::io("cannot write", &path, &e))?;
            file.write_all_at(text.as_bytes(), 0).map_err(|e| StorageError::io("cannot write", &path, &e))?;
            return Ok(Durable::new(epoch, &file.sync_waived()));
        }
        let synced = self.disk.replace(&path, epoch.to_string().as_bytes());
        let synced = synced.map_err(|e| StorageError::io("cannot write", &path, &e))?;
        Ok(Durable::new(epoch, &synced))
    }

    /// Syncs an existing epoch file and its directory.
    ///
    /// The previous process may have been killed after renaming the file but before syncing the directory.
    /// The value is then readable, but a power failure could still undo it.
    fn sync(&self, name: &str, epoch: u32) -> Result<Durable<u32>> {
        let path = self.path(name);
        let io = |e: std::io::Error| StorageError::io("cannot sync", &path, &e);
        // If the sync of an update in place has failed, the kernel may regard the digit as written. Writing it
        // again makes this sync cover it. A full disk must not prevent the start, though.
        if let Some(mut file) = self.open_in_place(name, epoch) {
            file.keep_modification_time();
            match write_last_digit(&mut file, epoch) {
                Err(e) if !is_full(&e) => return Err(io(e)),
                _ => {}
            }
        }
        let _contents = self.disk.open_read(&path).map_err(io)?.sync().map_err(io)?;
        let synced = self.disk.sync_dir(&self.dirs.snap()).map_err(io)?;
        Ok(Durable::new(epoch, &synced))
    }
}

fn write_last_digit(file: &mut impl DiskFile, epoch: u32) -> std::io::Result<()> {
    let text = epoch.to_string();
    let last = text.len() - 1;
    file.write_all_at(&text.as_bytes()[last..], last as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::DiskFile;
    use crate::disk::mem::MemDisk;
    use std::path::Path;

    fn with(files: &[(&str, &str)]) -> (MemDisk, Dirs) {
        let disk = MemDisk::new();
        disk.create_dir_all(Path::new("/z/version-2")).unwrap();
        for (name, text) in files {
            let path = Path::new("/z/version-2").join(name);
            disk.create_new(&path).unwrap().write_all_at(text.as_bytes(), 0).unwrap();
        }
        (disk, Dirs::new(Path::new("/z"), Path::new("/z")))
    }

    fn load(files: &[(&str, &str)], last: Zxid) -> Result<(u32, u32)> {
        let (disk, dirs) = with(files);
        Epochs::load(&disk, &dirs, last).map(|e| (e.current(), e.accepted()))
    }

    #[test]
    fn missing_files_are_made_from_the_last_zxid() {
        let (disk, dirs) = with(&[]);
        Epochs::load(&disk, &dirs, Zxid::new(4, 9)).unwrap();
        assert_eq!(disk.read_small(Path::new("/z/version-2/currentEpoch"), 9).unwrap(), b"4");
        assert_eq!(disk.read_small(Path::new("/z/version-2/acceptedEpoch"), 9).unwrap(), b"4");
    }

    #[test]
    fn epochs_are_checked_against_the_log_as_in_zookeeper() {
        assert_eq!(load(&[("currentEpoch", "3"), ("acceptedEpoch", "5")], Zxid::new(3, 1)), Ok((3, 5)));
        assert!(load(&[("currentEpoch", "3"), ("acceptedEpoch", "2")], Zxid::new(3, 1)).is_err());
        assert!(load(&[("currentEpoch", "3"), ("acceptedEpoch", "3")], Zxid::new(4, 1)).is_err());
        assert!(load(&[("currentEpoch", "3")], Zxid::new(4, 1)).is_err(), "nothing was accepted");
        let interrupted = [("currentEpoch", "3"), ("acceptedEpoch", "5")];
        assert_eq!(load(&interrupted, Zxid::new(4, 1)), Ok((3, 5)), "not adopted yet");
        let tmp = [("currentEpoch", "3"), ("currentEpoch.tmp", "4"), ("acceptedEpoch", "4")];
        assert_eq!(load(&tmp, Zxid::new(4, 1)), Ok((4, 4)));
        assert!(load(&[("currentEpoch", "x")], Zxid(0)).is_err());
        assert!(load(&[("acceptedEpoch", "4294967295")], Zxid(0)).is_err());
    }

    #[test]
    fn an_update_of_the_last_digit_is_one_write_and_one_sync() {
        let (disk, dirs) = with(&[("currentEpoch", "007\n"), ("acceptedEpoch", "7")]);
        let mut epochs = Epochs::load(&disk, &dirs, Zxid(0)).unwrap();
        for epoch in 8..=21 {
            let before = disk.ops();
            epochs.set_accepted(epoch).unwrap();
            assert_eq!(disk.ops() - before == 2, epoch % 10 != 0, "epoch {epoch}");
            epochs.set_current(epoch).unwrap();
            for name in [names::ACCEPTED_EPOCH, names::CURRENT_EPOCH] {
                let text = disk.read_small(&dirs.snap().join(name), 9).unwrap();
                assert_eq!(text, epoch.to_string().as_bytes());
            }
        }
    }

    #[test]
    fn epochs_never_decrease_and_current_never_exceeds_accepted() {
        let (disk, dirs) = with(&[]);
        let mut e = Epochs::load(&disk, &dirs, Zxid(0)).unwrap();
        assert!(e.set_current(1).is_err(), "not accepted yet");
        assert_eq!(*e.set_accepted(2).unwrap().get(), 2);
        assert_eq!(*e.set_current(2).unwrap().get(), 2);
        assert!(e.set_accepted(1).is_err());
        assert!(e.set_current(1).is_err());
    }
}

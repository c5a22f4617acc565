//! The file `oxkeeper/committed`, which records a zxid up to which the log is known to be committed.
//!
//! A member uses this zxid to recognize a leader that lacks committed transactions. The value is only a lower
//! bound, so it is updated in place without a sync. The first value is synced, though: after a power failure
//! even an outdated bound is enough to show that a leader with an empty database lacks committed
//! transactions. A [`Checkpoint`] takes over if the file is outdated or torn.
//!
//! Both are removed, and the removal is synced, before the history that they describe is replaced.

use super::checkpoint::Checkpoint;
use super::error::{Result, StorageError};
use super::names::{self, Dirs, LINEAGE};
use crate::disk::{Disk, DiskFile};
use crate::limits::SMALL_FILE_BYTES;
use crate::types::{Zxid, mutant};
use std::io;

fn encode(zxid: Zxid) -> String {
    format!("{:016x} {:08x}\n", zxid.0, crc32fast::hash(&zxid.0.to_be_bytes()))
}

/// Returns the highest zxid that is recorded as committed.
pub(super) fn read<D: Disk>(disk: &D, dirs: &Dirs) -> Option<Zxid> {
    let checkpoint = Checkpoint::read(disk, &dirs.snap()).filter(|_| !mutant::on("checkpoint-ignored"));
    read_file(disk, dirs).max(checkpoint.map(|checkpoint| checkpoint.committed))
}

/// Returns `None` if the file is missing, unreadable or corrupt.
fn read_file<D: Disk>(disk: &D, dirs: &Dirs) -> Option<Zxid> {
    let bytes = disk.read_small(&dirs.oxkeeper().join(names::COMMITTED), SMALL_FILE_BYTES).ok()?;
    let text = std::str::from_utf8(&bytes).ok()?;
    let zxid = Zxid(i64::from_str_radix(text.get(..16)?, 16).ok()?);
    // Encoding the value again verifies both the format and the checksum.
    (text == encode(zxid)).then_some(zxid)
}

/// Records `zxid`. The write is synced only if it creates the file.
pub(super) fn write<D: Disk>(disk: &D, dirs: &Dirs, zxid: Zxid) -> io::Result<()> {
    let path = dirs.oxkeeper().join(names::COMMITTED);
    let text = encode(zxid);
    if disk.exists(&path)? {
        // The text has a fixed length, so it overwrites the previous value completely.
        disk.open_write(&path)?.write_all_at(text.as_bytes(), 0)
    } else {
        disk.create_dir_all(&dirs.oxkeeper())?;
        disk.replace(&path, text.as_bytes()).map(drop)
    }
}

/// Durably removes every record of a zxid that is greater than `end`.
pub(super) fn remove_if_after<D: Disk>(disk: &D, dirs: &Dirs, end: Zxid) -> Result<()> {
    if Checkpoint::read(disk, &dirs.snap()).is_some_and(|checkpoint| checkpoint.committed > end) {
        Checkpoint::remove(disk, dirs)
            .map_err(|e| StorageError::io("cannot write", &dirs.snap().join(LINEAGE), &e))?;
    }
    if read_file(disk, dirs).is_none_or(|zxid| zxid <= end) {
        return Ok(());
    }
    let path = dirs.oxkeeper().join(names::COMMITTED);
    let removed = disk.remove(&path).and_then(|()| disk.sync_dir(&dirs.oxkeeper()));
    removed.map(drop).map_err(|e| StorageError::io("cannot remove", &path, &e))
}

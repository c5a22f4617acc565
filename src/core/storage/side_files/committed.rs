//! The file `oxkeeper/committed`, which records a zxid up to which the log is known to be committed.
//!
//! A member uses this zxid to recognize a leader that lacks committed transactions. The value is only a lower
//! bound, so it is updated in place without a sync. The first value is synced, though: after a power failure
//! even an outdated bound is enough to show that a leader with an empty database lacks committed
//! transactions. A [checkpoint](super::checkpoint) takes over if the file is outdated or torn.

use crate::disk::{Disk, DiskFile};
use crate::limits::SMALL_FILE_BYTES;
use crate::storage::names::{self, Dirs};
use crate::types::Zxid;
use std::io;
use std::path::PathBuf;

pub(super) fn path(dirs: &Dirs) -> PathBuf {
    dirs.oxkeeper().join(names::COMMITTED)
}

fn encode(zxid: Zxid) -> String {
    format!("{:016x} {:08x}\n", zxid.0, crc32fast::hash(&zxid.0.to_be_bytes()))
}

/// Returns `None` if the file is missing, unreadable or corrupt.
pub(super) fn read<D: Disk>(disk: &D, dirs: &Dirs) -> Option<Zxid> {
    let bytes = disk.read_small(&path(dirs), SMALL_FILE_BYTES).ok()?;
    let text = std::str::from_utf8(&bytes).ok()?;
    let zxid = Zxid(i64::from_str_radix(text.get(..16)?, 16).ok()?);
    // Encoding the value again verifies both the format and the checksum.
    (text == encode(zxid)).then_some(zxid)
}

/// Records `zxid`. The write is synced only if it creates the file.
pub(super) fn write<D: Disk>(disk: &D, dirs: &Dirs, zxid: Zxid) -> io::Result<()> {
    let path = path(dirs);
    let text = encode(zxid);
    if disk.exists(&path)? {
        // The text has a fixed length, so it overwrites the previous value completely.
        disk.open_write(&path)?.write_all_at(text.as_bytes(), 0)
    } else {
        disk.create_dir_all(&dirs.oxkeeper())?;
        disk.replace(&path, text.as_bytes()).map(drop)
    }
}

/// Durably removes the file.
pub(super) fn remove<D: Disk>(disk: &D, dirs: &Dirs) -> io::Result<()> {
    disk.remove(&path(dirs))?;
    disk.sync_dir(&dirs.oxkeeper()).map(drop)
}

//! The file `oxkeeper/committed`: a zxid up to which the log is known to be committed.
//!
//! The value is a lower bound, so it is rewritten in place without a sync. Only the first value is synced: after a
//! power cut even an old bound shows that an empty leader lacks something. A file that is missing or torn means that
//! nothing is known. The file is removed durably before the history that it describes is replaced.

use super::error::{Result, StorageError};
use super::names::Dirs;
use crate::disk::{Disk, DiskFile};
use crate::limits::SMALL_FILE_BYTES;
use crate::types::Zxid;
use std::io;

pub(super) const NAME: &str = "committed";

fn encode(zxid: Zxid) -> String {
    format!("{:016x} {:08x}\n", zxid.0, crc32fast::hash(&zxid.0.to_be_bytes()))
}

pub(super) fn read<D: Disk>(disk: &D, dirs: &Dirs) -> Option<Zxid> {
    let bytes = disk.read_small(&dirs.own().join(NAME), SMALL_FILE_BYTES).ok()?;
    let text = std::str::from_utf8(&bytes).ok()?;
    let zxid = Zxid(i64::from_str_radix(text.get(..16)?, 16).ok()?);
    (text == encode(zxid)).then_some(zxid)
}

pub(super) fn write<D: Disk>(disk: &D, dirs: &Dirs, zxid: Zxid) -> io::Result<()> {
    let path = dirs.own().join(NAME);
    let text = encode(zxid);
    if disk.exists(&path)? {
        disk.open_write(&path)?.write_all_at(text.as_bytes(), 0)
    } else {
        disk.create_dir_all(&dirs.own())?;
        disk.replace(&path, text.as_bytes()).map(drop)
    }
}

/// Removes the file if it names a transaction after `end`.
pub(super) fn forget_after<D: Disk>(disk: &D, dirs: &Dirs, end: Zxid) -> Result<()> {
    if read(disk, dirs).is_none_or(|zxid| zxid <= end) {
        return Ok(());
    }
    let path = dirs.own().join(NAME);
    let removed = disk.remove(&path).and_then(|()| disk.sync_dir(&dirs.own()));
    removed.map(drop).map_err(|e| StorageError::io("cannot remove", &path, &e))
}

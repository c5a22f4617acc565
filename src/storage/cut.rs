//! The directory `oxkeeper/cut`: bounded copies of what was removed from the end of the log.
//!
//! * `log.<zxid>` holds transactions that a leader replaced. It is an ordinary log file for `oxkeeper dump log`.
//! * `damaged.<zxid>` holds the raw bytes from a bad record on, where recovery could not tell damage from an interrupted
//!   write. The zxid is that of the last good record.

use super::error::{Result, StorageError};
use super::log::format;
use super::log::write::LogEntry;
use super::names::Dirs;
use crate::disk::{Disk, DiskFile};
use crate::limits::{CUT_FILE_BYTES, CUT_FILES};
use crate::types::Zxid;
use std::io;
use std::path::{Path, PathBuf};

const REPLACED: &str = "log.";
const DAMAGED: &str = "damaged.";

/// Where the copies are.
pub fn directory(dirs: &Dirs) -> PathBuf {
    dirs.own().join("cut")
}

/// How many possibly damaged ends of the log are kept.
pub fn count_damaged<D: Disk>(disk: &D, dirs: &Dirs) -> usize {
    list(disk, &directory(dirs), DAMAGED).map_or(0, |files| files.len())
}

pub(super) fn keep_replaced<D: Disk, E: LogEntry>(disk: &D, dirs: &Dirs, entries: &[E]) -> Result<PathBuf> {
    let mut bytes = format::header().to_vec();
    for entry in entries {
        if bytes.len() + entry.bytes().len() + format::FRAME > CUT_FILE_BYTES {
            break;
        }
        format::frame(entry.bytes(), &mut bytes);
    }
    keep(disk, dirs, REPLACED, entries.first().map_or(Zxid::ZERO, LogEntry::zxid), &bytes)
}

/// Saves the bytes of `segment` from `offset` on. `last` is the zxid of the record before them.
pub(super) fn keep_damaged<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    segment: &Path,
    offset: u64,
    last: Zxid,
) -> Result<PathBuf> {
    let unreadable = |e| StorageError::io("cannot read", segment, &e);
    let file = disk.open_read(segment).map_err(unreadable)?;
    let rest = file.len().map_err(unreadable)?.saturating_sub(offset);
    let mut bytes = vec![0; usize::try_from(rest).map_or(CUT_FILE_BYTES, |rest| rest.min(CUT_FILE_BYTES))];
    file.read_at(&mut bytes, offset).map_err(unreadable)?;
    // The zeros at the end are preallocated space.
    bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1));
    keep(disk, dirs, DAMAGED, last, &bytes)
}

fn keep<D: Disk>(disk: &D, dirs: &Dirs, prefix: &str, zxid: Zxid, bytes: &[u8]) -> Result<PathBuf> {
    let dir = directory(dirs);
    let path = dir.join(format!("{prefix}{:x}", zxid.0));
    // Every attempt uses the same temporary name, so that failed attempts cannot pile up.
    let incoming = dir.join("incoming");
    let write = || -> io::Result<()> {
        disk.create_dir_all(&dir)?;
        let _directory = disk.sync_dir(&dirs.own())?;
        let _contents = disk.replace(&incoming, bytes)?;
        for (_, old) in list(disk, &dir, prefix)?.iter().rev().skip(CUT_FILES - 1) {
            disk.remove(old)?;
        }
        disk.rename(&incoming, &path)?;
        disk.sync_dir(&dir).map(drop)
    };
    if let Err(e) = write() {
        // A partial copy would take room that the log needs. The first error is the one to report.
        let _ = disk.remove(&incoming.with_extension("tmp"));
        return Err(StorageError::io("cannot write", &path, &e));
    }
    Ok(path)
}

/// The files of one kind, in zxid order.
fn list<D: Disk>(disk: &D, dir: &Path, prefix: &str) -> io::Result<Vec<(i64, PathBuf)>> {
    let zxid = |name: &str| i64::from_str_radix(name.strip_prefix(prefix)?, 16).ok();
    let entries = disk.list(dir)?.into_iter();
    let mut files: Vec<_> = entries.filter_map(|e| Some((zxid(&e.name)?, dir.join(&e.name)))).collect();
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::mem::MemDisk;

    #[test]
    fn only_the_newest_copies_are_kept() {
        let disk = MemDisk::new();
        let dirs = Dirs::new(Path::new("/z"), Path::new("/z"));
        for zxid in 1..=20 {
            keep(&disk, &dirs, DAMAGED, Zxid(zxid), b"tail").unwrap();
        }
        let kept = list(&disk, &directory(&dirs), DAMAGED).unwrap();
        assert_eq!((kept.len(), kept[0].0), (CUT_FILES, 13));
    }
}

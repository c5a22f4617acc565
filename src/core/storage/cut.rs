//! The directory `oxkeeper/cut`, which holds copies of data that was removed from the end of the log.
//!
//! There are two kinds of files. At most `CUT_FILES` of each kind are kept, and each is limited to
//! `CUT_FILE_BYTES`.
//!
//! * `log.<zxid>` holds transactions that a leader replaced. It is an ordinary log file that
//!   `oxkeeper dump log` can read.
//! * `damaged.<zxid>` holds the raw bytes from an invalid record onward. Recovery saves them when it cannot
//!   determine whether the record was damaged or its write was interrupted. The zxid is that of the last
//!   valid record.

use super::discarded::{Deletion, Naming, list};
use super::error::{Notice, Result, StorageError};
use super::log::format;
use super::log::write::LogEntry;
use super::names::{self, Dirs};
use crate::disk::{Disk, DiskFile};
use crate::types::Zxid;
use std::io;
use std::path::{Path, PathBuf};

/// Maximum number of files of each kind in `oxkeeper/cut`, where truncated history is saved. To make room for
/// a new file, the one with the lowest zxid is removed.
const CUT_FILES: usize = 8;

/// Maximum size of a file in `oxkeeper/cut`, in bytes. If the truncated part of the log is longer, only its
/// beginning is saved.
const CUT_FILE_BYTES: usize = 16 << 20;

/// Returns the directory that holds the copies.
pub(crate) fn directory(dirs: &Dirs) -> PathBuf {
    dirs.oxkeeper().join(names::CUT_DIR)
}

/// Returns the number of `damaged.<zxid>` files, or 0 if the directory cannot be listed.
pub fn count_damaged<D: Disk>(disk: &D, dirs: &Dirs) -> usize {
    list(disk, &directory(dirs), Naming::FileByZxid(names::CUT_DAMAGED_PREFIX)).map_or(0, |files| files.len())
}

/// Saves `entries` as a log file and returns its path. Entries beyond the size limit are omitted.
pub(super) fn save_replaced<D: Disk, E: LogEntry>(
    disk: &D,
    dirs: &Dirs,
    entries: &[E],
    deletions: &mut Vec<Notice>,
) -> Result<PathBuf> {
    let mut bytes = format::header().to_vec();
    // Growing by doubling would take up to twice the memory, at a time when the member also builds a new tree.
    let size: usize = entries.iter().map(|entry| entry.bytes().len() + format::FRAME).sum();
    bytes.reserve_exact(size.min(CUT_FILE_BYTES));
    for entry in entries {
        if bytes.len() + entry.bytes().len() + format::FRAME > CUT_FILE_BYTES {
            break;
        }
        format::frame(entry.bytes(), &mut bytes);
    }
    save(disk, dirs, names::LOG_PREFIX, entries.first().map_or(Zxid::ZERO, LogEntry::zxid), &bytes, deletions)
}

/// Saves the bytes of `segment` from `offset` onward. `last` is the zxid of the last valid record before
/// them.
pub(super) fn save_damaged<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    segment: &Path,
    offset: u64,
    last: Zxid,
    deletions: &mut Vec<Notice>,
) -> Result<PathBuf> {
    let unreadable = |e| StorageError::io("cannot read", segment, &e);
    let file = disk.open_read(segment).map_err(unreadable)?;
    let rest = file.len().map_err(unreadable)?.saturating_sub(offset);
    let mut bytes = vec![0; usize::try_from(rest).map_or(CUT_FILE_BYTES, |rest| rest.min(CUT_FILE_BYTES))];
    file.read_at(&mut bytes, offset).map_err(unreadable)?;
    // Trailing zeros are preallocated space and not worth saving.
    bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1));
    save(disk, dirs, names::CUT_DAMAGED_PREFIX, last, &bytes, deletions)
}

/// Durably writes `bytes` to `<prefix><zxid>`, and removes the files with the lowest zxids if there are too
/// many. Each removal is added to `deletions`, even if a later step fails.
fn save<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    prefix: &'static str,
    zxid: Zxid,
    bytes: &[u8],
    deletions: &mut Vec<Notice>,
) -> Result<PathBuf> {
    let dir = directory(dirs);
    let path = dir.join(format!("{prefix}{:x}", zxid.0));
    // Every attempt uses the same temporary name, so that failed attempts cannot pile up.
    let incoming = dir.join(names::CUT_INCOMING);
    let mut write = || -> io::Result<()> {
        disk.create_dir_all(&dir)?;
        let _directory = disk.sync_dir(&dirs.oxkeeper())?;
        let _contents = disk.replace(&incoming, bytes)?;
        // Old copies are removed only now that the new one is on disk, so a failed write does not destroy any
        // existing copy.
        for (_, old) in list(disk, &dir, Naming::FileByZxid(prefix))?.iter().rev().skip(CUT_FILES - 1) {
            disk.remove(old)?;
            deletions.push(Deletion::Superseded.notice(format_args!("the old data in {}", old.display())));
        }
        disk.rename(&incoming, &path)?;
        disk.sync_dir(&dir).map(drop)
    };
    if let Err(e) = write() {
        // Remove the temporary file of `Disk::replace`, because a partial copy would use space that the log
        // needs. If that fails too, the original error is still the one to report.
        let _ = disk.remove(&incoming.with_extension("tmp"));
        return Err(StorageError::io("cannot write", &path, &e));
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::mem::MemDisk;

    #[test]
    fn only_the_newest_copies_are_kept_and_each_deletion_is_reported() {
        let disk = MemDisk::new();
        let dirs = Dirs::new(Path::new("/z"), Path::new("/z"));
        let mut deletions = Vec::new();
        for zxid in 1..=20 {
            save(&disk, &dirs, names::CUT_DAMAGED_PREFIX, Zxid(zxid), b"tail", &mut deletions).unwrap();
        }
        let kept = list(&disk, &directory(&dirs), Naming::FileByZxid(names::CUT_DAMAGED_PREFIX)).unwrap();
        assert_eq!((kept.len(), kept[0].0), (CUT_FILES, 13));
        let notice = |zxid: u8| {
            format!(
                "deleted the old data in /z/oxkeeper/cut/damaged.{zxid:x}, because enough newer data is kept"
            )
        };
        assert_eq!(deletions, (1..=12).map(notice).map(Notice::info).collect::<Vec<_>>());
    }
}

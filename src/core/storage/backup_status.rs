//! Two small files through which a server and `oxkeeper backup` inform each other, so that a backup needs no
//! credentials and no network.
//!
//! The log alone cannot tell an idle ensemble from a member that has stopped receiving writes. The server
//! therefore notes in `oxkeeper/in-sync` when its data was last current. A scheduled backup leaves its result
//! in `oxkeeper/last-backup`, and the server exports it as a metric. Recovery reads neither file.

use std::io;

use super::Dirs;
use super::names;
use crate::disk::{Disk, DiskFile as _};
use crate::limits::SMALL_FILE_BYTES;
use crate::types::Zxid;
use crate::types::backup::LastBackup;

/// A moment at which the server was in sync with its ensemble.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SyncPoint {
    /// Milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// The last transaction that the server had applied.
    pub zxid: Zxid,
}

impl SyncPoint {
    /// Returns `None` if the file is missing or invalid.
    pub fn read<D: Disk>(disk: &D, dirs: &Dirs) -> Option<SyncPoint> {
        let bytes = disk.read_small(&dirs.oxkeeper().join(names::IN_SYNC), SMALL_FILE_BYTES).ok()?;
        let line = std::str::from_utf8(&bytes).ok()?.lines().next()?;
        let mut words = line.split(' ');
        let at_ms = words.next()?.parse().ok()?;
        let point = SyncPoint { at_ms, zxid: Zxid(i64::from_str_radix(words.next()?, 16).ok()?) };
        (point.line().trim_end() == line).then_some(point)
    }

    /// Overwrites the file in place and does not sync it, which keeps this work away from the syncs of the
    /// log. A lost or torn write only makes a backup look older than it is.
    pub fn write<D: Disk>(self, disk: &D, dirs: &Dirs) -> io::Result<()> {
        let path = dirs.oxkeeper().join(names::IN_SYNC);
        let mut file = disk.open_write(&path).or_else(|_| disk.create_new(&path))?;
        file.write_all_at(self.line().as_bytes(), 0)
    }

    fn line(self) -> String {
        let fields = format!("{:016} {:016x}", self.at_ms, self.zxid.0);
        format!("{fields} {:08x}\n", crc32fast::hash(fields.as_bytes()))
    }
}

/// Returns the result of the scheduled backups. A file that cannot be understood counts as a failure.
pub fn read_last_backup<D: Disk>(disk: &D, dirs: &Dirs) -> LastBackup {
    match disk.read_small(&dirs.oxkeeper().join(names::LAST_BACKUP), SMALL_FILE_BYTES) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => LastBackup::NotScheduled,
        read => read
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok()?.trim().parse().ok())
            .map_or(LastBackup::NoneSucceeded, LastBackup::CurrentAt),
    }
}

/// Records the time at which the data of the last good backup was current, or that there is no such backup.
pub fn write_last_backup<D: Disk>(disk: &D, dirs: &Dirs, current_at_ms: Option<i64>) -> io::Result<()> {
    let text = current_at_ms.map_or("none\n".to_owned(), |ms| format!("{ms}\n"));
    disk.replace(&dirs.oxkeeper().join(names::LAST_BACKUP), text.as_bytes()).map(drop)
}

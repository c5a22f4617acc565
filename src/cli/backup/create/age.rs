//! Determines how old the data of a backup is. A backup of a stopped or lagging member succeeds, but lacks
//! the ensemble's recent writes.

use crate::backup::archive::Manifest;
use crate::os::clock;
use crate::os::disk::RealDisk;
use crate::storage::Dirs;
use crate::storage::backup_status::SyncPoint;

/// Age up to which the data of a backup counts as current, in milliseconds. It allows for an election, and for
/// a small difference between the clocks of the members.
const BACKUP_CURRENT_MS: i64 = 60_000;

/// The state of the server at the start of a backup.
pub(crate) struct BackupStart {
    pub at_ms: i64,
    in_sync: Option<SyncPoint>,
}

impl BackupStart {
    /// Call this before listing the server's files. `restore --at` assumes that the backup contains
    /// everything that was logged up to `at_ms`.
    pub(crate) fn now(disk: &RealDisk, dirs: &Dirs) -> BackupStart {
        BackupStart { in_sync: SyncPoint::read(disk, dirs), at_ms: clock::wall_ms() }
    }

    /// Returns whether the server was in sync just before the backup.
    pub(crate) fn is_in_sync(&self) -> bool {
        self.in_sync.is_some_and(|point| self.is_recent(point.at_ms))
    }

    fn is_recent(&self, ms: i64) -> bool {
        self.at_ms.saturating_sub(ms) <= BACKUP_CURRENT_MS
    }

    /// Returns the time up to which the backup is known to hold all writes.
    pub(crate) fn current_at(&self, manifest: &Manifest) -> Option<i64> {
        // The server's note does not apply to files that end before it, such as those of a member with a
        // stalled disk. The zxid at which an epoch starts belongs to no transaction.
        let is_covered = |point: &SyncPoint| point.zxid <= manifest.last() || point.zxid.counter() == 0;
        let noted = self.in_sync.filter(is_covered).map(|point| point.at_ms);
        let logged = manifest.logs.last().map(|log| log.latest_time);
        noted.max(logged).map(|ms| ms.min(self.at_ms))
    }

    pub(crate) fn is_current(&self, manifest: &Manifest) -> bool {
        self.current_at(manifest).is_some_and(|ms| self.is_recent(ms))
    }
}

//! Tracks free disk space and manages the reserve file.
//!
//! When free space falls below a threshold, the disk counts as full and requests that would grow the database
//! are refused. It counts as healthy again only above a second, higher threshold, so that the state does not
//! flap. Part of the remaining space is available to the small writes with which clients elect an active node.
//!
//! The reserve file holds back some space so that deletes and session closes can still be logged when the
//! disk is completely full. It is removed only when the log or an epoch cannot be written otherwise, and is
//! recreated when space is available again.
//!
//! A lack of inodes counts as a full disk. So does a quota, which the reported free space does not show: after a
//! write has failed, that figure is believed only once a trial file of the required size has fitted.

use super::names::{self, Dirs};
use crate::disk::{Disk, DiskFile, MIN_FREE_INODES, is_full};
use crate::types::room::{FreeSpace, Room};
use std::path::{Path, PathBuf};

/// Free space, in bytes, below which the disk counts as full. The server then refuses writes that add data,
/// but still accepts deletes and session closes. The remaining space is enough to log about 200,000 deletes
/// or closes.
const DISK_FULL_BELOW: u64 = 32 << 20;

/// Free space, in bytes, at which a full disk counts as usable again. It is higher than [`DISK_FULL_BELOW`],
/// so that the state does not flap.
const DISK_GOOD_FROM: u64 = 64 << 20;

/// Size of the reserve file, in bytes. The file is deleted when the log can no longer grow, so that deletes
/// and session closes can still be logged.
const DISK_RESERVE: u64 = 8 << 20;

/// The state of the disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum DiskHealth {
    /// All writes are accepted.
    #[default]
    Good,
    /// Writes that would grow the database are refused, and all others are accepted. The state returns to
    /// `Good` when space is freed.
    Full,
    /// A write or sync has failed. Nothing more is written or acknowledged.
    Failed,
}

/// Free-space thresholds and the size of the reserve file, in bytes. Production uses the defaults.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SpaceThresholds {
    /// The disk counts as full when less than this is free.
    pub full_below: u64,
    /// A full disk counts as healthy again when at least this much is free.
    pub good_from: u64,
    /// Size of the reserve file.
    pub reserve: u64,
}

impl SpaceThresholds {
    /// Returns the free space for the log, besides the reserve file, below which a full disk also refuses the writes of
    /// a client's election. It has to absorb the writes that are in flight by then, and leave room for deletes.
    fn elections_from(&self) -> u64 {
        self.full_below / 2
    }

    /// Returns whether a file of `size` bytes fits, and does not make a disk count as full that did not before.
    pub fn has_room_for(&self, size: u64, free: u64) -> bool {
        size <= free.checked_sub(self.full_below).unwrap_or(free)
    }
}

impl Default for SpaceThresholds {
    fn default() -> SpaceThresholds {
        SpaceThresholds { full_below: DISK_FULL_BELOW, good_from: DISK_GOOD_FROM, reserve: DISK_RESERVE }
    }
}

/// Monitors free space on the file systems of the log and snapshot directories.
pub struct SpaceMonitor<D: Disk> {
    disk: D,
    dirs: Dirs,
    thresholds: SpaceThresholds,
    full: bool,
    /// Whether a log write has failed for lack of space, and free space has not recovered since.
    exhausted: bool,
    /// Whether a write has failed for lack of space, and the reported free space has not explained that yet.
    suspects_quota: bool,
    /// Whether the reserve file exists.
    reserve: bool,
    free_space: FreeSpace,
}

impl<D: Disk> SpaceMonitor<D> {
    /// Creates a monitor that assumes there is enough space until the first call to [`SpaceMonitor::check`].
    pub fn new(disk: D, dirs: Dirs, room: SpaceThresholds) -> SpaceMonitor<D> {
        let reserve = disk.exists(&dirs.oxkeeper().join(names::RESERVE)).unwrap_or(false);
        SpaceMonitor {
            disk,
            dirs,
            thresholds: room,
            full: false,
            exhausted: false,
            suspects_quota: false,
            reserve,
            free_space: FreeSpace::default(),
        }
    }

    /// Returns whether writes that would grow the database should be refused.
    pub(crate) fn is_full(&self) -> bool {
        self.full
    }

    pub(crate) fn free_space(&self) -> FreeSpace {
        self.free_space
    }

    /// Returns whether the log itself has run out of space.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.exhausted
    }

    /// Queries both file systems and updates the state.
    ///
    /// If either query fails, the state is left unchanged. A file system that does not report its size is
    /// assumed to have space until a write to it fails.
    pub(crate) fn check(&mut self) {
        let log = self.disk.space(&self.dirs.log());
        let snap = self.disk.space(&self.dirs.snap());
        let (Ok(log), Ok(snap)) = (log, snap) else { return };
        let spaces = || log.into_iter().chain(snap);
        let inodes = spaces().filter_map(|space| space.free_inodes).min().unwrap_or(u64::MAX);
        // While the reserve file is missing, the space that it needs does not count as free. Otherwise
        // removing the file would look like a recovery, and recreating it could fill the disk again.
        let kept = if self.reserve { 0 } else { self.thresholds.reserve };
        let reported = spaces().map(|space| space.free).min().unwrap_or(u64::MAX);
        let free = self.verified(reported, kept);
        if self.full {
            self.full = free < self.thresholds.good_from + kept || inodes < 2 * MIN_FREE_INODES;
        } else {
            self.full = free < self.thresholds.full_below || inodes < MIN_FREE_INODES;
        }
        self.exhausted &= free < self.thresholds.full_below + kept || inodes < MIN_FREE_INODES;
        let log_free = if self.suspects_quota { Some(free) } else { log.map(|log| log.free) };
        self.free_space = FreeSpace {
            room_to_lead: match free {
                _ if self.full => Room::Lacking,
                free if free < self.thresholds.good_from => Room::Little,
                _ => Room::Enough,
            },
            has_election_room: log_free.is_none_or(|free| free >= self.thresholds.elections_from() + kept),
        };
        if !self.full && !self.reserve && free >= self.thresholds.good_from + kept {
            let created = self.create_reserve();
            self.reserve = created.is_ok();
            self.suspects_quota |= created.is_err_and(|e| is_full(&e));
        }
    }

    /// Returns `reported`, unless a quota is suspected and a trial confirms it. The result is then the space for elections
    /// if that still fits. `kept` is the space that the reserve file needs.
    ///
    /// A quota needs no higher threshold against flapping, because only a failed write makes it count as full again.
    fn verified(&mut self, reported: u64, kept: u64) -> u64 {
        let SpaceThresholds { full_below, good_from, .. } = self.thresholds;
        self.suspects_quota =
            self.suspects_quota && reported >= good_from + kept && !self.fits(full_below + kept);
        let for_elections = self.thresholds.elections_from() + kept;
        match self.suspects_quota {
            false => reported,
            true if self.fits(for_elections) => for_elections,
            true => 0,
        }
    }

    /// Allocates a file of this size in each directory, and removes it. Only a lack of space counts as a failure.
    fn fits(&self, bytes: u64) -> bool {
        [self.dirs.log(), self.dirs.snap()].iter().all(|dir| {
            let path = dir.join(format!("{}space", names::TEMP_PREFIX));
            let tried = self.disk.create_new(&path).and_then(|mut file| {
                let allocated = file.preallocate(bytes);
                // A removal may free the blocks of a large file only later.
                let _ = file.set_len(0);
                allocated
            });
            let _ = self.disk.remove(&path);
            !tried.is_err_and(|e| is_full(&e))
        })
    }

    /// Records that a file without which the server cannot go on has not fitted.
    pub(crate) fn record_exhaustion(&mut self) {
        (self.full, self.exhausted, self.suspects_quota) = (true, true, true);
        self.free_space = FreeSpace::default();
    }

    /// Returns whether the log's file system would still have `good_from` bytes free after `bytes` more were
    /// allocated. Returns `true` if its size is unknown.
    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        let free = self.disk.space(&self.dirs.log()).ok().flatten().map_or(u64::MAX, |s| s.free);
        free >= bytes.saturating_add(self.thresholds.good_from)
    }

    /// Records that the log has run out of space, and removes the reserve file. Returns whether a reserve
    /// file was removed.
    pub(crate) fn release_reserve(&mut self) -> bool {
        self.record_exhaustion();
        self.remove_reserve()
    }

    /// Removes the reserve file if that makes room for a new file in `dir`. Returns whether it was removed.
    pub(crate) fn release_reserve_for(&mut self, dir: &Path) -> bool {
        self.suspects_quota = true;
        self.disk.is_same_file_system(dir, &self.path()) && self.remove_reserve()
    }

    fn remove_reserve(&mut self) -> bool {
        let had = self.reserve && self.disk.remove(&self.path()).is_ok();
        self.reserve = false;
        had
    }

    fn path(&self) -> PathBuf {
        self.dirs.oxkeeper().join(names::RESERVE)
    }

    fn create_reserve(&self) -> std::io::Result<()> {
        if self.thresholds.reserve == 0 {
            return Ok(());
        }
        let own = self.dirs.oxkeeper();
        if !self.disk.exists(&own)? {
            self.disk.create_dir_all(&own)?;
        }
        let made =
            self.disk.create_new(&self.path()).and_then(|mut f| f.preallocate(self.thresholds.reserve));
        if made.is_err() {
            let _ = self.disk.remove(&self.path());
        }
        made
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::mem::MemDisk;
    use std::path::Path;

    const ROOM: SpaceThresholds = SpaceThresholds { full_below: 100, good_from: 200, reserve: 50 };

    #[test]
    fn a_file_system_without_a_size_is_full_only_after_a_failed_write() {
        let disk = MemDisk::new();
        disk.create_dir_all(Path::new("/z/version-2")).unwrap();
        disk.hide_size(Path::new("/z"));
        let mut space = SpaceMonitor::new(disk.clone(), Dirs::new(Path::new("/z"), Path::new("/z")), ROOM);
        space.check();
        assert!(!space.is_full() && space.has_room_for(1 << 30));

        assert!(space.release_reserve());
        disk.set_capacity(Some(ROOM.reserve - 1));
        space.check();
        assert!(space.is_full() && space.is_exhausted());

        disk.set_capacity(None);
        space.check();
        assert!(!space.is_full() && !space.is_exhausted() && space.reserve);
    }

    fn monitor(disk: &MemDisk) -> SpaceMonitor<MemDisk> {
        disk.create_dir_all(Path::new("/z/version-2")).unwrap();
        let mut space = SpaceMonitor::new(disk.clone(), Dirs::new(Path::new("/z"), Path::new("/z")), ROOM);
        space.check();
        space
    }

    #[test]
    fn after_a_failed_write_a_quota_is_full_until_it_leaves_the_minimum_of_a_healthy_disk() {
        let disk = MemDisk::new();
        disk.hide_capacity();
        let mut space = monitor(&disk);
        space.release_reserve();
        for (quota, full, exhausted) in [(50, true, true), (149, true, true), (150, false, false)] {
            disk.set_capacity(Some(quota));
            space.check();
            assert_eq!((space.full, space.exhausted), (full, exhausted), "{quota}");
        }
        assert_eq!(disk.used(), ROOM.reserve, "the trials leave nothing");
    }

    #[test]
    fn a_single_failed_write_does_not_keep_a_roomy_disk_full() {
        let disk = MemDisk::new();
        let mut space = monitor(&disk);
        space.release_reserve();
        space.check();
        assert!(!space.full && !space.exhausted && space.reserve);
        let ops = disk.ops();
        space.check();
        assert_eq!(disk.ops(), ops, "there are no further trials");
    }

    #[test]
    fn a_disk_without_inodes_is_full_until_it_has_twice_the_minimum() {
        let disk = MemDisk::new();
        let mut space = monitor(&disk);
        for (inodes, full) in [(16, false), (15, true), (31, true), (32, false)] {
            disk.set_free_inodes(inodes);
            space.check();
            assert_eq!(space.full, full, "{inodes}");
        }
    }

    #[test]
    fn a_file_system_without_a_size_does_not_hide_a_full_one() {
        for hidden in ["/a", "/b"] {
            let disk = MemDisk::new();
            disk.hide_size(Path::new(hidden));
            disk.set_capacity(Some(ROOM.full_below - 1));
            let mut space = SpaceMonitor::new(disk, Dirs::new(Path::new("/a"), Path::new("/b")), ROOM);
            space.check();
            assert!(space.is_full(), "{hidden}");
        }
    }

    #[test]
    fn the_full_state_has_hysteresis_and_the_reserve_is_recreated() {
        let disk = MemDisk::new();
        disk.create_dir_all(Path::new("/z/version-2")).unwrap();
        let dirs = Dirs::new(Path::new("/z"), Path::new("/z"));
        let mut space = SpaceMonitor::new(disk.clone(), dirs, ROOM);
        let mut at = |capacity: u64| {
            disk.set_capacity(Some(capacity));
            space.check();
            (space.full, space.reserve)
        };
        assert_eq!(at(1000), (false, true));
        assert_eq!(at(150 + 50), (false, true), "between the limits it stays good");
        assert_eq!(at(99 + 50), (true, true));
        assert_eq!(at(199 + 50), (true, true), "and stays full");
        assert_eq!(at(200 + 50), (false, true));
        assert!(!space.is_exhausted() && space.release_reserve() && space.is_exhausted());
        assert!(!space.release_reserve());
        for (capacity, exhausted) in [(149, true), (150, false), (249, false)] {
            disk.set_capacity(Some(capacity));
            space.check();
            assert_eq!((space.full, space.reserve, space.exhausted), (true, false, exhausted));
        }
        disk.set_capacity(Some(250));
        space.check();
        assert_eq!((space.full, space.reserve), (false, true));
    }

    #[test]
    fn elections_need_16_mib_besides_the_reserve_whether_or_not_its_file_exists() {
        for first_capacity in [30 << 20, 100 << 20] {
            let disk = MemDisk::new();
            disk.create_dir_all(Path::new("/z/version-2")).unwrap();
            let dirs = Dirs::new(Path::new("/z"), Path::new("/z"));
            let mut space = SpaceMonitor::new(disk.clone(), dirs, SpaceThresholds::default());
            for (capacity, has_room) in [(first_capacity, true), ((24 << 20) - 1, false), (24 << 20, true)] {
                disk.set_capacity(Some(capacity));
                space.check();
                assert_eq!(space.free_space().has_election_room, has_room, "{first_capacity}, {capacity}");
            }
            space.release_reserve();
            assert!(!space.free_space().has_election_room);
        }
    }

    #[test]
    fn a_successor_has_little_room_below_64_mib_and_none_until_a_full_disk_has_recovered() {
        let disk = MemDisk::new();
        let dirs = Dirs::new(Path::new("/z"), Path::new("/z"));
        let mut space = SpaceMonitor::new(disk.clone(), dirs, SpaceThresholds::default());
        assert_eq!(space.free_space().room_to_lead, Room::Lacking, "nothing has been measured");
        for (free, room) in [
            (64 << 20, Room::Enough),
            ((64 << 20) - 1, Room::Little),
            (32 << 20, Room::Little),
            ((32 << 20) - 1, Room::Lacking),
            (63 << 20, Room::Lacking),
            (128 << 20, Room::Enough),
        ] {
            disk.set_capacity(Some(free));
            space.check();
            assert_eq!(space.free_space().room_to_lead, room, "{free}");
        }
    }

    #[test]
    fn an_optional_file_does_not_make_the_disk_full() {
        let room = SpaceThresholds { full_below: 32, good_from: 64, reserve: 8 };
        for (size, free, fits) in
            [(1, 60, true), (100, 132, true), (100, 131, false), (1, 20, true), (21, 20, false)]
        {
            assert_eq!(room.has_room_for(size, free), fits, "{size} in {free}");
        }
    }
}

//! Schedules the checkpoints of the committed zxid and the ensemble id.
//!
//! # Invariants
//!
//! * At most one task exists at a time. Otherwise both checkpoints could be unsynced together.
//! * A task does not write after it has been cancelled, so it cannot describe a history that has been replaced.

use crate::disk::Disk;
use crate::storage::side_files::SideFiles;
use crate::storage::{Dirs, Storage};
use parking_lot::Mutex;
use std::sync::Arc;

/// Number of refreshes, which come about once a second, from one checkpoint to the next.
pub(super) const REFRESHES_PER_CHECKPOINT: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct CheckpointSchedule {
    refreshes: u32,
    /// Shared with the current task, which holds the lock while it writes, but not while it syncs.
    is_cancelled: Arc<Mutex<bool>>,
}

impl CheckpointSchedule {
    /// Counts a refresh, and returns a task if a checkpoint is due.
    pub(super) fn poll<D: Disk>(&mut self, storage: &Storage<D>) -> Option<CheckpointTask<D>> {
        self.refreshes = self.refreshes.saturating_add(1);
        if self.refreshes < REFRESHES_PER_CHECKPOINT || Arc::strong_count(&self.is_cancelled) > 1 {
            return None;
        }
        *self = CheckpointSchedule::default();
        let (disk, dirs) = storage.writable_files()?;
        Some(CheckpointTask { disk, dirs, is_cancelled: self.is_cancelled.clone() })
    }

    /// Must be called before the history is truncated or replaced.
    pub(super) fn cancel(&self) {
        *self.is_cancelled.lock() = true;
    }
}

pub struct CheckpointTask<D: Disk> {
    disk: D,
    dirs: Dirs,
    is_cancelled: Arc<Mutex<bool>>,
}

impl<D: Disk> CheckpointTask<D> {
    /// Writes and syncs the checkpoint. A failure is ignored: the previous checkpoint remains valid, and no
    /// acknowledgement depends on this one.
    pub(super) fn run(self) {
        let is_cancelled = self.is_cancelled.lock();
        if !*is_cancelled && let Ok(Some(written)) = SideFiles::new(&self.disk, &self.dirs).begin_checkpoint()
        {
            drop(is_cancelled);
            let _ = written.sync(&self.disk);
        }
    }
}

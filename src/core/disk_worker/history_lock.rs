//! Prevents a snapshot of an old history from being stored after a leader has replaced that history.
//!
//! Snapshots are written on their own thread and can take a long time. Meanwhile, a leader may make the
//! member truncate its log or install another snapshot. Each such replacement increments a version number,
//! and a snapshot is completed only if the version has not changed since it was started.
//!
//! # Invariants
//!
//! * A snapshot that was started before a truncation or an installation is never renamed to its final name
//!   afterward.
//! * No snapshot is started between a replacement of the files and the moment when the replica switches to the
//!   new tree.

use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

#[derive(Debug, Default)]
struct HistoryLockState {
    /// Incremented whenever the history in the files is replaced.
    version: u64,
    /// Whether the files have been replaced while the replica still has the old tree.
    is_tree_stale: bool,
}

/// A lock and a version number for the history on disk. It is shared between the disk thread, which replaces
/// the history, and the code that writes snapshots.
#[derive(Clone, Debug, Default)]
pub struct HistoryLock(Arc<Mutex<HistoryLockState>>);

/// While this guard exists, no other thread can complete a snapshot or replace the history.
#[derive(Debug)]
pub struct HistoryGuard<'a>(MutexGuard<'a, HistoryLockState>);

impl HistoryGuard<'_> {
    /// Records that the files now contain a different history than the replica's tree.
    pub(super) fn mark_files_replaced(&mut self) {
        self.0.version += 1;
        self.0.is_tree_stale = true;
    }
}

impl HistoryLock {
    /// Records that the replica has switched to the tree that matches the files.
    pub fn mark_tree_replaced(&self) {
        self.0.lock().is_tree_stale = false;
    }

    /// Returns the version of the history, or `None` while the replica's tree does not match the files.
    pub(super) fn version(&self) -> Option<u64> {
        let state = self.0.lock();
        (!state.is_tree_stale).then_some(state.version)
    }

    /// Acquires the lock, blocking until it is available.
    pub fn lock(&self) -> HistoryGuard<'_> {
        HistoryGuard(self.0.lock())
    }

    /// Like [`HistoryLock::lock`], but returns `None` if the history no longer has this `version`.
    pub(super) fn lock_if_version(&self, version: u64) -> Option<HistoryGuard<'_>> {
        let state = self.0.lock();
        (state.version == version).then_some(HistoryGuard(state))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_from_before_a_replacement_cannot_be_locked() {
        let history_lock = HistoryLock::default();
        let begun = history_lock.version().unwrap();
        assert!(history_lock.lock_if_version(begun).is_some());
        history_lock.lock().mark_files_replaced();
        assert!(history_lock.lock_if_version(begun).is_none());
        assert_eq!(history_lock.version(), None, "the tree is still the old one");
        history_lock.mark_tree_replaced();
        assert!(history_lock.version().is_some_and(|n| n != begun));
    }
}

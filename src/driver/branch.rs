//! Prevents a snapshot of an old history from being stored after a leader has replaced that history.
//!
//! Snapshots are written on their own thread and can take a long time. Meanwhile, a leader may make the
//! member truncate its log or install another snapshot. Each such replacement increments a version number,
//! and a snapshot is completed only if the version has not changed since it was started.
//!
//! # Invariants
//!
//! * A snapshot that was started before a truncation or an installation is never renamed to its final name
//!   afterwards.
//! * No snapshot is started between a replacement of the files and the moment when the node switches to the
//!   new tree.

use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

#[derive(Debug, Default)]
struct State {
    /// Incremented whenever the history in the files is replaced.
    number: u64,
    /// Whether the files have been replaced while the node still has the old tree.
    ahead: bool,
}

/// A lock and a version number for the history on disk. It is shared between the disk thread, which replaces
/// the history, and the code that writes snapshots.
#[derive(Clone, Debug, Default)]
pub struct Branch(Arc<Mutex<State>>);

/// While this guard exists, no other thread can complete a snapshot or replace the history.
#[derive(Debug)]
pub struct Held<'a>(MutexGuard<'a, State>);

impl Held<'_> {
    /// Records that the files now contain a different history than the node's tree.
    pub(super) fn replace(&mut self) {
        self.0.number += 1;
        self.0.ahead = true;
    }
}

impl Branch {
    /// Records that the node has switched to the tree that matches the files.
    pub fn adopt(&self) {
        self.0.lock().ahead = false;
    }

    /// Returns the version of the history, or `None` while the node's tree does not match the files.
    pub(super) fn number(&self) -> Option<u64> {
        let state = self.0.lock();
        (!state.ahead).then_some(state.number)
    }

    /// Acquires the lock, blocking until it is available.
    pub(super) fn hold(&self) -> Held<'_> {
        Held(self.0.lock())
    }

    /// Like [`HistoryLock::lock`], but returns `None` if the history no longer has the version `number`.
    pub(super) fn hold_if(&self, number: u64) -> Option<Held<'_>> {
        let state = self.0.lock();
        (state.number == number).then_some(Held(state))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_begun_before_the_history_was_replaced_is_not_named() {
        let branch = Branch::default();
        let begun = branch.number().unwrap();
        assert!(branch.hold_if(begun).is_some());
        branch.hold().replace();
        assert!(branch.hold_if(begun).is_none());
        assert_eq!(branch.number(), None, "the tree is still the old one");
        branch.adopt();
        assert!(branch.number().is_some_and(|n| n != begun));
    }
}

//! A point-in-time view of the replicated state, which can be read while transactions continue to be applied.
//!
//! # Invariants
//!
//! * The output is the state at [`SnapshotTask::zxid`], regardless of what is applied in the meantime.
//! * Every task must be passed to [`Shared::end_snapshot`]. Otherwise the tree keeps old versions of znodes
//!   forever.

use super::shared::Shared;
use crate::tree::SnapshotCursor;
use crate::types::{Zxid, mutant};

/// A snapshot in progress.
#[derive(Debug)]
#[must_use = "a snapshot must be passed to `end_snapshot`"]
pub struct SnapshotTask {
    cursor: SnapshotCursor,
    sessions: Vec<(i64, i32)>,
}

impl SnapshotTask {
    /// Returns the zxid of the last transaction in the snapshot.
    pub(crate) fn zxid(&self) -> Zxid {
        self.cursor.zxid()
    }

    /// Returns the tree's digest as of the snapshot, with its zxid, or `None` if digests are disabled.
    pub(crate) fn digest(&self) -> Option<(Zxid, i64)> {
        self.cursor.digest()
    }

    /// Appends the sessions and the ACLs, which precede the znodes in the file.
    pub(crate) fn encode_head(&self, out: &mut Vec<u8>) {
        self.cursor.encode_head(&self.sessions, out);
    }

    /// Returns whether the last znode has been written. This stays false if the database was replaced during
    /// the snapshot, or the snapshot was abandoned for lack of memory.
    pub(crate) fn is_complete(&self) -> bool {
        self.cursor.is_complete()
    }

    /// See [`SnapshotCursor::is_urgent`].
    pub(crate) fn is_urgent(&self) -> bool {
        self.cursor.is_urgent()
    }
}

impl Shared {
    /// Begins a snapshot, which copies the session table but not the tree. Returns `None` while a long
    /// transaction is partly applied, in which case the caller should try again, and while the tree is
    /// [released](Shared::is_tree_released).
    pub(crate) fn begin_snapshot(&self) -> Option<SnapshotTask> {
        let mut store = self.store_mut();
        if !store.tree.is_at_txn_boundary() || self.is_tree_released() {
            return None;
        }
        // The sessions are copied under the same lock, so that they belong to the same zxid as the tree.
        let mut sessions: Vec<(i64, i32)> = store.sessions.iter().map(|(id, t)| (*id, *t)).collect();
        let cursor = store.tree.begin_snapshot();
        // Sorting does not need the lock.
        drop(store);
        sessions.sort_unstable();
        if mutant::on("snapshot-without-sessions") {
            sessions.clear();
        }
        Some(SnapshotTask { cursor, sessions })
    }

    /// Appends about `budget` bytes of encoded znodes to `out`, parents before children. Returns false when
    /// no znodes are left.
    ///
    /// The store is locked for reading during the call, so `budget` limits how long the core may have to
    /// wait.
    pub(crate) fn snapshot_chunk(&self, task: &mut SnapshotTask, budget: usize, out: &mut Vec<u8>) -> bool {
        task.cursor.set_image_limit(self.config.memory.image_limit());
        self.store().tree.snapshot_chunk(&mut task.cursor, budget, out)
    }

    /// Ends a snapshot and frees the old versions of znodes that it needed.
    pub(crate) fn end_snapshot(&self, task: SnapshotTask) {
        // Binding the old versions to a variable delays freeing them until after the lock has been released.
        let _leftovers = self.store_mut().tree.end_snapshot(task.cursor);
    }
}

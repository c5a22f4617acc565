//! A point-in-time view of the replicated state, which is read while transactions continue to be applied.
//!
//! # Invariants
//!
//! * The output is the state at [`SnapshotTask::zxid`], whatever is applied meanwhile.
//! * Every task must be ended, or the tree keeps old versions of znodes for ever.

use super::shared::Shared;
use crate::tree::SnapshotCursor;
use crate::types::{Zxid, mutant};

/// A snapshot in progress.
#[derive(Debug)]
#[must_use = "a snapshot that begins must be ended"]
pub struct SnapshotTask {
    cursor: SnapshotCursor,
    sessions: Vec<(i64, i32)>,
}

impl SnapshotTask {
    /// The last transaction that it contains.
    pub fn zxid(&self) -> Zxid {
        self.cursor.zxid()
    }

    /// The tree's digest at that point, where digests are kept.
    pub fn digest(&self) -> Option<(Zxid, i64)> {
        self.cursor.digest()
    }

    /// Appends the sessions and the ACLs, which precede the znodes in the file.
    pub fn encode_head(&self, out: &mut Vec<u8>) {
        self.cursor.encode_head(&self.sessions, out);
    }

    /// Whether the last znode has been written. False if the database was replaced meanwhile.
    pub fn is_complete(&self) -> bool {
        self.cursor.is_complete()
    }

    /// Znodes written so far.
    pub fn nodes(&self) -> u64 {
        self.cursor.nodes()
    }
}

impl Shared {
    /// Begins a snapshot, which copies the session table but not the tree. Returns `None` while a long transaction is
    /// partly applied; the caller should try again.
    pub fn begin_snapshot(&self) -> Option<SnapshotTask> {
        let mut store = self.store_mut();
        if !store.tree.is_whole() {
            return None;
        }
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

    /// Appends about `budget` bytes of encoded znodes, parents first; false when that was all.
    /// The store is held for reading meanwhile: the budget bounds how long an apply waits.
    pub fn snapshot_chunk(&self, task: &mut SnapshotTask, budget: usize, out: &mut Vec<u8>) -> bool {
        self.store().tree.snapshot_chunk(&mut task.cursor, budget, out)
    }

    /// Ends a snapshot and frees the old versions of znodes that it needed.
    pub fn end_snapshot(&self, task: SnapshotTask) {
        // The leftovers are freed at the end of the function, after the lock is released.
        let _leftovers = self.store_mut().tree.end_snapshot(task.cursor);
    }
}

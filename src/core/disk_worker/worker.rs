//! Appends batches of transactions to the log, with one sync per batch (group commit), and reports the
//! result.
//!
//! # Invariants
//!
//! * Nothing is appended after a permanent failure.
//! * Transactions that could not be written for lack of disk space stay queued in their original order, ahead
//!   of all later ones.

use super::policy::SnapshotPolicy;
use crate::disk::{Disk, Durable};
use crate::replica::StorageState;
use crate::storage::log::write::LogEntry;
use crate::storage::{DiskHealth, Notice, Storage, StorageError};
use crate::types::Zxid;
use crate::types::room::FreeSpace;
use crate::zab::Proposal;
use std::collections::VecDeque;

impl LogEntry for Proposal {
    fn zxid(&self) -> Zxid {
        self.zxid
    }

    fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

/// The result of an append.
#[derive(Debug)]
pub struct AppendOutcome {
    /// The new last durable zxid, or `None` if no further transaction became durable.
    pub durable: Option<Durable<Zxid>>,
    /// The state of the storage after the append.
    pub state: StorageState,
    /// Whether a snapshot is due. If so, the log has already been rolled for it.
    pub snapshot_due: bool,
    /// The number of transactions that are still waiting for disk space.
    pub waiting: usize,
    /// The number of transactions and the number of bytes that were written.
    pub written: (u64, u64),
}

/// Owns the storage of a running server, and writes its log.
pub struct LogWorker<D: Disk> {
    storage: Storage<D>,
    policy: SnapshotPolicy,
    /// The transactions that could not be written yet for lack of disk space, oldest first.
    waiting: VecDeque<Proposal>,
    failure: Option<StorageError>,
}

impl<D: Disk> LogWorker<D> {
    /// Creates a worker that appends to a recovered storage.
    pub fn new(storage: Storage<D>, policy: SnapshotPolicy) -> LogWorker<D> {
        LogWorker { storage, policy, waiting: VecDeque::new(), failure: None }
    }

    /// Appends any transactions that are still waiting for disk space, followed by `batch`. `batch` is left
    /// empty.
    pub fn append(&mut self, batch: &mut Vec<Proposal>) -> AppendOutcome {
        self.storage.finish_mark_sync();
        self.waiting.extend(batch.drain(..));
        let mut durable = None;
        let mut written = (0, 0);
        let mut snapshot_due = false;
        // The storage may write only a prefix of the transactions in one call, so repeat until all are
        // written.
        while !self.waiting.is_empty() && self.failure.is_none() {
            match self.storage.append(self.waiting.make_contiguous()) {
                Ok(done) => {
                    let last = self.waiting.drain(..done.count).next_back().map(|txn| txn.zxid);
                    assert_eq!(
                        last,
                        Some(*done.upto.get()),
                        "exactly the durable transactions leave the queue"
                    );
                    durable = Some(done.upto);
                    written.0 += done.count as u64;
                    written.1 += done.bytes;
                    snapshot_due |= self.policy.record_logged(done.count as u64, done.bytes);
                }
                // A full disk is temporary, so the remaining transactions stay queued. Any other error is
                // permanent.
                Err(e) if e.is_full() => break,
                Err(e) => self.failure = Some(e),
            }
        }
        // Starting a new log file for each snapshot allows old log files to be purged together with old
        // snapshots.
        if snapshot_due {
            self.storage.roll();
        }
        AppendOutcome { durable, state: self.state(), snapshot_due, waiting: self.waiting.len(), written }
    }

    /// Checks the free disk space, and retries the transactions that are waiting for it. This is called about
    /// once a second.
    pub fn check_space(&mut self) -> AppendOutcome {
        self.storage.check_space();
        self.append(&mut Vec::new())
    }

    /// Returns the latest measurement of the free space.
    pub fn free_space(&self) -> FreeSpace {
        self.storage.free_space()
    }

    /// Durably records exactly how far the log is synced. Called at shutdown.
    pub(crate) fn settle(&mut self) {
        self.storage.finish_mark_sync();
        // The marks may lag behind the log, so a full disk only postpones them.
        if self.failure.is_none()
            && let Err(e) = self.storage.sync_marks()
            && !e.is_full()
        {
            self.failure = Some(e);
        }
    }

    /// Removes all but the newest `keep` snapshots, and the log files that are no longer needed.
    pub fn purge(&mut self, keep: usize) -> Result<Vec<Notice>, StorageError> {
        self.storage.purge(keep)
    }

    /// Returns the permanent failure, if there is one. After it, nothing more is reported as durable.
    pub(crate) fn failure(&self) -> Option<&StorageError> {
        self.failure.as_ref().or(self.storage.failure())
    }

    pub(crate) fn storage(&self) -> &Storage<D> {
        &self.storage
    }

    pub(super) fn storage_mut(&mut self) -> &mut Storage<D> {
        &mut self.storage
    }

    /// Returns whether any transactions are waiting for disk space.
    pub(super) fn is_waiting_for_space(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Drops the transactions that are waiting for disk space.
    pub(super) fn drop_waiting(&mut self) {
        self.waiting.clear();
        // The storage must also remove any bytes of these transactions that already reached the log, so that
        // they cannot reappear after a restart. If even the removal fails for lack of space, the next append
        // retries it.
        if let Err(e) = self.storage.discard_partial_write()
            && !e.is_full()
        {
            self.fail(e);
        }
    }

    /// Records a permanent failure of an operation other than an append. Only the first failure is kept.
    pub(super) fn fail(&mut self, e: StorageError) {
        self.failure.get_or_insert(e);
    }

    pub(super) fn state(&self) -> StorageState {
        match self.storage.health() {
            _ if self.failure.is_some() => StorageState::Failed,
            DiskHealth::Failed => StorageState::Failed,
            DiskHealth::Full => StorageState::Full,
            // The log is still blocked until the waiting transactions have been written.
            DiskHealth::Good if !self.waiting.is_empty() => StorageState::Full,
            DiskHealth::Good => StorageState::Good,
        }
    }
}

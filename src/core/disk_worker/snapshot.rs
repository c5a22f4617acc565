//! Writes one snapshot to disk, in steps whose pace the caller controls.
//!
//! # Invariants
//!
//! * The view of the tree is always closed, even if the job fails or is dropped.
//! * The file name, the digest and the last-zxid trailer all describe the same transaction: the last one in
//!   the view.
//! * If a leader replaces the history while the job is running, no snapshot file is produced.

use super::history_lock::HistoryLock;
use crate::disk::{Disk, Durable};
use crate::replica::{Shared, SnapshotTask};
use crate::storage::side_files::sync_lineage;
use crate::storage::snapshot::SnapshotKind;
use crate::storage::{Result, SnapshotFile, SnapshotWriter, StorageError, StorageRules, ZxidDigest};
use crate::txn::DIGEST_VERSION;
use crate::types::Zxid;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A snapshot that is being written.
pub struct SnapshotJob<D: Disk> {
    shared: Arc<Shared>,
    disk: D,
    dir: PathBuf,
    history_lock: HistoryLock,
    /// The version of the history when the job started.
    history_version: u64,
    task: Option<SnapshotTask>,
    writer: Option<SnapshotWriter<D>>,
    zxid: Zxid,
    digest: Option<ZxidDigest>,
    last_zxid: Option<Zxid>,
    buffer: Vec<u8>,
}

impl<D: Disk> SnapshotJob<D> {
    /// Opens a consistent view of the tree, and creates a temporary file in `dir`, the `version-2` directory.
    /// Returns `None` while a multi is partly applied.
    pub fn begin(
        shared: &Arc<Shared>,
        disk: &D,
        dir: &Path,
        rules: &StorageRules,
        history_lock: &HistoryLock,
    ) -> Result<Option<SnapshotJob<D>>> {
        SnapshotJob::begin_as(SnapshotKind::Regular, shared, disk, dir, rules, history_lock)
    }

    pub fn begin_as(
        kind: SnapshotKind,
        shared: &Arc<Shared>,
        disk: &D,
        dir: &Path,
        rules: &StorageRules,
        history_lock: &HistoryLock,
    ) -> Result<Option<SnapshotJob<D>>> {
        // The version is read before the view is opened. If the history is replaced in between, `finish` sees
        // a different version and discards the snapshot.
        let Some(history_version) = history_lock.version() else { return Err(history_replaced_error()) };
        let Some(task) = shared.begin_snapshot() else {
            return if shared.is_tree_released() { Err(history_replaced_error()) } else { Ok(None) };
        };
        let mut head = Vec::new();
        task.encode_head(&mut head);
        let zxid = task.zxid();
        let digest = shared.config().tree.digest.then(|| {
            let (zxid, digest) = task.digest().unwrap_or((Zxid::ZERO, 0));
            ZxidDigest { zxid, version: DIGEST_VERSION, digest }
        });
        let last_zxid = rules.serialize_last_zxid.then_some(zxid);
        let writer = SnapshotWriter::begin_tagged(disk, dir, zxid, "", kind, rules.compression);
        match writer.and_then(|mut writer| writer.chunk(&head).map(|()| writer)) {
            Ok(writer) => {
                let shared = shared.clone();
                let history_lock = history_lock.clone();
                let buffer = Vec::new();
                let task = Some(task);
                let writer = Some(writer);
                Ok(Some(SnapshotJob {
                    shared,
                    disk: disk.clone(),
                    dir: dir.to_owned(),
                    history_lock,
                    history_version,
                    task,
                    writer,
                    zxid,
                    digest,
                    last_zxid,
                    buffer,
                }))
            }
            Err(e) => {
                // There is no job yet whose `Drop` would close the view.
                shared.end_snapshot(task);
                Err(e)
            }
        }
    }

    /// Returns the zxid of the last transaction in the snapshot.
    pub fn zxid(&self) -> Zxid {
        self.zxid
    }

    /// Returns the number of bytes written so far.
    pub fn written(&self) -> u64 {
        self.writer.as_ref().map_or(0, SnapshotWriter::written)
    }

    /// Returns whether the next step frees memory, and should therefore not be delayed.
    pub fn is_urgent(&self) -> bool {
        self.task.as_ref().is_some_and(SnapshotTask::is_urgent)
    }

    /// Writes about `budget` bytes of znodes. Returns false if there are no more znodes to write.
    pub fn step(&mut self, budget: usize) -> Result<bool> {
        let (Some(task), Some(writer)) = (&mut self.task, &mut self.writer) else { return Ok(false) };
        self.buffer.clear();
        let more = self.shared.snapshot_chunk(task, budget, &mut self.buffer);
        writer.chunk(&self.buffer)?;
        Ok(more)
    }

    /// Writes the trailers, makes the file durable and renames it to its final name.
    pub fn finish(mut self) -> Result<Durable<SnapshotFile>> {
        let complete = self.task.as_ref().is_some_and(SnapshotTask::is_complete);
        self.close_view();
        // Recovery will no longer replay the transactions from which it could derive the earlier spans.
        sync_lineage(&self.disk, &self.dir)?;
        let history_lock = self.history_lock.clone();
        // The lock is held until the file has been renamed, so that the history cannot be replaced between
        // the check and the rename.
        let Some(_same) = history_lock.lock_if_version(self.history_version) else {
            return Err(history_replaced_error());
        };
        match self.writer.take().filter(|_| complete) {
            Some(writer) => writer.finish(self.digest, self.last_zxid),
            None => Err(StorageError::unavailable(
                "the snapshot was cancelled before all znodes were written, to free memory",
            )),
        }
    }

    /// Closes the view, so that the tree can free the old versions of znodes that were kept for this
    /// snapshot.
    fn close_view(&mut self) {
        if let Some(task) = self.task.take() {
            self.shared.end_snapshot(task);
        }
    }
}

fn history_replaced_error() -> StorageError {
    StorageError::unavailable(
        "the snapshot was cancelled because the local history is being replaced by the leader's",
    )
}

impl<D: Disk> Drop for SnapshotJob<D> {
    fn drop(&mut self) {
        self.close_view();
    }
}

//! Streams the two things that are too large for a single packet: a snapshot, and a range of the log.
//!
//! # Invariants
//!
//! * A snapshot shows the tree at exactly one zxid, regardless of the transactions that are applied while it
//!   is sent.
//! * The signature is sent only after a complete snapshot. If the tree is replaced or the snapshot is abandoned
//!   during the transfer, the sender fails and the link must be closed.
//! * Chunks have a limited size, so applying a transaction never has to wait for more than one chunk to be
//!   encoded.

use crate::disk::Disk;
use crate::member::OpenSnapshot;
use crate::peer_proto::PacketKind;
use crate::peer_proto::codec::write_packet;
use crate::replica::{Shared, SnapshotTask};
use crate::storage::log::iter::LogIter;
use crate::storage::{LogReader, StorageError};
use crate::txn::snapshot::encode_signature;
use crate::types::Zxid;
use std::sync::Arc;

/// The reason why a snapshot could not be sent completely.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SnapshotSendError {
    #[error("the snapshot was cancelled, because the local database was replaced or memory ran short")]
    Replaced,
}

/// Encodes a snapshot for a learner, one chunk at a time.
#[derive(Debug)]
pub struct SnapshotSender {
    shared: Arc<Shared>,
    task: Option<SnapshotTask>,
    zxid: Zxid,
    begun: bool,
}

impl SnapshotSender {
    /// Creates a sender for `task`, which is a consistent view of the tree in `shared`.
    pub fn new(shared: Arc<Shared>, task: SnapshotTask) -> SnapshotSender {
        SnapshotSender { shared, zxid: task.zxid(), task: Some(task), begun: false }
    }

    /// Creates a sender for a snapshot that a member has opened. Returns `None` if its view has already been
    /// closed.
    pub fn from_open(open: OpenSnapshot) -> Option<SnapshotSender> {
        open.into_parts().map(|(shared, task)| SnapshotSender::new(shared, task))
    }

    /// Returns the zxid of the last transaction in the snapshot.
    pub fn zxid(&self) -> Zxid {
        self.zxid
    }

    /// Appends about `budget` bytes to `out`. Returns false if this was the last chunk.
    ///
    /// # Errors
    ///
    /// Fails if the snapshot was cancelled during the transfer. The data sent so far is then useless.
    pub fn chunk(&mut self, budget: usize, out: &mut Vec<u8>) -> Result<bool, SnapshotSendError> {
        let Some(task) = &mut self.task else { return Ok(false) };
        if !self.begun {
            self.begun = true;
            task.encode_head(out);
        }
        if self.shared.snapshot_chunk(task, budget, out) {
            return Ok(true);
        }
        // There are no more znodes, either because all were sent or because the snapshot was cancelled. The
        // signature makes the learner install the snapshot, so it is sent only in the first case.
        let complete = task.is_complete();
        self.close_view();
        if !complete {
            return Err(SnapshotSendError::Replaced);
        }
        encode_signature(out);
        Ok(false)
    }

    /// Closes the view, so that the tree can free the old versions of znodes that were kept for this
    /// snapshot.
    fn close_view(&mut self) {
        if let Some(task) = self.task.take() {
            self.shared.end_snapshot(task);
        }
    }
}

impl Drop for SnapshotSender {
    fn drop(&mut self) {
        self.close_view();
    }
}

/// Encodes a range of the log for a learner, one chunk at a time. Each transaction is sent as a PROPOSAL
/// followed by a COMMIT, which is how a synchronizing learner expects to receive committed transactions.
pub struct LogSender<D: Disk> {
    log: LogIter<D>,
}

impl<D: Disk> LogSender<D> {
    /// Opens the range of transactions after the zxid `after`, up to and including `upto`. The log must
    /// contain `after`, and `upto` must be durable.
    ///
    /// # Errors
    ///
    /// Fails if the log files cannot be listed.
    pub fn open(log: &LogReader<D>, after: Zxid, upto: Zxid) -> Result<LogSender<D>, StorageError> {
        log.after(after, upto).map(|log| LogSender { log })
    }

    /// Appends packets to `out` until at least `budget` bytes have been added. Returns false if the end of
    /// the range was reached.
    ///
    /// # Errors
    ///
    /// Fails if the log cannot be read or does not contain the whole range, for example after a purge.
    pub fn chunk(&mut self, budget: usize, out: &mut Vec<u8>) -> Result<bool, StorageError> {
        let start = out.len();
        while out.len() - start < budget {
            let Some((zxid, entry)) = self.log.next_entry()? else { return Ok(false) };
            write_packet(PacketKind::Proposal, zxid, Some(&entry), out);
            write_packet(PacketKind::Commit, zxid, None, out);
        }
        Ok(true)
    }
}

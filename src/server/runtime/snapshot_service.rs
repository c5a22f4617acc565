//! The interface for taking and restoring snapshots on a running server, and the restore request that is sent
//! to the core loop. The implementation is in [`super::restore`].

use std::io::Read;
use std::path::PathBuf;
use std::sync::mpsc::Sender;
use std::time::Duration;

use parking_lot::Mutex;
use tracing::info;

use crate::driver::HistoryLock;
use crate::limits::RESTORE_QUIET_MS;
use crate::os::clock;
use crate::replica::{Node, RecoveredDatabase};
use crate::types::{Instant, Now, Zxid};

/// A snapshot that has been written to disk.
#[derive(Debug, Clone)]
pub(crate) struct WrittenSnapshot {
    /// The path of the snapshot file.
    pub path: PathBuf,
    /// The zxid of the last transaction that it contains.
    pub zxid: Zxid,
}

/// Callers that are waiting for the next snapshot.
#[derive(Debug, Default)]
pub(crate) struct SnapshotWaiters(Mutex<Vec<Sender<Result<WrittenSnapshot, String>>>>);

impl SnapshotWaiters {
    /// Registers a channel that receives the result of the next snapshot.
    pub(crate) fn push(&self, reply_to: Sender<Result<WrittenSnapshot, String>>) {
        self.0.lock().push(reply_to);
    }

    /// Removes and returns all waiters. The snapshot thread calls this before it begins a snapshot, so no
    /// caller gets a snapshot that is older than its request.
    pub(crate) fn take(&self) -> Vec<Sender<Result<WrittenSnapshot, String>>> {
        std::mem::take(&mut *self.0.lock())
    }
}

/// Takes and restores snapshots on demand.
pub(crate) trait SnapshotService: Send + Sync {
    /// Takes a snapshot, and blocks until it has been written.
    ///
    /// # Errors
    ///
    /// Fails if the snapshot cannot be written or the server is shutting down.
    fn take(&self) -> Result<WrittenSnapshot, String>;

    /// Replaces the database with the snapshot read from `body`, and returns the server's new last zxid.
    /// Blocks until the restore is complete.
    ///
    /// # Errors
    ///
    /// Returns the reason for the failure. If the disk failed while the snapshot was being installed, the
    /// server shuts down. In all other cases nothing was changed.
    fn restore(&self, body: &mut dyn Read) -> Result<Zxid, String>;

    /// Checks whether this server supports restores.
    ///
    /// # Errors
    ///
    /// Returns a message that explains why it does not.
    fn check_restore_supported(&self) -> Result<(), &'static str>;
}

/// A verified and staged snapshot that is waiting for the core loop to install it.
pub(crate) struct PendingRestore {
    /// The last zxid of the restored state.
    pub(super) zxid: Zxid,
    /// Replaces the files on disk with the snapshot, and returns the restored database.
    pub(super) install: Box<dyn FnOnce() -> Result<Box<RecoveredDatabase>, String> + Send>,
    /// Notified once the node serves the restored state.
    pub(super) branch: HistoryLock,
    /// When the request was sent to the core loop.
    pub(super) requested_at: Instant,
    /// Receives the result.
    pub(super) done: Sender<Result<Zxid, String>>,
}

impl std::fmt::Debug for PendingRestore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Restoring({})", self.zxid)
    }
}

/// The outcome of a restore.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RestoreOutcome {
    /// The database was replaced.
    Replaced,
    /// The restore was refused, and nothing was changed.
    Refused,
    /// The disk failed for the given reason.
    Failed(String),
}

impl PendingRestore {
    /// Returns whether the restore has waited too long for the requests in flight.
    pub(crate) fn has_timed_out(&self) -> bool {
        clock::mono().since(self.requested_at) > Duration::from_millis(RESTORE_QUIET_MS)
    }

    /// Refuses the restore and sends `why` to the caller.
    pub(crate) fn refuse(self, why: &str) -> RestoreOutcome {
        // The caller may have stopped waiting.
        let _ = self.done.send(Err(why.to_owned()));
        RestoreOutcome::Refused
    }

    /// Installs the snapshot and replaces the state of `node`, which must have no request in flight.
    pub(crate) fn execute(self, node: &mut Node, now: Now) -> RestoreOutcome {
        let zxid = self.zxid;
        // The zxid was chosen while the server was still accepting writes, and those writes may have reached
        // that zxid by now.
        if zxid <= node.last_proposed() {
            return self.refuse(
                "too many transactions were committed while the restore was being prepared: try again",
            );
        }
        let recovered = match (self.install)() {
            Ok(recovered) => *recovered,
            Err(why) => {
                let _ = self.done.send(Err(why.clone()));
                return RestoreOutcome::Failed(why);
            }
        };
        node.restore_database(recovered, now);
        self.branch.mark_tree_replaced();
        info!(%zxid, "the database was restored from a snapshot");
        let _ = self.done.send(Ok(zxid));
        RestoreOutcome::Replaced
    }
}

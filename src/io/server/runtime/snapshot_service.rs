//! The interface for taking and restoring snapshots on a running server, and the restore request that is sent
//! to the core loop. The implementation is in [`super::restore`].

use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::mpsc::Sender;
use std::time::Duration;

use parking_lot::Mutex;
use tracing::info;

use crate::disk_worker::HistoryLock;
use crate::os::clock;
use crate::replica::{RebuildError, RecoveredDatabase, Replica};
use crate::storage::StorageError;
use crate::types::{Instant, Now, Zxid};

/// How long a restore waits for requests in flight to finish, in milliseconds. After it, the restore fails
/// without changing anything.
const RESTORE_QUIET_MS: u64 = 30_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SnapshotCause {
    /// The log has grown enough, or an operator has asked.
    Due,
    /// The server has begun to serve, after its start or after an election.
    Serving,
}

/// The reason why a requested snapshot was not written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    #[error("the server is shutting down")]
    ShuttingDown,
    #[error(transparent)]
    Storage(StorageError),
}

/// The reason why a restore failed. Except after [`RestoreError::Install`], nothing was changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RestoreError {
    #[error(
        "refused: restoring a single member would make its data differ from the rest of the ensemble: stop \
         all servers and run `oxkeeper restore` on each"
    )]
    EnsembleMember,
    #[error("disk: {}: {cause}", path.display())]
    Spool { path: PathBuf, cause: io::Error },
    #[error("client: the upload is not a complete, valid snapshot: {0}")]
    Upload(#[from] UploadError),
    #[error(
        "the snapshot needs {needed_mib} MiB of memory beside the current tree, but only {spare_mib} MiB are \
         left: stop the server and run `oxkeeper restore`"
    )]
    NoMemory { needed_mib: u64, spare_mib: u64 },
    #[error(transparent)]
    Staging(#[from] StorageError),
    #[error("timed out waiting for requests in flight to complete: try again")]
    TimedOut,
    #[error("too many transactions were committed while the restore was being prepared: try again")]
    ZxidReached,
    #[error("cannot restore because the disk has failed")]
    DiskFailed,
    #[error("the server is shutting down")]
    ShuttingDown,
    /// The disk worker's report of a failure while the files were being replaced, which stops the server.
    #[error("{0}")]
    Install(String),
}

/// What is wrong with an uploaded snapshot.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UploadError {
    /// The location and the remedy are not shown, because they refer to the data directory.
    #[error("{}", .0.message)]
    Unreadable(StorageError),
    #[error(
        "it does not record its last zxid; take the snapshot with serializeLastProcessedZxid.enabled=true"
    )]
    NoLastZxid,
    #[error("{0}")]
    Inconsistent(RebuildError),
}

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
pub(crate) struct SnapshotWaiters(Mutex<Vec<Sender<Result<WrittenSnapshot, SnapshotError>>>>);

impl SnapshotWaiters {
    /// Registers a channel that receives the result of the next snapshot.
    pub(crate) fn push(&self, reply_to: Sender<Result<WrittenSnapshot, SnapshotError>>) {
        self.0.lock().push(reply_to);
    }

    /// Removes and returns all waiters. The snapshot thread calls this before it begins a snapshot, so no
    /// caller gets a snapshot that is older than its request.
    pub(crate) fn take(&self) -> Vec<Sender<Result<WrittenSnapshot, SnapshotError>>> {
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
    fn take(&self) -> Result<WrittenSnapshot, SnapshotError>;

    /// Schedules the snapshot that follows a start or an election.
    fn serving_began(&self);

    /// Replaces the database with the snapshot read from `body`, and returns the server's new last zxid.
    /// Blocks until the restore is complete.
    ///
    /// # Errors
    ///
    /// Returns the reason for the failure. If the disk failed while the snapshot was being installed, the
    /// server shuts down. In all other cases nothing was changed.
    fn restore(&self, body: &mut dyn Read) -> Result<Zxid, RestoreError>;

    /// Checks whether this server supports restores.
    ///
    /// # Errors
    ///
    /// Fails on a member of an ensemble.
    fn check_restore_supported(&self) -> Result<(), RestoreError>;
}

/// A verified and staged snapshot that is waiting for the core loop to install it.
pub(crate) struct PendingRestore {
    /// The last zxid of the restored state.
    pub(super) zxid: Zxid,
    /// Replaces the files on disk with the snapshot, and returns the restored database.
    pub(super) install: Box<dyn FnOnce() -> Result<Box<RecoveredDatabase>, RestoreError> + Send>,
    /// Notified once the replica serves the restored state.
    pub(super) branch: HistoryLock,
    /// When the request was sent to the core loop.
    pub(super) requested_at: Instant,
    /// Receives the result.
    pub(super) done: Sender<Result<Zxid, RestoreError>>,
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
    pub(crate) fn refuse(self, why: RestoreError) -> RestoreOutcome {
        // The caller may have stopped waiting.
        let _ = self.done.send(Err(why));
        RestoreOutcome::Refused
    }

    /// Installs the snapshot and replaces the state of `replica`, which must have no request in flight.
    pub(crate) fn execute(self, replica: &mut Replica, now: Now) -> RestoreOutcome {
        let zxid = self.zxid;
        // The zxid was chosen while the server was still accepting writes, and those writes may have reached
        // that zxid by now.
        if zxid <= replica.last_proposed() {
            return self.refuse(RestoreError::ZxidReached);
        }
        let recovered = match (self.install)() {
            Ok(recovered) => *recovered,
            Err(why) => {
                let outcome = RestoreOutcome::Failed(why.to_string());
                let _ = self.done.send(Err(why));
                return outcome;
            }
        };
        replica.restore_database(recovered, now);
        self.branch.mark_tree_replaced();
        info!(%zxid, "the database was restored from a snapshot");
        let _ = self.done.send(Ok(zxid));
        RestoreOutcome::Replaced
    }
}

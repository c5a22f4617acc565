//! The snapshot thread, which writes snapshots while the server keeps serving, and schedules purges.
//!
//! Requests take priority. Before each chunk, the thread waits briefly if the log is being written or the
//! core loop has a backlog. It also writes no faster than [`SNAPSHOT_BYTES_PER_SECOND`].
//!
//! A failed snapshot is logged but is not fatal, because durability depends on the transaction log. The next
//! attempt is made when the next snapshot is due.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::time::Duration;

use tracing::{debug, error, info};

use super::queue::{Queue, TakeOutcome};
use super::snapshot_service::{SnapshotError, SnapshotWaiters, WrittenSnapshot};
use crate::disk::Disk;
use crate::driver::{HistoryLock, SnapshotJob};
use crate::limits::SNAPSHOT_STEP;
use crate::metrics::Metrics;
use crate::os::clock;
use crate::replica::Shared;
use crate::storage::{Dirs, Result, StorageRules};
use crate::types::Instant;

/// Maximum rate at which a snapshot is written, in bytes per second. It leaves disk bandwidth for the
/// transaction log.
const SNAPSHOT_BYTES_PER_SECOND: u64 = 64 << 20;

/// Maximum time for which a snapshot pauses before each step while the log is syncing or the core has a
/// backlog, in milliseconds. It then continues anyway, so that writes cannot starve it.
const SNAPSHOT_YIELD_MS: u64 = 20;

/// The operations on the transaction log that the snapshot thread and the shutdown code need.
pub(crate) trait LogService: Send + Sync {
    /// Returns whether the log is being written. Other disk I/O should wait meanwhile.
    fn is_busy(&self) -> bool;
    /// Asks the disk thread to remove old snapshots and logs.
    fn purge(&self);
    /// Asks the disk thread to bring the durable marks up to date and exit.
    fn finish(&self);
}

/// The state of the snapshot thread.
pub(crate) struct SnapshotThread<D: Disk> {
    /// The tree and the sessions to write.
    pub shared: Arc<Shared>,
    pub disk: D,
    pub dirs: Dirs,
    /// Detects that the snapshots and logs on disk were replaced, in which case a snapshot of the old tree
    /// must not be completed.
    pub branch: HistoryLock,
    /// Settings for writing snapshot files.
    pub rules: StorageRules,
    /// Each item requests a snapshot. One snapshot satisfies all requests that are queued when it begins.
    pub inbox: Arc<Queue<()>>,
    /// Callers that are waiting for the next snapshot.
    pub waiting: Arc<SnapshotWaiters>,
    /// The transaction log, which has priority on the disk. Its thread also performs the purges.
    pub log: Arc<dyn LogService>,
    /// Set while the core loop has leftover work. The loop then needs CPU time and the lock on the tree, so
    /// this thread yields to it.
    pub core_behind: Arc<AtomicBool>,
    /// Set at shutdown. A snapshot that is in progress is then abandoned.
    pub shutting_down: Arc<AtomicBool>,
    pub metrics: Arc<Metrics>,
    /// `autopurge.purgeInterval`.
    pub purge_every: Option<Duration>,
}

impl<D: Disk> SnapshotThread<D> {
    /// Runs until the inbox is closed. As in ZooKeeper, the first purge happens at startup.
    pub(crate) fn run(self) {
        let mut due = Vec::new();
        let mut next_purge = self.purge_every.map(|_| clock::mono());
        loop {
            if let (Some(at), Some(every)) = (next_purge, self.purge_every)
                && at <= clock::mono()
            {
                self.log.purge();
                next_purge = Some(clock::mono() + every);
            }
            let patience = next_purge.map(|at| at.since(clock::mono()));
            match self.inbox.take(&mut due, patience) {
                TakeOutcome::Closed => return,
                TakeOutcome::Empty => continue,
                TakeOutcome::Items => due.clear(),
            }
            let begun = clock::mono();
            let waiting = self.waiting.take();
            let outcome = self.snapshot(begun);
            notify_waiters(waiting, &outcome);
            match outcome {
                Ok(Some((WrittenSnapshot { zxid, .. }, bytes))) => {
                    let millis = clock::mono().since(begun).as_millis();
                    self.metrics.snapshottime.record(i64::try_from(millis).unwrap_or(i64::MAX));
                    info!(%zxid, bytes, took_ms = millis as u64, "snapshot written");
                }
                Ok(None) => debug!("abandoned the snapshot in progress because the server is shutting down"),
                Err(why) => {
                    self.metrics.snapshot_error_count.inc();
                    error!("{why}; this snapshot was skipped, but transactions are still being logged");
                }
            }
        }
    }

    /// Writes one snapshot and returns it with its size in bytes. Returns `None` if the server began to shut
    /// down in the meantime.
    fn snapshot(&self, begun: Instant) -> Result<Option<(WrittenSnapshot, u64)>> {
        let Some(mut job) = self.begin()? else { return Ok(None) };
        loop {
            self.yield_to_writes();
            let more = job.step(SNAPSHOT_STEP)?;
            if !more {
                break;
            }
            if self.shutting_down.load(Ordering::Relaxed) {
                return Ok(None);
            }
            pace(begun, job.written());
        }
        let zxid = job.zxid();
        let bytes = job.written();
        let path = job.finish()?.get().path.clone();
        Ok(Some((WrittenSnapshot { path, zxid }, bytes)))
    }

    /// Begins a snapshot, waiting if the tree is in the middle of a transaction. Returns `None` if the server
    /// begins to shut down in the meantime.
    fn begin(&self) -> Result<Option<SnapshotJob<D>>> {
        let dir = self.dirs.snap();
        loop {
            let job = SnapshotJob::begin(&self.shared, &self.disk, &dir, &self.rules, &self.branch)?;
            if job.is_some() || self.shutting_down.load(Ordering::Relaxed) {
                return Ok(job);
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Waits while the log or the core loop is busy. The wait is limited, so that constant writes cannot
    /// starve the snapshot.
    fn yield_to_writes(&self) {
        for _ in 0..SNAPSHOT_YIELD_MS {
            if !self.log.is_busy() && !self.core_behind.load(Ordering::Relaxed) {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

/// Sends the result of a snapshot to the callers that are still waiting for it.
fn notify_waiters(
    waiting: Vec<Sender<std::result::Result<WrittenSnapshot, SnapshotError>>>,
    outcome: &Result<Option<(WrittenSnapshot, u64)>>,
) {
    for reply_to in waiting {
        let _ = reply_to.send(match outcome {
            Ok(Some((written, _))) => Ok(written.clone()),
            Ok(None) => Err(SnapshotError::ShuttingDown),
            Err(e) => Err(SnapshotError::Storage(e.clone())),
        });
    }
}

/// Sleeps as long as necessary to keep the average rate since `begun` within the limit.
fn pace(begun: Instant, written: u64) {
    let allowed_after = Duration::from_millis(written.saturating_mul(1000) / SNAPSHOT_BYTES_PER_SECOND);
    let ahead = (begun + allowed_after).since(clock::mono());
    if ahead > Duration::from_millis(1) {
        std::thread::sleep(ahead);
    }
}

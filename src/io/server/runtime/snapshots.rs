//! The snapshot thread, which writes snapshots while the server keeps serving, and schedules purges.
//!
//! Requests take priority. Before each chunk, the thread waits briefly if the log is being written or the
//! core loop has a backlog. It also writes no faster than [`SNAPSHOT_BYTES_PER_SECOND`]. Neither applies while the
//! snapshot retains too many old versions of znodes, because only writing them frees that memory.
//!
//! A failed snapshot is logged but is not fatal, because durability depends on the transaction log. The next
//! attempt is made when the next snapshot is due.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::time::Duration;

use tracing::{debug, error, info, warn};

use super::queue::{Queue, TakeOutcome};
use super::snapshot_service::{SnapshotCause, SnapshotError, SnapshotWaiters, WrittenSnapshot};
use crate::disk::{Disk, DiskFile as _};
use crate::disk_worker::{HistoryLock, SnapshotJob};
use crate::limits::SNAPSHOT_STEP;
use crate::metrics::Metrics;
use crate::os::{clock, entropy};
use crate::replica::Shared;
use crate::storage::snapshot::SnapshotKind;
use crate::storage::{Dirs, Result, StorageErrorKind, StorageRules, interim};
use crate::types::Instant;

/// Maximum rate at which a snapshot is written, in bytes per second. It leaves disk bandwidth for the
/// transaction log.
const SNAPSHOT_BYTES_PER_SECOND: u64 = 64 << 20;

/// Maximum time for which a snapshot pauses before each step while the log is syncing or the core has a
/// backlog, in milliseconds. It then continues anyway, so that writes cannot starve it.
const SNAPSHOT_YIELD_MS: u64 = 20;

const INTERIM_DELAY_MICROS_PER_ZNODE: u64 = 3;
const MAX_INTERIM_DELAY_MICROS: u64 = 30_000_000;

/// The bytes that a znode takes in a snapshot, apart from its path and its data.
const ZNODE_OVERHEAD_BYTES: u64 = 76;

type Waiters = Vec<Sender<std::result::Result<WrittenSnapshot, SnapshotError>>>;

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
    pub inbox: Arc<Queue<SnapshotCause>>,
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
        let mut next_interim: Option<Instant> = None;
        let mut next_purge = self.purge_every.map(|_| clock::mono());
        loop {
            if let (Some(at), Some(every)) = (next_purge, self.purge_every)
                && at <= clock::mono()
            {
                self.log.purge();
                next_purge = Some(clock::mono() + every);
            }
            let patience = next_purge.into_iter().chain(next_interim).min().map(|at| at.since(clock::mono()));
            if let TakeOutcome::Closed = self.inbox.take(&mut due, patience) {
                return;
            }
            if due.contains(&SnapshotCause::Due) {
                next_interim = None;
                self.write(SnapshotKind::Regular, self.waiting.take());
            } else if !due.is_empty() {
                next_interim = Some(clock::mono() + self.interim_delay());
            } else if next_interim.take_if(|at| *at <= clock::mono()).is_some()
                && let Some(kind) = self.interim_kind()
            {
                self.write(kind, Vec::new());
            }
            due.clear();
        }
    }

    /// All members begin to serve at once, just when their clients return. A large tree therefore waits, and for
    /// a different time on each member.
    fn interim_delay(&self) -> Duration {
        let znodes = self.shared.store().tree.node_count() as u64;
        let least = (znodes * INTERIM_DELAY_MICROS_PER_ZNODE).clamp(1, MAX_INTERIM_DELAY_MICROS);
        Duration::from_micros(least + entropy::seed() % least)
    }

    /// Returns `None` if no snapshot is needed, or if it would not fit. Little space is no reason to skip it,
    /// because a script that keeps only the newest files would then delete the only copy of the data.
    fn interim_kind(&self) -> Option<SnapshotKind> {
        let store = self.shared.store();
        let zxid = store.tree.last_zxid();
        let size = store.tree.approximate_data_size() + store.tree.node_count() as u64 * ZNODE_OVERHEAD_BYTES;
        drop(store);
        let kind = interim::next_kind(&self.disk, &self.dirs, zxid).ok()??;
        if self
            .disk
            .space(&self.dirs.snap())
            .ok()
            .flatten()
            .is_some_and(|space| !self.rules.room.has_room_for(size, space.free))
        {
            warn!(
                "dataDir has no room for the snapshot that follows a start or an election; free some space, but do \
                 not delete any log that was written after the newest snapshot"
            );
            return None;
        }
        Some(kind)
    }

    fn write(&self, kind: SnapshotKind, waiting: Waiters) {
        let begun = clock::mono();
        let outcome = self.snapshot(kind);
        notify_waiters(waiting, &outcome);
        match outcome {
            Ok(Some((WrittenSnapshot { zxid, .. }, bytes))) => {
                let millis = clock::mono().since(begun).as_millis();
                self.metrics.snapshottime.record(i64::try_from(millis).unwrap_or(i64::MAX));
                info!(%zxid, bytes, took_ms = millis as u64, "snapshot written");
                // The disk thread must not be truncating the history or moving its files meanwhile.
                let _unchanged = self.branch.lock();
                if let Err(why) = interim::remove_superseded(&self.disk, &self.dirs) {
                    warn!("{why}");
                }
            }
            Ok(None) => debug!("abandoned the snapshot in progress because the server is shutting down"),
            Err(why) if kind == SnapshotKind::Interim && why.kind == StorageErrorKind::Unavailable => {
                debug!("{why}")
            }
            Err(why) => {
                self.metrics.snapshot_error_count.inc();
                error!("{why}; this snapshot was skipped, but transactions are still being logged");
            }
        }
    }

    /// Writes one snapshot and returns it with its size in bytes. Returns `None` if the server began to shut
    /// down in the meantime.
    fn snapshot(&self, kind: SnapshotKind) -> Result<Option<(WrittenSnapshot, u64)>> {
        let Some(mut job) = self.begin(kind)? else { return Ok(None) };
        // The time from which the rate is measured, and the bytes that had been written by then.
        let mut paced_from = (clock::mono(), 0);
        while job.step(SNAPSHOT_STEP)? {
            if self.shutting_down.load(Ordering::Relaxed) {
                return Ok(None);
            }
            if job.is_urgent() {
                paced_from = (clock::mono(), job.written());
            } else {
                pace(paced_from.0, job.written() - paced_from.1);
                self.yield_to_writes();
            }
        }
        let zxid = job.zxid();
        let flushed = job.written();
        let path = job.finish()?.get().path.clone();
        let bytes = self.disk.open_read(&path).and_then(|file| file.len()).unwrap_or(flushed);
        Ok(Some((WrittenSnapshot { path, zxid }, bytes)))
    }

    /// Begins a snapshot, waiting if the tree is in the middle of a transaction. Returns `None` if the server
    /// begins to shut down in the meantime.
    fn begin(&self, kind: SnapshotKind) -> Result<Option<SnapshotJob<D>>> {
        let dir = self.dirs.snap();
        loop {
            let job = SnapshotJob::begin_as(kind, &self.shared, &self.disk, &dir, &self.rules, &self.branch)?;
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
fn notify_waiters(waiting: Waiters, outcome: &Result<Option<(WrittenSnapshot, u64)>>) {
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

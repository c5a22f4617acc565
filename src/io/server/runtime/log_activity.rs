//! Bookkeeping around the transaction log: whether a write is in progress, how long it takes, how long a
//! group commit waits, and log lines about purges and free space.
//!
//! # Invariants
//!
//! * The log is marked as busy during every write, whether the disk thread or the core thread performs it.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tracing::{error, info, warn};

use super::append_timing::{self, AppendBatch};
use super::slow_syncs::SlowSyncs;
use crate::config::settings;
use crate::metrics::{Metrics, Step, StepStart};
use crate::os::{clock, medium};
use crate::replica::StorageState;
use crate::storage::{Notice, Severity};
use crate::types::Instant;

/// Tracks and times the work on the transaction log.
pub(crate) struct LogActivity {
    pub settings: settings::StorageSettings,
    metrics: Arc<Metrics>,
    busy: AtomicBool,
    has_written: AtomicBool,
    slow_syncs: Arc<SlowSyncs>,
}

impl LogActivity {
    /// Creates the tracker for an idle log.
    pub(crate) fn new(
        metrics: Arc<Metrics>,
        settings: settings::StorageSettings,
        slow_syncs: Arc<SlowSyncs>,
    ) -> LogActivity {
        LogActivity {
            settings,
            metrics,
            busy: AtomicBool::new(false),
            has_written: AtomicBool::new(false),
            slow_syncs,
        }
    }

    /// Runs `work` with the log marked as busy, and records its duration.
    ///
    /// `transactions` is the number of transactions that `work` writes and syncs, or zero if it does
    /// something else. `since` holds the times at which they were queued for the disk thread.
    pub(crate) fn measure<T>(&self, transactions: usize, since: &[Instant], work: impl FnOnce() -> T) -> T {
        let step = if transactions > 0 { Step::DiskAppend } else { Step::DiskOther };
        if transactions > 0 {
            self.slow_syncs.begin_append();
        }
        self.busy.store(true, Ordering::Relaxed);
        let (done, begun, took) = self.timed(step, work);
        self.busy.store(false, Ordering::Relaxed);
        self.has_written.store(true, Ordering::Relaxed);
        if transactions > 0 {
            self.slow_syncs.end_append(begun, took);
            let batch = AppendBatch { transactions, begun, took, queued_at: since };
            append_timing::measure(&self.metrics, &self.settings, &batch);
        }
        done
    }

    /// Runs and times maintenance work, such as checking the free space, updating the durable marks or
    /// purging.
    pub(crate) fn maintain<T>(&self, work: impl FnOnce() -> T) -> T {
        self.timed(Step::DiskOther, work).0
    }

    /// Runs `work`, and returns its result, its start time and its duration.
    fn timed<T>(&self, step: Step, work: impl FnOnce() -> T) -> (T, Instant, Duration) {
        let start = StepStart::new(clock::mono());
        let done = work();
        let took = clock::mono().since(start.at);
        let waited = medium::take_waited();
        // Time spent blocked on the device is recorded separately from the server's own processing time.
        self.metrics.steps.record(step, start, took.saturating_sub(waited));
        self.metrics.steps.record_sync(waited);
        (done, start.at, took)
    }

    /// Returns how long a group of `transactions` should wait for a further transaction, or `None` if the
    /// group should be written now. `flushed` is the time of the previous write.
    ///
    /// This follows ZooKeeper's `SyncRequestProcessor`. There is no delay unless `flushDelay` is set. If it
    /// is, the group is written when `flushDelay` has passed since the previous write, when no request has
    /// arrived for `maxWriteQueuePollTime`, or when it reaches `maxBatchSize`.
    pub(crate) fn group_commit_delay(&self, transactions: usize, flushed: Instant) -> Option<Duration> {
        let full = self.settings.max_batch_size.map_or(usize::MAX, |n| n as usize);
        if self.settings.flush_delay == 0 || transactions == 0 || transactions >= full {
            return None;
        }
        let left = (flushed + Duration::from_millis(self.settings.flush_delay)).since(clock::mono());
        let next = Duration::from_millis(self.settings.max_write_queue_poll_time);
        Some(left.min(next)).filter(|wait| !wait.is_zero())
    }

    /// Returns whether a write is in progress.
    pub(crate) fn is_busy(&self) -> bool {
        self.busy.load(Ordering::Relaxed)
    }

    /// Returns whether any operation has been executed since the server started.
    pub(crate) fn has_written(&self) -> bool {
        self.has_written.load(Ordering::Relaxed)
    }

    /// Logs the result of a purge.
    pub(crate) fn log_purge<W: Display, E: Display>(removed: Result<Vec<W>, E>) {
        match removed {
            Ok(removed) => removed.iter().for_each(|what| info!("purge: {what}")),
            Err(why) => error!("purge: {why}"),
        }
    }
}

/// Logs a notice of the storage at the level of its severity.
pub(crate) fn log_notice(notice: &Notice) {
    match notice.severity {
        Severity::Info => info!("{notice}"),
        Severity::Warning => warn!("{notice}"),
        Severity::Error => error!("{notice}"),
    }
}

/// Sets `before` to `now` and logs what the change means for clients. Returns whether the state changed.
///
/// `on_low_space` describes the consequence of a full disk for this kind of server.
pub(crate) fn update_storage_state(before: &mut StorageState, now: StorageState, on_low_space: &str) -> bool {
    if std::mem::replace(before, now) == now {
        return false;
    }
    match now {
        StorageState::Good => info!("disk: space is available again; all requests are accepted"),
        StorageState::Full => {
            warn!("disk: little or no space is left for the transaction log; {on_low_space}: free some space")
        }
        // The core loop logs a failure together with its cause.
        StorageState::Failed => {}
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_waits_only_with_flush_delay_and_until_it_is_full() {
        let activity = |flush_delay, max_batch_size| {
            let max_write_queue_poll_time = 20_000;
            let settings = settings::StorageSettings {
                flush_delay,
                max_batch_size,
                max_write_queue_poll_time,
                ..settings::StorageSettings::default()
            };
            LogActivity::new(Arc::default(), settings, Arc::default())
        };
        let now = clock::mono();
        assert_eq!(activity(0, None).group_commit_delay(1, now), None);
        assert_eq!(activity(60_000, None).group_commit_delay(0, now), None);
        assert_eq!(
            activity(60_000, None).group_commit_delay(100_000, now),
            Some(Duration::from_secs(20)),
            "limited by maxWriteQueuePollTime"
        );
        assert!(
            activity(10_000, Some(10)).group_commit_delay(9, now) <= Some(Duration::from_secs(10)),
            "limited by flushDelay"
        );
        assert_eq!(activity(60_000, Some(10)).group_commit_delay(10, now), None);
        let long_ago = Instant::default();
        assert_eq!(
            activity(1, None).group_commit_delay(1, long_ago),
            None,
            "the first transaction after an idle period is written at once"
        );
    }
}

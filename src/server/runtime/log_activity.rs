//! What the log is doing: whether it is busy, how long a batch waits for company, and what an operator is told of
//! purges and of the room left.
//!
//! # Invariants
//!
//! * While something is written the log is busy, whichever thread writes.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tracing::{error, info, warn};

use super::append_timing::{self, Batch};
use crate::config::settings;
use crate::metrics::{Metrics, Step, StepStart};
use crate::os::{clock, medium};
use crate::replica::StorageState;
use crate::types::Instant;

/// The activity of one log.
pub struct LogActivity {
    /// How the log is kept.
    pub settings: settings::Storage,
    metrics: Arc<Metrics>,
    busy: AtomicBool,
    unsettled: AtomicBool,
}

impl LogActivity {
    /// At rest.
    pub fn new(metrics: Arc<Metrics>, settings: settings::Storage) -> LogActivity {
        LogActivity { settings, metrics, busy: AtomicBool::new(false), unsettled: AtomicBool::new(false) }
    }

    /// Does `work`, which writes so many transactions and syncs, or something else if there are none. `since`:
    /// when those that waited for a thread were handed over.
    pub fn measure<T>(&self, transactions: usize, since: &[Instant], work: impl FnOnce() -> T) -> T {
        let step = if transactions > 0 { Step::DiskAppend } else { Step::DiskOther };
        self.busy.store(true, Ordering::Relaxed);
        let (done, begun, took) = self.step(step, work);
        self.busy.store(false, Ordering::Relaxed);
        self.unsettled.store(true, Ordering::Relaxed);
        if transactions > 0 {
            let batch = Batch { transactions, begun, took, since };
            append_timing::measure(&self.metrics, &self.settings, &batch);
        }
        done
    }

    /// Does `work` that nobody asked for: room, marks, purges.
    pub fn maintain<T>(&self, work: impl FnOnce() -> T) -> T {
        self.step(Step::DiskOther, work).0
    }

    /// Does `work`; when it began and how long it took.
    fn step<T>(&self, step: Step, work: impl FnOnce() -> T) -> (T, Instant, Duration) {
        let start = StepStart::new(clock::mono());
        let done = work();
        let (took, waited) = (clock::mono().since(start.at), medium::take_waited());
        self.metrics.steps.record(step, start, took.saturating_sub(waited));
        self.metrics.steps.record_sync(waited);
        (done, start.at, took)
    }

    /// How long so many transactions wait for the next one before they are written: not at all unless the operator wants
    /// that. `flushed`: when some were written last. (`SyncRequestProcessor`: `flushDelay` since the last flush,
    /// `maxWriteQueuePollTime` for the next request, `maxBatchSize` at most.)
    pub fn group_commit_delay(&self, transactions: usize, flushed: Instant) -> Option<Duration> {
        let full = self.settings.max_batch_size.map_or(usize::MAX, |n| n as usize);
        if self.settings.flush_delay == 0 || transactions == 0 || transactions >= full {
            return None;
        }
        let left = (flushed + Duration::from_millis(self.settings.flush_delay)).since(clock::mono());
        let next = Duration::from_millis(self.settings.max_write_queue_poll_time);
        Some(left.min(next)).filter(|wait| !wait.is_zero())
    }

    /// Is something written right now?
    pub fn is_busy(&self) -> bool {
        self.busy.load(Ordering::Relaxed)
    }

    /// Was something written since the last call, so that durable marks are to be made exact?
    pub fn take_unsettled(&self) -> bool {
        self.unsettled.swap(false, Ordering::Relaxed)
    }

    /// Says what a purge removed.
    pub fn purged<W: Display, E: Display>(removed: Result<Vec<W>, E>) {
        match removed {
            Ok(removed) => removed.iter().for_each(|what| info!("purge: {what}")),
            Err(why) => error!("purge: {why}"),
        }
    }
}

/// The storage is in this state now; false if it was before. What changes for clients is said.
pub fn storage_is(before: &mut StorageState, now: StorageState) -> bool {
    if std::mem::replace(before, now) == now {
        return false;
    }
    match now {
        StorageState::Good => info!("disk: there is room again; everything is served"),
        StorageState::Full => warn!(
            "disk: no room for the transaction log; creates and growing writes are refused, \
             reads, deletes and closes go on: free some space"
        ),
        StorageState::Failed => {}
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_waits_for_company_only_where_that_is_wanted_and_until_it_is_full() {
        let activity = |flush_delay, max_batch_size| {
            let max_write_queue_poll_time = 20_000;
            let settings = settings::Storage {
                flush_delay,
                max_batch_size,
                max_write_queue_poll_time,
                ..settings::Storage::default()
            };
            LogActivity::new(Arc::default(), settings)
        };
        let now = clock::mono();
        assert_eq!(activity(0, None).group_commit_delay(1, now), None);
        assert_eq!(activity(60_000, None).group_commit_delay(0, now), None);
        assert_eq!(
            activity(60_000, None).group_commit_delay(100_000, now),
            Some(Duration::from_secs(20)),
            "for the next one"
        );
        assert!(
            activity(10_000, Some(10)).group_commit_delay(9, now) <= Some(Duration::from_secs(10)),
            "for all of them"
        );
        assert_eq!(activity(60_000, Some(10)).group_commit_delay(10, now), None);
        let long_ago = Instant::default();
        assert_eq!(
            activity(1, None).group_commit_delay(1, long_ago),
            None,
            "who comes after a rest is written at once"
        );
    }
}

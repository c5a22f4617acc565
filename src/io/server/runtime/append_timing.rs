//! Records metrics for each write to the transaction log, and warns about slow ones.
//!
//! The caller supplies all times, so this module never reads the clock.

use std::time::Duration;

use tracing::warn;

use crate::config::settings::StorageSettings;
use crate::metrics::{Metrics, RunLengthRecorder};
use crate::types::Instant;

/// Transactions that were written and synced together.
pub(crate) struct AppendBatch<'a> {
    /// The number of transactions.
    pub transactions: usize,
    /// When the write began.
    pub begun: Instant,
    /// How long the write and the sync took.
    pub took: Duration,
    /// When each transaction was queued for the disk thread. Empty if the core thread wrote the batch itself,
    /// in which case the transactions did not wait.
    pub queued_at: &'a [Instant],
}

/// Records the metrics of a batch that has been written and synced.
pub(crate) fn measure(metrics: &Metrics, settings: &StorageSettings, batch: &AppendBatch<'_>) {
    let AppendBatch { transactions: count, begun, took, queued_at: since } = *batch;
    let millis = millis(took);
    metrics.sync_processor_batch_size.record_len(count);
    metrics.sync_processor_queue_size.record_len(since.len());
    metrics.fsynctime.record(millis);
    metrics.sync_processor_queue_flush_time_ms.record(millis);
    metrics.sync_process_time.record_share(took, count);
    metrics.stages.fsync.record_many(took, count);
    // Transactions without a queue time were written immediately and count with a wait of zero.
    let at_once = count.saturating_sub(since.len());
    metrics.sync_processor_queue_time_ms.record_many(0, at_once);
    metrics.sync_processor_queue_and_flush_time_ms.record_many(millis, at_once);
    let queue = &metrics.sync_processor_queue_time_ms;
    let whole = &metrics.sync_processor_queue_and_flush_time_ms;
    let mut waits = RunLengthRecorder::default();
    let mut waits_and_flush = RunLengthRecorder::default();
    for since in since {
        let waited = begun.since(*since);
        waits.record(queue, self::millis(waited));
        waits_and_flush.record(whole, self::millis(waited + took));
    }
    waits.finish(queue);
    waits_and_flush.finish(whole);
    if took > Duration::from_millis(settings.fsync_warning_threshold_ms) {
        metrics.stats.fsync_threshold_exceeded.inc();
        warn!(
            took_ms = millis,
            transactions = count,
            "disk: writing and syncing the transaction log was slow"
        );
    }
}

fn millis(took: Duration) -> i64 {
    i64::try_from(took.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;

    #[test]
    fn queued_transactions_record_their_wait_and_the_others_zero() {
        let metrics = Metrics::default();
        let since = [30, 50].map(Instant::from_millis);
        let begun = Instant::from_millis(60);
        let batch = AppendBatch { transactions: 5, begun, took: Duration::ZERO, queued_at: &since };
        measure(&metrics, &Settings::default().storage, &batch);
        let read = |s: &crate::metrics::Summary| (s.read().count, s.read().sum);
        assert_eq!(read(&metrics.sync_processor_queue_time_ms), (5, 40));
        assert_eq!(read(&metrics.sync_processor_queue_and_flush_time_ms), (5, 40));
        assert_eq!(read(&metrics.sync_processor_batch_size), (1, 5));
        assert_eq!((read(&metrics.fsynctime).0, read(&metrics.sync_process_time).0), (1, 5));
    }
}

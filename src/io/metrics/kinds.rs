//! Counters and summaries, the two kinds of metric that the server records.
//!
//! # Invariants
//!
//! * Recording never blocks and never fails, and it allocates only for a thread's first sample. A sum wraps
//!   around on overflow, as in ZooKeeper.
//! * Durations are rounded down to whole milliseconds, to match ZooKeeper, which subtracts readings of a
//!   millisecond clock.

use std::sync::Arc;
use std::time::Duration;

use super::histogram::{HistogramCheckpoint, MergedHistogram};
use super::slots::Pool;
use crate::types::java;

/// The type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A monotonically increasing count.
    Counter,
    /// One counter per key.
    CounterSet,
    /// A distribution of values.
    Summary(Detail),
    /// One distribution per key.
    SummarySet(Detail),
    /// A value that is read from the server's state when the metrics are requested.
    Gauge,
    /// One gauge per key.
    GaugeSet,
}

/// A monotonically increasing count, like ZooKeeper's `SimpleCounter`.
pub struct Counter {
    pool: Arc<Pool>,
    cell: usize,
}

impl Counter {
    /// Creates a counter that uses the next free cell of `pool`.
    pub(super) fn in_pool(pool: &Arc<Pool>) -> Self {
        Self { cell: pool.reserve_cells(1), pool: Arc::clone(pool) }
    }

    /// Creates a counter with a pool of its own. Keyed sets use this because they create counters on demand.
    pub(super) fn with_own_pool() -> Self {
        Self::in_pool(&Arc::new(Pool::new(1, 0)))
    }

    /// Increments the counter by `n`.
    #[inline]
    pub(crate) fn add(&self, n: u64) {
        if let Some(writer) = self.pool.writer() {
            writer.add(self.cell, n);
        }
    }

    /// Increments the counter by one.
    #[inline]
    pub(crate) fn inc(&self) {
        self.add(1);
    }

    /// Returns the count since the server started or since the last reset by `srst`.
    pub(crate) fn get(&self) -> u64 {
        self.pool.sum(self.cell)
    }

    /// Resets the counter's whole pool. Use this only for a counter that was created by `with_own_pool`.
    pub(super) fn reset_own_pool(&self) {
        self.pool.reset();
    }
}

/// Selects which statistics a summary exports, like ZooKeeper's `MetricsContext.DetailLevel`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// The mean, minimum, maximum, count and sum. The Prometheus provider also exports the median.
    Basic,
    /// The basic statistics and percentiles.
    Advanced,
}

/// A distribution of values, like ZooKeeper's `AvgMinMaxCounter` and `AvgMinMaxPercentileCounter`.
pub struct Summary {
    pool: Arc<Pool>,
    /// The index of the first of the summary's consecutive cells in the pool.
    first: usize,
    /// The index of the summary's histogram in the pool, if it computes quantiles.
    histogram: Option<usize>,
    detail: Detail,
}

// The offsets of a summary's cells, relative to its first cell.
const COUNT: usize = 0;
const SUM: usize = 1;
const MIN: usize = 2;
const MAX: usize = 3;
pub(super) const SUMMARY_CELLS: usize = 4;

/// Maps an `i64` to a `u64` while preserving the order, so that a cell can hold the maximum of signed values.
/// `i64::MIN` maps to 0, the value of an empty cell.
#[inline]
fn to_ordered_bits(value: i64) -> u64 {
    (value as u64) ^ (1 << 63)
}

/// The inverse of `to_ordered_bits`.
fn from_ordered_bits(value: u64) -> i64 {
    (value ^ (1 << 63)) as i64
}

impl Summary {
    /// Creates a summary that uses the next free cells of `pool`. If `quantiles` is true, it also reserves a
    /// histogram.
    pub(super) fn in_pool(pool: &Arc<Pool>, detail: Detail, quantiles: bool) -> Self {
        Self {
            first: pool.reserve_cells(SUMMARY_CELLS),
            histogram: quantiles.then(|| pool.reserve_histogram()),
            pool: Arc::clone(pool),
            detail,
        }
    }

    /// Creates a summary with a pool of its own. Keyed sets use this because they create summaries on demand.
    pub(super) fn with_own_pool(detail: Detail, quantiles: bool) -> Self {
        let pool = Arc::new(Pool::new(SUMMARY_CELLS, usize::from(quantiles)));
        Self::in_pool(&pool, detail, quantiles)
    }

    /// Records `value`, which must be in the unit that the metric exports.
    #[inline]
    pub(crate) fn record(&self, value: i64) {
        self.record_many(value, 1);
    }

    /// Records `times` occurrences of `value`. This lets a caller time a batch once and record the result for
    /// each of its items.
    #[inline]
    pub(crate) fn record_many(&self, value: i64, times: usize) {
        let Some(writer) = self.pool.writer().filter(|_| times > 0) else {
            return;
        };
        let times = times as u64;
        writer.add(self.first + COUNT, times);
        writer.add(self.first + SUM, (value as u64).wrapping_mul(times));
        // A cell can track only a maximum (`raise`), and an empty cell is 0. The minimum is therefore stored
        // with its bits inverted, which turns the smallest value into the largest.
        writer.raise(self.first + MIN, !to_ordered_bits(value));
        writer.raise(self.first + MAX, to_ordered_bits(value));
        if let Some(histogram) = self.histogram {
            writer.observe(histogram, value, times);
        }
    }

    /// Divides the duration of a batch evenly among its items, and records that share once per item in whole
    /// milliseconds. `things` is the number of items.
    #[inline]
    pub(crate) fn record_share(&self, took: Duration, things: usize) {
        let share = took.as_nanos() / things.max(1) as u128 / 1_000_000;
        self.record_many(i64::try_from(share).unwrap_or(i64::MAX), things);
    }

    /// Records a duration given in nanoseconds, rounded down to whole milliseconds.
    #[inline]
    pub(crate) fn record_ns(&self, nanos: u64) {
        self.record_ms(nanos / 1_000_000);
    }

    /// Records `times` occurrences of a duration given in nanoseconds, rounded down to whole milliseconds.
    #[inline]
    pub(crate) fn record_ns_many(&self, nanos: u64, times: usize) {
        self.record_many(i64::try_from(nanos / 1_000_000).unwrap_or(i64::MAX), times);
    }

    /// Records a duration given in milliseconds.
    #[inline]
    pub(crate) fn record_ms(&self, millis: u64) {
        self.record(i64::try_from(millis).unwrap_or(i64::MAX));
    }

    /// Records a count or a size.
    #[inline]
    pub(crate) fn record_len(&self, len: usize) {
        self.record(i64::try_from(len).unwrap_or(i64::MAX));
    }

    /// Returns which statistics the summary exports.
    pub(crate) fn detail(&self) -> Detail {
        self.detail
    }

    /// Returns the statistics of the values recorded since the server started or since the last reset by
    /// `srst`.
    pub(crate) fn read(&self) -> SummarySnapshot {
        let count = self.pool.sum(self.first + COUNT);
        let (min, max) = if count == 0 {
            (0, 0)
        } else {
            (
                from_ordered_bits(!self.pool.max(self.first + MIN)),
                from_ordered_bits(self.pool.max(self.first + MAX)),
            )
        };
        let mut counts = MergedHistogram::default();
        if let Some(histogram) = self.histogram {
            self.pool.merge(histogram, &mut counts);
        }
        SummarySnapshot { count, sum: self.pool.sum(self.first + SUM) as i64, min, max, counts }
    }

    /// Resets the summary's whole pool. Use this only for a summary that was created by `with_own_pool`.
    pub(super) fn reset_own_pool(&self) {
        self.pool.reset();
    }
}

/// Buffers a run of equal values, so that a summary is updated once per run instead of once per value.
///
/// Call [`RunLengthRecorder::finish`] to record the last run.
#[derive(Debug, Default)]
pub(crate) struct RunLengthRecorder {
    value: i64,
    times: usize,
}

impl RunLengthRecorder {
    /// Adds `value` to the current run. If it differs from the previous value, that run is recorded in
    /// `summary` first.
    #[inline]
    pub(crate) fn record(&mut self, summary: &Summary, value: i64) {
        if self.value != value {
            self.finish(summary);
            self.value = value;
        }
        self.times += 1;
    }

    /// Records the buffered run in `summary`.
    #[inline]
    pub(crate) fn finish(&mut self, summary: &Summary) {
        summary.record_many(self.value, std::mem::take(&mut self.times));
    }
}

/// The statistics of a summary at one moment.
#[derive(Debug, Clone)]
pub(crate) struct SummarySnapshot {
    /// Number of recorded values.
    pub count: u64,
    pub sum: i64,
    /// The smallest value. As in ZooKeeper, it is 0 if the summary is empty.
    pub min: i64,
    /// The largest value, or 0 if the summary is empty.
    pub max: i64,
    counts: MergedHistogram,
}

impl SummarySnapshot {
    /// Returns the mean rounded to four decimal places, or 0 if the summary is empty.
    pub(crate) fn average(&self) -> f64 {
        java::java_average(self.sum, self.count)
    }

    /// Returns the quantile `q` (from 0 to 1), or 0 if the summary is empty.
    pub(crate) fn quantile(&self, q: f64) -> f64 {
        self.counts.quantile(q, self.min, self.max)
    }

    /// Returns a checkpoint of the histogram, which can later be passed to `quantiles_since`.
    pub(super) fn checkpoint(&self) -> HistogramCheckpoint {
        self.counts.checkpoint()
    }

    /// Returns each quantile in `qs` paired with its value, computed over the values recorded after `past`.
    /// If there are no such values the result is NaN, as is the convention in Prometheus.
    pub(super) fn quantiles_since(&self, past: Option<&HistogramCheckpoint>, qs: &[f64]) -> Vec<(f64, f64)> {
        let mut recent = self.counts.clone();
        if let Some(past) = past {
            recent.subtract(past);
        }
        let value = |q: f64| match recent.total {
            0 => f64::NAN,
            _ => recent.quantile(q, self.min, self.max),
        };
        qs.iter().map(|q| (*q, value(*q))).collect()
    }

    /// Returns, for each of the ascending `bounds`, the number of values that are less than or equal to it.
    /// The precision is limited by the width of the histogram's buckets.
    pub(super) fn cumulative_counts(&self, bounds: &[u64]) -> Vec<u64> {
        self.counts.cumulative_counts(bounds)
    }

    /// Returns the quantile `q`, rounded half up like Java's `Math.round`.
    pub(crate) fn quantile_rounded(&self, q: f64) -> i64 {
        (self.quantile(q) + 0.5).floor() as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_summary_reads_as_zeroes() {
        let reading = Summary::with_own_pool(Detail::Advanced, true).read();
        assert_eq!((reading.count, reading.sum), (0, 0));
        assert_eq!((reading.min, reading.max), (0, 0));
        assert_eq!(reading.average(), 0.0);
        assert_eq!(reading.quantile_rounded(0.999), 0);
    }

    #[test]
    fn a_summary_keeps_extremes_of_either_sign() {
        let summary = Summary::with_own_pool(Detail::Basic, false);
        for value in [5, -3, 0, 12] {
            summary.record(value);
        }
        let reading = summary.read();
        assert_eq!((reading.count, reading.sum), (4, 14));
        assert_eq!((reading.min, reading.max), (-3, 12));
        assert_eq!(reading.average(), 3.5);
        summary.reset_own_pool();
        summary.record_ns(2_999_999);
        let reading = summary.read();
        assert_eq!((reading.min, reading.max, reading.count), (2, 2, 1));
    }

    #[test]
    fn zero_is_a_minimum_and_a_maximum() {
        let summary = Summary::with_own_pool(Detail::Basic, false);
        summary.record(0);
        summary.record(-7);
        assert_eq!((summary.read().min, summary.read().max), (-7, 0));
        let positive = Summary::with_own_pool(Detail::Basic, false);
        positive.record(9);
        assert_eq!((positive.read().min, positive.read().max), (9, 9));
    }

    #[test]
    fn a_batch_records_one_value_per_item() {
        let summary = Summary::with_own_pool(Detail::Advanced, true);
        summary.record_many(4, 3);
        summary.record_many(9, 0);
        summary.record_share(Duration::from_millis(20), 10);
        summary.record_share(Duration::from_millis(5), 0);
        let reading = summary.read();
        assert_eq!((reading.count, reading.sum, reading.min, reading.max), (13, 32, 2, 4));
        assert_eq!(reading.quantile_rounded(0.5), 2);
        assert_eq!(reading.cumulative_counts(&[1, 3, 8]), [0, 10, 13]);
    }

    #[test]
    fn a_run_loses_no_value() {
        let summary = Summary::with_own_pool(Detail::Basic, false);
        let mut run = RunLengthRecorder::default();
        for value in [0, 0, 7, 7, 7, 0, -1] {
            run.record(&summary, value);
        }
        run.finish(&summary);
        run.finish(&summary);
        let reading = summary.read();
        assert_eq!((reading.count, reading.sum, reading.min, reading.max), (7, 20, -1, 7));
    }

    #[test]
    fn percentiles_are_rounded_like_java() {
        let summary = Summary::with_own_pool(Detail::Advanced, true);
        for value in 1..=9 {
            summary.record(value);
        }
        summary.record(30);
        let reading = summary.read();
        assert_eq!(reading.quantile_rounded(0.5), 6); // 5.5 is rounded up.
        assert_eq!(reading.quantile_rounded(0.95), 30);
        assert_eq!(reading.quantile_rounded(0.999), 30);
    }
}

//! Keeps samples of the last hour for the console's charts.
//!
//! The history stores cumulative totals, at most [`HISTORY_POINTS`] + 1 of them. Each point of a chart is the
//! difference between two consecutive totals. If the statistics are reset, the point that spans the reset is
//! too low (usually zero), and all other points remain correct.

use std::collections::VecDeque;

use parking_lot::Mutex;

use super::kinds::Summary;
use super::stats::ServerStats;
use crate::types::Instant;

/// Number of data points in the console's charts, which together cover one hour.
const HISTORY_POINTS: usize = 240;

/// The cumulative values of the charted metrics at one moment.
#[derive(Debug, Clone, Copy, Default)]
struct HistorySample {
    at: Instant,
    requests: u64,
    latency: TimingTotals,
    fsync: TimingTotals,
}

/// The number of timed events, and their total duration in milliseconds.
#[derive(Debug, Clone, Copy, Default)]
struct TimingTotals {
    ms: i64,
    count: u64,
}

impl TimingTotals {
    fn of(summary: &Summary) -> TimingTotals {
        let read = summary.read();
        TimingTotals { ms: read.sum, count: read.count }
    }

    /// Returns the mean duration of the events since `before` in milliseconds, or 0 if there were none.
    fn mean(self, before: TimingTotals) -> f64 {
        let count = self.count.saturating_sub(before.count);
        if count == 0 { 0.0 } else { (self.ms - before.ms).max(0) as f64 / count as f64 }
    }
}

/// The activity in the interval between two consecutive samples.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(crate) struct HistoryPoint {
    /// The end of the interval.
    pub at: Instant,
    /// Number of requests per second.
    pub requests: f64,
    /// Mean request latency, in milliseconds.
    pub latency_ms: f64,
    /// Mean duration of a transaction log sync, in milliseconds.
    pub fsync_ms: f64,
}

/// The samples of the last hour, oldest first.
#[derive(Debug, Default)]
pub struct History(Mutex<VecDeque<HistorySample>>);

impl History {
    /// Takes a sample of the current totals, and drops the oldest sample if the history is full.
    pub(crate) fn sample(&self, stats: &ServerStats, fsync: &Summary, now: Instant) {
        let totals = HistorySample {
            at: now,
            requests: stats.packets_received.get(),
            latency: TimingTotals::of(&stats.request_latency),
            fsync: TimingTotals::of(fsync),
        };
        let mut all = self.0.lock();
        all.push_back(totals);
        if all.len() > HISTORY_POINTS + 1 {
            all.pop_front();
        }
    }

    /// Returns the points of the charts, oldest first.
    pub(crate) fn points(&self) -> Vec<HistoryPoint> {
        let all = self.0.lock();
        let pairs = all.iter().zip(all.iter().skip(1));
        pairs
            .map(|(before, now)| HistoryPoint {
                at: now.at,
                requests: now.requests.saturating_sub(before.requests) as f64
                    / now.at.since(before.at).as_secs_f64().max(0.001),
                latency_ms: now.latency.mean(before.latency),
                fsync_ms: now.fsync.mean(before.fsync),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::{Metrics, Provider};

    #[test]
    fn points_are_differences_of_a_bounded_number_of_totals() {
        let metrics = Metrics::new(Provider::Default);
        let history = History::default();
        assert!(history.points().is_empty());
        for n in 0..2 * HISTORY_POINTS as u64 {
            history.sample(&metrics.stats, &metrics.fsynctime, Instant::from_millis(n * 10_000));
            metrics.stats.packets_received.add(50);
            metrics.stats.request_latency.record(2);
            metrics.stats.request_latency.record(4);
        }
        let points = history.points();
        assert_eq!(points.len(), HISTORY_POINTS);
        let at = Instant::from_millis(HISTORY_POINTS as u64 * 10_000);
        assert_eq!(points[0], HistoryPoint { at, requests: 5.0, latency_ms: 3.0, fsync_ms: 0.0 });
    }
}

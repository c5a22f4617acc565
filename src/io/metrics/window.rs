//! Computes quantiles over a sliding time window, as ZooKeeper's `PrometheusMetricsProvider` does.
//!
//! A summary's histogram accumulates values from the start of the server. The window periodically saves a
//! checkpoint of all histograms. To compute quantiles, it subtracts the oldest checkpoint from the current
//! histograms, which leaves the values of the last few minutes. Counts and sums remain cumulative, as
//! Prometheus expects.
//!
//! Checkpoints are taken during scrapes and not by a timer, so the window costs nothing on a server that is
//! never scraped. If scrapes are far apart, the window grows to cover the gap.
//!
//! # Invariants
//!
//! * At most [`METRIC_WINDOW_MARKS`] + 1 checkpoints are kept, and each stores only non-empty buckets.

use std::collections::VecDeque;

use super::exposition::{SummaryCheckpoints, families_since, to_text};
use super::gauges::Gauges;
use super::server_facts::{self, ServerFacts};
use super::table::Metrics;
use crate::limits::{METRIC_WINDOW_MARK_SECONDS, METRIC_WINDOW_MARKS};
use crate::types::Instant;

/// Produces the Prometheus output with quantiles over roughly the last ten minutes.
pub(crate) struct QuantileWindow {
    /// The checkpoints with the times at which they were taken, oldest first.
    checkpoints: VecDeque<(Instant, SummaryCheckpoints)>,
}

impl QuantileWindow {
    /// Creates a window that starts at `start`, a time at which nothing had been recorded yet.
    pub(crate) fn new(start: Instant) -> Self {
        Self { checkpoints: VecDeque::from([(start, SummaryCheckpoints::new())]) }
    }

    /// Returns the complete response to a scrape at time `now`, in the Prometheus text format.
    pub(crate) fn exposition(
        &mut self,
        metrics: &Metrics,
        gauges: &Gauges,
        beyond: &ServerFacts,
        now: Instant,
    ) -> String {
        self.advance(metrics, now);
        let empty = SummaryCheckpoints::new();
        let base = self.checkpoints.front().map_or(&empty, |(_, marks)| marks);
        let mut families = families_since(metrics, gauges, base);
        families.extend(server_facts::families(metrics, beyond));
        to_text(&families)
    }

    /// Drops the checkpoints that are no longer needed, and takes a new one if the newest is at least one
    /// interval old.
    fn advance(&mut self, metrics: &Metrics, now: Instant) {
        let age = |at: Instant| now.since(at).as_secs();
        let reach = METRIC_WINDOW_MARK_SECONDS * METRIC_WINDOW_MARKS as u64;
        // Drop the oldest checkpoint only when the next one is old enough to cover the whole window.
        while self.checkpoints.get(1).is_some_and(|(at, _)| age(*at) >= reach) {
            self.checkpoints.pop_front();
        }
        if self.checkpoints.back().is_none_or(|(at, _)| age(*at) >= METRIC_WINDOW_MARK_SECONDS) {
            self.checkpoints.push_back((now, take_checkpoints(metrics)));
        }
    }
}

fn take_checkpoints(metrics: &Metrics) -> SummaryCheckpoints {
    let single = metrics.summaries().into_iter();
    let mut marks: SummaryCheckpoints =
        single.map(|(name, s)| ((name, None), s.read().checkpoint())).collect();
    for (name, set) in metrics.summary_sets() {
        let keyed = set.all().into_iter();
        marks.extend(keyed.map(|(key, s)| ((name, Some(key)), s.read().checkpoint())));
    }
    marks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Provider;

    fn line(text: &str, start: &str) -> String {
        let found = text.lines().find(|l| l.starts_with(start));
        found.map(|l| l.rsplit(' ').next().unwrap_or("").to_owned()).unwrap_or_default()
    }

    #[test]
    fn quantiles_forget_what_is_older_than_the_window() {
        let metrics = Metrics::new(Provider::Prometheus);
        let gauges = Gauges::default();
        let mut window = QuantileWindow::new(Instant(0));
        let minute = |n: u64| Instant::from_millis(n * 60_000);
        metrics.readlatency.record(20);
        metrics.ack_latency.record("3", 20);
        let text = window.exposition(&metrics, &gauges, &ServerFacts::default(), minute(1));
        assert_eq!(line(&text, "readlatency{quantile=\"0.5\"}"), "20");
        for n in 2..=30 {
            if n > 15 {
                metrics.readlatency.record(4);
            }
            let text = window.exposition(&metrics, &gauges, &ServerFacts::default(), minute(n));
            assert!(window.checkpoints.len() <= METRIC_WINDOW_MARKS + 1);
            let expected = match n {
                2..=10 => "20",
                16.. => "4",
                _ => continue, // The result depends on the checkpoint times.
            };
            assert_eq!(line(&text, "readlatency{quantile=\"0.5\"}"), expected, "minute {n}");
        }
        let text = window.exposition(&metrics, &gauges, &ServerFacts::default(), minute(31));
        assert_eq!(line(&text, "readlatency_count"), "16");
        assert_eq!(line(&text, "readlatency_sum"), "80");
        assert_eq!(line(&text, "ack_latency{key=\"3\",quantile=\"0.5\"}"), "NaN");
        assert_eq!(line(&text, "ack_latency_count{key=\"3\"}"), "1");
    }

    #[test]
    fn the_window_covers_a_long_pause_between_scrapes() {
        let metrics = Metrics::new(Provider::Prometheus);
        let mut window = QuantileWindow::new(Instant(0));
        metrics.fsynctime.record(9);
        let day = Instant::from_millis(86_400_000);
        let text = window.exposition(&metrics, &Gauges::default(), &ServerFacts::default(), day);
        assert_eq!(line(&text, "fsynctime{quantile=\"0.5\"}"), "9");
    }
}

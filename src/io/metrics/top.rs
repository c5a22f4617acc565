//! Estimates the traffic of the busiest clients and subtrees in the last [`TOP_WINDOW_SECONDS`].
//!
//! A [`FrameSampler`] chooses the frames, and [`RecentTraffic`] keeps their sums for each second. Nothing is
//! stored in a connection, so the traffic of closed connections counts too.
//!
//! # Invariants
//!
//! * A table of one second has fewer than [`TOP_KEYS`] rows, whose names have at most [`TOP_TEXT`] bytes.
//! * Adding a sample never blocks. If the tables are locked, the sample is dropped.

use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::limits::{TOP_TEXT, TOP_WINDOW_SECONDS};
use crate::types::Instant;
use crate::types::load::{Load, LoadReport};

/// Number of rows at which a table of one second's traffic is pruned. The whole window then needs at most
/// about 8 MB.
const TOP_KEYS: usize = 256;

/// Number of rows that such pruning keeps for each of the three measures of traffic.
const TOP_KEYS_KEPT: usize = 32;

/// Number of frames per second that a thread counts exactly, before it begins to sample.
const TOP_EXACT_FRAMES: u32 = 32;

/// Bytes that sampling adds to the size of each frame, so that all small frames have about the same chance.
const TOP_FRAME_COST: u64 = 1024;

/// Bytes by which each sample increases the mean gap between samples. A thread that handles 100,000 small
/// frames in a second takes about 200 samples.
const TOP_GAP_STEP: u32 = 8192;

/// Returns the longest prefix of `text` that has at most `most` bytes and ends at a character boundary.
pub(crate) fn truncate(text: &str, most: usize) -> &str {
    let mut end = text.len().min(most);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
}

/// Chooses a random sample of one thread's frames.
///
/// The gaps between samples are measured in bytes, so that a rare large frame is not missed. They are
/// exponentially distributed, so a frame's chance depends only on its size and the mean gap, and not on any
/// pattern in the traffic. Weighting a sample by the inverse of that chance gives unbiased sums.
///
/// The mean gap is zero at the start of each second, and grows with the number of samples. A quiet thread thus
/// counts every frame, and a busy one takes a number of samples that grows with the square root of its traffic.
pub(crate) struct FrameSampler {
    /// The bytes that are left before the next sample.
    gap: Cell<u64>,
    second_ends: Cell<Instant>,
    /// The number of samples in this second.
    samples: Cell<u32>,
    random: Cell<u64>,
}

impl FrameSampler {
    pub(crate) const fn new() -> FrameSampler {
        FrameSampler {
            gap: Cell::new(0),
            second_ends: Cell::new(Instant::from_millis(0)),
            samples: Cell::new(0),
            random: Cell::new(0),
        }
    }

    /// Returns the number of frames that this frame represents, if it is part of the sample.
    #[inline]
    pub(crate) fn sample(&self, bytes: usize, now: Instant) -> Option<u64> {
        let cost = bytes as u64 + TOP_FRAME_COST;
        match self.gap.get().checked_sub(cost) {
            Some(left) if now < self.second_ends.get() => {
                self.gap.set(left);
                None
            }
            _ => Some(self.take(cost, now)),
        }
    }

    #[cold]
    fn take(&self, cost: u64, now: Instant) -> u64 {
        if now >= self.second_ends.get() {
            self.second_ends.set(now + Duration::from_secs(1));
            self.samples.set(0);
            self.random.set(self.random.get() ^ now.0);
        }
        // A mean gap of zero makes the exponent negative infinity, and the chance 1.
        let chance = 1.0 - (-(cost as f64) / self.mean_gap()).exp();
        self.samples.set(self.samples.get().saturating_add(1));
        self.gap.set((-(1.0 - self.uniform()).ln() * self.mean_gap()) as u64);
        // Rounding at random keeps the expected value.
        (1.0 / chance + self.uniform()) as u64
    }

    fn mean_gap(&self) -> f64 {
        f64::from(self.samples.get().saturating_sub(TOP_EXACT_FRAMES)) * f64::from(TOP_GAP_STEP)
    }

    /// Returns a number in `0.0..1.0` from a linear congruential generator.
    fn uniform(&self) -> f64 {
        self.random.set(self.random.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        (self.random.get() >> 32) as f64 / (1u64 << 32) as f64
    }
}

/// The sampled traffic of the recent window.
#[derive(Default)]
pub struct RecentTraffic {
    /// Seconds on the monotonic clock with their traffic, oldest first. The `Arc` lets a reader add them up
    /// without holding the lock.
    seconds: Mutex<VecDeque<(u64, Arc<LoadReport>)>>,
}

impl RecentTraffic {
    pub(crate) fn record(&self, principal: &str, address: &str, path: &str, load: &Load, now: Instant) {
        let Some(mut seconds) = self.seconds.try_lock() else { return };
        let second = now.millis() / 1000;
        if seconds.back().is_none_or(|(newest, _)| *newest < second) {
            if seconds.len() as u64 == TOP_WINDOW_SECONDS {
                seconds.pop_front();
            }
            seconds.push_back((second, Arc::default()));
        }
        let report = Arc::make_mut(&mut seconds.back_mut().expect("the current second exists").1);
        report.record_client(truncate(principal, TOP_TEXT), address, load);
        report.record_path(truncate(path, TOP_TEXT), load);
        for table in report.tables_mut() {
            if table.row_count() >= TOP_KEYS {
                table.retain_highest(TOP_KEYS_KEPT);
            }
        }
    }

    /// Returns the traffic of the window that ends at `now`.
    pub(crate) fn report(&self, now: Instant) -> LoadReport {
        let seconds = self.seconds.lock().clone();
        let mut sum = LoadReport::default();
        for (second, report) in seconds {
            if second + TOP_WINDOW_SECONDS > now.millis() / 1000 {
                sum.merge(&report);
            }
        }
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests(requests: u64) -> Load {
        Load { requests, ..Load::default() }
    }

    #[test]
    fn busy_names_survive_many_rare_names_in_bounded_memory() {
        let traffic = RecentTraffic::default();
        let now = Instant::from_millis(1);
        for n in 0..5000 {
            traffic.record(&format!("rare{n}"), "::1", &format!("/jobs/{n}"), &requests(1), now);
            traffic.record(&"é".repeat(TOP_TEXT), "::1", "", &requests(1), now);
        }
        let mut report = traffic.report(now);
        let truncated = "é".repeat(TOP_TEXT / 2);
        assert_eq!(report.principals.highest(&Load::MEASURES, 1), [(truncated.as_str(), &requests(5000))]);
        assert_eq!(report.top_level.highest(&Load::MEASURES, 9), [("/jobs", &requests(5000))]);
        assert_eq!(report.total, requests(10_000));
        assert!(report.tables_mut().iter().all(|table| table.row_count() < TOP_KEYS));
    }

    #[test]
    fn a_client_that_has_left_disappears_with_or_without_other_traffic() {
        let traffic = RecentTraffic::default();
        let at = |second: u64| Instant::from_millis(second * 1000);
        traffic.record("old", "::1", "/", &requests(1_000_000), at(0));
        assert_eq!(traffic.report(at(TOP_WINDOW_SECONDS - 1)).total, requests(1_000_000));
        assert_eq!(traffic.report(at(TOP_WINDOW_SECONDS)).total, requests(0));
        (1..=100).for_each(|second| traffic.record("new", "::1", "/", &requests(1), at(second)));
        let report = traffic.report(at(100));
        assert_eq!(report.principals.highest(&Load::MEASURES, 9), [("new", &requests(TOP_WINDOW_SECONDS))]);
        assert_eq!(traffic.seconds.lock().len() as u64, TOP_WINDOW_SECONDS);
    }

    #[test]
    fn few_samples_estimate_alternating_clients_and_rare_large_frames() {
        let sampler = FrameSampler::new();
        let mut estimates = [0u64; 3];
        let mut samples = 0;
        for n in 0..3_000_000usize {
            let (client, bytes) = if n.is_multiple_of(10_000) { (2, 1 << 20) } else { (n % 2, 50) };
            if let Some(weight) = sampler.sample(bytes, Instant::from_millis(n as u64 / 100)) {
                estimates[client] += weight;
                samples += 1;
            }
        }
        for (estimate, actual) in estimates.into_iter().zip([1_500_000, 1_500_000, 300]) {
            assert!(estimate.abs_diff(actual) < actual / 6, "{estimates:?}");
        }
        assert!(samples < 7000, "{samples}");
        let later = Instant::from_millis(60_000);
        assert!((0..TOP_EXACT_FRAMES).all(|_| sampler.sample(50, later) == Some(1)));
    }
}

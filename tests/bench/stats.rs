//! Medians, spreads and a latency histogram.
//!
//! [`Histogram`] has 64 buckets per power of two. A percentile that it reports is never below the true value,
//! and at most 1.6 % above it.

use std::iter::Sum;
use std::time::Duration;

/// Returns the median of the finite values, or `None` if there are none. For an even count, this is the mean
/// of the middle two.
pub fn median(values: &[f64]) -> Option<f64> {
    let mut v: Vec<f64> = values.iter().copied().filter(|x| x.is_finite()).collect();
    v.sort_by(f64::total_cmp);
    let hi = *v.get(v.len() / 2)?;
    if v.len() % 2 == 1 {
        return Some(hi);
    }
    let lo = *v.get(v.len() / 2 - 1)?;
    Some((lo + hi) / 2.0)
}

/// Returns `(max - min) / median`, or `None` for fewer than two values. The highest and the lowest tenth of the
/// values are left out, because the range would otherwise grow with their number.
pub fn spread(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let outliers = sorted.len() / 10;
    let [min, .., max] = sorted[outliers..sorted.len() - outliers] else { return None };
    if min == max {
        return Some(0.0);
    }
    Some((max - min) / median(values)?)
}

/// Buckets per power of two.
const SUB: u64 = 64;
/// Number of powers of two that the buckets cover. The range ends at about 2^43 ns, or two hours.
const POWERS: u64 = 38;

/// A histogram of latencies in nanoseconds, with a fixed number of log-linear buckets.
#[derive(Clone)]
pub struct Histogram {
    counts: Vec<u64>,
    total: u64,
    max: u64,
}

impl Default for Histogram {
    fn default() -> Self {
        Self { counts: vec![0; (SUB * POWERS) as usize], total: 0, max: 0 }
    }
}

impl<'a> Sum<&'a Self> for Histogram {
    fn sum<I: Iterator<Item = &'a Self>>(parts: I) -> Self {
        let mut all = Self::default();
        parts.for_each(|part| all.merge(part));
        all
    }
}

impl Histogram {
    /// Adds one latency.
    pub fn record(&mut self, d: Duration) {
        let ns = u64::try_from(d.as_nanos()).unwrap_or(u64::MAX);
        let slot = Self::slot(ns).min(self.counts.len() - 1);
        if let Some(c) = self.counts.get_mut(slot) {
            *c += 1;
        }
        self.total += 1;
        self.max = self.max.max(ns);
    }

    /// Adds all samples of another histogram.
    pub fn merge(&mut self, other: &Self) {
        for (a, b) in self.counts.iter_mut().zip(&other.counts) {
            *a += b;
        }
        self.total += other.total;
        self.max = self.max.max(other.max);
    }

    /// How many latencies were recorded.
    pub fn len(&self) -> u64 {
        self.total
    }

    /// Returns the quantile `q` (from 0 to 1) in microseconds, or `None` if the histogram is empty.
    pub fn quantile_us(&self, q: f64) -> Option<f64> {
        if self.total == 0 {
            return None;
        }
        let rank = ((self.total as f64 * q).ceil() as u64).clamp(1, self.total);
        let mut seen = 0;
        for (slot, count) in self.counts.iter().enumerate() {
            seen += count;
            if seen >= rank {
                let upper = Self::upper(slot as u64).min(self.max);
                return Some(upper as f64 / 1e3);
            }
        }
        Some(self.max as f64 / 1e3)
    }

    fn slot(ns: u64) -> usize {
        if ns < SUB {
            return ns as usize;
        }
        let power = u64::from(ns.ilog2()) - 6;
        (power * SUB + (ns >> power)) as usize
    }

    fn upper(slot: u64) -> u64 {
        if slot < SUB {
            return slot;
        }
        let power = slot / SUB - 1;
        let base = SUB + slot % SUB;
        ((base + 1) << power) - 1
    }
}

/// The lowest slowdown that is taken for a measurement. Extra load cannot make a server faster, so a lower
/// ratio means that something else disturbed the baseline.
pub const LEAST_SLOWDOWN: f64 = 0.9;

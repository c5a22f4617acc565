//! A fixed-size log-linear histogram, from which summaries compute their quantiles.
//!
//! Each value below 32 has a bucket of its own. Above that, each power of two is divided into 16 equal
//! buckets, so a bucket is never wider than 1/16 of the values in it. ZooKeeper keeps a random sample of 4096
//! values instead. The histogram counts every value, and recording one needs no allocation, no random number
//! and no lock.
//!
//! # Invariants
//!
//! * The buckets are contiguous and ordered: a larger value never falls into a lower bucket.
//! * Negative values are counted as 0, and values beyond the range are counted in the last bucket.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// Number of bits in the largest value (milliseconds, bytes or counts) that a summary's histogram can
/// distinguish. Larger values are counted in the last bucket.
const METRIC_HISTOGRAM_MAX_BITS: u32 = 40;

/// Base-2 logarithm of the number of buckets per power of two.
const SUB_BITS: u32 = 4;
/// Each value below this limit has a bucket of its own.
const EXACT: u64 = 2 << SUB_BITS;
/// Total number of buckets.
const BUCKETS: usize =
    (EXACT as usize) + ((METRIC_HISTOGRAM_MAX_BITS - SUB_BITS - 1) as usize) * (1 << SUB_BITS);

/// Returns the index of the bucket that contains `value`.
#[inline]
fn bucket(value: i64) -> usize {
    let value = u64::try_from(value).unwrap_or(0);
    if value < EXACT {
        return value as usize;
    }
    // The highest set bit selects the power of two, and the next `SUB_BITS` bits select the bucket within it.
    let exponent = 63 - value.leading_zeros();
    let sub = (value >> (exponent - SUB_BITS)) as usize & ((1 << SUB_BITS) - 1);
    let index = EXACT as usize + ((exponent - SUB_BITS - 1) as usize) * (1 << SUB_BITS) + sub;
    index.min(BUCKETS - 1)
}

/// Returns the midpoint of a bucket, which represents all values in that bucket.
fn midpoint(bucket: usize) -> u64 {
    let exact = EXACT as usize;
    if bucket < exact {
        return bucket as u64;
    }
    let power = (bucket - exact) >> SUB_BITS;
    let sub = (bucket - exact) & 15;
    let width = 2u64 << power; // The buckets from 32 to 63 are 2 wide.
    let low = (16 + sub as u64) << (power + 1);
    low + (width - 1) / 2
}

/// The bucket counts that one thread has recorded for one summary.
pub(super) struct Histogram {
    counts: Box<[AtomicU64]>,
}

impl Default for Histogram {
    fn default() -> Self {
        Self { counts: (0..BUCKETS).map(|_| AtomicU64::new(0)).collect() }
    }
}

impl Histogram {
    /// Records `times` occurrences of `value`. `owned` must be true only if no other thread writes to this
    /// histogram.
    #[inline]
    pub(super) fn observe(&self, value: i64, times: u64, owned: bool) {
        let Some(count) = self.counts.get(bucket(value)) else {
            return;
        };
        // With a single writer, a plain load and store is enough and avoids an atomic read-modify-write.
        if owned {
            count.store(count.load(Relaxed) + times, Relaxed);
        } else {
            count.fetch_add(times, Relaxed);
        }
    }

    /// Resets all buckets to zero.
    pub(super) fn clear(&self) {
        for count in &self.counts {
            count.store(0, Relaxed);
        }
    }
}

/// The sum of the histograms of all threads, from which quantiles are computed.
#[derive(Debug, Clone, Default)]
pub(super) struct MergedHistogram {
    counts: Vec<u64>,
    /// Total number of values in all buckets.
    pub(super) total: u64,
}

impl MergedHistogram {
    /// Adds the counts of one thread's histogram.
    pub(super) fn add(&mut self, histogram: &Histogram) {
        self.counts.resize(BUCKETS, 0);
        for (sum, count) in self.counts.iter_mut().zip(&histogram.counts) {
            let count = count.load(Relaxed);
            *sum += count;
            self.total += count;
        }
    }

    /// Returns a compact copy of the current counts, which can later be passed to `subtract`.
    pub(super) fn checkpoint(&self) -> HistogramCheckpoint {
        let counted = self.counts.iter().enumerate().filter(|(_, count)| **count > 0);
        // The cast cannot truncate, because there are fewer than 2^16 buckets.
        HistogramCheckpoint(counted.map(|(bucket, count)| (bucket as u16, *count)).collect())
    }

    /// Subtracts an earlier checkpoint, which leaves only the values that were recorded after it.
    pub(super) fn subtract(&mut self, past: &HistogramCheckpoint) {
        for (bucket, before) in &past.0 {
            if let Some(count) = self.counts.get_mut(usize::from(*bucket)) {
                let less = (*before).min(*count);
                *count -= less;
                self.total -= less;
            }
        }
    }

    /// Returns, for each of the ascending `bounds`, the number of values that are less than or equal to it.
    /// Each value is approximated by the midpoint of its bucket.
    pub(super) fn cumulative_counts(&self, bounds: &[u64]) -> Vec<u64> {
        let mut buckets = self.counts.iter().enumerate().peekable();
        let mut seen = 0;
        let mut upto = |bound: u64| {
            while let Some((_, count)) = buckets.next_if(|(bucket, _)| midpoint(*bucket) <= bound) {
                seen += count;
            }
            seen
        };
        bounds.iter().map(|bound| upto(*bound)).collect()
    }

    /// Returns the quantile `q` (from 0 to 1), or 0 if the histogram is empty.
    ///
    /// Like `UniformSnapshot.getValue`, which ZooKeeper uses, this interpolates linearly between the two
    /// values around rank `q * (n + 1)`. Bucket midpoints are clamped to `min` and `max`, the exact extremes
    /// of the recorded values.
    pub(super) fn quantile(&self, q: f64, min: i64, max: i64) -> f64 {
        if self.total == 0 {
            return 0.0;
        }
        let at = q * (self.total as f64 + 1.0);
        let index = at as u64;
        let value = |rank: u64| self.at_rank(rank, min, max) as f64;
        if index < 1 {
            value(1)
        } else if index >= self.total {
            value(self.total)
        } else {
            let lower = value(index);
            let upper = value(index + 1);
            lower + (at - at.floor()) * (upper - lower)
        }
    }

    /// Returns the value with the given rank, where rank 1 is the smallest value.
    fn at_rank(&self, rank: u64, min: i64, max: i64) -> i64 {
        let mut seen = 0;
        let mut found = BUCKETS - 1;
        for (bucket, count) in self.counts.iter().enumerate() {
            seen += count;
            if seen >= rank {
                found = bucket;
                break;
            }
        }
        let value = i64::try_from(midpoint(found)).unwrap_or(i64::MAX);
        value.min(max).max(min)
    }
}

/// The index and the count of each non-empty bucket at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct HistogramCheckpoint(Vec<(u16, u64)>);

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(values: impl IntoIterator<Item = i64>) -> MergedHistogram {
        let histogram = Histogram::default();
        for value in values {
            histogram.observe(value, 1, true);
        }
        let mut counts = MergedHistogram::default();
        counts.add(&histogram);
        counts
    }

    #[test]
    fn buckets_are_ordered_and_narrow() {
        let steps = (1..5000).map(|value| (bucket(value - 1), bucket(value)));
        for (before, after) in steps {
            assert!(after == before || after == before + 1);
        }
        for value in (0..5000).chain((0..35).map(|bit| (1 << bit) + 3)) {
            let value: i64 = value;
            let bucket = bucket(value);
            let middle = midpoint(bucket) as i64;
            assert!((middle - value).abs() * 16 <= value, "{value} as {middle}");
            assert_eq!(super::bucket(middle), bucket, "{value}");
        }
        assert_eq!(bucket(-5), 0);
        assert_eq!(bucket(i64::MAX), BUCKETS - 1);
    }

    #[test]
    fn small_values_have_exact_quantiles() {
        let hundred = counts((1..=20).flat_map(|v| [v; 5]));
        assert_eq!(hundred.total, 100);
        assert_eq!(hundred.quantile(0.5, 1, 20), 10.5);
        assert_eq!(hundred.quantile(0.99, 1, 20), 20.0);
        assert_eq!(hundred.quantile(0.0, 1, 20), 1.0);
        assert_eq!(counts([7]).quantile(0.999, 7, 7), 7.0);
        assert_eq!(MergedHistogram::default().quantile(0.5, 0, 0), 0.0);
    }

    #[test]
    fn large_values_stay_within_the_extremes() {
        let one = counts([1_000_003]);
        assert_eq!(one.quantile(0.5, 1_000_003, 1_000_003), 1_000_003.0);
        let spread = counts((0..10_000).map(|v| v * 7));
        let p95 = spread.quantile(0.95, 0, 69_993);
        assert!((p95 - 66_500.0).abs() < 66_500.0 / 16.0, "{p95}");
    }
}

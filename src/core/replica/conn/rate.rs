//! The rate of a connection's requests, by which an operator finds a noisy client.

use crate::types::Instant;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};

/// The rate covers the current period and the one before it.
const PERIOD_MS: u64 = 15_000;

/// The replies of a connection are produced one after the other, so counting needs no atomic read-modify-write.
#[derive(Default)]
pub struct RequestRate {
    period: AtomicU64,
    current: AtomicU32,
    previous: AtomicU32,
}

impl RequestRate {
    #[inline]
    pub fn count(&self, now: Instant) {
        let period = now.millis() / PERIOD_MS;
        if period > self.period.load(Relaxed) {
            self.previous.store(self.counts(period).0, Relaxed);
            self.current.store(0, Relaxed);
            self.period.store(period, Relaxed);
        }
        self.current.store(self.current.load(Relaxed).saturating_add(1), Relaxed);
    }

    /// Returns the requests in the period before `period`, and those in it.
    fn counts(&self, period: u64) -> (u32, u32) {
        match period.saturating_sub(self.period.load(Relaxed)) {
            0 => (self.previous.load(Relaxed), self.current.load(Relaxed)),
            1 => (self.current.load(Relaxed), 0),
            _ => (0, 0),
        }
    }

    /// Returns the average over the last 15 to 30 seconds.
    pub fn per_minute(&self, now: Instant) -> u64 {
        let (previous, current) = self.counts(now.millis() / PERIOD_MS);
        (u64::from(previous) + u64::from(current)) * 60_000 / (PERIOD_MS + now.millis() % PERIOD_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_follows_a_steady_client_and_ends_after_it() {
        let rate = RequestRate::default();
        (0..100_000).step_by(100).for_each(|ms| rate.count(Instant::from_millis(ms)));
        assert_eq!([100_000, 120_000].map(|ms| rate.per_minute(Instant::from_millis(ms))), [600, 0]);
    }
}

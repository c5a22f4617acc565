//! Two rate limiters: [`IntervalLimiter`] drops events that are too frequent, and [`TokenBucket`] paces work.
//!
//! Neither reads a clock or sleeps. Both hold only their state and take the limit as an argument, so they can
//! be created with `Default`, and a table of them does not store the limit once per entry. Pass the same
//! limit to every call on one limiter.
//!
//! Threads may read the clock in one order and call a limiter in another, so `now` can be earlier than in a
//! previous call. That is harmless, and never grants additional allowance.

use std::time::Duration;

use parking_lot::Mutex;

use super::Instant;

/// How often an [`IntervalLimiter`] allows an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Frequency {
    /// One event, and then none until this much time has passed.
    OnceEvery(Duration),
    /// This many events in each second of the monotonic clock.
    PerSecond(u32),
}

impl Frequency {
    /// Returns [`Frequency::OnceEvery`] for an interval in milliseconds.
    pub const fn once_every_ms(ms: u64) -> Frequency {
        Frequency::OnceEvery(Duration::from_millis(ms))
    }
}

/// Allows a fixed number of events per interval, and counts the ones that it suppresses. Its typical use is a
/// log line that could otherwise fill the log.
///
/// Unused allowance does not carry over to the next interval. The limiter can be shared between threads.
#[derive(Debug, Default)]
pub struct IntervalLimiter(Mutex<Interval>);

#[derive(Debug, Default)]
struct Interval {
    ends_at: Instant,
    /// The number of events that are still allowed before `ends_at`.
    remaining: u32,
    /// The number of suppressed events that have not been reported yet.
    suppressed: u64,
}

impl IntervalLimiter {
    /// Records an event and returns whether it is allowed.
    pub fn allow(&self, frequency: Frequency, now: Instant) -> bool {
        self.0.lock().allow(frequency, now)
    }

    /// Records an event. Returns `None` if the event is suppressed. Otherwise returns the number of events
    /// that were suppressed since this method last returned a count, for the caller to report.
    pub fn allow_and_count(&self, frequency: Frequency, now: Instant) -> Option<u64> {
        let mut interval = self.0.lock();
        interval.allow(frequency, now).then(|| std::mem::take(&mut interval.suppressed))
    }
}

impl Interval {
    fn allow(&mut self, frequency: Frequency, now: Instant) -> bool {
        if now >= self.ends_at {
            (self.ends_at, self.remaining) = match frequency {
                Frequency::OnceEvery(interval) => (now + interval, 1),
                Frequency::PerSecond(events) => {
                    (Instant::from_millis((now.millis() / 1000 + 1) * 1000), events)
                }
            };
        }
        if self.remaining == 0 {
            self.suppressed += 1;
            return false;
        }
        self.remaining -= 1;
        true
    }
}

/// The refill rate and the capacity of a [`TokenBucket`]. The rate must not be zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    per_second: u64,
    /// The capacity, as the time that an empty bucket takes to fill.
    burst: Duration,
}

impl Rate {
    /// Creates the rate of a bucket that holds `burst` tokens.
    pub const fn new(per_second: u64, burst: u64) -> Rate {
        Rate { per_second, burst: refill_time(burst, per_second) }
    }

    /// Creates the rate of a bucket that holds as many tokens as are refilled in `burst`.
    pub const fn with_burst_time(per_second: u64, burst: Duration) -> Rate {
        Rate { per_second, burst }
    }

    /// Returns the time that it takes to refill `tokens`, rounded down to nanoseconds.
    pub const fn time_for(self, tokens: u64) -> Duration {
        refill_time(tokens, self.per_second)
    }
}

const fn refill_time(tokens: u64, per_second: u64) -> Duration {
    let nanos = tokens as u128 * 1_000_000_000 / per_second as u128;
    Duration::from_nanos(if nanos > u64::MAX as u128 { u64::MAX } else { nanos as u64 })
}

/// A token bucket, which allows a burst and then a steady rate. A new bucket is full.
///
/// To refuse work that exceeds the rate, call [`try_take`](Self::try_take). To delay it instead, call
/// [`take`](Self::take), which may leave the bucket in debt, and pause for [`wait`](Self::wait). Debt also
/// makes it possible to charge a cost that is known only after the work is done, or that exceeds the bucket's
/// capacity.
///
/// The only state is the time at which the bucket will be full again, so it needs no periodic refill. Taking
/// tokens moves that time forward. This is known as the generic cell rate algorithm.
#[derive(Debug, Clone, Copy, Default)]
pub struct TokenBucket {
    full_at: Instant,
}

impl TokenBucket {
    /// Takes `tokens` if the bucket holds that many, and returns whether it did.
    pub fn try_take(&mut self, tokens: u64, rate: Rate, now: Instant) -> bool {
        let mut after = *self;
        after.take(tokens, rate, now);
        let has_enough = after.wait(rate, now).is_zero();
        if has_enough {
            *self = after;
        }
        has_enough
    }

    /// Takes `tokens`, going into debt if the bucket holds fewer.
    pub fn take(&mut self, tokens: u64, rate: Rate, now: Instant) {
        // A full bucket gains no tokens, so the time since `full_at` is forfeited.
        self.full_at = self.full_at.max(now) + rate.time_for(tokens);
    }

    /// Returns the time until the bucket is out of debt, or zero if it has none.
    pub fn wait(&self, rate: Rate, now: Instant) -> Duration {
        self.time_until_full(now).saturating_sub(rate.burst)
    }

    /// Returns the time until the bucket is full, or zero if it is full.
    pub fn time_until_full(&self, now: Instant) -> Duration {
        self.full_at.since(now)
    }

    /// Forgives any debt that would take longer than `max_wait` to repay.
    pub fn cap_debt(&mut self, max_wait: Duration, rate: Rate, now: Instant) {
        self.full_at = self.full_at.min(now + rate.burst + max_wait);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate::new(10, 5);

    fn at(ms: u64) -> Instant {
        Instant::from_millis(ms)
    }

    #[test]
    fn one_event_is_allowed_per_interval_even_if_time_goes_backwards() {
        let limiter = IntervalLimiter::default();
        let results =
            [5, 5, 104, 105, 3, 205].map(|ms| limiter.allow_and_count(Frequency::once_every_ms(100), at(ms)));
        assert_eq!(results, [Some(0), None, None, Some(2), None, Some(1)]);
    }

    #[test]
    fn a_flood_is_allowed_a_few_events_in_each_second() {
        let limiter = IntervalLimiter::default();
        let frequency = Frequency::PerSecond(10);
        let allowed = |ms| (0..1000).filter(|_| limiter.allow(frequency, at(ms))).count();
        assert_eq!([1, 999, 1000].map(allowed), [10, 0, 10]);
        assert_eq!(limiter.allow_and_count(frequency, at(2000)), Some(2980));
        assert_eq!(limiter.allow_and_count(frequency, at(2000)), Some(0));
    }

    #[test]
    fn a_bucket_allows_its_burst_and_then_its_rate() {
        let mut bucket = TokenBucket::default();
        let taken = |ms| (0..100).filter(|_| bucket.try_take(1, RATE, at(ms))).count();
        assert_eq!([0, 99, 300, 200, 60_000].map(taken), [5, 0, 3, 0, 5]);
    }

    #[test]
    fn debt_is_repaid_at_the_rate_and_can_be_capped() {
        let mut bucket = TokenBucket::default();
        bucket.take(5, RATE, at(0));
        assert_eq!(bucket.wait(RATE, at(0)), Duration::ZERO);
        bucket.take(3, RATE, at(0));
        assert_eq!(bucket.wait(RATE, at(100)), Duration::from_millis(200));
        bucket.take(u64::MAX, RATE, at(100));
        bucket.cap_debt(Duration::from_secs(1), RATE, at(100));
        assert_eq!(bucket.wait(RATE, at(100)), Duration::from_secs(1));
        assert_eq!(bucket.time_until_full(at(100)), Duration::from_millis(1500));
    }
}

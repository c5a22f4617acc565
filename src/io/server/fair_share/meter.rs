//! Measures how much of a limit one subject (an identity or a path) uses, and computes how long the subject's
//! requests have to wait.
//!
//! Each rate has a token bucket. Charging a request may leave the bucket in debt, and later requests have to
//! wait until that debt is repaid.
//!
//! # Invariants
//!
//! * An idle subject accumulates at most [`BURST_MS`] worth of allowance, which it can then use in a single
//!   burst.
//! * A refused request is not charged.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tracing::warn;

use crate::config::fair_share::Limit;
use crate::limits::RESERVED_AHEAD_MS;
use crate::types::{Frequency, Instant, IntervalLimiter, Rate, TokenBucket};

/// The burst that a rate limit allows after an idle period, expressed as milliseconds' worth of the rate.
const BURST_MS: u64 = 1000;

/// Minimum interval between two log lines of the same kind about one limit, in milliseconds.
const LIMIT_LOG_INTERVAL_MS: u64 = 10_000;

/// The window over which the reported utilization of a rate limit is measured, in milliseconds.
const RATE_WINDOW_MS: u64 = 5000;

/// The cost of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Cost {
    pub reads: u64,
    /// The number of writes. Each operation in a multi counts as one.
    pub writes: u64,
    /// The size of the request, plus the size of the replies that were sent since the previous request.
    pub bytes: u64,
}

/// An active limit, with counters of how often it has been reached.
#[derive(Debug)]
pub struct ActiveLimit {
    pub limit: Limit,
    /// The number of requests that had to wait.
    pub delayed: AtomicU64,
    /// The number of requests and connections that were refused.
    pub refused: AtomicU64,
    /// Rate limiters for the log lines about delays (index 0) and about refusals (index 1).
    log_limiters: [IntervalLimiter; 2],
}

impl ActiveLimit {
    pub(super) fn new(limit: Limit) -> Arc<ActiveLimit> {
        let delayed = AtomicU64::new(0);
        let refused = AtomicU64::new(0);
        Arc::new(ActiveLimit { limit, delayed, refused, log_limiters: Default::default() })
    }

    /// Counts a delay or a refusal for the subject `who`, and logs the message `what` unless a line of the
    /// same kind was logged recently.
    pub(crate) fn record_reached(&self, who: &str, what: &str, refused: bool, now: Instant) {
        if refused { &self.refused } else { &self.delayed }.fetch_add(1, Ordering::Relaxed);
        if !self.log_limiters[usize::from(refused)]
            .allow(Frequency::once_every_ms(LIMIT_LOG_INTERVAL_MS), now)
        {
            return;
        }
        let delayed = self.delayed.load(Ordering::Relaxed);
        let refused = self.refused.load(Ordering::Relaxed);
        warn!(limit = self.limit.name, who, delayed, refused, "limit.{}: {what}", self.limit.name);
    }
}

/// Returns the bucket rate for an allowance, or `None` if it is unlimited.
fn bucket_rate(per_second: Option<u64>) -> Option<Rate> {
    per_second.map(|per_second| Rate::with_burst_time(per_second, Duration::from_millis(BURST_MS)))
}

/// The costs that were charged in the current period of [`RATE_WINDOW_MS`] and in the previous one. They are
/// used only to report rates.
#[derive(Debug, Default)]
struct RecentCosts {
    period: u64,
    current: Cost,
    previous: Cost,
}

impl RecentCosts {
    fn advance(&mut self, now: Instant) {
        let period = now.millis() / RATE_WINDOW_MS;
        if period > self.period {
            let ended = std::mem::take(&mut self.current);
            self.previous = if period == self.period + 1 { ended } else { Cost::default() };
            self.period = period;
        }
    }
}

#[derive(Debug, Default)]
struct MeterState {
    recent: RecentCosts,
    reads: TokenBucket,
    writes: TokenBucket,
    bytes: TokenBucket,
}

/// Measures how much of a limit one subject uses.
#[derive(Debug)]
pub struct Meter {
    /// The limit that this meter enforces.
    pub rule: Arc<ActiveLimit>,
    /// The name of the subject, for logs.
    pub who: String,
    /// The number of connections that currently count toward this subject.
    pub connections: AtomicU64,
    used: Mutex<MeterState>,
}

impl Meter {
    pub(super) fn new(rule: &Arc<ActiveLimit>, who: String) -> Arc<Meter> {
        let rule = Arc::clone(rule);
        let connections = AtomicU64::new(0);
        Arc::new(Meter { rule, who, connections, used: Mutex::default() })
    }

    /// Returns how long a request with this cost has to wait. Only the rates that the request uses are
    /// considered.
    pub(crate) fn wait(&self, cost: &Cost, now: Instant) -> Duration {
        let allowances = &self.rule.limit.allowances;
        let used = self.used.lock();
        [
            (cost.reads, used.reads, allowances.reads),
            (cost.writes, used.writes, allowances.writes),
            (cost.bytes, used.bytes, allowances.bytes),
        ]
        .into_iter()
        .filter(|(tokens, ..)| *tokens > 0)
        .filter_map(|(_, bucket, allowance)| Some(bucket.wait(bucket_rate(allowance)?, now)))
        .max()
        .unwrap_or_default()
    }

    /// Returns whether the whole allowance is available, so that a new meter would behave the same as this
    /// one.
    pub(crate) fn has_full_allowance(&self, now: Instant) -> bool {
        let used = self.used.lock();
        [used.reads, used.writes, used.bytes].iter().all(|bucket| bucket.time_until_full(now).is_zero())
    }

    /// Returns the use per second during the last complete period.
    pub(crate) fn rates(&self, now: Instant) -> Cost {
        let recent = &mut self.used.lock().recent;
        recent.advance(now);
        let rate = |total: u64| total.saturating_mul(1000).div_ceil(RATE_WINDOW_MS);
        let Cost { reads, writes, bytes } = recent.previous;
        Cost { reads: rate(reads), writes: rate(writes), bytes: rate(bytes) }
    }

    /// Charges a request that will proceed, either now or after its wait.
    pub(crate) fn charge(&self, cost: &Cost, now: Instant) {
        let figures = &self.rule.limit.allowances;
        let mut used = self.used.lock();
        used.recent.advance(now);
        used.recent.current.reads += cost.reads;
        used.recent.current.writes += cost.writes;
        used.recent.current.bytes += cost.bytes;
        let take = |bucket: &mut TokenBucket, tokens: u64, allowance: Option<u64>| {
            if let Some(rate) = bucket_rate(allowance).filter(|_| tokens > 0) {
                bucket.take(tokens, rate, now);
            }
        };
        take(&mut used.reads, cost.reads, figures.reads);
        take(&mut used.writes, cost.writes, figures.writes);
        take(&mut used.bytes, cost.bytes, figures.bytes);
        // The size of a reply is not known in advance, so it is charged afterward. Cap the resulting debt, so
        // that one large reply cannot block the subject for minutes.
        if let Some(rate) = bucket_rate(figures.bytes) {
            used.bytes.cap_debt(Duration::from_millis(RESERVED_AHEAD_MS), rate, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::fair_share::{LimitAllowances, LimitSubject};

    fn meter(figures: LimitAllowances) -> Arc<Meter> {
        let subject = LimitSubject::EachIdentity("sasl".to_owned());
        Meter::new(
            &ActiveLimit::new(Limit { name: "a".to_owned(), subject, allowances: figures }),
            "sasl:x".to_owned(),
        )
    }

    /// Charges requests until one has to wait, and returns how many passed without waiting (at most 10,000).
    fn at_once(meter: &Meter, cost: &Cost, now: Instant) -> u32 {
        let mut passed = 0;
        while meter.wait(cost, now).is_zero() && passed < 10_000 {
            meter.charge(cost, now);
            passed += 1;
        }
        passed
    }

    #[test]
    fn a_second_is_saved_up_and_then_the_rate_holds() {
        let meter = meter(LimitAllowances { writes: Some(50), ..LimitAllowances::default() });
        let write = Cost { writes: 1, ..Cost::default() };
        let read = Cost { reads: 1, ..Cost::default() };
        let at = Instant::from_millis;
        assert_eq!(at_once(&meter, &write, at(60_000)), 51);
        assert_eq!(at_once(&meter, &read, at(60_000)), 10_000, "reads are not limited");
        assert_eq!(meter.wait(&write, at(60_000)), Duration::from_millis(20));
        assert_eq!(at_once(&meter, &write, at(60_100)), 5);
        assert_eq!(at_once(&meter, &write, at(90_000)), 51, "no more than a second is saved up");
    }

    #[test]
    fn rates_are_those_of_the_last_complete_period() {
        let meter = meter(LimitAllowances::default());
        let period = |n| Instant::from_millis(n * RATE_WINDOW_MS);
        meter.charge(&Cost { writes: 20 * RATE_WINDOW_MS / 1000, ..Cost::default() }, period(7));
        assert_eq!([7, 8, 9].map(|n| meter.rates(period(n)).writes), [0, 20, 0]);
    }

    #[test]
    fn a_large_reply_delays_the_next_request_by_a_second_at_most() {
        let meter = meter(LimitAllowances { bytes: Some(1000), ..LimitAllowances::default() });
        let now = Instant::from_millis(60_000);
        meter.charge(&Cost { bytes: 1_000_000, ..Cost::default() }, now);
        let wait = meter.wait(&Cost { bytes: 1, ..Cost::default() }, now);
        assert_eq!(wait, Duration::from_millis(RESERVED_AHEAD_MS));
    }
}

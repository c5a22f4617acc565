//! What the subject of a limit has used.
//!
//! # Invariants
//!
//! * A rate is kept as the time up to which it is used up. Whoever used nothing for a while may use what
//!   [`BURST_MS`] are worth at once; nobody saves up more.
//! * What is refused costs nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tracing::warn;

use crate::config::fair_share::Limit;
use crate::limits::{BURST_MS, LIMIT_NAMED_EVERY_MS, RATE_WINDOW_MS, RESERVED_AHEAD_MS};
use crate::types::{Instant, OnceEvery};

/// What a request costs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Cost {
    pub reads: u64,
    /// Writes; each part of a multi is one.
    pub writes: u64,
    /// Bytes of the request, and of answers since the last one.
    pub bytes: u64,
}

/// A limit in force, and how often it was felt.
#[derive(Debug)]
pub struct Rule {
    pub limit: Limit,
    /// Requests that had to wait.
    pub delayed: AtomicU64,
    /// Requests and connections that were refused.
    pub refused: AtomicU64,
    /// Log lines about who has to wait, and about who is refused.
    named: [OnceEvery; 2],
}

impl Rule {
    pub(super) fn new(limit: Limit) -> Arc<Rule> {
        let (delayed, refused) = (AtomicU64::new(0), AtomicU64::new(0));
        Arc::new(Rule { limit, delayed, refused, named: Default::default() })
    }

    /// Somebody met the limit: one line once in a while.
    pub fn met(&self, who: &str, what: &str, refused: bool, now: Instant) {
        if refused { &self.refused } else { &self.delayed }.fetch_add(1, Ordering::Relaxed);
        if !self.named[usize::from(refused)].passes(now, LIMIT_NAMED_EVERY_MS) {
            return;
        }
        let (delayed, refused) = (self.delayed.load(Ordering::Relaxed), self.refused.load(Ordering::Relaxed));
        warn!(limit = self.limit.name, who, delayed, refused, "limit.{}: {what}", self.limit.name);
    }
}

/// Time up to which a rate is used up.
#[derive(Debug, Default)]
struct UsedUntil(Instant);

impl UsedUntil {
    fn add(&mut self, n: u64, per_second: Option<u64>, now: Instant) {
        let Some(per_second) = per_second.filter(|_| n > 0) else { return };
        let saved = Instant::from_millis(now.millis().saturating_sub(BURST_MS));
        let nanos = u128::from(n) * 1_000_000_000 / u128::from(per_second);
        let worth = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
        self.0 = self.0.max(saved) + worth;
    }
}

/// What was charged in the current period of [`RATE_WINDOW_MS`] and in the one before.
#[derive(Debug, Default)]
struct Recent {
    period: u64,
    current: Cost,
    previous: Cost,
}

impl Recent {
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
struct Used {
    recent: Recent,
    reads: UsedUntil,
    writes: UsedUntil,
    bytes: UsedUntil,
}

/// What one subject of a limit uses.
#[derive(Debug)]
pub struct Meter {
    /// The limit.
    pub rule: Arc<Rule>,
    /// The subject, for people.
    pub who: String,
    pub connections: AtomicU64,
    used: Mutex<Used>,
}

impl Meter {
    pub(super) fn new(rule: &Arc<Rule>, who: String) -> Arc<Meter> {
        let (rule, connections) = (Arc::clone(rule), AtomicU64::new(0));
        Arc::new(Meter { rule, who, connections, used: Mutex::default() })
    }

    /// How long a request of this cost has to wait.
    pub fn wait(&self, cost: &Cost, now: Instant) -> Duration {
        let used = self.used.lock();
        let rates = [(cost.reads, &used.reads), (cost.writes, &used.writes), (cost.bytes, &used.bytes)];
        let waits = rates.into_iter().filter(|(n, _)| *n > 0).map(|(_, until)| until.0.since(now));
        waits.max().unwrap_or_default()
    }

    /// Whether the whole allowance is available, so that a new meter would behave the same.
    pub fn is_rested(&self, now: Instant) -> bool {
        let used = self.used.lock();
        let latest = used.reads.0.max(used.writes.0).max(used.bytes.0);
        latest.millis() <= now.millis().saturating_sub(BURST_MS)
    }

    /// The use per second in the last complete period.
    pub fn rates(&self, now: Instant) -> Cost {
        let recent = &mut self.used.lock().recent;
        recent.advance(now);
        let rate = |total: u64| total.saturating_mul(1000).div_ceil(RATE_WINDOW_MS);
        let Cost { reads, writes, bytes } = recent.previous;
        Cost { reads: rate(reads), writes: rate(writes), bytes: rate(bytes) }
    }

    /// It goes on, now or later.
    pub fn charge(&self, cost: &Cost, now: Instant) {
        let figures = &self.rule.limit.figures;
        let mut used = self.used.lock();
        used.recent.advance(now);
        used.recent.current.reads += cost.reads;
        used.recent.current.writes += cost.writes;
        used.recent.current.bytes += cost.bytes;
        used.reads.add(cost.reads, figures.reads, now);
        used.writes.add(cost.writes, figures.writes, now);
        used.bytes.add(cost.bytes, figures.bytes, now);
        // The size of a reply is not known in advance. One large reply must not block the subject for minutes.
        let latest = now + Duration::from_millis(RESERVED_AHEAD_MS);
        used.bytes.0 = used.bytes.0.min(latest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::fair_share::{Figures, Subject};

    fn meter(figures: Figures) -> Arc<Meter> {
        let subject = Subject::Each("sasl".to_owned());
        Meter::new(&Rule::new(Limit { name: "a".to_owned(), subject, figures }), "sasl:x".to_owned())
    }

    /// Requests that go on at once, one after the other.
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
        let meter = meter(Figures { writes: Some(50), ..Figures::default() });
        let (write, read) = (Cost { writes: 1, ..Cost::default() }, Cost { reads: 1, ..Cost::default() });
        let at = Instant::from_millis;
        assert_eq!(at_once(&meter, &write, at(60_000)), 51);
        assert_eq!(at_once(&meter, &read, at(60_000)), 10_000, "nobody limits reads");
        assert_eq!(meter.wait(&write, at(60_000)), Duration::from_millis(20));
        assert_eq!(at_once(&meter, &write, at(60_100)), 5);
        assert_eq!(at_once(&meter, &write, at(90_000)), 51, "no more than a second is saved up");
    }

    #[test]
    fn rates_are_those_of_the_last_complete_period() {
        let meter = meter(Figures::default());
        let period = |n| Instant::from_millis(n * RATE_WINDOW_MS);
        meter.charge(&Cost { writes: 20 * RATE_WINDOW_MS / 1000, ..Cost::default() }, period(7));
        assert_eq!([7, 8, 9].map(|n| meter.rates(period(n)).writes), [0, 20, 0]);
    }

    #[test]
    fn a_large_reply_delays_the_next_request_by_a_second_at_most() {
        let meter = meter(Figures { bytes: Some(1000), ..Figures::default() });
        let now = Instant::from_millis(60_000);
        meter.charge(&Cost { bytes: 1_000_000, ..Cost::default() }, now);
        let wait = meter.wait(&Cost { bytes: 1, ..Cost::default() }, now);
        assert_eq!(wait, Duration::from_millis(RESERVED_AHEAD_MS));
    }
}

//! Tracks the addresses whose authentication attempts fail repeatedly.
//!
//! Each address has a token bucket that holds [`REFUSALS_IN_A_ROW`] tokens and gains [`REFUSALS_FORGIVEN`]
//! per second. Every failure takes one. While the bucket is empty, authentication attempts from that address
//! are processed in the slow lane of the thread pool. This bounds the cost of a flood of failing attempts,
//! while valid credentials from the same address are still accepted.
//!
//! The table holds at most [`REFUSAL_SOURCES`] addresses. An address that is evicted starts again with a full
//! bucket.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;

use crate::limits::{REFUSAL_SOURCES, REFUSALS_IN_A_ROW};
use crate::types::{Instant, Rate, TokenBucket};

/// Rate at which an address's count of failed authentications decreases, per second.
const REFUSALS_FORGIVEN: u64 = 50;

/// The recent authentication failures of each source, which by default is an address.
#[derive(Debug)]
pub(crate) struct Penalties<S = IpAddr> {
    buckets: Mutex<HashMap<S, TokenBucket>>,
    rate: Rate,
    in_a_row: u64,
}

impl Default for Penalties {
    fn default() -> Penalties {
        Penalties::new(REFUSALS_FORGIVEN, REFUSALS_IN_A_ROW)
    }
}

impl<S: Eq + Hash> Penalties<S> {
    pub(crate) fn new(forgiven_per_second: u64, in_a_row: u64) -> Penalties<S> {
        Penalties { buckets: Mutex::default(), rate: Rate::new(forgiven_per_second, in_a_row), in_a_row }
    }

    /// Records a failed authentication attempt from `source`.
    pub(crate) fn record_failure(&self, source: S, now: Instant) {
        let mut buckets = self.buckets.lock();
        if buckets.len() >= REFUSAL_SOURCES && !buckets.contains_key(&source) {
            evict(&mut buckets, now);
        }
        let bucket = buckets.entry(source).or_default();
        bucket.take(1, self.rate, now);
        // Let the bucket go into debt by up to one second's worth of tokens. If it stopped at zero, it would
        // gain a fraction of a token between two attempts of a steady flood. It would then no longer count as
        // empty, and the address would return to the normal lane.
        bucket.cap_debt(Duration::from_secs(1), self.rate, now);
    }

    /// Returns whether authentication attempts from `source` have to be slowed down.
    pub(crate) fn is_flooding(&self, source: S, now: Instant) -> bool {
        let is_empty =
            |bucket: &TokenBucket| bucket.time_until_full(now) >= self.rate.time_for(self.in_a_row);
        self.buckets.lock().get(&source).is_some_and(is_empty)
    }
}

/// Makes room in the table by removing all full buckets. If the table is still full, also removes the half
/// of the addresses with the fewest failures.
fn evict<S>(buckets: &mut HashMap<S, TokenBucket>, now: Instant) {
    buckets.retain(|_, bucket| !bucket.time_until_full(now).is_zero());
    if buckets.len() < REFUSAL_SOURCES {
        return;
    }
    let mut refill_times: Vec<Duration> =
        buckets.values().map(|bucket| bucket.time_until_full(now)).collect();
    refill_times.sort_unstable();
    let middle = refill_times.get(refill_times.len() / 2).copied().unwrap_or_default();
    buckets.retain(|_, bucket| bucket.time_until_full(now) > middle);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(n: u32) -> IpAddr {
        IpAddr::from(n.to_be_bytes())
    }

    #[test]
    fn only_the_flooding_address_is_slowed_and_only_until_its_bucket_refills() {
        let penalties: Penalties = Penalties::default();
        let at = Instant::from_millis;
        for _ in 0..REFUSALS_IN_A_ROW - 1 {
            penalties.record_failure(host(1), at(0));
        }
        assert!(!penalties.is_flooding(host(1), at(0)));
        penalties.record_failure(host(1), at(0));
        assert!(penalties.is_flooding(host(1), at(0)) && !penalties.is_flooding(host(2), at(0)));
        assert!(!penalties.is_flooding(host(1), at(100)));
    }

    #[test]
    fn the_table_is_bounded_and_keeps_the_worst() {
        let penalties: Penalties = Penalties::default();
        let now = Instant::from_millis(0);
        for _ in 0..300 {
            penalties.record_failure(host(0), now);
        }
        for n in 1..3 * REFUSAL_SOURCES as u32 {
            penalties.record_failure(host(n), now);
        }
        assert!(penalties.buckets.lock().len() <= REFUSAL_SOURCES);
        assert!(penalties.is_flooding(host(0), now));
    }
}

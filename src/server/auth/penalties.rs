//! Tracks the addresses whose authentication attempts fail repeatedly.
//!
//! Each address has a leaky bucket. Every failure adds one to it, and it drains by [`REFUSALS_FORGIVEN`] per
//! second. While the level is at least [`REFUSALS_IN_A_ROW`], tokens from that address are processed in the
//! slow lane of the thread pool. This bounds the cost of a flood of failing attempts, while valid credentials
//! from the same address are still accepted.
//!
//! The table holds at most [`REFUSAL_SOURCES`] addresses. An address that is evicted starts again from zero.

use std::collections::HashMap;
use std::net::IpAddr;

use parking_lot::Mutex;

use crate::limits::{REFUSAL_SOURCES, REFUSALS_FORGIVEN, REFUSALS_IN_A_ROW};
use crate::types::Instant;

/// The leaky bucket of one address. `refusals` was its level at the time `at`.
#[derive(Debug, Clone, Copy)]
struct FailureBucket {
    refusals: f64,
    at: Instant,
}

impl FailureBucket {
    fn level(&self, now: Instant) -> f64 {
        (self.refusals - now.since(self.at).as_secs_f64() * REFUSALS_FORGIVEN).max(0.0)
    }
}

/// The recent authentication failures of each address.
#[derive(Debug, Default)]
pub struct Penalties {
    buckets: Mutex<HashMap<IpAddr, FailureBucket>>,
}

impl Penalties {
    /// Records a failed authentication attempt from `source`.
    pub fn record_failure(&self, source: IpAddr, now: Instant) {
        let mut accounts = self.buckets.lock();
        if accounts.len() >= REFUSAL_SOURCES && !accounts.contains_key(&source) {
            evict(&mut accounts, now);
        }
        let account = accounts.entry(source).or_insert(FailureBucket { refusals: 0.0, at: now });
        // Cap the level one second's worth above the threshold. With a cap at the threshold itself, a steady
        // flood would drain below it between two attempts and return to the normal lane.
        let refusals = (account.level(now) + 1.0).min(REFUSALS_IN_A_ROW + REFUSALS_FORGIVEN);
        *account = FailureBucket { refusals, at: now };
    }

    /// Returns whether tokens from `source` have to use the slow lane.
    pub fn is_flooding(&self, source: IpAddr, now: Instant) -> bool {
        self.buckets.lock().get(&source).is_some_and(|account| account.level(now) >= REFUSALS_IN_A_ROW)
    }
}

/// Makes room in the table by removing all empty buckets. If the table is still full, also removes the half
/// of the addresses with the fewest failures.
fn evict(accounts: &mut HashMap<IpAddr, FailureBucket>, now: Instant) {
    accounts.retain(|_, account| account.level(now) > 0.0);
    if accounts.len() < REFUSAL_SOURCES {
        return;
    }
    let mut levels: Vec<f64> = accounts.values().map(|account| account.level(now)).collect();
    levels.sort_unstable_by(f64::total_cmp);
    let middle = levels.get(levels.len() / 2).copied().unwrap_or_default();
    accounts.retain(|_, account| account.level(now) > middle);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(n: u32) -> IpAddr {
        IpAddr::from(n.to_be_bytes())
    }

    #[test]
    fn only_the_flooding_address_is_slowed_and_only_until_its_bucket_drains() {
        let penalties = Penalties::default();
        let at = Instant::from_millis;
        for _ in 0..REFUSALS_IN_A_ROW as u32 - 1 {
            penalties.record_failure(host(1), at(0));
        }
        assert!(!penalties.is_flooding(host(1), at(0)));
        penalties.record_failure(host(1), at(0));
        assert!(penalties.is_flooding(host(1), at(0)) && !penalties.is_flooding(host(2), at(0)));
        assert!(!penalties.is_flooding(host(1), at(100)));
    }

    #[test]
    fn the_table_is_bounded_and_keeps_the_worst() {
        let penalties = Penalties::default();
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

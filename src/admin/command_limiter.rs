//! Limits the rate and the concurrency of expensive four-letter words and admin commands.
//!
//! Commands such as `cons`, `dump` and `wchc` visit every connection, session or watch, so running them too
//! often would slow the server down. A token bucket limits their rate, and a counter limits how many are in
//! progress. A command that exceeds either limit is refused immediately. Cheap commands do not use the
//! limiter, so they are never delayed or refused.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::{AcqRel, Relaxed};

use parking_lot::Mutex;

use crate::limits::{FOUR_LETTER_AT_ONCE, FOUR_LETTER_BURST, FOUR_LETTER_PER_SECOND};
use crate::types::Instant;

/// Decides whether an expensive command may run.
#[derive(Debug)]
pub struct CommandLimiter {
    bucket: Mutex<Bucket>,
    /// Number of permits that have not been dropped yet.
    running: Arc<AtomicUsize>,
}

#[derive(Debug)]
struct Bucket {
    /// The available tokens, multiplied by `TOKEN_SCALE`.
    level: u64,
    /// When the bucket was last refilled.
    last_refill: Instant,
}

/// The value of one token, which is the cost of one command. It equals the number of nanoseconds in a second,
/// so a refill is simply the elapsed nanoseconds times the rate per second, without rounding.
const TOKEN_SCALE: u64 = 1_000_000_000;

impl Default for CommandLimiter {
    fn default() -> Self {
        let bucket = Bucket { level: FOUR_LETTER_BURST * TOKEN_SCALE, last_refill: Instant(0) };
        Self { bucket: Mutex::new(bucket), running: Arc::default() }
    }
}

/// Permission to run one expensive command. Hold it until the response has been sent; dropping it frees the
/// slot for another command.
#[derive(Debug)]
pub struct CommandPermit(Arc<AtomicUsize>);

impl Drop for CommandPermit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, AcqRel);
    }
}

impl CommandLimiter {
    /// Returns a permit for one expensive command, or `None` if the concurrency limit or the rate limit has
    /// been reached.
    pub fn admit(&self, now: Instant) -> Option<CommandPermit> {
        let take = |n: usize| (n < FOUR_LETTER_AT_ONCE).then_some(n + 1);
        self.running.fetch_update(AcqRel, Relaxed, take).ok()?;
        // Create the permit before checking the bucket. If the bucket is empty, the early return drops the
        // permit, which undoes the increment above.
        let permit = CommandPermit(Arc::clone(&self.running));
        let mut bucket = self.bucket.lock();
        let passed = now.0.saturating_sub(bucket.last_refill.0);
        // Threads read the clock before they take the lock, so `now` may be earlier than the last refill.
        // Moving the refill time backwards would credit the same interval twice.
        bucket.last_refill = now.max(bucket.last_refill);
        let refill = passed.saturating_mul(FOUR_LETTER_PER_SECOND);
        bucket.level = bucket.level.saturating_add(refill).min(FOUR_LETTER_BURST * TOKEN_SCALE);
        bucket.level = bucket.level.checked_sub(TOKEN_SCALE)?;
        Some(permit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_admitted_and_then_the_rate_limit_applies() {
        let limiter = CommandLimiter::default();
        let mut now = Instant(5);
        let passed = (0..FOUR_LETTER_BURST * 3).filter(|_| limiter.admit(now).is_some()).count();
        assert_eq!(passed as u64, FOUR_LETTER_BURST);
        now.0 += 1_000_000_000;
        let passed = (0..FOUR_LETTER_BURST * 3).filter(|_| limiter.admit(now).is_some()).count();
        assert_eq!(passed as u64, FOUR_LETTER_PER_SECOND);
    }

    #[test]
    fn concurrent_commands_are_limited() {
        let limiter = CommandLimiter::default();
        let permits: Vec<_> = (0..FOUR_LETTER_AT_ONCE).map(|_| limiter.admit(Instant(1))).collect();
        assert!(permits.iter().all(Option::is_some));
        assert!(limiter.admit(Instant(1)).is_none());
        drop(permits);
        assert!(limiter.admit(Instant(1)).is_some());
    }
}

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

use crate::limits::FOUR_LETTER_BURST;
use crate::types::{Instant, Rate, TokenBucket};

/// Maximum number of expensive four-letter words (`cons`, `dump`, `stat`, `wchc`, `wchp`) that are processed
/// concurrently. Further ones are refused with an explanatory message.
const FOUR_LETTER_AT_ONCE: usize = 4;

/// Sustained rate of expensive four-letter words, per second. Beyond it, they are refused with an explanatory
/// message.
const FOUR_LETTER_PER_SECOND: u64 = 20;

/// Each command costs one token.
const RATE: Rate = Rate::new(FOUR_LETTER_PER_SECOND, FOUR_LETTER_BURST);

/// Decides whether an expensive command may run.
#[derive(Debug, Default)]
pub(crate) struct CommandLimiter {
    bucket: Mutex<TokenBucket>,
    /// Number of permits that have not been dropped yet.
    running: Arc<AtomicUsize>,
}

/// Permission to run one expensive command. Hold it until the response has been sent; dropping it frees the
/// slot for another command.
#[derive(Debug)]
pub(crate) struct CommandPermit(Arc<AtomicUsize>);

impl Drop for CommandPermit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, AcqRel);
    }
}

impl CommandLimiter {
    /// Returns a permit for one expensive command, or `None` if the concurrency limit or the rate limit has
    /// been reached.
    pub(crate) fn admit(&self, now: Instant) -> Option<CommandPermit> {
        let take = |n: usize| (n < FOUR_LETTER_AT_ONCE).then_some(n + 1);
        self.running.try_update(AcqRel, Relaxed, take).ok()?;
        // Create the permit before checking the bucket. If the bucket is empty, the permit is dropped,
        // which undoes the increment above.
        let permit = CommandPermit(Arc::clone(&self.running));
        self.bucket.lock().try_take(1, RATE, now).then_some(permit)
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

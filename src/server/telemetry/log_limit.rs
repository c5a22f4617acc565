//! A rate limiter for repetitive log lines.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};

use crate::limits::REFUSALS_LOGGED_PER_SECOND;
use crate::types::Instant;

/// Allows a few log lines per second and counts the ones that it suppresses.
#[derive(Default)]
pub struct LogLimit {
    second: AtomicU64,
    passed: AtomicU32,
    suppressed: AtomicU64,
}

impl LogLimit {
    /// Returns `None` if this line should be suppressed. Otherwise returns the number of lines suppressed
    /// since the last one that was logged.
    pub fn passes(&self, now: Instant) -> Option<u64> {
        let second = now.millis() / 1000;
        // A race between threads can let an extra line through, which is harmless.
        if self.second.swap(second, Relaxed) != second {
            self.passed.store(0, Relaxed);
        }
        if self.passed.fetch_add(1, Relaxed) < REFUSALS_LOGGED_PER_SECOND {
            return Some(self.suppressed.swap(0, Relaxed));
        }
        self.suppressed.fetch_add(1, Relaxed);
        None
    }
}

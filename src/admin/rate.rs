//! The rate limit for the `snapshot` and `restore` admin commands, modeled on ZooKeeper's `RateLimiter`.

use std::time::Duration;

use parking_lot::Mutex;

use crate::types::Instant;

/// Allows an operation at most once per interval. This holds even if the times that callers pass in go
/// backwards.
#[derive(Debug)]
pub struct RateLimiter {
    interval: Duration,
    /// When the operation was last allowed.
    last: Mutex<Option<Instant>>,
}

impl RateLimiter {
    /// Creates a limiter that allows the first call immediately and then one call per `interval`.
    pub fn new(interval: Duration) -> RateLimiter {
        RateLimiter { interval, last: Mutex::new(None) }
    }

    /// Returns whether the operation may run at `now`. If it may, a new interval starts.
    pub fn allow(&self, now: Instant) -> bool {
        let mut last = self.last.lock();
        let passes = last.is_none_or(|last| now > last + self.interval);
        if passes {
            *last = Some(now);
        }
        passes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_call_is_allowed_per_interval() {
        let limiter = RateLimiter::new(Duration::from_millis(100));
        let at = Instant::from_millis;
        assert!(limiter.allow(at(5)));
        assert!(!limiter.allow(at(5)) && !limiter.allow(at(105)));
        assert!(limiter.allow(at(106)));
        assert!(!limiter.allow(at(107)));
    }
}

//! Measuring how long something has been silent, without counting pauses of the member that measures.
//!
//! A member that was stopped, swapped out or busy finds its deadlines expired when it resumes, while the messages of its
//! peers are still unread. So the limit is divided into [`STRIKES`] parts, and each part has to be observed by a timeout
//! of its own. A pause of any length counts as one part, and the member reads its input before the next one ends.

use crate::types::{Instant, mutant};
use std::time::Duration;

const STRIKES: u32 = 4;

/// A peer is never suspected before it has missed this many pings, whatever the two members' settings are.
const MISSED_PINGS: u32 = 4;

/// The limit for a peer with which pings are exchanged every `ping_interval`.
pub(super) fn peer_limit(configured: Duration, ping_interval: Duration) -> Duration {
    configured.max(ping_interval * MISSED_PINGS)
}

#[derive(Clone, Copy, Debug)]
pub struct SilenceTimer {
    heard: Instant,
    /// When the current part of the limit began.
    checked: Instant,
    strikes: u32,
}

impl SilenceTimer {
    pub fn new(now: Instant) -> SilenceTimer {
        SilenceTimer { heard: now, checked: now, strikes: 0 }
    }

    /// Records a sign of life, unless a later one is known.
    pub fn heard(&mut self, at: Instant) {
        if at > self.heard {
            *self = SilenceTimer::new(at);
        }
    }

    /// When [`SilenceTimer::check`] has to be called next.
    pub fn due(&self, limit: Duration) -> Instant {
        self.checked + limit / STRIKES
    }

    /// Counts the current part of `limit` if it has passed.
    pub fn check(&mut self, limit: Duration, now: Instant) {
        if now < self.due(limit) {
            return;
        }
        let is_charged = mutant::on("own-pause-is-silence") && now.since(self.checked) >= limit;
        self.strikes = self.strikes.saturating_add(if is_charged { STRIKES } else { 1 });
        self.checked = now;
    }

    /// Whether the silence has lasted for `times` the limit.
    pub fn has_lasted(&self, times: u32) -> bool {
        self.strikes >= STRIKES * times
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(1);

    fn expiry(timer: &mut SilenceTimer) -> Instant {
        loop {
            let now = timer.due(LIMIT);
            timer.check(LIMIT, now);
            if timer.has_lasted(1) {
                return now;
            }
        }
    }

    #[test]
    fn the_limit_counts_from_the_latest_sign_of_life() {
        let mut timer = SilenceTimer::new(Instant::from_millis(0));
        timer.check(LIMIT, Instant::from_millis(250));
        timer.heard(Instant::from_millis(300));
        timer.heard(Instant::from_millis(100));
        assert_eq!(expiry(&mut timer), Instant::from_millis(1300));
    }

    #[test]
    fn a_long_pause_counts_as_a_quarter_of_the_limit() {
        let mut timer = SilenceTimer::new(Instant::from_millis(0));
        for _ in 0..10 {
            timer.check(LIMIT, Instant::from_millis(60_000));
        }
        assert_eq!(expiry(&mut timer), Instant::from_millis(60_750));
    }
}

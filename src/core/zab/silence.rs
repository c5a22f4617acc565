//! Measures how long a peer or a disk has been silent, without counting pauses of the measuring process
//! itself.
//!
//! A member that was stopped, swapped out or busy finds its deadlines expired when it resumes, while the
//! messages from its peers are still unread. The limit is therefore divided into [`STRIKES`] intervals, and
//! each call to `check` counts at most one interval as silent. A pause of any length counts as one interval,
//! and the member reads its input before the next interval ends.

use crate::types::{Instant, mutant};
use std::time::Duration;

/// The number of intervals into which a limit is divided.
pub(super) const STRIKES: u32 = 4;

/// A peer must miss at least this many pings before it is considered silent, regardless of either member's
/// settings.
pub(crate) const MISSED_PINGS: u32 = 4;

/// The silence limit for a peer with which pings are exchanged every `ping_interval`.
pub(crate) fn peer_limit(configured: Duration, ping_interval: Duration) -> Duration {
    configured.max(ping_interval * MISSED_PINGS)
}

/// Measures the time since the last sign of life, in quarters of a limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SilenceTimer {
    heard: Instant,
    /// When the current interval began.
    checked: Instant,
    /// The number of intervals that have passed since the last sign of life.
    strikes: u32,
}

impl SilenceTimer {
    pub(crate) fn new(now: Instant) -> SilenceTimer {
        SilenceTimer { heard: now, checked: now, strikes: 0 }
    }

    /// Records a sign of life, unless a later one is known. The intervals that have ended since `at` still count.
    ///
    /// `at` can be old. A leader has last heard a quorum when it heard the slowest member of one, so the return of a
    /// single follower can advance that time by a millisecond, although the quorum is still silent.
    pub(crate) fn heard(&mut self, at: Instant, limit: Duration) {
        if at <= self.heard {
            return;
        }
        self.heard = at;
        let interval = limit / STRIKES;
        let ended = self.checked.since(at).div_duration_f64(interval) as u32;
        let ended = if mutant::on("old-sign-of-life-ends-silence") { 0 } else { ended };
        if ended <= self.strikes {
            self.strikes = ended;
            self.checked = at + interval * ended;
        }
    }

    /// When [`SilenceTimer::check`] has to be called next.
    pub(crate) fn due(&self, limit: Duration) -> Instant {
        self.checked + limit / STRIKES
    }

    /// Counts the current interval as silent if it has ended.
    pub(crate) fn check(&mut self, limit: Duration, now: Instant) {
        if now < self.due(limit) {
            return;
        }
        let is_charged = mutant::on("own-pause-is-silence") && now.since(self.checked) >= limit;
        self.strikes = self.strikes.saturating_add(if is_charged { STRIKES } else { 1 });
        self.checked = now;
    }

    pub(super) fn strikes(&self) -> u32 {
        self.strikes
    }

    /// Whether the silence has lasted for at least the limit multiplied by `times`.
    pub(crate) fn has_lasted(&self, times: u32) -> bool {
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
        timer.heard(Instant::from_millis(300), LIMIT);
        timer.heard(Instant::from_millis(100), LIMIT);
        assert_eq!(expiry(&mut timer), Instant::from_millis(1300));
    }

    #[test]
    fn an_old_sign_of_life_does_not_end_the_silence() {
        mutant::assert_detects(&["old-sign-of-life-ends-silence"], || {
            let mut timer = SilenceTimer::new(Instant::from_millis(0));
            (1..=6).for_each(|n| timer.check(LIMIT, Instant::from_millis(n * 250)));
            timer.heard(Instant::from_millis(1), LIMIT);
            assert!(timer.has_lasted(1));
            timer.heard(Instant::from_millis(900), LIMIT);
            assert_eq!(expiry(&mut timer), Instant::from_millis(1900));
        });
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

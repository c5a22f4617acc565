//! Reads the monotonic clock, the wall clock and the CPU time of the current thread.
//!
//! # Invariants
//!
//! * [`mono`] is `CLOCK_MONOTONIC`, which never jumps. It counts from the boot of the machine and not from
//!   the start of the process, so its readings can be sent to systemd, which uses the same clock.
//! * The wall clock is used for dates, for timestamps that clients and logs show, and to choose the first
//!   session ID of a run. It is never used for timeouts.

use rustix::time::{ClockId, Timespec, clock_gettime};

use crate::types::{Instant, Now};

/// Returns the current monotonic and wall-clock time.
#[inline]
pub(crate) fn now() -> Now {
    Now { mono: mono(), wall_ms: wall_ms() }
}

/// Returns the current time of the monotonic clock.
#[inline]
pub fn mono() -> Instant {
    Instant(nanos(clock_gettime(ClockId::Monotonic)).max(1))
}

/// Returns the wall-clock time in milliseconds since the Unix epoch.
#[inline]
pub fn wall_ms() -> i64 {
    let now = clock_gettime(ClockId::Realtime);
    now.tv_sec.saturating_mul(1000).saturating_add(now.tv_nsec / 1_000_000)
}

pub(crate) fn unix_seconds() -> i64 {
    wall_ms().div_euclid(1000)
}

/// Returns the CPU time that the current thread has used, which excludes time spent blocked or waiting for a
/// CPU. Each call makes a system call.
pub(crate) fn thread_cpu_time() -> Instant {
    Instant(nanos(clock_gettime(ClockId::ThreadCPUTime)).max(1))
}

fn nanos(t: Timespec) -> u64 {
    let seconds = u64::try_from(t.tv_sec).unwrap_or(0);
    let rest = u64::try_from(t.tv_nsec).unwrap_or(0);
    seconds.saturating_mul(1_000_000_000).saturating_add(rest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn the_clocks_run() {
        let before = now();
        std::thread::sleep(Duration::from_millis(2));
        let passed = mono().since(before.mono);
        assert!(passed >= Duration::from_millis(2) && passed < Duration::from_secs(60));
        let year_2020 = 1_577_836_800_000;
        assert!(before.wall_ms > year_2020 && wall_ms() >= before.wall_ms);
    }
}

//! Time values for the code that does no I/O. That code never reads a clock; the I/O layer or the simulator
//! passes the time in.
//!
//! # Invariants
//!
//! * [`Instant`] is monotonic. It counts nanoseconds from an origin that the caller chooses, such as the
//!   start of the process or of a simulation.
//! * Wall-clock time can jump, so it is used only for timestamps (in transaction headers and logs) and for
//!   TTL expiry, never for timeouts.

use std::ops::{Add, Sub};
use std::time::Duration;

/// A point in monotonic time, in nanoseconds since the clock's origin.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Instant(pub u64);

impl Instant {
    /// Returns the milliseconds since the origin, rounded down.
    pub const fn millis(self) -> u64 {
        self.0 / 1_000_000
    }

    /// Returns the instant `ms` milliseconds after the origin.
    pub const fn from_millis(ms: u64) -> Instant {
        Instant(ms.saturating_mul(1_000_000))
    }

    /// Returns the instant that is `duration` earlier, or `None` if that would be before the origin.
    pub(crate) fn checked_sub(self, duration: Duration) -> Option<Instant> {
        self.0.checked_sub(u64::try_from(duration.as_nanos()).ok()?).map(Instant)
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later than `self`.
    pub const fn since(self, earlier: Instant) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;
    fn add(self, d: Duration) -> Instant {
        Instant(self.0.saturating_add(u64::try_from(d.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl Sub<Instant> for Instant {
    type Output = Duration;
    fn sub(self, earlier: Instant) -> Duration {
        self.since(earlier)
    }
}

/// The current monotonic and wall-clock time. The I/O layer reads both together and passes them in with every
/// input.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Now {
    /// Monotonic time, used for timeouts, latencies and session expiry.
    pub mono: Instant,
    /// Milliseconds since the Unix epoch, used for ctime, mtime and TTLs. This clock may go backwards.
    pub wall_ms: i64,
}

//! Bounds of an ensemble with two sites.
//!
//! # Invariants
//!
//! * Times are milliseconds of a member's own monotonic clock.

/// How often a member sends its heartbeat. The lag is known to within this time.
pub const HEARTBEAT_MS: u64 = 250;

/// The same during a planned switch, while writes wait. It stays below the rate at which an election connection is
/// read ([`ELECTION_NOTES_PER_SECOND`](super::ELECTION_NOTES_PER_SECOND)).
pub const SWITCH_HEARTBEAT_MS: u64 = 20;

/// After this silence `promote` no longer says that a site answers, and waits for it to time out.
pub const HEARTBEAT_OVERDUE_MS: u64 = 3 * HEARTBEAT_MS;

/// A member whose last heartbeat is this old counts as gone: twelve heartbeats are missing.
pub const HEARTBEAT_TIMEOUT_MS: u64 = 3000;

/// A planned switch is refused while the standby site lags by more: writes would wait for as long.
pub const SWITCH_LAG_MS: u64 = 2000;

/// How long the leader holds writes back for a planned switch. Past it the switch is given up.
pub const SWITCH_TIMEOUT_MS: u64 = 5000;

/// How long an unplanned promotion waits for fresh heartbeats from its own site. Past it the request lapses.
pub const TAKE_OVER_MS: u64 = 4 * HEARTBEAT_MS;

/// Positions of the leader that a lagging member remembers. Past it every second one is dropped.
pub const LAG_SAMPLES: usize = 1024;

/// A link with a bandwidth limit sends what is due in this time at once. Timers are no finer than a millisecond.
pub const BANDWIDTH_BURST_MS: u64 = 20;

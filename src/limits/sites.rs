//! Timeouts and limits of an ensemble with two sites. Each member measures the times on its own monotonic
//! clock.

/// Interval between a member's heartbeats, in milliseconds. This is also the precision with which the
/// replication lag is known.
pub(crate) const HEARTBEAT_MS: u64 = 250;

/// Interval between heartbeats during a planned switch, in milliseconds. It is shorter because writes are
/// paused during the switch. The resulting rate stays below
/// [`ELECTION_NOTES_PER_SECOND`](super::ELECTION_NOTES_PER_SECOND), the rate at which an election connection
/// is read.
pub(crate) const SWITCH_HEARTBEAT_MS: u64 = 20;

/// Time without a heartbeat after which `promote` no longer reports the other site as answering, in
/// milliseconds. Instead, `promote` waits for that site to time out.
pub(crate) const HEARTBEAT_OVERDUE_MS: u64 = 3 * HEARTBEAT_MS;

/// Time without a heartbeat after which a member is considered lost, in milliseconds. This equals twelve
/// missed heartbeats.
pub(crate) const HEARTBEAT_TIMEOUT_MS: u64 = 3000;

/// Maximum time for which the leader pauses writes during a planned switch, in milliseconds. After it, the
/// switch is abandoned.
pub(crate) const SWITCH_TIMEOUT_MS: u64 = 5000;

/// How long an unplanned promotion waits for fresh heartbeats from the members of its own site, in
/// milliseconds. After it, the request expires.
pub(crate) const TAKE_OVER_MS: u64 = 4 * HEARTBEAT_MS;

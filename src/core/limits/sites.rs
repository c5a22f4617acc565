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
pub const HEARTBEAT_TIMEOUT_MS: u64 = 3000;

/// Maximum time for which the leader pauses writes during a planned switch, in milliseconds. After it, the
/// switch is abandoned.
pub const SWITCH_TIMEOUT_MS: u64 = 5000;

/// How long an unplanned promotion waits for fresh heartbeats from the members of its own site once it is due,
/// in milliseconds. After it, the request expires.
pub(crate) const TAKE_OVER_MS: u64 = 8 * HEARTBEAT_MS;

/// How long the active site may be without a majority before it has to ask the standby site, in milliseconds.
/// This outlasts a blip of several seconds and TCP's backoff after it. The other site relies on this value, so
/// a later release must not raise it.
pub(crate) const CONFIRMATION_MS: u64 = 15_000;

/// How long a voter relies on an answer of the standby site, in milliseconds. It has to cover a round trip on
/// a congested link. As with [`CONFIRMATION_MS`], the other site relies on this value.
pub(crate) const STANDBY_ANSWER_MS: u64 = 5000;

/// How long a member of the standby site assumes that a voter relies on its answer, in milliseconds.
pub(crate) const STANDBY_ANSWER_WAIT_MS: u64 = 6000;

/// Time from the request for an unplanned promotion until it is due, in milliseconds.
pub(crate) const PROMOTION_WAIT_MS: u64 = 17_000;

// Each wait outlasts its period even if one clock is 5% fast and the other 5% slow.
const _: () = assert!(PROMOTION_WAIT_MS * 95 > CONFIRMATION_MS * 105);
const _: () = assert!(STANDBY_ANSWER_WAIT_MS * 95 > STANDBY_ANSWER_MS * 105);

//! Constants for the per-client limits that are configured with `limit.<name>.*` (see
//! [`crate::config::fair_share`]).

/// How far in advance a delayed request is charged against a rate limit, in milliseconds. A request that has
/// to wait longer is not charged until its turn is this close. As a result, a client that disconnects leaves
/// little debt for other clients under the same limit.
pub(crate) const RESERVED_AHEAD_MS: u64 = 1000;

/// Delay before a connection's queue of delayed requests is tried again when the server or the client's
/// socket is busy, in milliseconds.
pub(crate) const BUSY_RETRY_MS: u64 = 10;

/// Maximum number of delayed requests of one connection that are released in one step.
pub(crate) const RELEASED_AT_ONCE: usize = 64;

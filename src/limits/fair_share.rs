//! Constants for the per-client limits that are configured with `limit.<name>.*` (see
//! [`crate::config::fair_share`]).

/// Maximum number of configured limits, which is bounded because every client request is checked against all
/// of them. Further limits are reported as configuration errors.
pub(crate) const FAIR_SHARE_LIMITS: usize = 64;

/// The burst that a rate limit allows after an idle period, expressed as milliseconds' worth of the rate.
pub(crate) const BURST_MS: u64 = 1000;

/// How far in advance a delayed request is charged against a rate limit, in milliseconds. A request that has
/// to wait longer is not charged until its turn is this close. As a result, a client that disconnects leaves
/// little debt for other clients under the same limit.
pub(crate) const RESERVED_AHEAD_MS: u64 = 1000;

/// Memory that the delayed requests of one connection may always use, in bytes.
pub(crate) const QUEUED_BYTES: usize = 4 << 20;

/// While the delayed requests of all connections use less than this many bytes, a connection may exceed
/// [`QUEUED_BYTES`]. Otherwise the server stops reading from its socket. That is a last resort, because pings
/// then go unanswered, which makes kazoo reconnect.
pub(crate) const SHARED_QUEUED_BYTES: usize = 32 << 20;

/// Number of session timeouts for which a client may send nothing before its delayed requests are released
/// regardless of rate limits. It is the time by which a queue can prolong the session of a hung client.
pub(crate) const SILENT_QUEUE_TIMEOUTS: u32 = 2;

/// Delay before a connection's queue of delayed requests is tried again when the server or the client's
/// socket is busy, in milliseconds.
pub(crate) const BUSY_RETRY_MS: u64 = 10;

/// Interval at which delayed requests are released, in milliseconds. Releasing them together lets them share
/// one wake-up and one sync of the log.
pub(crate) const RELEASED_EVERY_MS: u64 = 50;

/// Maximum number of delayed requests of one connection that are released in one step.
pub(crate) const RELEASED_AT_ONCE: usize = 64;

/// Minimum interval between two log lines of the same kind about one limit, in milliseconds.
pub(crate) const LIMIT_LOG_INTERVAL_MS: u64 = 10_000;

/// The amount added to the nice value of the thread that serves connections that are over a limit. It gives
/// that thread about a third of the CPU time of a normal thread. With a smaller share, pings would be
/// delayed, and so would any write that waits for this thread to finish reading the tree.
pub(crate) const OVER_LIMIT_NICENESS: i32 = 5;

/// The multiple of its `watches` limit that a connection may reach through `setWatches`. Beyond it, the
/// connection is closed.
///
/// The protocol cannot tell a client that a restored watch was refused, so this leaves a margin for watches
/// that were set under an earlier, higher limit.
pub(crate) const RESTORED_WATCHES_FACTOR: u64 = 2;

/// Number of `setWatches` requests per connection that are exempt from rate limits. Further ones are charged
/// normally. The Java client sends one such request for every 128 KiB of paths.
pub(crate) const FREE_SET_WATCHES: u32 = 256;

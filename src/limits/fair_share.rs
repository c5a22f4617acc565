//! Bounds of `limit.<name>.*`: [`crate::config::fair_share`] and the server's part.

/// Limits in force at once: each request of a client is held against all of them.
pub const FAIR_SHARE_LIMITS: usize = 64;

/// What a rate lets through at once after a pause, ms of its worth.
pub const BURST_MS: u64 = 1000;

/// Longest time that a request waits for its turn, ms; one that would wait longer is refused. Well below the time-out
/// of any session, so that its client does not take the server for dead.
pub const LONGEST_DELAY_MS: u64 = 1000;

/// Memory for the requests of one connection that wait, bytes. Past it further ones are refused, so that the connection
/// is still read and its pings are seen.
pub const DELAYED_BYTES: usize = 1 << 20;

/// The same with the refusals that wait for their place, without their data: some 30,000. Past it nothing is read.
pub const DELAYED_AND_REFUSED_BYTES: usize = 4 << 20;

/// Requests that waited go on together, this often, ms: they share a wake-up and a sync of the log.
pub const RELEASED_EVERY_MS: u64 = 50;

/// Requests of one connection that go on in one step.
pub const RELEASED_AT_ONCE: usize = 64;

/// Shortest time between two log lines about one limit, ms.
pub const LIMIT_NAMED_EVERY_MS: u64 = 10_000;

/// How much nicer than others the thread of connections over a limit is. It gets a third of their processor time: with
/// less, pings would wait, and so would a write while this thread reads the tree.
pub const OVER_LIMIT_NICENESS: i32 = 5;

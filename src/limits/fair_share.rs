//! Bounds of `limit.<name>.*`: [`crate::config::fair_share`] and the server's part.

/// Limits in force at once: each request of a client is held against all of them.
pub const FAIR_SHARE_LIMITS: usize = 64;

/// What a rate lets through at once after a pause, ms of its worth.
pub const BURST_MS: u64 = 1000;

/// How far ahead a request may reserve its share of a rate, ms. A request that has to wait longer is charged later, so
/// a client that disconnects leaves little debt for the others under the same limit.
pub const RESERVED_AHEAD_MS: u64 = 1000;

/// Memory for the queued requests of one connection, bytes. Beyond it the socket is not read.
pub const QUEUED_BYTES: usize = 4 << 20;

/// Delay before a queue is tried again when the server or the client's socket is busy, ms.
pub const BUSY_RETRY_MS: u64 = 10;

/// Requests that waited go on together, this often, ms: they share a wake-up and a sync of the log.
pub const RELEASED_EVERY_MS: u64 = 50;

/// Requests of one connection that go on in one step.
pub const RELEASED_AT_ONCE: usize = 64;

/// Shortest time between two log lines about one limit, ms.
pub const LIMIT_NAMED_EVERY_MS: u64 = 10_000;

/// How much nicer than others the thread of connections over a limit is. It gets a third of their processor time: with
/// less, pings would wait, and so would a write while this thread reads the tree.
pub const OVER_LIMIT_NICENESS: i32 = 5;

/// How many times its limit of `watches` a connection may hold through setWatches. A client cannot be told that a
/// restored watch was refused, so there is a margin for watches that it set under an earlier, higher limit.
pub const RESTORED_WATCHES_FACTOR: u64 = 2;

/// setWatches requests of a connection that are exempt from rates. Java's client sends one for each 128 KiB of paths.
pub const FREE_SET_WATCHES: u32 = 256;

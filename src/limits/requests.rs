//! Bounds of what one client can pile up by asking.
//!
//! # Invariants
//!
//! * Nothing that a client asks for makes a transaction that a follower would not take.

/// Identities that a connection may hold when it adds one by an auth packet; past it AUTHFAILED. Each is looked at
/// in every check of an ACL, and goes with every request to the leader. Clients add a handful.
pub const IDENTITIES: usize = 256;

/// Bytes of these identities; past it AUTHFAILED.
pub const IDENTITY_BYTES: usize = 64 << 10;

/// Size from which on requests under way count in [`OUTSTANDING_BYTES`]. Smaller ones are bounded by their number
/// (`globalOutstandingLimit`).
pub const LARGE_REQUEST: usize = 4 << 10;

/// Bytes of large requests under way past which a connection that has some is not read. Whoever writes little waits
/// behind them: a fifth of a second on a disk that has slowed to 20 MB/s. Two writes of the log fit, so it stays busy.
pub const OUTSTANDING_BYTES: usize = 4 << 20;

/// Bytes of ephemerals that the transaction of a session's end names; the path that reaches it is the last one, the
/// rest goes unnamed. ZooKeeper reads a transaction of up to twice `jute.maxbuffer`.
pub const CLOSE_PATHS_BYTES: usize = 512 << 10;

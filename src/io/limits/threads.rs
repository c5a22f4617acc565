//! Limits and intervals for the server's threads (core, disk, snapshot and admin commands), for shutdown, and
//! for the service manager.
//!
//! # Invariants
//!
//! * Every queue and batch between two threads is bounded.

/// Maximum time for which the core thread sleeps, in milliseconds. It therefore checks sessions and expiry at
/// least this often.
pub(crate) const CORE_TICK_MS: u64 = 1000;

/// Bytes of znodes that a snapshot encodes each time it holds the tree's read lock. A write therefore waits
/// for the lock for only a fraction of a millisecond.
pub(crate) const SNAPSHOT_STEP: usize = 128 << 10;

/// Number of threads for blocking work, such as four-letter words and HTTP responses. When all are busy,
/// further work waits.
pub(crate) const BLOCKING_THREADS: usize = 8;

/// How long each final stage of a shutdown may take, in milliseconds, such as sending the last replies or
/// stopping the disk thread. The shutdown then continues with the next stage.
pub(crate) const FLUSH_MS: u64 = 1500;

/// A stopping member closes its client connections gradually if it has at least this many. With fewer, it
/// closes them all at once, because the other members can easily absorb that many reconnects.
pub const DRAIN_MIN_CONNECTIONS: usize = 32;

/// Interval at which a stopping member closes client connections, in milliseconds. It is shortened if needed
/// to finish within `shutdownDrainMs`. The other members need only a fraction of this time for a TLS
/// handshake and a Kerberos authentication.
pub const DRAIN_INTERVAL_MS: u64 = 2;

/// Interval at which a stopping member checks for connections that are due to be closed, in milliseconds.
pub(crate) const DRAIN_STEP_MS: u64 = 2;

/// Time after SIGTERM at which the process exits even if part of the shutdown hangs, in milliseconds. A
/// member that closes its connections gradually gets `shutdownDrainMs` in addition.
pub const SHUTDOWN_DEADLINE_MS: u64 = 9000;

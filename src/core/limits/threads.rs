//! Limits and intervals for the server's threads (core, disk, snapshot and admin commands), for shutdown, and
//! for the service manager.
//!
//! # Invariants
//!
//! * Every queue and batch between two threads is bounded.

/// Maximum capacity, in entries, that the buffers for admitted changes keep once they are empty. Larger
/// buffers are freed. The value covers normal pipelined load, but not a spike such as the close of a session
/// with a million ephemerals.
pub(crate) const CHANGES_KEPT: usize = 4096;

/// Maximum number of vectors that are pooled for reuse as the operation list of a multi. It is also the
/// maximum capacity of a pooled vector. Vectors beyond either limit are freed.
pub(crate) const PARTS_KEPT: usize = 64;

/// Maximum value of `shutdownDrainMs`. Added to `SHUTDOWN_DEADLINE_MS`, it stays below the 15 seconds for
/// which `zkServer.sh stop` waits, and below the `TimeoutStopSec` of the systemd units.
pub const DRAIN_MAX_MS: u64 = 5000;

//! Limits on the duration of one step of the core, the disk thread or a quorum link.
//!
//! # Invariants
//!
//! * No step takes longer than 10 ms, regardless of what clients store or request. Time spent waiting for a
//!   disk sync does not count.

/// How long the core loop processes messages before it flushes its output (pings, proposals, acknowledgements
/// and replies), in milliseconds. It is well below the 10 ms allowed for a step, because the last message may
/// itself take several milliseconds.
pub(crate) const CORE_BUDGET_MS: u64 = 2;

/// Number of connections that the core wakes between two checks of its time budget.
pub(crate) const WOKEN_AT_ONCE: usize = 64;

/// Maximum number of connections that the calling thread closes itself when all connections have to be
/// closed. Each takes about a microsecond. If there are more, a separate thread closes them.
pub(crate) const KILLED_BY_CALLER: usize = 1024;

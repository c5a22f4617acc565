//! How long a step of the core, the disk thread or a quorum link may take.
//!
//! # Invariants
//!
//! * No step takes longer than 10 ms, whatever clients hold or ask for; a sync is the disk's time.

/// How long the core loop handles messages before it hands on what came of them, ms: pings, proposals,
/// acknowledgements and replies leave in between. A small part of a step's 10 ms, since the last message may take several.
pub const CORE_BUDGET_MS: u64 = 2;

/// Connections that the core wakes between two looks at its budget.
pub const WOKEN_AT_ONCE: usize = 64;

/// Connections that are ended on the thread that ends them all, a microsecond each.
pub const KILLED_BY_CALLER: usize = 1024;

/// A step that takes longer is named in the log, ms: ten times what is allowed.
pub const STEP_WARNING_MS: u64 = 100;

/// A kind of step is named in the log once in this time, ms.
pub const STEP_WARNING_EVERY_MS: u64 = 10_000;

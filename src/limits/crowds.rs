//! Sessions, ephemerals, multis and expiry: how much of it is done in one step.
//!
//! # Invariants
//!
//! * What is left over is due at once: messages, pings and acknowledgements pass between two steps.

/// Units of work in one step of the replicated state machine: a unit is a znode changed, some notifications, or half a
/// KiB of data written or answered, some microseconds each. A step takes a few milliseconds; the one transaction that reaches the
/// bound is finished.
pub const STEP_WORK: u64 = 1000;

/// Parts of a multi that one step admits, takes back or applies.
pub const PARTS_AT_ONCE: usize = 1000;

/// Parts of a multi-read, names or half KiB of its answer that cost as much as a part of a multi.
pub const READS_A_PART: usize = 4;

/// Parts of a failed multi that its one line in the audit names.
pub const AUDITED_PARTS: usize = 1000;

/// Changes of applied transactions that one step looks up in the watches, or removes from the outstanding ones.
pub const CHANGES_AT_ONCE: usize = 4096;

/// Bytes of data, written or answered, that cost as much as a change of a znode.
pub const BYTES_A_UNIT: usize = 512;

/// Closes of sessions that the server itself has proposed and not yet applied; further ones wait, so that a client's
/// write never stands behind all sessions of a rack that lost its power.
pub const CLOSES_UNDER_WAY: usize = 256;

/// Ephemerals of a session that one transaction takes away: those of a larger session go in portions.
pub const EPHEMERALS_AT_ONCE: usize = 1000;

/// Bytes of their paths: a longer transaction could be more than `jute.maxbuffer` of another server.
pub const EPHEMERAL_BYTES_AT_ONCE: usize = 256 << 10;

/// Sessions whose time is looked at in one step.
pub const SESSIONS_AT_ONCE: usize = 1024;

/// Containers and TTL nodes that one step of the scan looks at.
pub const EXPIRY_SCAN_NODES: usize = 2048;

/// Containers and TTL nodes that wait to be deleted; the scan goes on when they are gone.
pub const EXPIRED_NODES_LISTED: usize = 16_384;

/// Containers and TTL nodes that one step deletes, however late it is.
pub const REAPED_AT_ONCE: usize = 64;

/// Such deletes that are proposed and not yet applied; further ones wait, so that a client's write never stands behind
/// all nodes that expire together.
pub const REAPED_UNDER_WAY: usize = 256;

/// Bytes from which a multi counts [`LONG_MULTI_WEIGHT`] times towards [`super::OUTSTANDING_BYTES`].
pub const LONG_MULTI: usize = 2048;

/// Each part costs as much as a request, and others wait behind all of them: this leaves some 5,000 under way.
pub const LONG_MULTI_WEIGHT: usize = 16;

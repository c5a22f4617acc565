//! Sessions, ephemerals, multis and expiry: how much of it is done in one step.
//!
//! # Invariants
//!
//! * What is left over is due at once: messages, pings and acknowledgements pass between two steps.

/// Units of work in one step of the replicated state machine: a unit is a znode changed, some notifications, or half a
/// KiB of data written or answered, some microseconds each. A step takes a few milliseconds; the one transaction that reaches the
/// bound is finished.
pub const STEP_WORK: u64 = 1000;

/// Parts of a multi, or ephemerals of a closing session, that one step admits, takes back or applies.
pub const PARTS_AT_ONCE: usize = 1000;

/// Parts of a multi-read, names or half KiB of its answer that cost as much as a part of a multi.
pub const READS_A_PART: usize = 4;

/// Parts of a failed multi that its one line in the audit names.
pub const AUDITED_PARTS: usize = 1000;

/// Changes of applied transactions that one step looks up in the watches, or removes from the outstanding ones.
pub const CHANGES_AT_ONCE: usize = 4096;

/// Records of applied transactions that may wait for removal, as a multiple of [`PARTS_AT_ONCE`]. Beyond that, client
/// requests wait until the records are removed. They cannot be removed while a long request is being admitted, so an
/// unbroken series of long requests would otherwise accumulate them without limit.
pub const APPLIED_CHANGES_FACTOR: usize = 8;

/// ACL entries and identities that a permission check goes through for one unit of work.
pub const ACL_ENTRIES_A_UNIT: usize = 16;

/// Bytes of an id that cost as much to compare as one more ACL entry.
pub const ACL_ID_BYTES_AN_ENTRY: usize = 256;

/// If both an ACL and a client's identities are more than this, the identities are sorted and searched, so that a
/// check does not compare every entry with every identity.
pub const ACL_COMPARED_PAIRWISE: usize = 8;

/// Entries from which an ACL is long enough for a connection to cache its verdict.
pub const ACL_CACHED_FROM_ENTRIES: usize = 64;

/// Verdicts on long ACLs that a connection caches.
pub const ACL_CACHED_VERDICTS: usize = 8;

/// Units of ACL work after which a connection yields its thread to the others: about 4,000 entries.
pub const ACL_WORK_BEFORE_YIELD: u32 = 256;

/// Bytes of data, written or answered, that cost as much as a change of a znode.
pub const BYTES_A_UNIT: usize = 512;

/// Closes of sessions that the server itself has proposed and not yet applied; further ones wait, so that a client's
/// write never stands behind all sessions of a rack that lost its power.
pub const CLOSES_UNDER_WAY: usize = 256;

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

//! Limits for transaction logs and snapshots: indexing, loading, and the copies kept of discarded history.

/// Distance between two entries of the in-memory index of a log segment, in bytes. A lookup reads about this
/// much at most, which takes a few milliseconds. The index of a 4 GB segment takes 128 KiB of memory.
pub(crate) const LOG_INDEX_BYTES: u64 = 1 << 20;

/// Maximum number of child IDs that a snapshot copies from one parent at a time while it holds the tree's
/// lock.
pub(crate) const SNAPSHOT_CHILDREN_AT_ONCE: usize = 4096;

/// Maximum number of entries in a discarded table, such as znodes or sessions, that the calling thread frees
/// itself. This takes less than a millisecond. Larger tables are freed on a background thread.
pub const FREED_AT_ONCE: usize = 1 << 14;

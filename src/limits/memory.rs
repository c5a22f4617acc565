//! Limits on the memory that znodes may take, and the intervals at which it is checked.

/// Bytes of the memory limit that are left for everything except znodes, however small the limit is: the
/// recent transactions (`WINDOW_BYTES`), the buffers of links and clients, and the stacks of threads.
pub(crate) const MEMORY_RESERVE_BYTES: u64 = 160 << 20;

/// Further share of the memory limit that is left for what grows with a site: sessions, watches and replies.
pub(crate) const MEMORY_RESERVE_PERCENT: u64 = 12;

/// Share of the memory limit that znodes may take even if the limit is too small for the reserves.
pub(crate) const MEMORY_MIN_DATA_PERCENT: u64 = 12;

/// Share of the capacity for znodes from which the server warns. The packaged alert has the same threshold.
pub(crate) const MEMORY_WARNING_PERCENT: u64 = 80;

/// Share of the capacity up to which small updates and registrations of services are still accepted.
pub(crate) const MEMORY_SMALL_WRITES_PERCENT: u64 = 105;

/// Maximum memory of a znode that counts as small, in bytes. Hadoop's locks take less than 1 KiB.
pub(crate) const SMALL_ZNODE_BYTES: u64 = 2 << 10;

/// A session with this many ephemerals, or a parent with this many children, is not taken to be part of an
/// election. Hadoop's elector has one ephemeral, and two znodes under its parent.
pub(crate) const ELECTION_ZNODES: usize = 16;

/// Interval at which the memory limit and the use of memory are read, in milliseconds.
pub(crate) const MEMORY_CHECK_MS: u64 = 2000;

/// Interval at which a leader computes the capacity of its quorum, in milliseconds.
pub(crate) const CAPACITY_UPDATE_MS: u64 = 100;

/// Minimum interval between two warnings of the same kind about memory, in milliseconds.
pub(crate) const MEMORY_WARNING_MS: u64 = 60_000;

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

/// Share of the capacity up to which the holder of a lock may write small znodes beside it.
pub(crate) const MEMORY_LOCK_HOLDER_PERCENT: u64 = 110;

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

/// The buffers between members shrink in proportion to the memory limit within this range. At its lower end, a
/// link's outbox still fits the recent transactions (`WINDOW_BYTES`) and the queue of a joining learner.
pub(crate) const BUFFERS_SCALED_WITHIN: std::ops::RangeInclusive<u64> = (512 << 20)..=(2 << 30);

/// Number of requests of the maximum size below which such a buffer does not shrink.
pub(crate) const BUFFERED_REQUESTS: usize = 8;

/// The large requests that are being received or processed may take the memory limit divided by this value.
/// Each of them is copied several times on its way to the log and the tree.
pub(crate) const INPUT_SHARE: u64 = 32;

/// Time after which a client that is slow to send a large request stops delaying others, in milliseconds.
pub(crate) const INPUT_TURN_MS: u64 = 1000;

/// Minimum size of a znode's data for replies to share one copy of it, in bytes.
pub(crate) const SHARED_VALUE_BYTES: usize = 16 << 10;

/// Watches may take the memory limit divided by this value.
pub(crate) const WATCH_SHARE: u64 = 4;

/// A connection with more than this share of the budget for watches is refused first.
pub(crate) const HEAVY_WATCHER_PERCENT: u64 = 10;

/// Share of the budget for watches from which other connections are refused too.
pub(crate) const ALL_WATCHERS_PERCENT: u64 = 125;

/// Share of the budget for watches up to which reconnecting clients may restore theirs.
pub(crate) const RESTORED_WATCHES_PERCENT: u64 = 150;

/// Memory for watches that a connection may always use, in bytes, so that elections keep working.
pub(crate) const GUARANTEED_WATCH_BYTES: u64 = 16 << 10;

/// Number of znodes that each change visits while the tree's memory is fragmented. Even if every change adds the
/// largest payload that shares a chunk, a pass over all znodes ends before the tree has grown by half.
pub(crate) const COMPACTED_PER_CHANGE: usize = 32;

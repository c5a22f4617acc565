//! Limits on the memory that znodes may take, and the intervals at which it is checked.

/// Bytes of the memory limit that are left for everything except znodes, however small the limit is: the
/// recent transactions (`WINDOW_BYTES`), the buffers of links and clients, and the stacks of threads.
pub(crate) const MEMORY_RESERVE_BYTES: u64 = 160 << 20;

/// The buffers between members shrink in proportion to the memory limit within this range. At its lower end, a
/// link's outbox still fits the recent transactions (`WINDOW_BYTES`) and the queue of a joining learner.
pub(crate) const BUFFERS_SCALED_WITHIN: std::ops::RangeInclusive<u64> = (512 << 20)..=(2 << 30);

/// Minimum size of a znode's data for replies to share one copy of it, in bytes.
pub(crate) const SHARED_VALUE_BYTES: usize = 16 << 10;

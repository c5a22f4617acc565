//! The amount of memory that a server has for znodes and for buffers.

use crate::limits::{BUFFERS_SCALED_WITHIN, MEMORY_RESERVE_BYTES};

/// Further share of the memory limit that is left for what grows with a site: sessions, watches and replies.
const MEMORY_RESERVE_PERCENT: u64 = 12;

/// Share of the memory limit that znodes may take even if the limit is too small for the reserves.
const MEMORY_MIN_DATA_PERCENT: u64 = 12;

/// Number of requests of the maximum size below which such a buffer does not shrink.
const BUFFERED_REQUESTS: usize = 8;

/// The memory that znodes and their ACLs may take, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DataCapacity(pub(crate) u64);

impl DataCapacity {
    pub(crate) const UNLIMITED: DataCapacity = DataCapacity(u64::MAX);

    /// Returns the capacity of a process that may use `limit` bytes.
    ///
    /// The tree has to fit twice. A member builds the tree that it receives from a leader before it frees its
    /// own, and a snapshot keeps the old version of every znode that changes while it is written.
    pub(crate) fn within(limit: u64) -> DataCapacity {
        let reserve = MEMORY_RESERVE_BYTES + limit / 100 * MEMORY_RESERVE_PERCENT;
        DataCapacity((limit.saturating_sub(reserve) / 2).max(limit / 100 * MEMORY_MIN_DATA_PERCENT))
    }

    /// Returns a share of the capacity, in bytes.
    pub(crate) fn percent(self, percent: u64) -> u64 {
        (self.0 / 100).saturating_mul(percent)
    }
}

/// Returns the size of a buffer between members in a process that may use `limit` bytes. `full` is its size
/// with ample memory.
pub(crate) fn buffer_within(limit: u64, full: usize, max_request: usize) -> usize {
    let (least, ample) = BUFFERS_SCALED_WITHIN.into_inner();
    let scaled = full as u64 * limit.clamp(least, ample) / ample;
    (scaled as usize).max(max_request.saturating_mul(BUFFERED_REQUESTS)).min(full)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_shrink_only_with_little_memory_and_still_fit_large_requests() {
        let sizes = [256 << 20, 1 << 30, 2 << 30, u64::MAX]
            .map(|limit| buffer_within(limit, 256 << 20, 1 << 20) >> 20);
        assert_eq!(sizes, [64, 128, 256, 256]);
        assert_eq!(buffer_within(256 << 20, 256 << 20, 100 << 20), 256 << 20);
    }

    #[test]
    fn the_capacities_are_those_of_the_manual() {
        let capacities =
            [128, 256, 1024, 4096, 16_384].map(|limit| DataCapacity::within(limit << 20).0 >> 20);
        assert_eq!(capacities, [15, 32, 370, 1722, 7128]);
    }
}

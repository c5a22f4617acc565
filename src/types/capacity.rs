//! The amount of memory that a server has for znodes.

use crate::limits::{MEMORY_MIN_DATA_PERCENT, MEMORY_RESERVE_BYTES, MEMORY_RESERVE_PERCENT};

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_capacities_are_those_of_the_manual() {
        let capacities =
            [128, 256, 1024, 4096, 16_384].map(|limit| DataCapacity::within(limit << 20).0 >> 20);
        assert_eq!(capacities, [15, 32, 370, 1722, 7128]);
    }
}

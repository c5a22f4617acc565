//! The memory that admitted writes will add to the tree once they are applied.

use std::collections::VecDeque;

use crate::types::Zxid;

/// How far a write may exceed the capacity for znodes, from least to most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) enum WritePriority {
    Ordinary,
    /// An update of a small znode, or a small ephemeral by which a service registers.
    Small,
    /// A small znode that the holder of a lock writes beside it.
    LockHolder,
    /// The lock of an election, or the breadcrumb of Hadoop's elector.
    #[default]
    Election,
}

/// The net growth of the operations of one request.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RequestGrowth {
    pub bytes: i64,
    /// The lowest priority among the operations that exceed the capacity.
    pub priority: WritePriority,
}

/// Memory that a transaction frees is not counted here, so it becomes available when that is applied.
#[derive(Debug, Default)]
pub(super) struct PendingMemory {
    /// The request that is being admitted, which may take several steps.
    pub request: RequestGrowth,
    /// The transactions that add memory, oldest first.
    admitted: VecDeque<(Zxid, u64)>,
    total: u64,
}

impl PendingMemory {
    pub(super) fn total(&self) -> u64 {
        self.total
    }

    pub(super) fn add(&mut self, zxid: Zxid, bytes: u64) {
        self.admitted.push_back((zxid, bytes));
        self.total += bytes;
    }

    pub(super) fn applied(&mut self, zxid: Zxid) {
        while let Some(&(at, bytes)) = self.admitted.front()
            && at <= zxid
        {
            self.admitted.pop_front();
            self.total -= bytes;
        }
    }
}

//! An index of nodes ordered by size, used to report the largest ones without walking the tree.
//!
//! Sizes are rounded down to a multiple of [`SIZE_STEP`] to keep updates cheap. Nodes smaller than one step
//! are not indexed at all, and a change that stays within the same step costs only a comparison.

use std::collections::BTreeSet;

/// Granularity, in bytes, of the indexes of the largest znodes and child lists. Sizes within the same step
/// rank as equal, and anything smaller than one step is not tracked.
const SIZE_STEP: u64 = 4096;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SizeIndex(BTreeSet<(u64, u32)>);

impl SizeIndex {
    /// Records that the size of node `id` has changed. Pass 0 as `from` for a new node, and 0 as `to` for a
    /// deleted one.
    #[inline]
    pub(crate) fn resize(&mut self, id: u32, from: u64, to: u64) {
        let from = from / SIZE_STEP;
        let to = to / SIZE_STEP;
        if from != to {
            self.move_entry(id, from, to);
        }
    }

    #[cold]
    fn move_entry(&mut self, id: u32, from: u64, to: u64) {
        self.0.remove(&(from, id));
        self.0.extend((to > 0).then_some((to, id)));
    }

    /// Returns the node IDs, largest node first. Nodes within the same size step are in no particular order.
    pub(crate) fn largest(&self) -> impl Iterator<Item = u32> + '_ {
        self.0.iter().rev().map(|(_, id)| *id)
    }
}

//! Nodes in the order of a size, so that the largest ones are known without a walk.
//!
//! # Invariants
//!
//! * Sizes count in steps of [`SIZE_STEP`]. A node below one step is not listed, and a change within a step costs one
//!   comparison.

use crate::limits::SIZE_STEP;
use std::collections::BTreeSet;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SizeIndex(BTreeSet<(u64, u32)>);

impl SizeIndex {
    /// A node that comes or goes has the size 0 before or afterwards.
    #[inline]
    pub fn resize(&mut self, id: u32, from: u64, to: u64) {
        let (from, to) = (from / SIZE_STEP, to / SIZE_STEP);
        if from != to {
            self.0.remove(&(from, id));
            self.0.extend((to > 0).then_some((to, id)));
        }
    }

    /// The largest first; within a step in no order that means anything.
    pub fn largest(&self) -> impl Iterator<Item = u32> + '_ {
        self.0.iter().rev().map(|(_, id)| *id)
    }
}

//! Finds the znode with the most data. Unlike the [size index](super::size_index), this is exact, and includes
//! small znodes.

use super::Tree;

/// The number of node IDs that one step examines.
const STEP: u32 = 4096;

/// An incremental search. The caller releases the tree's lock between steps, so a znode that is written in the
/// meantime may be missed.
#[derive(Debug, Default)]
pub struct LargestDataScan {
    next: u32,
    largest: Option<(String, usize)>,
}

impl LargestDataScan {
    /// Examines the next batch of znodes. Returns `false` when the search has finished.
    pub fn step(&mut self, tree: &Tree) -> bool {
        let end = tree.store.allocated_ids();
        let batch = self.next..self.next.saturating_add(STEP).min(end);
        self.next = batch.end;
        let sizes = batch.filter_map(|id| Some((tree.store.attached_data_len(id)?, id)));
        if let Some((bytes, id)) = sizes.max()
            && self.largest.as_ref().is_none_or(|(_, known)| bytes > *known)
        {
            self.largest = Some((tree.store.path(id), bytes));
        }
        self.next < end
    }

    /// Returns the path of the znode, and the size of its data.
    pub fn finish(self) -> Option<(String, usize)> {
        self.largest
    }
}

//! The pre-images of one snapshot. A pre-image is the state that a node had when the snapshot began. It is saved
//! when the node changes, and kept until the snapshot has written the node.

use super::footprint::znode_bytes;
use crate::types::StatPersisted;
use bytes::Bytes;
use std::collections::BTreeMap;

/// The saved state of a node that changed before a snapshot could write it.
#[derive(Clone, Debug)]
pub(super) struct PreImage {
    pub(super) stat: StatPersisted,
    pub(super) data: Option<Bytes>,
    pub(super) acl: u32,
}

impl PreImage {
    /// Returns the memory that the pre-image takes if the tree no longer has its data.
    fn bytes(&self) -> u64 {
        znode_bytes(self.data.as_ref().map_or(0, Bytes::len))
    }
}

/// Pre-images by node ID. The map is a B-tree, because growing a hash table would move all its entries within a
/// single transaction.
#[derive(Debug, Default)]
pub(super) struct PreImages {
    by_id: BTreeMap<u32, PreImage>,
    bytes: u64,
}

impl PreImages {
    /// Saves a pre-image, unless the node has one. That one already holds the state from when the snapshot began.
    pub(super) fn save(&mut self, id: u32, image: impl FnOnce() -> PreImage) {
        self.by_id.entry(id).or_insert_with(|| {
            let image = image();
            self.bytes += image.bytes();
            image
        });
    }

    pub(super) fn take(&mut self, id: u32) -> Option<PreImage> {
        let image = self.by_id.remove(&id)?;
        self.bytes -= image.bytes();
        Some(image)
    }

    /// Returns the ID of some node that has a pre-image.
    pub(super) fn any(&self) -> Option<u32> {
        self.by_id.keys().next().copied()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }
}

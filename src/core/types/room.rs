//! The room on a member's disk, by which a leader with a full disk chooses its successor.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

/// Whether a member could admit writes if it became the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Room {
    /// The disk is full, or has not been measured yet.
    #[default]
    Lacking = 0,
    /// The disk is not full, but the member would soon have to hand over again.
    Little = 1,
    Enough = 2,
}

/// A [`Room`] that the disk thread updates and the core loop reads. Clones share the value.
#[derive(Clone, Debug, Default)]
pub struct SharedRoom(Arc<AtomicU8>);

impl SharedRoom {
    pub(crate) fn set(&self, room: Room) {
        self.0.store(room as u8, Relaxed);
    }

    pub(crate) fn get(&self) -> Room {
        match self.0.load(Relaxed) {
            0 => Room::Lacking,
            1 => Room::Little,
            _ => Room::Enough,
        }
    }
}

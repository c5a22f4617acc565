//! What the free space on a server's disk still allows, as the disk thread reports it to the state machine.

/// Whether a member could admit writes if it became the leader. A leader with a full disk chooses its successor by this.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Room {
    /// The disk is full, or has not been measured yet.
    #[default]
    Lacking,
    /// The disk is not full, but the member would soon have to hand over again.
    Little,
    Enough,
}

/// The result of a measurement of the free space. The default value, which allows nothing, applies before the first.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FreeSpace {
    pub(crate) room_to_lead: Room,
    /// Whether the log has room for the writes with which clients elect an active node, even if the disk counts as full.
    pub(crate) has_election_room: bool,
}

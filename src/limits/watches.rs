//! Watches and long answers: how much of them is done in one step.

/// Watches of closed connections that every removal takes out, 1.5 microseconds each: a connection with few is gone at
/// once.
pub const WATCHES_SWEPT_PER_REMOVAL: usize = 8;

/// The same for every new watch: memory comes back faster than clients take it. A setWatches adds thousands in one step.
pub const WATCHES_SWEPT_PER_ADD: usize = 2;

/// Watches of closed connections that are taken out under one hold of the table: about 1.5 ms.
pub const WATCHES_SWEPT_AT_ONCE: usize = 1024;

/// Watches that a listing copies out under one hold of the table: about 1 ms.
pub const WATCHES_LISTED_AT_ONCE: usize = 4096;

/// Notifications that one step queues for one transaction: about 2 ms.
pub const EVENTS_AT_ONCE: usize = 4096;

/// Names of children in one piece of a long listing: what creating or deleting a child makes anew, 15 KiB.
pub const NAMES_IN_A_PIECE: usize = 1024;

/// Pieces that are made under one hold of the tree: about 0.3 ms.
pub const PIECES_AT_ONCE: usize = 4;

/// Parents with more children are listed in shared pieces; the names of fewer are copied into the answer.
pub const CHILDREN_COPIED: usize = 4096;

/// Bytes of a long answer that a connection has in a buffer of its own, the rest is shared. Then others have their turn.
pub const OUTGOING_PORTION: usize = 64 << 10;

/// Paths of a setWatches that are looked at under one hold of the tree: about 0.5 ms.
pub const WATCHES_SET_AT_ONCE: usize = 1024;

/// Memory of the events that are kept for a reconnecting client until it has authenticated: about 5,000 events with
/// usual paths and ACLs. Further events are dropped, as ZooKeeper drops all of them.
pub const WITHHELD_EVENTS_BYTES: usize = 1 << 20;

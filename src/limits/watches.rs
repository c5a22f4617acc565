//! Limits on how much work is done in one step for watches and for long replies.

/// The watches of a closed connection are freed gradually. This is the number that are freed each time a
/// watch or a connection is removed. Each takes about 1.5 microseconds. A connection with only a few watches
/// is therefore freed as soon as it closes.
pub(crate) const WATCHES_SWEPT_PER_REMOVAL: usize = 8;

/// Number of watches of closed connections that are freed each time a watch is added. Freeing more than one
/// ensures that memory is reclaimed faster than clients use it. The value is small because one `setWatches`
/// request adds thousands of watches in one step.
pub(crate) const WATCHES_SWEPT_PER_ADD: usize = 2;

/// Maximum number of watches of closed connections that are freed before the lock on the watch tables is
/// released. This takes about 1.5 ms.
pub(crate) const WATCHES_SWEPT_AT_ONCE: usize = 1024;

/// Number of watches that a listing copies before it releases the lock on the watch tables. This takes about
/// 1 ms.
pub(crate) const WATCHES_LISTED_AT_ONCE: usize = 4096;

/// Maximum number of notifications that one step queues for one transaction, which takes about 2 ms. The rest
/// is queued in later steps.
pub(crate) const EVENTS_AT_ONCE: usize = 4096;

/// Number of child names in one cached piece of a long listing, typically 15 KiB. Creating or deleting a
/// child causes the affected pieces to be encoded again.
pub(crate) const NAMES_PER_PIECE: usize = 1024;

/// Number of pieces of a long listing that are encoded before the tree's lock is released. This takes about
/// 0.3 ms.
pub(crate) const PIECES_AT_ONCE: usize = 4;

/// Maximum number of children whose names are copied directly into a reply. Larger listings are assembled
/// from cached pieces that all readers share.
pub(crate) const CHILDREN_COPIED: usize = 4096;

/// Maximum bytes of a long reply that a connection copies into its own buffer at a time; the rest stays in
/// shared memory. Other connections get their turn after each such chunk.
pub(crate) const OUTGOING_CHUNK_BYTES: usize = 64 << 10;

/// Maximum number of paths of a `setWatches` request that are processed before the tree's lock is released.
/// This takes about 0.5 ms.
pub(crate) const WATCHES_SET_AT_ONCE: usize = 1024;

/// Maximum memory for the events that are withheld from a reconnecting client until it has authenticated, in
/// bytes. This is about 5,000 events with typical paths and ACLs. Further events are dropped; ZooKeeper drops
/// all of them.
pub(crate) const WITHHELD_EVENTS_BYTES: usize = 1 << 20;

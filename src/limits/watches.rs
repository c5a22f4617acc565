//! Limits on how much work is done in one step for watches and for long replies.

/// Maximum number of watches of closed connections that are freed before the lock on the watch tables is
/// released. This takes about 1.5 ms.
pub(crate) const WATCHES_SWEPT_AT_ONCE: usize = 1024;

/// Number of watches that a listing copies before it releases the lock on the watch tables. This takes about
/// 1 ms.
pub(crate) const WATCHES_LISTED_AT_ONCE: usize = 4096;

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

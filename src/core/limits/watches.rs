//! Limits on how much work is done in one step for watches and for long replies.

/// Maximum number of watches of closed connections that are freed before the lock on the watch tables is
/// released. This takes about 1.5 ms.
pub(crate) const WATCHES_SWEPT_AT_ONCE: usize = 1024;

/// Number of watches that a listing copies before it releases the lock on the watch tables. This takes about
/// 1 ms.
pub const WATCHES_LISTED_AT_ONCE: usize = 4096;

/// Maximum number of children whose names are copied directly into a reply. Larger listings are assembled
/// from cached pieces that all readers share.
pub(crate) const CHILDREN_COPIED: usize = 4096;

/// Maximum bytes of a long reply that a connection copies into its own buffer at a time; the rest stays in
/// shared memory. Other connections get their turn after each such chunk.
pub const OUTGOING_CHUNK_BYTES: usize = 64 << 10;

/// Maximum number of paths of a `setWatches` request that are processed before the tree's lock is released.
/// This takes about 0.5 ms.
pub(crate) const WATCHES_SET_AT_ONCE: usize = 1024;

/// Maximum memory for the events that are withheld from a client until it has authenticated or its groups have been
/// looked up, in bytes. This is about 5,000 events with typical paths and ACLs. A client that turns out to have missed
/// further events is disconnected.
pub(crate) const WITHHELD_EVENTS_BYTES: usize = 1 << 20;

/// Replaces [`WITHHELD_EVENTS_BYTES`] for a client whose account or group the directory has not found. Thousands of
/// clients may never have an account, so this holds only about 25 events, which is enough for locks and elections.
pub(crate) const WITHHELD_INDEFINITELY_BYTES: usize = 4 << 10;

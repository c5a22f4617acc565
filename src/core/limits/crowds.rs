//! Limits on how much work one step of the core loop may do for large multis, ACL checks, and the expiry of
//! sessions and nodes.
//!
//! Work that does not fit into a step continues in the next one, which is due immediately. Messages, pings
//! and acknowledgements are handled between steps, so a large job does not stall the ensemble.

/// The work budget of one step of the replicated state machine, in work units.
///
/// One unit takes a few microseconds. It corresponds to changing one znode, queuing a few notifications, or
/// writing or returning 512 bytes of data. A full step therefore takes a few milliseconds. The transaction
/// that exhausts the budget is still finished, and the remaining ones wait for the next step.
pub const STEP_WORK: u64 = 1000;

/// Maximum number of operations of a multi, or ephemerals of a closing session, that one step admits, rolls
/// back or applies. The rest follows in later steps.
pub const PARTS_AT_ONCE: usize = 1000;

/// Number of read items that together cost as much as one operation of a multi. A read item is an operation
/// of a multi-read, a name in a listing, or 512 bytes of a reply.
pub const READS_PER_PART: usize = 4;

/// Maximum number of changes from applied transactions that one step matches against the watches, or removes
/// from the table of outstanding changes. The rest follows in later steps.
pub(crate) const CHANGES_AT_ONCE: usize = 4096;

/// Maximum number of applied changes that may await removal from the table of outstanding changes, as a
/// multiple of [`PARTS_AT_ONCE`]. Beyond it, client requests wait until the removal has caught up.
///
/// Changes cannot be removed while a long request is being admitted, so an unbroken series of long requests
/// would otherwise accumulate them without limit.
pub(crate) const APPLIED_CHANGES_FACTOR: usize = 8;

/// Number of ACL entries and identities that a permission check examines per work unit.
pub(crate) const ACL_ENTRIES_PER_UNIT: usize = 16;

/// Maximum number of results of ACL checks that a connection caches. When the cache is full, the oldest
/// result is evicted.
pub(crate) const ACL_CACHED_VERDICTS: usize = 8;

/// Number of bytes of data, written or returned, that count as one work unit.
pub(crate) const BYTES_PER_UNIT: usize = 512;

/// Maximum number of session closes that the server has proposed on its own and not yet applied. Further
/// closes wait. This keeps client writes from queuing behind a mass expiry, such as when a whole rack loses
/// power.
pub(crate) const CLOSES_IN_FLIGHT: usize = 256;

/// Maximum number of container and TTL nodes that one step deletes, no matter how many are overdue.
pub(crate) const REAPED_AT_ONCE: usize = 64;

/// Maximum number of container and TTL deletes that have been proposed and not yet applied. Further deletes
/// wait, so that client writes do not queue behind many nodes that expire together.
pub(crate) const REAPED_IN_FLIGHT: usize = 256;

/// Minimum size of a *long* multi, in bytes. A long multi counts [`LONG_MULTI_WEIGHT`] times its size toward
/// [`super::OUTSTANDING_BYTES`].
pub(crate) const LONG_MULTI: usize = 2048;

/// The factor by which the size of a long multi is weighted. Each operation in a multi costs as much as a
/// separate request, and later requests wait for all of them. This factor keeps about 5,000 operations in
/// flight.
pub(crate) const LONG_MULTI_WEIGHT: usize = 16;

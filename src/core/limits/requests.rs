//! Limits on the state that a client can accumulate through its requests.
//!
//! # Invariants
//!
//! * No client request can produce a transaction that a follower would reject as too large.

/// Maximum number of identities of one connection. An auth packet that would exceed it fails with AUTHFAILED.
/// Clients normally add only a few. Every identity is examined in each ACL check, and is forwarded to the
/// leader with each request.
pub(crate) const IDENTITIES: usize = 256;

/// Maximum total size of a connection's identities, in bytes. An auth packet that would exceed it fails with
/// AUTHFAILED.
pub(crate) const IDENTITY_BYTES: usize = 64 << 10;

/// Minimum size, in bytes, of an in-flight request that counts toward [`OUTSTANDING_BYTES`]. Smaller
/// requests are limited only by their number (`globalOutstandingLimit`).
pub(crate) const LARGE_REQUEST: usize = 4 << 10;

/// Maximum total size of the large requests in flight, in bytes. Beyond it, the server stops reading from
/// connections that have such requests in flight.
///
/// Small writes queue behind the large ones, so the value bounds their delay: 0.2 seconds on a disk that has
/// slowed to 20 MB/s. The value is still large enough for two log batches of the maximum size
/// (`LOG_BATCH_BYTES`), which keeps the disk busy.
pub(crate) const OUTSTANDING_BYTES: usize = 4 << 20;

/// The size in bytes that is assumed for a stat with its header, for an ACL entry, and for an ephemeral's
/// path when the size of a reply is estimated.
pub(crate) const REPLY_ITEM_BYTES: usize = 128;

/// Maximum total length of the ephemeral paths listed in a session's close transaction, in bytes. The path
/// that reaches the limit is the last one listed; the remaining ephemerals are deleted without being listed.
/// This keeps the transaction readable by ZooKeeper, which accepts up to twice `jute.maxbuffer`.
pub const CLOSE_PATHS_BYTES: usize = 512 << 10;

//! Limits for the connections between members: their threads, and how far a learner may lag.
//!
//! # Invariants
//!
//! * Client traffic never occupies the threads or queues that are sized here.

/// Maximum number of threads per peer port for blocking work, such as reading snapshots and logs, resolving
/// names and contacting a KDC. Threads are started on demand.
///
/// The value is greater than [`PEER_HANDSHAKES`](super::PEER_HANDSHAKES), so that authentications can never
/// occupy all threads and delay a snapshot.
pub(crate) const PEER_BLOCKING_THREADS: usize = 256;

//! Limits on the state that a client can accumulate through its requests.
//!
//! # Invariants
//!
//! * No client request can produce a transaction that a follower would reject as too large.

/// More replies than flow control lets a connection accumulate with the default `jute.maxbuffer`. Only
/// single very long replies exceed it.
pub(crate) const FLOW_CONTROLLED_BYTES: usize = 4 << 20;

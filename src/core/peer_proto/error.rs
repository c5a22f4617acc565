//! The error type for malformed input from another server.
//!
//! # Invariants
//!
//! * An error may contain numbers from the input, but never text, so that text from an unauthenticated peer
//!   cannot reach the log through it.

/// Input that violates the protocol. The connection on which it arrived has to be closed, and nothing else is
/// affected.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadPacket {
    /// The packet type is unknown.
    #[error("unknown packet type {0}")]
    Kind(i32),
    /// A length is negative or exceeds its limit. The string names the field.
    #[error("{0} has the invalid length {1}")]
    Length(&'static str, i64),
    /// The input is malformed. The string is the whole error message.
    #[error("{0}")]
    Form(&'static str),
    /// An election connection starts with an unknown protocol version.
    #[error("unknown protocol version {0}")]
    Version(i64),
}

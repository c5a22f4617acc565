//! The error type for malformed input from another server.
//!
//! # Invariants
//!
//! * An error may contain numbers from the input, but never text, so that text from an unauthenticated peer
//!   cannot reach the log through it.

use std::fmt;

/// Input that violates the protocol. The connection on which it arrived has to be closed, and nothing else is
/// affected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BadPacket {
    /// The packet type is unknown.
    Kind(i32),
    /// A length is negative or exceeds its limit. The string names the field.
    Length(&'static str, i64),
    /// The input is malformed. The string is the whole error message.
    Form(&'static str),
    /// An election connection starts with an unknown protocol version.
    Version(i64),
}

impl fmt::Display for BadPacket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BadPacket::Kind(n) => write!(f, "unknown packet type {n}"),
            BadPacket::Length(what, n) => write!(f, "{what} has the invalid length {n}"),
            BadPacket::Form(what) => write!(f, "{what}"),
            BadPacket::Version(n) => write!(f, "unknown protocol version {n}"),
        }
    }
}

impl std::error::Error for BadPacket {}

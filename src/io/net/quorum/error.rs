//! The reasons for which a link ends, or cannot be established.

use std::io;
use std::net::SocketAddr;

use tokio::task::JoinError;

use crate::auth::sasl::AuthRefusal;
use crate::net::peering::describe_io_error;
use crate::net::peering::dial::Unreachable;
use crate::peer_proto::BadPacket;
use crate::types::ServerId;

/// Why a stream could not be produced, or a snapshot could not be staged. The error comes from the storage
/// code, which this module does not depend on.
pub type StreamError = Box<dyn std::error::Error + Send + Sync>;

/// Why a link has ended.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    #[error("{0} is not in any known configuration")]
    UnknownMember(ServerId),
    #[error(transparent)]
    Unreachable(#[from] Unreachable),
    #[error("{0} did not complete the TLS handshake in time")]
    HandshakeTimeout(SocketAddr),
    /// The TLS handshake or the SASL authentication failed.
    #[error("{at}: {}: {}; {}", .refusal.reason, crate::types::text::escape(&.refusal.detail), .refusal.reason.remedy())]
    Refused { at: SocketAddr, refusal: AuthRefusal },
    /// Reading failed, or the peer closed the connection.
    #[error("{}", describe_io_error(.0))]
    Read(io::Error),
    #[error(transparent)]
    Write(io::Error),
    /// The peer sent data that violates the protocol.
    #[error(transparent)]
    Malformed(#[from] BadPacket),
    #[error("{0}")]
    Stream(StreamError),
    /// The blocking task that produces or stages a stream panicked or was canceled.
    #[error(transparent)]
    Task(#[from] JoinError),
    #[error(
        "the peer is not keeping up: more than {} MiB are waiting to be sent to it",
        .limit >> 20
    )]
    OutboxFull { limit: usize },
    #[error("this server closed the connection")]
    HungUp,
    #[error("the learner is no longer admitted: {0}")]
    NotAdmitted(#[from] crate::zab::admission::Objection),
    #[error("the peer did not read the remaining data in time")]
    HangupTimeout,
}

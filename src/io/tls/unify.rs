//! Port unification: distinguishes TLS from plaintext connections on the same port by their first byte.
//!
//! A TLS connection starts with a handshake record, whose first byte is 22. No plaintext connection starts
//! that way. A client sends either the length of its connect request, whose first byte is 0, or a four-letter
//! word. A server sends a negative protocol version, the magic number of a SASL packet or, if it is a
//! learner, the type of its first packet.
//!
//! The byte is only peeked at, so the next reader still sees the whole stream.

use std::io;
use std::time::Duration;

use tokio::net::TcpStream;

/// The first byte of a TLS connection: the content type of a handshake record.
pub(crate) const HANDSHAKE: u8 = 22;

/// The protocol that an incoming connection uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DetectedProtocol {
    Tls,
    /// Anything other than TLS.
    Plain,
}

/// Waits for the first byte of the connection and detects the protocol from it.
///
/// # Errors
///
/// Returns an error if the socket fails or is closed before a byte arrives.
pub(crate) async fn detect(stream: &TcpStream) -> io::Result<DetectedProtocol> {
    let mut first = [0];
    match stream.peek(&mut first).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ if first == [HANDSHAKE] => Ok(DetectedProtocol::Tls),
        _ => Ok(DetectedProtocol::Plain),
    }
}

/// Like [`detect`], but waits no longer than `limit` (`ssl.quorum.handshakeDetectionTimeoutMillis`).
///
/// As in ZooKeeper, a peer that sends nothing in that time is treated as plaintext, because it may be waiting
/// for the accepting server to send first.
///
/// # Errors
///
/// The same as for [`detect`].
pub(crate) async fn detect_within(stream: &TcpStream, limit: Duration) -> io::Result<DetectedProtocol> {
    tokio::time::timeout(limit, detect(stream)).await.unwrap_or(Ok(DetectedProtocol::Plain))
}

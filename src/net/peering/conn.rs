//! A connection between two servers, together with its read buffer.
//!
//! # Invariants
//!
//! * The handshake and the protocol that follows it use the same buffer, so no bytes are lost between the
//!   two.
//! * The buffer grows with the bytes that actually arrive, not with the lengths that a peer announces.

use std::io;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::limits::READ_BUFFER;
use crate::tls::quorum::PeerStream;

/// Describes an I/O error for the log. The most common one, an unexpected end of stream, is reported as the
/// peer closing the connection.
pub fn ended(e: &io::Error) -> String {
    match e.kind() {
        io::ErrorKind::UnexpectedEof => "the other end closed the connection".to_owned(),
        _ => e.to_string(),
    }
}

/// A plaintext or TLS connection to another server.
#[derive(Debug)]
pub struct Conn {
    pub stream: PeerStream,
    /// Bytes that have been read but not consumed yet.
    pub inbox: BytesMut,
}

impl Conn {
    /// Wraps a stream, with an empty read buffer.
    pub fn new(stream: PeerStream) -> Conn {
        Conn { stream, inbox: BytesMut::new() }
    }

    /// Reads at least one more byte into the read buffer. This is cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the read fails. If the peer has closed the connection, the error is
    /// [`io::ErrorKind::UnexpectedEof`].
    pub async fn more(&mut self) -> io::Result<()> {
        if self.inbox.capacity() - self.inbox.len() < READ_BUFFER / 4 {
            self.inbox.reserve(READ_BUFFER);
        }
        match self.stream.read_buf(&mut self.inbox).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Reads until the read buffer holds at least `want` bytes.
    ///
    /// # Errors
    ///
    /// As for [`PeerConnection::read_more`].
    pub async fn fill(&mut self, want: usize) -> io::Result<()> {
        while self.inbox.len() < want {
            self.more().await?;
        }
        Ok(())
    }

    /// Writes all of `bytes` and flushes the stream.
    ///
    /// # Errors
    ///
    /// Fails if the write or the flush fails.
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }
}

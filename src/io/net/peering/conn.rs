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
pub(crate) fn describe_io_error(e: &io::Error) -> String {
    match e.kind() {
        io::ErrorKind::UnexpectedEof => "the other end closed the connection".to_owned(),
        _ => e.to_string(),
    }
}

/// A plaintext or TLS connection to another server.
#[derive(Debug)]
pub struct PeerConnection {
    pub stream: PeerStream,
    /// Bytes that have been read but not consumed yet.
    pub read_buffer: BytesMut,
}

impl PeerConnection {
    /// Wraps a stream, with an empty read buffer.
    pub fn new(stream: PeerStream) -> PeerConnection {
        PeerConnection { stream, read_buffer: BytesMut::new() }
    }

    /// Reads at least one more byte into the read buffer. This is cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the read fails. If the peer has closed the connection, the error is
    /// [`io::ErrorKind::UnexpectedEof`].
    pub async fn read_more(&mut self) -> io::Result<()> {
        if self.read_buffer.capacity() - self.read_buffer.len() < READ_BUFFER / 4 {
            self.read_buffer.reserve(READ_BUFFER);
        }
        match self.stream.read_buf(&mut self.read_buffer).await? {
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
        while self.read_buffer.len() < want {
            self.read_more().await?;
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

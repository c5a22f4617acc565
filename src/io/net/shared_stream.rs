//! A TLS stream that the connection's task shares with [direct writes](super::direct).
//!
//! # Invariants
//!
//! * A direct write never waits for the lock, which a thread of lower priority may hold.
//! * Nothing is written after a direct write has failed. The stream may have accepted some of its bytes, so
//!   repeating the write could send them twice.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::direct::{DirectSocket, DirectWrite};

/// The most output that another thread encrypts for a connection. More would delay that thread for longer than waking
/// the connection's task does.
const DIRECT_BYTES: usize = 4 << 10;

pub(super) struct SharedStream<S>(Arc<Mutex<StreamState<S>>>);

struct StreamState<S> {
    stream: S,
    /// The error of a direct write, which the task gets instead of writing.
    failure: Option<io::Error>,
}

impl<S: AsyncWrite + Unpin> StreamState<S> {
    fn for_writing(&mut self) -> io::Result<Pin<&mut S>> {
        match &mut self.failure {
            Some(error) => Err(std::mem::replace(error, error.kind().into())),
            None => Ok(Pin::new(&mut self.stream)),
        }
    }

    fn write_now(&mut self, bytes: &[u8]) -> io::Result<DirectWrite> {
        // If the socket is full, the caller wakes the task, which then registers its own waker.
        let cx = &mut Context::from_waker(Waker::noop());
        let mut stream = self.for_writing()?;
        let Poll::Ready(accepted) = stream.as_mut().poll_write(cx, bytes)? else {
            return Ok(DirectWrite::default());
        };
        let is_flushed = stream.poll_flush(cx)?.is_ready();
        Ok(DirectWrite { accepted, unflushed: if is_flushed { 0 } else { accepted } })
    }
}

impl<S: AsyncWrite + Unpin + Send + 'static> SharedStream<S> {
    pub(super) fn new(stream: S) -> SharedStream<S> {
        SharedStream(Arc::new(Mutex::new(StreamState { stream, failure: None })))
    }

    pub(super) fn direct_socket(&self) -> Arc<dyn DirectSocket> {
        self.0.clone()
    }
}

impl<S: AsyncWrite + Unpin + Send> DirectSocket for Mutex<StreamState<S>> {
    fn max_bytes(&self) -> usize {
        DIRECT_BYTES
    }

    fn write_now(&self, bytes: &[u8]) -> DirectWrite {
        let Some(mut state) = self.try_lock() else { return DirectWrite::default() };
        state.write_now(bytes).unwrap_or_else(|error| {
            state.failure = Some(error);
            DirectWrite::default()
        })
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for SharedStream<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for SharedStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.0.lock().for_writing()?.poll_write(cx, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.lock().for_writing()?.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.lock().for_writing()?.poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncWriteExt as _, BufWriter, duplex};

    #[test]
    fn a_direct_write_reports_what_the_stream_still_buffers() {
        let (near, _far) = duplex(8);
        let socket = SharedStream::new(BufWriter::new(near)).direct_socket();
        let written = [b"fits", b"also", b"full"].map(|bytes| socket.write_now(bytes));
        assert_eq!(written.map(|written| (written.accepted, written.unflushed)), [(4, 0), (4, 0), (4, 4)]);
    }

    #[tokio::test]
    async fn the_task_gets_the_error_of_a_direct_write() {
        let mut stream = SharedStream::new(BufWriter::new(duplex(8).0));
        assert_eq!(stream.direct_socket().write_now(b"lost").accepted, 0);
        // The buffer alone would accept these bytes.
        assert_eq!(stream.write(b"lost").await.unwrap_err().kind(), io::ErrorKind::BrokenPipe);
    }
}

//! Writes to a client's socket even though the kernel has not reported it as writable.
//!
//! Linux reports a full socket as writable only after much of its output has drained: half of `TCP_NOTSENT_LOWAT`,
//! or without that option a third of its buffer, which can be more than a megabyte. But it accepts bytes as soon as
//! there is any room. Trying the write is therefore what lets the server distinguish a slow reader from one that
//! has stopped.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use rustix::io::Errno;
use rustix::net::SendFlags;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Tries one write. The caller must already have registered its waker with the socket.
pub(super) fn write_unready(socket: &TcpStream, buf: &[u8]) -> Poll<io::Result<usize>> {
    match rustix::net::send(socket, buf, SendFlags::NOSIGNAL) {
        Err(Errno::AGAIN | Errno::INTR) => Poll::Pending,
        done => Poll::Ready(done.map_err(io::Error::from)),
    }
}

/// The socket under a TLS connection, with [`write_unready`] as the fallback of each write.
pub(super) struct EagerStream(pub TcpStream);

impl AsyncRead for EagerStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for EagerStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.0).poll_write_vectored(cx, bufs);
        match bufs.iter().find(|buf| !buf.is_empty()) {
            Some(first) if written.is_pending() => write_unready(&self.0, first),
            _ => written,
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::direct::PlainStream;
    use std::task::Waker;

    #[tokio::test]
    async fn both_kinds_of_stream_write_before_their_socket_is_reported_as_writable() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        // The test never yields, so the runtime reports no readiness.
        let socket = || {
            let socket = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            socket.set_nonblocking(true).unwrap();
            TcpStream::from_std(socket).unwrap()
        };
        let streams: [Pin<Box<dyn AsyncWrite>>; 2] =
            [Box::pin(EagerStream(socket())), Box::pin(PlainStream::from(socket()))];
        for mut stream in streams {
            let written = stream.as_mut().poll_write(&mut Context::from_waker(Waker::noop()), b"x");
            assert!(matches!(written, Poll::Ready(Ok(1))));
        }
    }
}

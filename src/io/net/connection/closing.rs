//! A connection that is closing.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tracing::debug;

use super::{Connection, ConnectionStage, READS_PER_POLL, Scratch};
use crate::limits::OUTGOING_HARD;
use crate::net::{CloseReason, NetEvent, Service};

impl<S: AsyncRead + AsyncWrite + Unpin, V: Service> Connection<S, V> {
    /// Stops processing frames, and closes once the output has been written. The first reason is kept.
    pub(super) fn begin_closing(&mut self, reason: CloseReason) {
        if !self.stage.is_closing() {
            self.stage = ConnectionStage::Closing { reason, _guard: None };
            self.set_waiting(true);
        }
    }

    /// Returns the reason to close the connection now, after a write with the result `sent`.
    #[inline]
    pub(super) fn take_close_reason(&mut self, sent: Poll<io::Result<()>>) -> Option<CloseReason> {
        match (sent, self.registration.waker().killed()) {
            (Poll::Ready(Err(e)), _) => Some(CloseReason::Io(e)),
            // A killed connection has had one attempt to write, and does not wait for a full socket to drain.
            (_, Some(kill)) => Some(kill.into()),
            // Backpressure stops new requests, but not watch events, so the output needs a hard limit as well.
            (Poll::Pending, None) => {
                let unsent = self.unsent();
                (unsent > OUTGOING_HARD).then_some(CloseReason::SlowReader { unsent })
            }
            (Poll::Ready(Ok(())), None) => match &mut self.stage {
                // While the service still withholds output, the client would lose its last replies.
                ConnectionStage::Closing { reason, .. } if !self.writer.status().withheld => {
                    Some(std::mem::replace(reason, CloseReason::Shutdown))
                }
                _ => None,
            },
        }
    }

    /// Logs and counts the close, removes the connection from the registry, and notifies the service.
    pub(super) fn finish(&mut self, why: &CloseReason) {
        self.stage = ConnectionStage::Closed;
        let peer = self.registration.peer();
        let conn = self.registration.id().0;
        // The service, which knows the client, logs all but routine closes too, at a limited rate.
        debug!(%peer, conn, "connection closed: {why}");
        if let CloseReason::Io(error) = why {
            crate::tls::engine::warn_at_record_limit(error);
        }
        match why {
            CloseReason::PeerClosed | CloseReason::Io(_) => self.service.count(NetEvent::Dropped),
            CloseReason::Idle => self.service.count(NetEvent::Expired),
            _ => {}
        }
        self.registration.release();
        self.service.closed(self.registration.client(), why);
    }

    /// Shuts down the write side and discards pending input, without waiting for either.
    ///
    /// Closing a socket that has unread input makes the kernel send a TCP reset, which can cause the client
    /// to lose the last reply. Draining the input first lets the client see that reply and a normal end of
    /// stream.
    pub(super) fn shutdown_gracefully(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch) {
        let _ = Pin::new(&mut self.stream).poll_shutdown(cx);
        for _ in 0..READS_PER_POLL {
            let mut buffer = ReadBuf::new(&mut scratch.input);
            let read = Pin::new(&mut self.stream).poll_read(cx, &mut buffer);
            if !matches!(read, Poll::Ready(Ok(()))) || buffer.filled().is_empty() {
                break;
            }
        }
    }
}

impl<S, V: Service> Drop for Connection<S, V> {
    fn drop(&mut self) {
        // The task was dropped before it completed, for example because its runtime is shutting down.
        if !matches!(self.stage, ConnectionStage::Closed) {
            self.registration.release();
            self.service.closed(self.registration.client(), &CloseReason::Shutdown);
        }
    }
}

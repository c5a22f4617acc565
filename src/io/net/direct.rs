//! Direct writes: the thread that produces a reply writes it to the socket itself, without waking the
//! connection's task.
//!
//! A synchronous client waits for one reply at a time, so its throughput depends on latency. Waking the
//! connection's task costs a system call and a thread switch in addition to the write, while a direct write
//! costs only the write. TLS connections take part through [`super::shared_stream`].
//!
//! # Invariants
//!
//! * Bytes are written in the order in which they were queued. A thread holds the [`WriteState`] lock from
//!   taking bytes out of the queue until it has written them. While any taken bytes remain unwritten, only
//!   the connection's task may write.
//! * Bytes that the socket does not accept in a direct write are passed to the task, and the task is woken.
//! * A task that is paused by backpressure sets the `waiting` flag before its final check. Every direct write
//!   wakes the task while that flag is set.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::eager::write_unready;
use super::service::Service;

/// The most withheld output for which the task is not woken. It is less than the output budget lets any connection
/// buffer.
const UNCHARGED_BYTES: usize = 4 << 10;

/// A [`DirectWriter`] with its service type erased, so that the waker can store it.
pub(super) trait DirectSend: Send + Sync {
    /// Tries to write the connection's queued output on the calling thread. Returns false if the caller must
    /// wake the connection's task.
    fn send(&self) -> bool;
}

/// The sending side of a connection's stream, as other threads use it.
pub(super) trait DirectSocket: Send + Sync {
    /// Returns the most output that is written directly. More is left to the connection's task.
    fn max_bytes(&self) -> usize;

    /// Writes as much of `bytes` as is possible without waiting. After an error, the result is incomplete, and the
    /// task gets the error when it writes.
    fn write_now(&self, bytes: &[u8]) -> DirectWrite;

    /// Lets the socket take as much output as the system's settings allow.
    fn lift_unsent_limit(&self) {}
}

/// The result of [`DirectSocket::write_now`].
#[derive(Default)]
pub(super) struct DirectWrite {
    /// The number of bytes that the stream has accepted.
    pub accepted: usize,
    /// An upper bound on how many of them are still in the stream's own buffer.
    pub unflushed: usize,
}

impl DirectSocket for OwnedWriteHalf {
    fn max_bytes(&self) -> usize {
        usize::MAX
    }

    fn write_now(&self, bytes: &[u8]) -> DirectWrite {
        DirectWrite { accepted: self.try_write(bytes).unwrap_or(0), unflushed: 0 }
    }

    fn lift_unsent_limit(&self) {
        let socket: &TcpStream = self.as_ref();
        let _ = socket2::SockRef::from(socket).set_tcp_notsent_lowat(0);
    }
}

/// The state that coordinates writes between the connection's task and other threads.
#[derive(Default)]
pub(super) struct WriteState {
    /// Whether some bytes are waiting for the socket to become writable. If so, only the connection's task
    /// may write.
    pub has_unwritten: bool,
    /// The bytes that a direct write took from the queue but could not write. They must be sent before
    /// anything that is still queued.
    pub remainder: Vec<u8>,
    /// See [`DirectWrite::unflushed`].
    pub unflushed: usize,
}

/// Writes the output of a connection from any thread.
pub(super) struct DirectWriter<V: Service> {
    socket: Arc<dyn DirectSocket>,
    service: Arc<V>,
    client: Arc<V::Client>,
    state: Mutex<WriteState>,
    /// Whether the task is paused and must be woken even after a successful direct write.
    waiting: AtomicBool,
}

impl<V: Service> DirectWriter<V> {
    pub(crate) fn new(
        socket: Arc<dyn DirectSocket>,
        service: &Arc<V>,
        client: &Arc<V::Client>,
    ) -> DirectWriter<V> {
        DirectWriter {
            socket,
            service: Arc::clone(service),
            client: Arc::clone(client),
            state: Mutex::default(),
            waiting: AtomicBool::new(false),
        }
    }

    /// See [`DirectSocket::lift_unsent_limit`].
    pub(super) fn lift_unsent_limit(&self) {
        self.socket.lift_unsent_limit();
    }

    /// Locks the write state for the connection's task. No direct write happens until the guard is dropped.
    pub(crate) fn lock_state(&self) -> MutexGuard<'_, WriteState> {
        self.state.lock()
    }

    /// Sets whether the task is paused by backpressure or a pending close, in which case new input will not
    /// wake it.
    pub(crate) fn set_waiting(&self, waiting: bool) {
        self.waiting.store(waiting, Ordering::SeqCst);
    }
}

impl<V: Service> DirectSend for DirectWriter<V> {
    fn send(&self) -> bool {
        if self.service.outgoing_len(&self.client) > self.socket.max_bytes() {
            return false;
        }
        // Never wait for the lock. If another thread is writing, or earlier bytes are unwritten, leave the
        // output to the task.
        let Some(mut state) = self.state.try_lock().filter(|state| !state.has_unwritten) else {
            return false;
        };
        let mut taken = Vec::new();
        let outgoing = self.service.take_outgoing(&self.client, &mut taken);
        if !taken.is_empty() {
            let DirectWrite { accepted, unflushed } = self.socket.write_now(&taken);
            if accepted < taken.len() || unflushed > 0 {
                taken.drain(..accepted);
                *state = WriteState { has_unwritten: true, remainder: taken, unflushed };
                return false;
            }
        }
        self.service.take_event_bytes(&self.client);
        drop(state);
        // Everything taken was written, but the task is still needed to close the connection, to send
        // further chunks, or to resume reading after a pause. Withheld output needs the task only once it is large
        // enough to be charged to the output budget.
        let needs_charge = outgoing.withheld && self.service.outgoing_len(&self.client) > UNCHARGED_BYTES;
        !outgoing.close_after
            && !needs_charge
            && !outgoing.has_more_chunks
            && !self.waiting.load(Ordering::SeqCst)
    }
}

/// A TCP stream whose write half is shared with a [`DirectWriter`].
pub(super) struct PlainStream {
    read: OwnedReadHalf,
    write: Arc<OwnedWriteHalf>,
}

impl From<TcpStream> for PlainStream {
    fn from(stream: TcpStream) -> PlainStream {
        let (read, write) = stream.into_split();
        PlainStream { read, write: Arc::new(write) }
    }
}

impl PlainStream {
    pub(super) fn direct_socket(&self) -> Arc<dyn DirectSocket> {
        self.write.clone()
    }
}

impl AsyncRead for PlainStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.read).poll_read(cx, buf)
    }
}

impl AsyncWrite for PlainStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        // `OwnedWriteHalf::poll_write` needs exclusive access, so use the readiness API, which works on a
        // shared reference.
        let socket: &TcpStream = (*self.write).as_ref();
        loop {
            if socket.poll_write_ready(cx)?.is_pending() {
                return write_unready(socket, buf);
            }
            match socket.try_write(buf) {
                // The readiness was stale and `try_write` has cleared it. Poll again to register the waker.
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {}
                done => return Poll::Ready(done),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Dropping the write half shuts it down, and the connection is about to do that.
        Poll::Ready(Ok(()))
    }
}

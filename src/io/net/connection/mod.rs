//! The poll loop of one client connection, over any byte stream (TCP or TLS).
//!
//! A [`Connection`] reads bytes, splits them into frames, passes the frames to its [`Service`], and writes
//! the replies and watch events that the service has queued for the client.
//!
//! # States
//!
//! | module | state of the connection |
//! |---|---|
//! | [`word`] | it answers a four-letter word |
//! | [`requests`] | it passes frames to the service |
//! | [`backlogged`] | its output is waiting for the client |
//! | [`closing`] | it writes its last output, and closes |
//!
//! # Buffers
//!
//! The future is written by hand so that it can borrow the buffers of the worker thread ([`Scratch`])
//! for the duration of one poll. Bytes are read into the thread's input buffer and frames are parsed
//! in place. The thread's output buffer is lent to the service to collect the replies. Bytes stay with the
//! connection only if they must outlive the poll: an incomplete frame, frames that cannot be processed yet,
//! or output that the socket did not accept. An idle connection therefore owns no buffer.
//!
//! The requests from one read are submitted to the core loop as one batch. The replies that the service
//! produces for them immediately are sent with one write, provided that the socket accepts it.
//!
//! # One poll
//!
//! Each poll repeats these steps up to [`READS_PER_POLL`] times:
//!
//! 1. If a four-letter word is being answered, wait for the answer.
//! 2. Process complete frames that are left over from an earlier read.
//! 3. Take the queued output from the service and write it to the socket.
//! 4. Finish if the write failed, the connection was killed, a pending close has no output left to wait for,
//!    or the client has left too much output unread.
//! 5. If backpressure applies, return `Pending`.
//! 6. Read from the socket and process the frames that arrived. Their replies are written in step 3 of the
//!    next iteration.
//!
//! The task is woken when the socket becomes ready, or through its [`TaskWaker`](super::TaskWaker) when
//! another thread has queued output, lifted a hold or killed the connection.
//!
//! # Backpressure
//!
//! The connection stops processing frames and stops reading while [`Service::flow`] returns
//! [`Flow::Hold`](super::Flow::Hold), so TCP flow control slows the client down. It also stops processing frames
//! while its unsent output is above a high-water mark, but then it keeps reading: see [`backlogged`].
//! [`super::unread`] limits the output of all connections by lowering that mark, and [`super::input`] limits the
//! total of their large requests.
//!
//! # Fairness
//!
//! Many connections share a worker thread. A connection yields to the others, by waking itself and returning
//! `Pending`, in these cases:
//!
//! * It has run [`READS_PER_POLL`] iterations.
//! * It has sent one chunk of a long reply. It buffers only one such chunk at a time.
//! * The service has deferred a frame ([`super::FrameOutcome::Deferred`]).
//! * It has completed a read for a client that is over its fair-share limit.
//!
//! # Invariants
//!
//! * Frames are passed to the service in the order in which they arrived, and [`Service::flow`] is checked
//!   before each one.
//! * Output is written in the order in which it was queued.
//! * [`Service::closed`] is called exactly once, even if the task is dropped before it completes.

pub(super) mod backlog;
mod backlogged;
mod closing;
mod requests;
mod scratch;
mod throttle;
mod word;
mod writer;

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use super::budget::LargeBudget;
use super::direct::{DirectSend, DirectSocket, DirectWriter, PlainStream};
use super::frame::Leftover;
use super::input::InputTurn;
use super::registry::Registration;
use super::service::{CloseReason, Service, WordAnswer};
use super::shared_stream::SharedStream;
use super::unread::THROTTLED_BYTES;
use crate::types::Now;
use backlog::Backlog;
use scratch::{SCRATCH, Scratch};
use throttle::OutputThrottle;
use writer::Writer;

/// Maximum number of consecutive reads from one connection before the thread serves its other connections.
const READS_PER_POLL: usize = 4;

/// Limits on request sizes, shared by all connections of a listener.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionLimits {
    /// Maximum length of a frame's body in bytes (`jute.maxbuffer`).
    pub max_frame: usize,
    /// The budget for large requests (`largeRequestThreshold`, `largeRequestMaxBytes`), if one is configured.
    pub large: Option<Arc<LargeBudget>>,
}

/// The stage of a client connection, which determines how its next bytes are interpreted.
///
/// A ZooKeeper client goes through `Initial`, `Connect` and `Open`. A connection that sends a four-letter
/// word goes through `Initial`, `Word` and `Closing`. A connection never returns to an earlier stage.
enum ConnectionStage {
    /// Waiting for the first bytes, which are either a four-letter word or the length of the connect request.
    Initial,
    /// Waiting for the rest of the connect request.
    Connect,
    /// The connect request has been passed to the service. All further frames are ordinary requests.
    Open,
    /// The answer to a four-letter word is being computed on a blocking thread.
    Word(JoinHandle<WordAnswer>),
    /// No further frames are processed. The connection closes as soon as its output has been written.
    Closing {
        reason: CloseReason,
        /// See [`WordAnswer::guard`].
        _guard: Option<Box<dyn Send>>,
    },
    /// [`Service::closed`] has been called.
    Closed,
}

impl ConnectionStage {
    fn is_closing(&self) -> bool {
        matches!(self, ConnectionStage::Closing { .. } | ConnectionStage::Closed)
    }
}

/// A future that serves one client connection and completes when the connection is closed. The module
/// documentation describes how it works.
pub(crate) struct Connection<S, V: Service> {
    stream: S,
    service: Arc<V>,
    /// This connection's entry in the registry. It also gives access to the service's per-client state and to
    /// the waker.
    registration: Registration<V::Client>,
    limits: Arc<ConnectionLimits>,
    stage: ConnectionStage,
    /// Bytes that have been read but not processed: an incomplete frame, or complete frames that must wait.
    leftover: Leftover,
    /// Total size, including the length prefix, of the frame at which parsing last stopped because the frame
    /// was incomplete or deferred. It is 4 while the length prefix itself is incomplete.
    expected_frame_len: usize,
    /// Whether the service has deferred the first frame in `leftover`. If so, the task yields, and offers the
    /// frame again in a later poll.
    frame_deferred: bool,
    input_turn: InputTurn,
    writer: Writer,
    throttle: OutputThrottle,
    backlog: Option<Box<Backlog>>,
    /// Lets other threads write replies to the socket without waking this task.
    direct_writer: Option<Arc<DirectWriter<V>>>,
}

impl<V: Service> Connection<PlainStream, V> {
    /// Creates a plaintext connection. Other threads can write its replies directly to the socket with
    /// [`TaskWaker::send`](super::TaskWaker::send).
    pub(crate) fn plain(
        stream: TcpStream,
        service: Arc<V>,
        registration: Registration<V::Client>,
        limits: Arc<ConnectionLimits>,
    ) -> Connection<PlainStream, V> {
        let stream = PlainStream::from(stream);
        let socket = stream.direct_socket();
        Connection::new(stream, service, registration, limits).with_direct_writes(socket)
    }
}

impl<S, V> Connection<SharedStream<S>, V>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    V: Service,
{
    /// Creates a connection over a TLS stream. Other threads can write its short replies directly.
    pub(super) fn encrypted(
        stream: S,
        service: Arc<V>,
        registration: Registration<V::Client>,
        limits: Arc<ConnectionLimits>,
    ) -> Connection<SharedStream<S>, V> {
        let stream = SharedStream::new(stream);
        let socket = stream.direct_socket();
        Connection::new(stream, service, registration, limits).with_direct_writes(socket)
    }
}

impl<S, V> Connection<S, V>
where
    S: AsyncRead + AsyncWrite + Unpin,
    V: Service,
{
    /// Creates a connection for a client that the registry has admitted. Await it to serve the client.
    pub(crate) fn new(
        stream: S,
        service: Arc<V>,
        registration: Registration<V::Client>,
        limits: Arc<ConnectionLimits>,
    ) -> Connection<S, V> {
        Connection {
            stream,
            service,
            registration,
            limits,
            stage: ConnectionStage::Initial,
            leftover: Leftover::default(),
            expected_frame_len: 4,
            frame_deferred: false,
            input_turn: InputTurn::Idle,
            writer: Writer::default(),
            throttle: OutputThrottle::new(),
            backlog: None,
            direct_writer: None,
        }
    }

    fn with_direct_writes(mut self, socket: Arc<dyn DirectSocket>) -> Connection<S, V> {
        let writer = Arc::new(DirectWriter::new(socket, &self.service, self.registration.client()));
        let direct: Arc<dyn DirectSend> = writer.clone();
        self.registration.waker().set_direct(direct);
        self.direct_writer = Some(writer);
        self
    }

    /// Returns the runtime that this connection should move to, or `None` if it should stay on the current
    /// one.
    pub(super) fn target_runtime(&self) -> Option<Handle> {
        self.service.target_runtime(self.registration.client())
    }

    /// Runs the poll loop described in the module documentation. Returns `Ready` with the reason when the
    /// connection must be closed.
    fn drive(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch) -> Poll<CloseReason> {
        // The task is running and checks for backpressure itself, so direct writers need not wake it when the
        // backpressure ends. A pending close has no second check that would notice their last write.
        self.set_waiting(self.stage.is_closing());
        for _ in 0..READS_PER_POLL {
            ready!(self.poll_word(cx));
            if let Some(budget) = self.service.output_budget() {
                self.throttle.refresh(budget);
            }
            self.process_leftover(scratch);
            // A blocked write does not end the poll. Requests are processed up to the high-water mark.
            let sent = self.send(cx, scratch);
            let is_blocked = sent.is_pending();
            if let Some(why) = self.take_close_reason(sent) {
                return Poll::Ready(why);
            }
            self.update_backlog(is_blocked, cx, scratch);
            if self.is_backlogged()
                && let Some(why) = self.read_ahead(cx, scratch)
            {
                return Poll::Ready(why);
            }
            // Yield between the chunks of a long reply.
            if !is_blocked && self.writer.status().has_more_chunks {
                break;
            }
            ready!(self.poll_backpressure(is_blocked));
            if let InputTurn::Dispatched { .. } = self.input_turn {
                self.input_turn = InputTurn::Idle;
            }
            // Let other connections run before the deferred frame is offered again.
            if self.frame_deferred {
                break;
            }
            // Complete frames are still buffered, typically because the backlog was too large until the write
            // above. Process them before reading more, which also keeps `leftover` bounded.
            if !self.needs_more_input() {
                continue;
            }
            match ready!(self.poll_input(cx, &mut scratch.input)) {
                Err(e) => return Poll::Ready(CloseReason::Io(e)),
                Ok(0) if is_blocked => self.begin_closing(CloseReason::PeerClosed),
                Ok(0) => return Poll::Ready(CloseReason::PeerClosed),
                Ok(n) => {
                    // Another iteration or another poll follows in any case.
                    let waker = Arc::clone(self.registration.waker());
                    waker.ignoring_wakeups(|| self.process_input(n, scratch));
                }
            }
            if self.frame_deferred || self.service.is_over_limit(self.registration.client()) {
                break;
            }
        }
        // Every other connection may produce a large reply too before this one is written.
        if self.unsent() >= THROTTLED_BYTES {
            self.charge(false);
        }
        // The connection is yielding voluntarily and may have more work, so nothing else is certain to wake
        // it. Reschedule the task, which lets the thread's other connections run first.
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Returns `Pending` while frames may not be processed. The socket then wakes the task if a write is
    /// blocked, and otherwise the service does.
    #[inline]
    fn poll_backpressure(&mut self, is_blocked: bool) -> Poll<()> {
        if self.can_process_frames() {
            return Poll::Ready(());
        }
        // Another thread can lift the backpressure and write the reply directly to the socket. That thread
        // wakes this task only if the waiting flag is set. Setting the flag before checking again prevents a
        // lost wakeup: either that thread sees the flag, or the second check sees its change.
        self.set_waiting(true);
        if self.can_process_frames() {
            self.set_waiting(false);
            return Poll::Ready(());
        }
        // A client that is paused because it does not read, or by its rate limit, must not delay the others.
        if is_blocked || self.service.is_over_limit(self.registration.client()) {
            self.input_turn = InputTurn::Idle;
        }
        Poll::Pending
    }

    /// Restarts the timeouts of the connection and its session.
    fn renew(&self, now: Now) {
        self.registration.touch(now.mono);
        self.service.keep_session(self.registration.client(), now);
    }

    /// Returns the number of output bytes that the socket has not accepted yet, including those still queued
    /// in the service.
    fn unsent(&self) -> usize {
        self.writer.unsent() + self.service.outgoing_len(self.registration.client())
    }

    /// Sets whether the task is paused by backpressure or a pending close. While it is, other threads must
    /// wake it even after a successful direct write.
    fn set_waiting(&self, waiting: bool) {
        if let Some(writer) = &self.direct_writer {
            writer.set_waiting(waiting);
        }
    }

    /// Takes the queued output from the service and writes as much of it as the socket accepts.
    fn send(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch) -> Poll<io::Result<()>> {
        let client = self.registration.client();
        // Holding the lock from taking the output until writing it keeps direct writes from overtaking these
        // bytes. The remainder of a partial direct write is older than anything in the queue, so it goes
        // first.
        let mut direct = self.direct_writer.as_ref().map(|direct| direct.lock_state());
        if let Some(direct) = &mut direct {
            self.writer.add_unflushed(std::mem::take(&mut direct.unflushed));
            self.writer.append(std::mem::take(&mut direct.remainder));
        }
        self.writer
            .collect(self.throttle.is_throttled(), scratch, |into| self.service.take_outgoing(client, into));
        let sent = self.writer.flush(&mut self.stream, cx, scratch);
        if let Some(direct) = &mut direct {
            // While this task has unwritten bytes, other threads must leave all writing to it.
            direct.has_unwritten = sent.is_pending();
        }
        drop(direct);
        self.service.note_unsent(client, self.writer.unwritten());
        if self.writer.status().close_after {
            self.begin_closing(CloseReason::Answered);
        }
        sent
    }
}

impl<S, V> Future for Connection<S, V>
where
    S: AsyncRead + AsyncWrite + Unpin,
    V: Service,
{
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let me = self.get_mut();
        // Register before examining any state, so that a wakeup during this poll causes another poll.
        me.registration.waker().register(cx.waker());
        SCRATCH.with_borrow_mut(|scratch| {
            let why = ready!(me.drive(cx, scratch));
            me.finish(&why);
            if why.allows_graceful_shutdown() {
                me.shutdown_gracefully(cx, scratch);
            }
            Poll::Ready(())
        })
    }
}

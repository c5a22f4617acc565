//! A connection whose output is waiting for the client.
//!
//! Such a connection processes no further requests, but it keeps reading them into a buffer. Otherwise it would
//! not see the client's pings, and would deadlock with a client such as kazoo, which reads no replies while it is
//! sending a request. A full buffer only pauses the reading.
//!
//! # Signs of life
//!
//! These facts renew the connection and its session:
//!
//! * Bytes have arrived from the client.
//! * A buffered request has been processed, which requires the socket to have accepted the earlier replies. The C
//!   client depends on this, because it sends no pings while it waits for a reply.
//! * The socket has accepted output while no ping can arrive: kazoo sends none in the middle of a long reply, and a
//!   full buffer admits none.
//!
//! Waiting never renews, and sending watch events otherwise does not, because the kernel of a frozen client accepts
//! them too.

use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};

use super::{Connection, ConnectionStage, READS_PER_POLL, Scratch};
use crate::limits::READ_BUFFER;
use crate::net::unread::BacklogSize;
use crate::net::{CloseReason, Service};

/// Longest time between two attempts to write to a full socket. Only an attempt reveals slow progress (see
/// `net::eager`), and several must fit into the time after which the budget considers a connection stalled.
const RETRY_INTERVAL: Duration = Duration::from_millis(700);

/// Minimum number of such attempts within a session timeout.
const RETRIES_PER_TIMEOUT: u32 = 8;

impl<S: AsyncRead + AsyncWrite + Unpin, V: Service> Connection<S, V> {
    /// Returns whether the next request has to wait until output has drained.
    #[inline]
    pub(super) fn is_backlogged(&self) -> bool {
        self.unsent() >= self.throttle.high_water()
    }

    /// Enters, updates or leaves this state after a write. `is_blocked` is whether the socket is full.
    #[inline]
    pub(super) fn update_backlog(&mut self, is_blocked: bool, cx: &mut Context<'_>, scratch: &mut Scratch) {
        let has_input = self.backlog.as_ref().is_some_and(|backlog| backlog.input_bytes() > 0);
        if is_blocked || has_input || self.is_backlogged() {
            self.schedule_retry(cx);
        } else if !self.writer.status().has_more_chunks {
            self.service.take_event_bytes(self.registration.client());
            self.backlog = None;
            return;
        }
        self.writer.shrink(scratch);
        let has_written = self.writer.take_progress();
        if has_written && self.stage.is_closing() {
            // The reader of a long answer to a four-letter word sends nothing.
            self.registration.touch(self.service.now().mono);
        } else if has_written && (self.writer.status().has_more_chunks || is_blocked && self.is_input_full())
        {
            self.renew(self.service.now());
        }
        self.charge(has_written || !is_blocked);
    }

    fn is_input_full(&self) -> bool {
        self.backlog.as_ref().is_some_and(|backlog| backlog.input_room() == 0)
    }

    /// Makes sure that the task runs again soon, to retry the write and to look for room for more input.
    fn schedule_retry(&mut self, cx: &mut Context<'_>) {
        let retry = &mut self.backlog.get_or_insert_default().retry;
        let timer = retry.get_or_insert_with(|| {
            let timeout = self.service.session_timeout(self.registration.client()).unwrap_or(Duration::MAX);
            Box::pin(tokio::time::sleep(RETRY_INTERVAL.min(timeout / RETRIES_PER_TIMEOUT)))
        });
        if timer.as_mut().poll(cx).is_ready() {
            *retry = None;
            cx.waker().wake_by_ref();
        }
    }

    /// Charges the waiting output and input to the shared budget.
    pub(super) fn charge(&mut self, has_progressed: bool) {
        let Some(budget) = self.service.output_budget() else { return };
        let client = self.registration.client();
        let shared = self.service.reused_output(client);
        let queued = self.service.unshared_output(client).saturating_sub(shared);
        let unsent = self.writer.unsent() + queued;
        let backlog = self.backlog.get_or_insert_default();
        backlog.event_bytes = unsent.min(backlog.event_bytes + self.service.take_event_bytes(client));
        // The buffer is larger than its unsent part. Events and replies share that overhead in proportion.
        let memory = self.writer.memory() + queued;
        let events = memory.saturating_mul(backlog.event_bytes) / unsent.max(1);
        let size = BacklogSize { replies: memory - events, shared, events, input: backlog.input_bytes() };
        let open = || budget.open_account(self.registration.id(), self.registration.waker());
        backlog.account.get_or_insert_with(open).charge(size, has_progressed);
    }

    /// Buffers the input that has arrived. Returns the reason if the connection has ended.
    pub(super) fn read_ahead(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch) -> Option<CloseReason> {
        if !matches!(self.stage, ConnectionStage::Open) {
            return None;
        }
        for _ in 0..READS_PER_POLL {
            let room @ 1.. = self.backlog.as_ref()?.input_room().min(READ_BUFFER) else { return None };
            match self.poll_socket(cx, &mut scratch.input[..room]) {
                Poll::Pending => return None,
                Poll::Ready(Err(e)) => return Some(CloseReason::Io(e)),
                // A client that has closed only its sending side still gets the replies to its reads, unless memory
                // is short. The connection does not wait for writes that are in flight when its input ends.
                Poll::Ready(Ok(0)) => {
                    return self.throttle.is_queued().then_some(CloseReason::PeerClosed);
                }
                Poll::Ready(Ok(n)) => self.backlog.as_mut()?.push_input(&scratch.input[..n]),
            }
            self.renew(self.service.now());
            self.charge(false);
        }
        cx.waker().wake_by_ref();
        None
    }
}

//! The deadline of an HTTP connection.
//!
//! A connection always has a deadline. It is reset whenever the connection enters a new phase: waiting for
//! the first request, handling a request, streaming a reply, or idling between requests.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::limits::{
    HTTP_ANSWER_MS, HTTP_BODY_MS, HTTP_HEAD_MS, HTTP_QUEUE_TIMEOUT_MS, HTTP_STALL_MS, HTTP_STREAM_MS,
};

/// The time at which an HTTP connection is closed unless it makes progress.
#[derive(Debug)]
pub(super) struct ConnectionDeadline {
    idle: Duration,
    state: Mutex<DeadlineState>,
    /// Interrupts the sleep in `expired` when the deadline moves to an earlier time. A later deadline needs
    /// no notification, because it is seen when that sleep ends.
    shortened: Notify,
}

#[derive(Debug)]
struct DeadlineState {
    deadline: Instant,
    /// Whether the client has sent a request yet.
    has_request: bool,
}

impl ConnectionDeadline {
    /// Starts the timeout for the first request's headers. `idle` is the time allowed between two requests.
    pub(crate) fn new(idle: Duration) -> ConnectionDeadline {
        let deadline = Instant::now() + Duration::from_millis(HTTP_HEAD_MS);
        let state = Mutex::new(DeadlineState { deadline, has_request: false });
        ConnectionDeadline { idle, state, shortened: Notify::new() }
    }

    fn reset(&self, limit: Duration) {
        let deadline = Instant::now() + limit;
        let mut state = self.state.lock();
        if deadline < state.deadline {
            self.shortened.notify_one();
        }
        *state = DeadlineState { deadline, has_request: true };
    }

    /// Starts the timeout for handling a request whose headers have been read. A streamed request gets a much
    /// longer one.
    pub(crate) fn request_started(&self, streams: bool) {
        self.reset(Duration::from_millis(match streams {
            true => HTTP_STREAM_MS,
            false => HTTP_BODY_MS + HTTP_QUEUE_TIMEOUT_MS + HTTP_ANSWER_MS,
        }));
    }

    /// Restarts the stall timeout after a chunk of a streamed reply has been passed to hyper.
    pub(crate) fn chunk_sent(&self) {
        self.reset(Duration::from_millis(HTTP_STALL_MS));
    }

    /// Starts the idle timeout after a reply has been passed to hyper. Within it, the client must read the
    /// rest of the reply and send the headers of its next request.
    pub(crate) fn reply_finished(&self) {
        self.reset(self.idle);
    }

    /// Waits until the deadline has passed, and returns whether the client has sent any request.
    pub(crate) async fn expired(&self) -> bool {
        loop {
            let deadline = self.state.lock().deadline;
            let _ = tokio::time::timeout_at(deadline, self.shortened.notified()).await;
            // The deadline may have been reset during the sleep, so check it again.
            let now = self.state.lock();
            if now.deadline <= Instant::now() {
                return now.has_request;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_shortened_deadline_interrupts_the_wait() {
        let deadline = ConnectionDeadline::new(Duration::ZERO);
        deadline.request_started(true);
        let mut expired = std::pin::pin!(deadline.expired());
        assert!(tokio::time::timeout(Duration::ZERO, &mut expired).await.is_err());
        deadline.reply_finished();
        assert_eq!(tokio::time::timeout(Duration::from_secs(60), expired).await, Ok(true));
    }
}

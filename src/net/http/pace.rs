//! The deadline of an HTTP connection.
//!
//! A connection always has a deadline. It is reset whenever the connection enters a new phase: waiting for
//! the first request, handling a request, streaming a reply, or idling between requests.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{
    HTTP_ANSWER_MS, HTTP_BODY_MS, HTTP_HEAD_MS, HTTP_STALL_MS, HTTP_STREAM_MS, HTTP_TURN_MS,
};

/// The time at which an HTTP connection is closed unless it makes progress.
#[derive(Debug)]
pub(super) struct Pace {
    idle: Duration,
    now: Mutex<Now>,
}

#[derive(Debug)]
struct Now {
    deadline: Instant,
    /// Whether the client has sent a request yet.
    asked: bool,
}

impl Pace {
    /// Starts the timeout for the first request's headers. `idle` is the time allowed between two requests.
    pub fn new(idle: Duration) -> Pace {
        let deadline = Instant::now() + Duration::from_millis(HTTP_HEAD_MS);
        Pace { idle, now: Mutex::new(Now { deadline, asked: false }) }
    }

    fn until(&self, limit: Duration) {
        let mut now = self.now.lock();
        *now = Now { deadline: Instant::now() + limit, asked: true };
    }

    /// Starts the timeout for handling a request whose headers have been read. A streamed request gets a much
    /// longer one.
    pub fn asked(&self, streams: bool) {
        self.until(Duration::from_millis(match streams {
            true => HTTP_STREAM_MS,
            false => HTTP_BODY_MS + HTTP_TURN_MS + HTTP_ANSWER_MS,
        }));
    }

    /// Restarts the stall timeout after a chunk of a streamed reply has been passed to hyper.
    pub fn streams(&self) {
        self.until(Duration::from_millis(HTTP_STALL_MS));
    }

    /// Starts the idle timeout after a reply has been passed to hyper. Within it, the client must read the
    /// rest of the reply and send the headers of its next request.
    pub fn answered(&self) {
        self.until(self.idle);
    }

    /// Waits until the deadline has passed, and returns whether the client has sent any request.
    pub async fn over(&self) -> bool {
        loop {
            let deadline = self.now.lock().deadline;
            tokio::time::sleep_until(deadline).await;
            // The deadline may have been reset during the sleep, so check it again.
            let now = self.now.lock();
            if now.deadline <= Instant::now() {
                return now.asked;
            }
        }
    }
}

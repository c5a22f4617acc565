//! Limits the total size of the large requests that are being received or processed.
//!
//! Every connection may have one request in flight, so many of them together could exhaust the memory. A
//! connection therefore waits for its turn before it reads the rest of a frame that is larger than one read.
//! Turns are given in order. Nothing is refused, and other connections' small requests never wait.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};
use tokio::time::Sleep;

/// The large requests that are being received or processed may take the memory limit divided by this value.
/// Each of them is copied several times on its way to the log and the tree.
const INPUT_SHARE: u64 = 32;

/// Time after which a client that is slow to send a large request stops delaying others, in milliseconds.
const INPUT_TURN_MS: u64 = 1000;

/// The budget that the connections of both client ports share.
pub(crate) struct InputBudget {
    limit: u32,
    capacity: Arc<Semaphore>,
}

impl InputBudget {
    /// Creates the budget of a process that may use `memory` bytes.
    pub(crate) fn new(memory: u64) -> InputBudget {
        let limit = u32::try_from(memory / INPUT_SHARE).unwrap_or(u32::MAX);
        InputBudget { limit, capacity: Arc::new(Semaphore::new(limit as usize)) }
    }
}

/// A connection's claim on the budget. Dropping it passes the turn on.
pub(super) enum InputTurn {
    Idle,
    Waiting(Pin<Box<dyn Future<Output = Result<OwnedSemaphorePermit, AcquireError>> + Send>>),
    Receiving(OwnedSemaphorePermit, Pin<Box<Sleep>>),
    /// The client sends too slowly. The rest of its frame is read outside the budget.
    Overdue,
    /// The service has the request. The turn lasts until the service is ready for another one.
    Dispatched {
        _permit: OwnedSemaphorePermit,
    },
}

impl InputTurn {
    /// Waits until a frame of `bytes` may be read. A frame that exceeds the whole budget is read alone.
    pub(super) fn poll_begin(
        &mut self,
        cx: &mut Context<'_>,
        budget: &InputBudget,
        bytes: usize,
    ) -> Poll<()> {
        if let InputTurn::Idle = self {
            let bytes = bytes.min(budget.limit as usize) as u32;
            *self = InputTurn::Waiting(Box::pin(Arc::clone(&budget.capacity).acquire_many_owned(bytes)));
        }
        if let InputTurn::Waiting(capacity) = self {
            let permit = ready!(capacity.as_mut().poll(cx)).expect("the semaphore is never closed");
            let deadline = tokio::time::sleep(Duration::from_millis(INPUT_TURN_MS));
            *self = InputTurn::Receiving(permit, Box::pin(deadline));
        }
        Poll::Ready(())
    }

    /// Ends an overdue turn. It is called only when the socket is empty, so a slow server ends none.
    #[inline]
    pub(super) fn wait_for_client(&mut self, cx: &mut Context<'_>) {
        if let InputTurn::Receiving(_, deadline) = self
            && deadline.as_mut().poll(cx).is_ready()
        {
            *self = InputTurn::Overdue;
        }
    }

    /// Records that the large frame has been passed to the service.
    pub(super) fn dispatched(&mut self) {
        if let InputTurn::Receiving(permit, _) = std::mem::replace(self, InputTurn::Idle) {
            *self = InputTurn::Dispatched { _permit: permit };
        }
    }
}

//! A connection's side of the [`OutputBudget`]: how much output it may buffer, and its turn for a large reply.

use std::sync::Arc;

use crate::limits::{OUTGOING_HIGH_WATER, READ_BUFFER};
use crate::net::unread::{CHECK_INTERVAL, OutputBudget, OutputLevel, QueueTicket, THROTTLED_BYTES};
use crate::net::waker::TaskWaker;
use crate::types::Instant;

/// Maximum size of a reply that never has to wait for room in the budget, in bytes. The records of locks and
/// registrations are smaller.
const SMALL_REPLY_BYTES: usize = 4 << 10;

/// The limits that the budget currently puts on one connection.
pub(super) struct OutputThrottle {
    level: OutputLevel,
    turn: OutputTurn,
}

/// A connection's claim on the budget's room for one reply of `bytes`.
enum OutputTurn {
    Idle,
    Queued {
        bytes: u32,
        ticket: QueueTicket,
    },
    Granted {
        bytes: u32,
    },
    /// The request has been processed. A reply that the socket accepts takes no memory, so further requests may reuse
    /// the room until the budget hands it out again. A frozen client thereby fills its socket at once, instead of
    /// renewing its session with one request per turn.
    Started {
        bytes: u32,
        until: Instant,
    },
}

impl OutputThrottle {
    pub(super) fn new() -> OutputThrottle {
        OutputThrottle { level: OutputLevel::Low, turn: OutputTurn::Idle }
    }

    /// Follows the budget. The limits then stay the same until the next call.
    #[inline]
    pub(super) fn refresh(&mut self, budget: &OutputBudget) {
        self.level = budget.level();
        if let OutputTurn::Queued { bytes, ticket } = &self.turn
            && ticket.is_granted()
        {
            self.turn = OutputTurn::Granted { bytes: *bytes };
        }
    }

    /// Returns the amount of unsent output at which the connection takes no further requests.
    #[inline]
    pub(super) fn high_water(&self) -> usize {
        match self.level {
            _ if self.is_queued() => 0,
            OutputLevel::Low => OUTGOING_HIGH_WATER,
            OutputLevel::Throttled | OutputLevel::Exhausted => THROTTLED_BYTES,
        }
    }

    /// Returns how many bytes the connection may read, if `missing` bytes would complete its current frame.
    /// Requests that have to wait take no memory while they stay in the socket.
    #[inline]
    pub(super) fn read_limit(&self, missing: usize) -> usize {
        if self.is_throttled() { missing.clamp(THROTTLED_BYTES, READ_BUFFER) } else { READ_BUFFER }
    }

    #[inline]
    pub(super) fn is_throttled(&self) -> bool {
        self.level != OutputLevel::Low
    }

    /// Returns whether the next request must pass [`OutputThrottle::admit`].
    #[inline]
    pub(super) fn is_exhausted(&self) -> bool {
        self.level == OutputLevel::Exhausted
    }

    #[inline]
    pub(super) fn is_queued(&self) -> bool {
        matches!(self.turn, OutputTurn::Queued { .. })
    }

    /// Returns whether a request with a reply of `reply_bytes` may be processed now. Otherwise queues it.
    pub(super) fn admit(
        &mut self,
        budget: &Arc<OutputBudget>,
        waker: &Arc<TaskWaker>,
        reply_bytes: usize,
        now: Instant,
    ) -> bool {
        let has_turn = match self.turn {
            OutputTurn::Idle | OutputTurn::Queued { .. } => false,
            OutputTurn::Granted { .. } => true,
            OutputTurn::Started { bytes, until } => reply_bytes <= bytes as usize && now < until,
        };
        if has_turn || reply_bytes <= SMALL_REPLY_BYTES {
            return true;
        }
        let bytes = u32::try_from(reply_bytes).unwrap_or(u32::MAX);
        self.turn = OutputTurn::Queued { bytes, ticket: budget.enqueue(waker, reply_bytes) };
        false
    }

    /// Records that the service has accepted a request.
    pub(super) fn start_turn(&mut self, now: Instant) {
        if let OutputTurn::Granted { bytes } = self.turn {
            self.turn = OutputTurn::Started { bytes, until: now + CHECK_INTERVAL };
        }
    }

    /// Ends a turn whose own request has been processed.
    pub(super) fn end_turn(&mut self) {
        if let OutputTurn::Started { .. } = self.turn {
            self.turn = OutputTurn::Idle;
        }
    }
}

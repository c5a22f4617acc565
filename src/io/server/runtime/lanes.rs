//! The time limit of one batch of the core loop, and the messages that did not fit into it.
//!
//! Leftover messages are sorted into two queues, called *lanes*, which share the time of the following
//! batches. The ensemble lane holds messages from other members and disk results, and the client lane holds
//! the rest. Ensemble messages therefore never wait for a long queue of client requests; such a delay could
//! cost the member its role. Clients cannot be starved either.
//!
//! # Invariants
//!
//! * Within a lane, messages are handled in arrival order.
//! * Neither lane has to be empty before the other one is served.

use std::collections::VecDeque;
use std::time::Duration;

use super::message::CoreMessage;
use crate::limits::CORE_BUDGET_MS;
use crate::os::clock;
use crate::types::Instant;

/// A deadline after which the core loop stops handling messages and flushes its output.
pub(crate) struct TimeSlice(Instant);

impl TimeSlice {
    /// Returns a full slice that starts at `now`.
    pub(crate) fn new(now: Instant) -> TimeSlice {
        TimeSlice(now + Duration::from_millis(CORE_BUDGET_MS))
    }

    /// Returns half a slice, for work that shares a batch with other work.
    pub(crate) fn half(now: Instant) -> TimeSlice {
        TimeSlice(now + Duration::from_millis(CORE_BUDGET_MS) / 2)
    }

    /// Returns whether the deadline has passed. This reads the clock, so callers avoid it when no more work
    /// is waiting.
    #[inline]
    pub(crate) fn is_spent(&self) -> bool {
        clock::mono() >= self.0
    }
}

/// Messages that the core loop has taken from its inbox but not yet handled.
#[derive(Default)]
pub(crate) struct MessageLanes {
    /// Messages from other members and from the disk.
    ensemble: VecDeque<CoreMessage>,
    /// Messages from clients and from the server itself.
    clients: VecDeque<CoreMessage>,
}

impl MessageLanes {
    /// Appends a message to its lane.
    pub(crate) fn push(&mut self, message: CoreMessage) {
        match message {
            CoreMessage::Disk(_) | CoreMessage::Member(_) | CoreMessage::Packets { .. } => {
                self.ensemble.push_back(message);
            }
            _ => self.clients.push_back(message),
        }
    }

    /// Returns the unhandled rest of a message to the front of the ensemble lane.
    pub(crate) fn put_back(&mut self, rest: CoreMessage) {
        self.ensemble.push_front(rest);
    }

    /// Removes the next message from the ensemble lane.
    pub(crate) fn pop_ensemble(&mut self) -> Option<CoreMessage> {
        self.ensemble.pop_front()
    }

    /// Removes the next message from the client lane.
    pub(crate) fn pop_client(&mut self) -> Option<CoreMessage> {
        self.clients.pop_front()
    }

    /// Returns whether both lanes are empty.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.ensemble.is_empty() && self.clients.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::MemberInput;

    #[test]
    fn lanes_keep_their_order_and_do_not_wait_for_each_other() {
        let mut backlog = MessageLanes::default();
        backlog.push(CoreMessage::Finish);
        backlog.push(CoreMessage::Disk(Vec::new()));
        backlog.push(CoreMessage::Member(MemberInput::Stop));
        let first = backlog.pop_ensemble().expect("two wait");
        assert!(matches!(first, CoreMessage::Disk(_)));
        backlog.put_back(first);
        assert!(matches!(backlog.pop_ensemble(), Some(CoreMessage::Disk(_))));
        assert!(matches!(backlog.pop_ensemble(), Some(CoreMessage::Member(_))));
        assert!(backlog.pop_ensemble().is_none() && !backlog.is_empty());
        assert!(matches!(backlog.pop_client(), Some(CoreMessage::Finish)) && backlog.is_empty());
    }
}

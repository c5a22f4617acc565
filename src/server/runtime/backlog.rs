//! Messages that the core loop has taken and not handled yet, and how much of them it handles at a time.
//!
//! # Invariants
//!
//! * Messages of one lane are handled in the order in which they came.
//! * What keeps an ensemble alive does not wait behind a crowd of clients, and neither lane waits for the
//!   end of the other one.

use std::collections::VecDeque;
use std::time::Duration;

use super::message::CoreMessage;
use crate::limits::CORE_BUDGET_MS;
use crate::os::clock;
use crate::types::Instant;

/// How long messages are handled before what came of them is handed on.
pub struct TimeSlice(Instant);

impl TimeSlice {
    /// A full one.
    pub fn new(now: Instant) -> TimeSlice {
        TimeSlice(now + Duration::from_millis(CORE_BUDGET_MS))
    }

    /// For work that shares its step with other work.
    pub fn half(now: Instant) -> TimeSlice {
        TimeSlice(now + Duration::from_millis(CORE_BUDGET_MS) / 2)
    }

    /// Is it spent? Asked only where more waits: a lone message costs no look at the clock.
    #[inline]
    pub fn is_spent(&self) -> bool {
        clock::mono() >= self.0
    }
}

/// Two lanes of messages.
#[derive(Default)]
pub struct Backlog {
    /// From other members and from the disk.
    ensemble: VecDeque<CoreMessage>,
    /// From clients and from the server itself.
    clients: VecDeque<CoreMessage>,
}

impl Backlog {
    /// Puts a message behind those of its lane.
    pub fn push(&mut self, message: CoreMessage) {
        match message {
            CoreMessage::Disk(_) | CoreMessage::Member(_) | CoreMessage::Packets { .. } => {
                self.ensemble.push_back(message);
            }
            _ => self.clients.push_back(message),
        }
    }

    /// What is left of a message of the ensemble: it is the next one again.
    pub fn put_back(&mut self, rest: CoreMessage) {
        self.ensemble.push_front(rest);
    }

    /// The next message of the ensemble.
    pub fn next_of_ensemble(&mut self) -> Option<CoreMessage> {
        self.ensemble.pop_front()
    }

    /// The next message of a client.
    pub fn next_of_clients(&mut self) -> Option<CoreMessage> {
        self.clients.pop_front()
    }

    /// Does nothing wait?
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.ensemble.is_empty() && self.clients.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::member::MemberInput;

    #[test]
    fn lanes_keep_their_order_and_do_not_wait_for_each_other() {
        let mut backlog = Backlog::default();
        backlog.push(CoreMessage::Finish);
        backlog.push(CoreMessage::Disk(Vec::new()));
        backlog.push(CoreMessage::Member(MemberInput::Stop));
        let first = backlog.next_of_ensemble().expect("two wait");
        assert!(matches!(first, CoreMessage::Disk(_)));
        backlog.put_back(first);
        assert!(matches!(backlog.next_of_ensemble(), Some(CoreMessage::Disk(_))));
        assert!(matches!(backlog.next_of_ensemble(), Some(CoreMessage::Member(_))));
        assert!(backlog.next_of_ensemble().is_none() && !backlog.is_empty());
        assert!(matches!(backlog.next_of_clients(), Some(CoreMessage::Finish)) && backlog.is_empty());
    }
}

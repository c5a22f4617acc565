//! Holds writes back until their audit records are on disk (`audit.required`).
//!
//! # Invariants
//!
//! * Messages reach the core in the order in which they were submitted. One queue serves all connections, so
//!   a read cannot overtake its connection's write, and a resumed session cannot overtake its previous
//!   connection.
//! * Waiting requests count as outstanding, so `globalOutstandingLimit` bounds the queue.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::server::runtime::{CoreMessage, Queue};

/// A batch of messages that is being held back.
struct GatedBatch {
    /// The sequence number of the audit record that must be on disk first.
    sequence: u64,
    messages: Vec<CoreMessage>,
    core: Arc<Queue<CoreMessage>>,
}

#[derive(Default)]
struct GateState {
    /// All records up to this sequence number are on disk.
    safe: u64,
    waiting: VecDeque<GatedBatch>,
}

/// A queue in front of the core loop that releases messages once their audit records are on disk.
#[derive(Default)]
pub(crate) struct WriteGate(Mutex<GateState>);

impl WriteGate {
    /// Passes `messages` to `core` once the record numbered `sequence` is on disk and all earlier messages have
    /// been passed on. `sequence` is 0 if they need no record.
    pub(crate) fn submit(&self, sequence: u64, messages: Vec<CoreMessage>, core: &Arc<Queue<CoreMessage>>) {
        let mut state = self.0.lock();
        state.waiting.push_back(GatedBatch { sequence, messages, core: Arc::clone(core) });
        state.release();
    }

    /// Notes that all records up to `sequence` are on disk, and releases the messages that were waiting for
    /// them.
    pub(crate) fn open_up_to(&self, sequence: u64) {
        let mut state = self.0.lock();
        state.safe = state.safe.max(sequence);
        state.release();
    }

    /// Returns the highest sequence number that a queued write is waiting for, or 0 if there is none.
    pub(crate) fn last_sequence(&self) -> u64 {
        self.0.lock().waiting.iter().map(|waiting| waiting.sequence).max().unwrap_or(0)
    }
}

impl GateState {
    /// Passes on every batch at the front of the queue whose record is on disk. This happens under the gate's
    /// lock, so concurrent callers cannot reorder the batches.
    fn release(&mut self) {
        while self.waiting.front().is_some_and(|first| first.sequence <= self.safe)
            && let Some(mut first) = self.waiting.pop_front()
        {
            first.core.push_all(&mut first.messages);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::replica::Input;
    use crate::types::SessionId;

    #[test]
    fn nothing_passes_before_its_record_or_before_an_earlier_message() {
        let gate = WriteGate::default();
        let core = Arc::new(Queue::default());
        let passed = || {
            let mut messages = Vec::new();
            core.take(&mut messages, Some(Duration::ZERO));
            let number = |message| match message {
                CoreMessage::Input(Input::CloseSession(id)) => id.0,
                _ => unreachable!("nothing else was submitted"),
            };
            messages.into_iter().map(number).collect::<Vec<_>>()
        };
        for (number, sequence) in [(1, 0), (2, 5), (3, 0), (4, 4), (5, 6)] {
            gate.submit(sequence, vec![CoreMessage::Input(Input::CloseSession(SessionId(number)))], &core);
        }
        assert_eq!((passed(), gate.last_sequence()), (vec![1], 6));
        gate.open_up_to(4);
        assert_eq!(passed(), Vec::<i64>::new());
        gate.open_up_to(5);
        assert_eq!(passed(), [2, 3, 4]);
        gate.open_up_to(6);
        assert_eq!((passed(), gate.last_sequence()), (vec![5], 0));
    }
}

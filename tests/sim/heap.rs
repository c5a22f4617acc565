//! The queue of scheduled events, which also keeps the virtual clock. Time jumps from one event to the next.
//!
//! # Invariants
//!
//! * Events are returned in order of time. Events with the same time are returned in the order in which they
//!   were scheduled.
//! * Time never goes backwards. An event that is scheduled for a time in the past happens at the current
//!   time.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// Virtual time, in nanoseconds since the start of the run.
pub type Time = u64;

/// One millisecond of virtual time.
pub const MS: Time = 1_000_000;

/// One second of virtual time.
pub const SECOND: Time = 1000 * MS;

struct Scheduled<E> {
    at: Time,
    number: u64,
    event: E,
}

impl<E> PartialEq for Scheduled<E> {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.number) == (other.at, other.number)
    }
}
impl<E> Eq for Scheduled<E> {}
impl<E> PartialOrd for Scheduled<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl<E> Ord for Scheduled<E> {
    fn cmp(&self, other: &Self) -> Ordering {
        // `BinaryHeap` is a max-heap, so the comparison is reversed to put the earliest event first.
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

/// The events that have not happened yet, ordered by time.
pub struct EventQueue<E> {
    slots: BinaryHeap<Scheduled<E>>,
    now: Time,
    next: u64,
}

impl<E> EventQueue<E> {
    /// Creates an empty queue with the clock at 0.
    pub fn new() -> EventQueue<E> {
        EventQueue { slots: BinaryHeap::new(), now: 0, next: 0 }
    }

    /// Returns the current virtual time.
    pub fn now(&self) -> Time {
        self.now
    }

    /// Schedules `event` for the time `at`.
    pub fn at(&mut self, at: Time, event: E) {
        self.next += 1;
        self.slots.push(Scheduled { at: at.max(self.now), number: self.next, event });
    }

    /// Schedules `event` to happen after a delay of `wait`.
    pub fn after(&mut self, wait: Time, event: E) {
        self.at(self.now + wait, event);
    }

    /// Removes the next event and advances the clock to its time. If no event is due by `until`, advances the
    /// clock to `until` and returns `None`.
    pub fn next(&mut self, until: Time) -> Option<E> {
        match self.slots.peek() {
            Some(slot) if slot.at <= until => {
                let slot = self.slots.pop()?;
                self.now = slot.at;
                Some(slot.event)
            }
            _ => {
                self.now = self.now.max(until);
                None
            }
        }
    }
}

#[test]
fn events_are_ordered_by_time_then_by_insertion() {
    let mut heap = EventQueue::new();
    heap.at(5, "c");
    heap.at(1, "a");
    heap.at(5, "d");
    heap.at(1, "b");
    let order: Vec<_> = std::iter::from_fn(|| heap.next(5)).collect();
    assert_eq!((order, heap.now()), (vec!["a", "b", "c", "d"], 5));
    heap.at(2, "late");
    assert_eq!((heap.next(9), heap.now()), (Some("late"), 5));
}

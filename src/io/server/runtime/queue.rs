//! An unbounded multi-producer, single-consumer queue whose consumer takes all items at once.
//!
//! The consumer is signaled only if it is asleep, so there is one wake-up per batch instead of one per item.
//!
//! # Invariants
//!
//! * Items are delivered in arrival order, and items that were pushed together are taken together.
//! * A caller of [`Queue::push_silent`] must either take the item itself or make sure that the consumer will.
//! * After [`Queue::close`], new items are dropped. Items that are already queued are still delivered.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

struct QueueState<T> {
    items: Vec<T>,
    /// Whether the consumer is waiting on the condition variable. The thread that wakes it clears this flag.
    asleep: bool,
    /// Makes the next wait return immediately, so that a notification is not lost while the consumer is
    /// awake.
    notified: bool,
    closed: bool,
}

/// A queue with any number of producers and one consumer.
pub(crate) struct Queue<T> {
    state: Mutex<QueueState<T>>,
    filled: Condvar,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        let state = QueueState { items: Vec::new(), asleep: false, notified: false, closed: false };
        Queue { state: Mutex::new(state), filled: Condvar::new() }
    }
}

/// The result of [`Queue::take`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TakeOutcome {
    /// At least one item was taken.
    Items,
    /// The wait ended and the queue is still empty.
    Empty,
    /// The queue is empty and closed.
    Closed,
}

impl<T> Queue<T> {
    /// Appends an item and wakes the consumer. Returns `false` if the queue is closed.
    pub(crate) fn push(&self, item: T) -> bool {
        let mut state = self.state.lock();
        if state.closed {
            return false;
        }
        state.items.push(item);
        self.wake(state);
        true
    }

    /// Appends an item without waking the consumer, and returns the length of the queue. If the queue is
    /// closed, the item is dropped.
    pub(crate) fn push_silent(&self, item: T) -> usize {
        let mut state = self.state.lock();
        if !state.closed {
            state.items.push(item);
        }
        state.items.len()
    }

    /// Wakes the consumer or, if it is not waiting, makes its next wait return immediately.
    pub(crate) fn notify(&self) {
        let mut state = self.state.lock();
        state.notified = true;
        self.wake(state);
    }

    /// Appends all of `items`, leaving the vector empty. Returns `false` if the queue is closed.
    pub(crate) fn push_all(&self, items: &mut Vec<T>) -> bool {
        if items.is_empty() {
            return true;
        }
        let mut state = self.state.lock();
        if state.closed {
            items.clear();
            return false;
        }
        if state.items.is_empty() && state.items.capacity() < items.len() {
            // Taking over the caller's buffer avoids an allocation and a copy.
            std::mem::swap(&mut state.items, items);
        } else {
            state.items.append(items);
        }
        self.wake(state);
        true
    }

    /// Wakes the consumer if it is asleep.
    ///
    /// The lock is released first. The consumer may immediately preempt a lower-priority producer, and would
    /// then block on the lock that the producer still holds.
    fn wake(&self, mut state: MutexGuard<'_, QueueState<T>>) {
        let asleep = std::mem::take(&mut state.asleep);
        drop(state);
        if asleep {
            self.filled.notify_one();
        }
    }

    /// Moves all items to `into`, which must be empty. If there are none, waits for up to `patience`, or
    /// indefinitely if it is `None`.
    pub(crate) fn take(&self, into: &mut Vec<T>, patience: Option<Duration>) -> TakeOutcome {
        let mut state = self.state.lock();
        self.sleep(&mut state, patience);
        std::mem::swap(&mut state.items, into);
        match (into.is_empty(), state.closed) {
            (false, _) => TakeOutcome::Items,
            (true, false) => TakeOutcome::Empty,
            (true, true) => TakeOutcome::Closed,
        }
    }

    /// Waits like [`Queue::take`], but leaves the items in the queue. Returns `false` if the wait timed out.
    pub(crate) fn wait(&self, patience: Duration) -> bool {
        self.sleep(&mut self.state.lock(), Some(patience))
    }

    fn sleep(&self, state: &mut MutexGuard<'_, QueueState<T>>, patience: Option<Duration>) -> bool {
        let notified = std::mem::take(&mut state.notified);
        if notified || state.closed || !state.items.is_empty() {
            return true;
        }
        if patience == Some(Duration::ZERO) {
            return false;
        }
        let deadline = patience.and_then(|p| Instant::now().checked_add(p));
        state.asleep = true;
        while state.asleep && !state.closed {
            match deadline {
                None => self.filled.wait(state),
                Some(deadline) => {
                    if self.filled.wait_until(state, deadline).timed_out() {
                        break;
                    }
                }
            }
        }
        state.notified = false;
        // If the flag is still set, no thread woke the consumer and the wait timed out.
        !std::mem::take(&mut state.asleep)
    }

    /// Closes the queue to new items and wakes the consumer.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        state.asleep = false;
        self.filled.notify_all();
    }

    /// Returns the number of queued items.
    pub(crate) fn len(&self) -> usize {
        self.state.lock().items.len()
    }

    /// Returns whether the queue is empty.
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn batches_of_many_threads_come_out_whole_and_in_order() {
        let queue = Arc::new(Queue::default());
        let senders: Vec<_> = (0..4u32)
            .map(|sender| {
                let queue = Arc::clone(&queue);
                std::thread::spawn(move || {
                    for batch in 0..500u32 {
                        let mut items: Vec<_> = (0..3).map(|i| (sender, batch * 3 + i)).collect();
                        assert!(queue.push_all(&mut items));
                    }
                })
            })
            .collect();
        let mut next = [0u32; 4];
        let mut all = Vec::new();
        while all.len() < 4 * 1500 {
            let mut batch = Vec::new();
            queue.take(&mut batch, Some(Duration::from_secs(10)));
            assert_eq!(batch.len() % 3, 0, "a batch was torn");
            all.extend(batch);
        }
        for (sender, i) in all {
            assert_eq!(next[sender as usize], i);
            next[sender as usize] += 1;
        }
        senders.into_iter().for_each(|s| s.join().expect("no panic"));
    }

    #[test]
    fn a_silent_push_does_not_wake_and_a_notification_is_not_lost() {
        let queue = Queue::default();
        queue.notify();
        assert!(queue.wait(Duration::from_secs(60)), "notified before it waited");
        assert!(!queue.wait(Duration::from_millis(1)));
        assert_eq!((queue.push_silent('a'), queue.push_silent('b')), (1, 2));
        assert!(queue.wait(Duration::from_secs(60)), "something is there");
        let mut out = Vec::new();
        assert_eq!(
            (queue.take(&mut out, Some(Duration::ZERO)), &*out),
            (TakeOutcome::Items, &['a', 'b'][..])
        );
        std::thread::scope(|scope| {
            let sleeper = scope.spawn(|| queue.wait(Duration::from_secs(60)));
            while !queue.state.lock().asleep {
                std::thread::yield_now();
            }
            queue.push_silent('c');
            assert!(queue.state.lock().asleep);
            queue.notify();
            assert!(sleeper.join().expect("no panic"));
        });
        queue.close();
        assert_eq!(queue.push_silent('d'), 1, "what was in is still there");
    }

    #[test]
    fn a_wait_ends_on_timeout_and_on_close() {
        let queue = Arc::new(Queue::<u8>::default());
        let mut out = Vec::new();
        assert_eq!(queue.take(&mut out, Some(Duration::ZERO)), TakeOutcome::Empty);
        assert_eq!(queue.take(&mut out, Some(Duration::from_millis(2))), TakeOutcome::Empty);
        let closer = Arc::clone(&queue);
        let closing = std::thread::spawn(move || {
            assert!(closer.push(7));
            closer.close();
            assert!(!closer.push(8) && !closer.push_all(&mut vec![9]));
        });
        let mut taken = Vec::new();
        while queue.take(&mut out, None) != TakeOutcome::Closed {
            taken.append(&mut out);
        }
        assert_eq!(taken, [7]);
        closing.join().expect("no panic");
    }
}

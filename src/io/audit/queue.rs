//! The bounded queue between the threads that produce audit records and the thread that writes them.
//!
//! Each accepted record gets a sequence number, starting at 1. With `audit.required`, the writer uses these
//! numbers to report which records are durable. They are independent of the record numbers in the hash chain.
//!
//! # Invariants
//!
//! * The queue holds at most [`AUDIT_QUEUE_HARD`] bytes. Depending on `audit.whenFull`, it then either drops
//!   records or blocks their producer. In the second case, an [`AuditBacklog`] already makes clients wait from
//!   [`AUDIT_QUEUE`] bytes, so that only work that cannot wait reaches the limit.
//! * There are two exceptions to these limits: an empty queue accepts a record of any size, and `push_awaited`
//!   never drops a record for lack of space.
//! * A producer never blocks while the audit file is unwritable.
//! * Records leave the queue in the order in which they were added.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// Bytes of queued audit records at which writes wait, unless `audit.whenFull` is `drop`. This is about 20,000
/// records.
const AUDIT_QUEUE: usize = 4 << 20;

/// Bytes of queued audit records at which reads and authentications wait too, and new sessions are refused.
/// Writes already wait at [`AUDIT_QUEUE`].
const AUDIT_QUEUE_OVERFULL: usize = 8 << 20;

/// Bytes of queued audit records at which the threads that record handshakes block. The rest of the queue is
/// reserved for the core.
const AUDIT_QUEUE_HANDSHAKES: usize = 16 << 20;

/// Bytes of queued audit records at which records are dropped or even the core blocks, because the server would
/// otherwise run out of memory. It leaves room for the deletion of over 100,000 ephemerals, whose records the core
/// produces faster than they can be written.
const AUDIT_QUEUE_HARD: usize = 32 << 20;

/// What happens to a new record when the queue is full (`audit.whenFull`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum WhenFull {
    /// The record is kept, and clients wait until there is space.
    #[default]
    Block,
    /// The record is dropped and counted. The writer later adds an `auditLost` record with the count.
    Drop,
}

/// How far the writer is behind, which determines the requests that have to wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AuditBacklog {
    /// No request waits.
    Normal,
    /// Writes wait. Other requests rarely produce a record, so they proceed.
    Full,
    /// Clients can only keep their sessions alive or close them.
    Overfull,
}

#[derive(Default)]
struct AuditQueueState {
    records: VecDeque<String>,
    /// The total size of `records`.
    bytes: usize,
    /// The sequence number of the last record accepted.
    last_sequence: u64,
    /// The number of records dropped since the writer took the last batch.
    lost: u64,
    /// Whether the audit file is currently unwritable.
    unwritable: bool,
    closed: bool,
}

/// A queue of formatted records, with many producers and one consumer.
pub(crate) struct AuditQueue {
    state: Mutex<AuditQueueState>,
    /// Wakes the writer when a record is added or the queue is closed.
    filled: Condvar,
    /// Wakes blocked producers when there is space, or when they must stop waiting for it.
    emptied: Condvar,
    when_full: WhenFull,
    /// The queued bytes, or 0 if clients are not to wait for them. Every request reads this without the lock.
    backlog_bytes: AtomicUsize,
}

/// The records that the writer takes from the queue at one time.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RecordBatch {
    /// The records, oldest first.
    pub records: VecDeque<String>,
    /// The sequence number of the last record in this or an earlier batch.
    pub last_sequence: u64,
    /// The number of records dropped since the previous batch.
    pub lost: u64,
    /// Whether the queue is closed, which makes this the last batch.
    pub closed: bool,
}

impl AuditQueue {
    /// Creates an empty queue.
    pub(crate) fn new(when_full: WhenFull) -> AuditQueue {
        AuditQueue {
            state: Mutex::default(),
            filled: Condvar::new(),
            emptied: Condvar::new(),
            when_full,
            backlog_bytes: AtomicUsize::new(0),
        }
    }

    pub(crate) fn backlog(&self) -> AuditBacklog {
        match self.backlog_bytes.load(Ordering::Acquire) {
            ..AUDIT_QUEUE => AuditBacklog::Normal,
            AUDIT_QUEUE..AUDIT_QUEUE_OVERFULL => AuditBacklog::Full,
            _ => AuditBacklog::Overfull,
        }
    }

    fn publish_backlog(&self, state: &AuditQueueState) {
        let clients_wait = self.when_full == WhenFull::Block && !state.unwritable && !state.closed;
        self.backlog_bytes.store(if clients_wait { state.bytes } else { 0 }, Ordering::Release);
    }

    /// Waits for at most `patience` until the backlog is gone, and returns whether it was. The queue may have
    /// filled again since.
    pub(crate) fn wait_until_drained(&self, patience: Duration) -> bool {
        let mut state = self.state.lock();
        self.backlog() == AuditBacklog::Normal || !self.emptied.wait_for(&mut state, patience).timed_out()
    }

    /// Blocks while the only space left is reserved for the core.
    pub(crate) fn wait_for_unreserved_space(&self) {
        let mut state = self.state.lock();
        while self.backlog_bytes.load(Ordering::Acquire) >= AUDIT_QUEUE_HANDSHAKES {
            self.emptied.wait(&mut state);
        }
    }

    /// Adds a record and returns its sequence number, or `None` if the record was dropped. Blocks only at
    /// [`AUDIT_QUEUE_HARD`].
    pub(crate) fn push(&self, record: String) -> Option<u64> {
        self.insert(record, false)
    }

    /// Like `push`, but keeps the record even if the queue is full and the file is unwritable.
    ///
    /// Use this for a record that must be durable before a write request can proceed. The number of such
    /// records is bounded, because the server accepts no new requests while the file is unwritable.
    pub(crate) fn push_awaited(&self, record: String) -> Option<u64> {
        self.insert(record, true)
    }

    fn insert(&self, mut record: String, may_exceed: bool) -> Option<u64> {
        let mut state = self.state.lock();
        // An empty queue accepts any record. Otherwise a record larger than the limit would block forever.
        let fits =
            |state: &AuditQueueState| state.bytes == 0 || state.bytes + record.len() <= AUDIT_QUEUE_HARD;
        while self.when_full == WhenFull::Block && !fits(&state) && !state.unwritable && !state.closed {
            self.emptied.wait(&mut state);
        }
        if !(may_exceed || fits(&state)) || state.closed {
            state.lost += 1;
            return None;
        }
        // The limit counts lengths, and spare capacity could double the memory of a long queue.
        if state.bytes >= AUDIT_QUEUE {
            record.shrink_to_fit();
        }
        state.bytes += record.len();
        self.publish_backlog(&state);
        state.records.push_back(record);
        state.last_sequence += 1;
        self.filled.notify_one();
        Some(state.last_sequence)
    }

    /// Removes and returns all queued records. Blocks until there is a record, a loss to report, or the queue
    /// is closed. If that happens before `earliest`, it collects further records until then.
    pub(crate) fn take(&self, earliest: Instant) -> RecordBatch {
        let mut state = self.state.lock();
        while state.records.is_empty() && state.lost == 0 && !state.closed {
            self.filled.wait(&mut state);
        }
        // Producers do not have to wake a thread that sleeps here, because it is not waiting for `filled`.
        MutexGuard::unlocked(&mut state, || {
            std::thread::sleep(earliest.saturating_duration_since(Instant::now()))
        });
        state.bytes = 0;
        self.publish_backlog(&state);
        self.emptied.notify_all();
        RecordBatch {
            records: std::mem::take(&mut state.records),
            last_sequence: state.last_sequence,
            lost: std::mem::take(&mut state.lost),
            closed: state.closed,
        }
    }

    /// Sets whether the audit file is unwritable. While it is, producers do not block on a full queue,
    /// because space might never become available.
    pub(crate) fn set_unwritable(&self, stuck: bool) {
        let mut state = self.state.lock();
        state.unwritable = stuck;
        self.publish_backlog(&state);
        self.emptied.notify_all();
    }

    /// Closes the queue. New records are dropped, but the writer still receives those that are already
    /// queued.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        self.publish_backlog(&state);
        self.filled.notify_all();
        self.emptied.notify_all();
    }

    /// Sleeps for at most `patience`, and returns whether the queue is closed. Adding a record or closing the
    /// queue ends the sleep early.
    pub(crate) fn pause(&self, patience: Duration) -> bool {
        let mut state = self.state.lock();
        if !state.closed {
            self.filled.wait_for(&mut state, patience);
        }
        state.closed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    fn fill(queue: &AuditQueue) {
        assert_eq!(queue.push("x".repeat(AUDIT_QUEUE)), Some(1));
    }

    #[test]
    fn records_leave_in_order_with_their_sequence_numbers() {
        let queue = AuditQueue::new(WhenFull::Block);
        assert_eq!(queue.push("a".into()), Some(1));
        assert_eq!(queue.push("b".into()), Some(2));
        let batch = queue.take(Instant::now());
        assert_eq!((batch.records.len(), batch.last_sequence, batch.lost), (2, 2, 0));
        queue.push("c".into());
        queue.close();
        assert_eq!(queue.push("d".into()), None);
        let batch = queue.take(Instant::now());
        assert_eq!(
            (batch.records.into_iter().collect::<Vec<_>>(), batch.last_sequence),
            (vec!["c".to_owned()], 3)
        );
        assert!(batch.closed && queue.pause(Duration::from_secs(60)));
    }

    #[test]
    fn a_batch_is_not_taken_before_the_earliest_time() {
        let queue = AuditQueue::new(WhenFull::Block);
        let earliest = Instant::now() + Duration::from_millis(5);
        queue.push("a".into());
        assert_eq!(queue.take(earliest).records, ["a"]);
        assert!(Instant::now() >= earliest);
    }

    #[test]
    fn a_long_queue_keeps_no_spare_capacity() {
        let queue = AuditQueue::new(WhenFull::Drop);
        fill(&queue);
        queue.push(String::with_capacity(512) + "y");
        assert_eq!(queue.take(Instant::now()).records[1].capacity(), 1);
    }

    #[test]
    fn a_full_queue_in_drop_mode_drops_and_counts_records() {
        let queue = AuditQueue::new(WhenFull::Drop);
        fill(&queue);
        assert_eq!(queue.push("x".repeat(AUDIT_QUEUE_HARD - AUDIT_QUEUE)), Some(2));
        assert_eq!(queue.backlog(), AuditBacklog::Normal);
        assert_eq!(queue.push("y".into()), None);
        assert_eq!(queue.push("y".into()), None);
        assert_eq!(queue.take(Instant::now()).lost, 2);
        assert_eq!(queue.push("y".into()), Some(3));
        assert_eq!(queue.take(Instant::now()).lost, 0);
    }

    #[test]
    fn a_full_queue_reports_a_backlog_instead_of_blocking() {
        let queue = AuditQueue::new(WhenFull::Block);
        fill(&queue);
        assert_eq!(queue.backlog(), AuditBacklog::Full);
        assert_eq!(queue.push("x".repeat(AUDIT_QUEUE_OVERFULL)), Some(2));
        assert_eq!(queue.backlog(), AuditBacklog::Overfull);
        assert!(!queue.wait_until_drained(Duration::ZERO));
        assert_eq!(queue.take(Instant::now()).lost, 0);
        assert!(queue.wait_until_drained(Duration::ZERO));
    }

    #[test]
    fn the_hard_limit_blocks_producers_unless_the_file_is_unwritable() {
        let queue = Arc::new(AuditQueue::new(WhenFull::Block));
        queue.push("x".repeat(AUDIT_QUEUE_HARD));
        let other = Arc::clone(&queue);
        let waiting = std::thread::spawn(move || other.push("y".into()));
        let first = queue.take(Instant::now());
        assert!(first.last_sequence >= 1);
        assert_eq!(waiting.join().expect("no panic"), Some(2));
        queue.take(Instant::now());
        queue.set_unwritable(true);
        assert_eq!(queue.push("x".repeat(AUDIT_QUEUE_HARD)), Some(3));
        assert_eq!(queue.push("y".into()), None);
        assert_eq!(queue.push_awaited("y".into()), Some(4));
    }
}

//! The bounded queue between the threads that produce audit records and the thread that writes them.
//!
//! Each accepted record gets a sequence number, starting at 1. The writer uses these
//! numbers to report which records are written. They are independent of the record numbers in the hash chain.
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
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::types::Zxid;

/// How long a record may stay unwritten before the disk counts as stalled. It leaves time to send the replies that
/// have waited within 100 ms.
pub(super) const STALL: Duration = Duration::from_millis(90);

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
    /// When the first of `records` was added.
    queued_since: Option<Instant>,
    /// When the first record was added of the batch that the writer is working on.
    taken_since: Option<Instant>,
    /// Whether the writer is to take the next batch without collecting further records.
    is_urgent: bool,
    /// See [`RecordBatch::complete_up_to`].
    complete_up_to: Option<Zxid>,
}

/// A queue of formatted records, with many producers and one consumer.
pub(crate) struct AuditQueue {
    state: Mutex<AuditQueueState>,
    /// Wakes the writer when a record is added or the queue is closed.
    filled: Condvar,
    /// Wakes the writer while it is collecting records.
    urgent: Condvar,
    /// Wakes the thread in [`AuditQueue::wait_for_stall`] when there is a record to watch again.
    watched: Condvar,
    /// Changed only with `state` locked.
    is_stalled: AtomicBool,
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
    /// No later batch has a record of a transaction up to this zxid. `None` until the server serves.
    pub complete_up_to: Option<Zxid>,
}

impl AuditQueue {
    /// Creates an empty queue.
    pub(crate) fn new(when_full: WhenFull) -> AuditQueue {
        AuditQueue {
            state: Mutex::default(),
            filled: Condvar::new(),
            urgent: Condvar::new(),
            watched: Condvar::new(),
            is_stalled: AtomicBool::new(false),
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
        if state.queued_since.is_none() {
            state.queued_since = Some(Instant::now());
            self.filled.notify_one();
            self.watched.notify_one();
        }
        Some(state.last_sequence)
    }

    /// Makes the writer take the queued records now, because a reply is waiting for one of them.
    pub(crate) fn hurry(&self) {
        let mut state = self.state.lock();
        if !state.records.is_empty() {
            state.is_urgent = true;
            self.urgent.notify_one();
        }
    }

    /// Begins to track [`RecordBatch::complete_up_to`], and passes its first value to the writer at once.
    pub(crate) fn begin_progress(&self, zxid: Zxid) {
        let mut state = self.state.lock();
        state.complete_up_to = Some(zxid);
        state.is_urgent = true;
        self.urgent.notify_one();
        self.filled.notify_one();
    }

    /// Notes that all records of the transactions up to `zxid` have been added.
    pub(crate) fn set_progress(&self, zxid: Zxid) {
        if let Some(complete) = &mut self.state.lock().complete_up_to {
            *complete = zxid;
        }
    }

    pub(crate) fn last_sequence(&self) -> u64 {
        self.state.lock().last_sequence
    }

    /// Returns whether a record has stayed unwritten for [`STALL`], and the writer has not caught up since.
    pub(crate) fn is_stalled(&self) -> bool {
        self.is_stalled.load(Ordering::Acquire)
    }

    /// Blocks until the disk stalls, and returns the sequence number of the last record before that. Returns `None`
    /// once the queue is closed.
    pub(crate) fn wait_for_stall(&self) -> Option<u64> {
        let mut state = self.state.lock();
        while !state.closed {
            let oldest = state.taken_since.or(state.queued_since).filter(|_| !self.is_stalled());
            match oldest.map(|since| STALL.saturating_sub(since.elapsed())) {
                None => self.watched.wait(&mut state),
                Some(Duration::ZERO) => {
                    self.is_stalled.store(true, Ordering::Release);
                    return Some(state.last_sequence);
                }
                // Sleeping instead of waiting for `watched` keeps a busy server from waking this thread for each batch.
                Some(rest) => MutexGuard::unlocked(&mut state, || std::thread::sleep(rest)),
            }
        }
        None
    }

    /// Notes that the writer has finished its batch. That ends a stall, unless the next batch is late already.
    pub(crate) fn finish_batch(&self) {
        let mut state = self.state.lock();
        state.taken_since = None;
        if self.is_stalled() && state.queued_since.is_none_or(|since| since.elapsed() < STALL / 2) {
            self.is_stalled.store(false, Ordering::Release);
            self.watched.notify_one();
        }
    }

    /// Removes and returns all queued records. Unless they are urgent, it collects them until `earliest`. It then
    /// waits for a record, a loss to report or the close of the queue, but only until `latest`.
    pub(crate) fn take(&self, earliest: Instant, latest: Instant) -> RecordBatch {
        let mut state = self.state.lock();
        let may_wait = |state: &AuditQueueState| !state.is_urgent && !state.closed;
        // Producers do not have to wake a thread that waits here, because it is not waiting for `filled`.
        self.urgent.wait_while_until(&mut state, |state| may_wait(state), earliest);
        let is_idle =
            |state: &mut AuditQueueState| may_wait(state) && state.records.is_empty() && state.lost == 0;
        self.filled.wait_while_until(&mut state, is_idle, latest);
        state.is_urgent = false;
        state.taken_since = state.queued_since.take();
        state.bytes = 0;
        self.publish_backlog(&state);
        self.emptied.notify_all();
        RecordBatch {
            records: std::mem::take(&mut state.records),
            last_sequence: state.last_sequence,
            lost: std::mem::take(&mut state.lost),
            closed: state.closed,
            complete_up_to: state.complete_up_to,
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
        self.urgent.notify_all();
        self.watched.notify_all();
        self.emptied.notify_all();
    }

    /// Sleeps for at most `patience`, and returns whether the queue is closed. Adding a first record or closing the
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

    fn take(queue: &AuditQueue) -> RecordBatch {
        queue.take(Instant::now(), Instant::now() + Duration::from_secs(60))
    }

    fn fill(queue: &AuditQueue) {
        assert_eq!(queue.push("x".repeat(AUDIT_QUEUE)), Some(1));
    }

    #[test]
    fn records_leave_in_order_with_their_sequence_numbers() {
        let queue = AuditQueue::new(WhenFull::Block);
        assert_eq!(queue.push("a".into()), Some(1));
        assert_eq!(queue.push("b".into()), Some(2));
        let batch = take(&queue);
        assert_eq!((batch.records.len(), batch.last_sequence, batch.lost), (2, 2, 0));
        queue.push("c".into());
        queue.close();
        assert_eq!(queue.push("d".into()), None);
        let batch = take(&queue);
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
        assert_eq!(queue.take(earliest, earliest).records, ["a"]);
        assert!(Instant::now() >= earliest);
    }

    #[test]
    fn an_awaited_record_is_taken_at_once() {
        let queue = AuditQueue::new(WhenFull::Block);
        let later = Instant::now() + Duration::from_secs(60);
        queue.push("a".into());
        queue.hurry();
        assert_eq!(queue.take(later, later).records, ["a"]);
        assert!(Instant::now() < later);
    }

    #[test]
    fn a_stall_lasts_until_the_writer_has_caught_up() {
        let queue = AuditQueue::new(WhenFull::Block);
        let begun = Instant::now();
        queue.push("a".into());
        take(&queue);
        queue.push("b".into());
        assert_eq!(queue.wait_for_stall(), Some(2));
        assert!(begun.elapsed() >= STALL);
        std::thread::sleep(STALL / 2);
        queue.finish_batch();
        assert!(queue.is_stalled(), "the second record is late too");
        take(&queue);
        queue.finish_batch();
        assert!(!queue.is_stalled());
        queue.close();
        assert_eq!(queue.wait_for_stall(), None);
    }

    #[test]
    fn a_long_queue_keeps_no_spare_capacity() {
        let queue = AuditQueue::new(WhenFull::Drop);
        fill(&queue);
        queue.push(String::with_capacity(512) + "y");
        assert_eq!(take(&queue).records[1].capacity(), 1);
    }

    #[test]
    fn a_full_queue_in_drop_mode_drops_and_counts_records() {
        let queue = AuditQueue::new(WhenFull::Drop);
        fill(&queue);
        assert_eq!(queue.push("x".repeat(AUDIT_QUEUE_HARD - AUDIT_QUEUE)), Some(2));
        assert_eq!(queue.backlog(), AuditBacklog::Normal);
        assert_eq!(queue.push("y".into()), None);
        assert_eq!(queue.push("y".into()), None);
        assert_eq!(take(&queue).lost, 2);
        assert_eq!(queue.push("y".into()), Some(3));
        assert_eq!(take(&queue).lost, 0);
    }

    #[test]
    fn a_full_queue_reports_a_backlog_instead_of_blocking() {
        let queue = AuditQueue::new(WhenFull::Block);
        fill(&queue);
        assert_eq!(queue.backlog(), AuditBacklog::Full);
        assert_eq!(queue.push("x".repeat(AUDIT_QUEUE_OVERFULL)), Some(2));
        assert_eq!(queue.backlog(), AuditBacklog::Overfull);
        assert!(!queue.wait_until_drained(Duration::ZERO));
        assert_eq!(take(&queue).lost, 0);
        assert!(queue.wait_until_drained(Duration::ZERO));
    }

    #[test]
    fn the_hard_limit_blocks_producers_unless_the_file_is_unwritable() {
        let queue = Arc::new(AuditQueue::new(WhenFull::Block));
        queue.push("x".repeat(AUDIT_QUEUE_HARD));
        let other = Arc::clone(&queue);
        let waiting = std::thread::spawn(move || other.push("y".into()));
        let first = take(&queue);
        assert!(first.last_sequence >= 1);
        assert_eq!(waiting.join().expect("no panic"), Some(2));
        take(&queue);
        queue.set_unwritable(true);
        assert_eq!(queue.push("x".repeat(AUDIT_QUEUE_HARD)), Some(3));
        assert_eq!(queue.push("y".into()), None);
        assert_eq!(queue.push_awaited("y".into()), Some(4));
    }
}

//! The outgoing queue of a link.
//!
//! # Invariants
//!
//! * Items are taken in the order in which they were pushed.
//! * The queued packets are limited in their total size. They are reference counted, so a packet
//!   that goes to several links is stored only once.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::error::LinkError;
use super::keep_alive::Idleness;
use super::sender::{IdleSender, LinkWriteHalf};
use super::types::{Chunks, LinkOut};
use crate::metrics::Metrics;
use crate::types::ServerId;

/// One in this many entries in a learner's send queue is timed, to measure the queueing delay. Reading the
/// clock for every entry would be too expensive.
const LINK_MARK_EVERY: u32 = 64;

/// The packets and streams that are waiting to be sent on one link.
pub(crate) struct LinkOutbox {
    limit: usize,
    pub idle_sender: IdleSender,
    state: Mutex<OutboxState>,
    filled: Notify,
    meter: Option<QueueMeter>,
}

/// Records the length of the queue to one learner and the time that packets spend in it.
pub(crate) struct QueueMeter {
    metrics: Arc<Metrics>,
    /// The learner's id, used as the metrics key.
    learner: String,
}

impl QueueMeter {
    /// Creates a meter for the queue to `learner`.
    pub(crate) fn new(metrics: Arc<Metrics>, learner: ServerId) -> QueueMeter {
        QueueMeter { metrics, learner: learner.0.to_string() }
    }
}

/// The queued item whose waiting time is being measured. Only one in [`LINK_MARK_EVERY`] items is timed, to
/// avoid reading the clock for each.
struct WaitSample {
    since: Instant,
    /// The number of items ahead of it in the queue.
    ahead: usize,
}

#[derive(Default)]
struct OutboxState {
    waiting: VecDeque<LinkOut>,
    /// The total size of the queued packets. Streams are not counted.
    bytes: usize,
    connected: bool,
    hung_up: bool,
    /// The number of items pushed since the last sample was started.
    pushes_since_sample: u32,
    sample: Option<WaitSample>,
}

impl OutboxState {
    /// Records that `taken` items were removed from the queue. If the sampled item was one of them, returns
    /// how long it waited.
    fn record_dequeued(&mut self, taken: usize) -> Option<Duration> {
        let mark = self.sample.as_mut()?;
        if mark.ahead >= taken {
            mark.ahead -= taken;
            return None;
        }
        self.sample.take().map(|mark| mark.since.elapsed())
    }
}

/// The next unit of work for the sending task.
pub(crate) enum OutboxBatch {
    /// Consecutive encoded packets.
    Bytes(Vec<Bytes>),
    Stream(Box<dyn Chunks>),
    /// The queue is empty and the link has been hung up.
    End,
}

impl LinkOutbox {
    /// Creates an outbox of `limit` bytes that reports to `meter`, if any. The first item pushed is sampled.
    pub(crate) fn new(limit: usize, meter: Option<QueueMeter>) -> LinkOutbox {
        let state = OutboxState { pushes_since_sample: LINK_MARK_EVERY, ..OutboxState::default() };
        LinkOutbox {
            meter,
            state: Mutex::new(state),
            limit,
            idle_sender: IdleSender::default(),
            filled: Notify::new(),
        }
    }

    /// Appends an item, or discards it if the link has been hung up. The caller must then either call
    /// [`LinkOutbox::notify`] or send the item itself using [`LinkOutbox::take_if_small`].
    ///
    /// # Errors
    ///
    /// Fails if the queue exceeds its size limit, which means that the peer is not keeping up.
    pub(crate) fn push(&self, out: LinkOut) -> Result<(), LinkError> {
        let mut state = self.state.lock();
        if state.hung_up {
            return Ok(());
        }
        if let LinkOut::Bytes(bytes) = &out {
            state.bytes += bytes.len();
            if state.bytes > self.limit {
                return Err(LinkError::OutboxFull { limit: self.limit });
            }
        }
        state.pushes_since_sample += 1;
        if self.meter.is_some() && state.pushes_since_sample >= LINK_MARK_EVERY && state.sample.is_none() {
            state.sample = Some(WaitSample { since: Instant::now(), ahead: state.waiting.len() });
            state.pushes_since_sample = 0;
        }
        state.waiting.push_back(out);
        Ok(())
    }

    /// Wakes the link's sending task.
    pub(crate) fn notify(&self) {
        self.filled.notify_one();
    }

    /// Waits for [`LinkOutbox::notify`]. Returns immediately if it has been called since the previous wait.
    pub(crate) async fn notified(&self) {
        self.filled.notified().await;
    }

    /// Supplies the write half of the established connection, so that queued items can be sent.
    pub(crate) fn connected(&self, half: LinkWriteHalf, idleness: Idleness) {
        self.idle_sender.open(half, idleness);
        self.state.lock().connected = true;
    }

    /// Stops accepting items, so that the link ends once the queue is empty. Returns false if the link is not
    /// connected yet, in which case the queue cannot be sent.
    pub(crate) fn hang_up(&self) -> bool {
        let mut state = self.state.lock();
        state.hung_up = true;
        let connected = state.connected;
        drop(state);
        self.notify();
        connected
    }

    pub(crate) fn was_hung_up(&self) -> bool {
        self.state.lock().hung_up
    }

    /// Takes the whole queue for a direct write. Returns `None` if the queue is empty, holds a stream or more
    /// than `most` bytes, or if the link has been hung up.
    pub(crate) fn take_if_small(&self, most: usize) -> Option<Vec<Bytes>> {
        let mut state = self.state.lock();
        let packets = state.waiting.iter().all(|out| matches!(out, LinkOut::Bytes(_)));
        if state.bytes > most || state.hung_up || !packets {
            return None;
        }
        match self.take_from(&mut state, usize::MAX) {
            Some(OutboxBatch::Bytes(packets)) => Some(packets),
            _ => None,
        }
    }

    /// Takes either the next stream or a batch of packets. A batch ends before the next stream, or as soon as
    /// it reaches `most` bytes. Returns `None` if the queue is empty and the link has not been hung up.
    pub(crate) fn take_batch(&self, most: usize) -> Option<OutboxBatch> {
        self.take_from(&mut self.state.lock(), most)
    }

    fn take_from(&self, state: &mut OutboxState, most: usize) -> Option<OutboxBatch> {
        let mut packets = Vec::new();
        let mut sum = 0usize;
        while sum < most {
            match state.waiting.pop_front() {
                Some(LinkOut::Bytes(bytes)) => {
                    sum += bytes.len();
                    packets.push(bytes);
                }
                Some(LinkOut::Stream(stream)) if packets.is_empty() => {
                    // Advance the sample, but discard the result: the metric covers only packets.
                    let _ = state.record_dequeued(1);
                    return Some(OutboxBatch::Stream(stream));
                }
                Some(stream) => {
                    state.waiting.push_front(stream);
                    break;
                }
                None => break,
            }
        }
        state.bytes = state.bytes.saturating_sub(sum);
        if let Some(meter) = self.meter.as_ref().filter(|_| !packets.is_empty()) {
            let metrics = &meter.metrics;
            let waiting = i64::try_from(state.waiting.len()).unwrap_or(i64::MAX);
            metrics.learner_handler_qp_size.record(&meter.learner, waiting);
            if let Some(waited) = state.record_dequeued(packets.len()) {
                let millis = i64::try_from(waited.as_millis()).unwrap_or(i64::MAX);
                metrics.learner_handler_qp_time_ms.record(&meter.learner, millis);
            }
        }
        match packets.is_empty() {
            false => Some(OutboxBatch::Bytes(packets)),
            true => state.hung_up.then_some(OutboxBatch::End),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::quorum::StreamError;

    const LIMIT: usize = 1 << 20;

    struct Nothing;

    impl Chunks for Nothing {
        fn next(&mut self, _: &mut Vec<u8>) -> Result<bool, StreamError> {
            Ok(false)
        }
    }

    fn shown(taken: Option<OutboxBatch>) -> String {
        match taken {
            Some(OutboxBatch::Bytes(list)) => {
                list.iter().map(|b| String::from_utf8_lossy(b).into_owned()).collect()
            }
            Some(OutboxBatch::Stream(_)) => "stream".to_owned(),
            Some(OutboxBatch::End) => "end".to_owned(),
            None => "nothing".to_owned(),
        }
    }

    #[test]
    fn packets_and_streams_leave_in_order() {
        let outbox = LinkOutbox::new(LIMIT, None);
        let timer = Arc::new(super::super::keep_alive::KeepAliveTimer::start());
        outbox.connected(Box::new(tokio::io::sink()), Idleness::new(timer));
        for out in ["a", "b", "-", "c", "d"] {
            let out = match out {
                "-" => LinkOut::Stream(Box::new(Nothing)),
                text => LinkOut::Bytes(Bytes::from_static(text.as_bytes())),
            };
            outbox.push(out).unwrap();
        }
        assert!(outbox.hang_up());
        outbox.push(LinkOut::Bytes(Bytes::from_static(b"late"))).unwrap();
        let order: Vec<String> = (0..5).map(|_| shown(outbox.take_batch(1))).collect();
        assert_eq!(order, ["a", "b", "stream", "c", "d"]);
        assert_eq!(shown(outbox.take_batch(1)), "end");
    }

    #[test]
    fn take_if_small_takes_only_a_small_queue_of_packets() {
        let outbox = LinkOutbox::new(LIMIT, None);
        let put =
            |text: &'static str| outbox.push(LinkOut::Bytes(Bytes::from_static(text.as_bytes()))).unwrap();
        assert!(outbox.take_if_small(4).is_none());
        put("ab");
        put("cd");
        assert_eq!(outbox.take_if_small(4).unwrap().concat(), b"abcd");
        put("abcde");
        assert!(outbox.take_if_small(4).is_none());
        assert_eq!(shown(outbox.take_batch(9)), "abcde");
        outbox.push(LinkOut::Stream(Box::new(Nothing))).unwrap();
        put("a");
        assert!(outbox.take_if_small(4).is_none(), "the packet is queued after a stream");
        assert_eq!((shown(outbox.take_batch(9)), shown(outbox.take_batch(9))), ("stream".into(), "a".into()));
        put("b");
        outbox.hang_up();
        assert!(outbox.take_if_small(4).is_none(), "the task has to see the end");
    }

    #[test]
    fn the_queue_to_a_learner_is_measured() {
        let metrics = Arc::new(Metrics::default());
        let outbox = LinkOutbox::new(LIMIT, Some(QueueMeter::new(metrics.clone(), ServerId(3))));
        let puts = LINK_MARK_EVERY as usize + 2;
        for _ in 0..puts {
            outbox.push(LinkOut::Bytes(Bytes::from_static(b"x"))).unwrap();
        }
        let of = |set: &crate::metrics::SummarySet| {
            let read = set.all().iter().find(|(key, _)| key == "3").unwrap().1.read();
            (read.count, read.max)
        };
        assert_eq!(shown(outbox.take_batch(1)), "x");
        assert_eq!(of(&metrics.learner_handler_qp_size), (1, puts as i64 - 1));
        assert_eq!(of(&metrics.learner_handler_qp_time_ms).0, 1, "the first one is timed");
        outbox.push(LinkOut::Bytes(Bytes::from_static(b"y"))).unwrap();
        assert_eq!(shown(outbox.take_batch(40)).len(), 40);
        assert_eq!(of(&metrics.learner_handler_qp_time_ms).0, 1, "the next one waits");
        assert_eq!(shown(outbox.take_batch(100)).len(), puts - 40);
        assert_eq!(of(&metrics.learner_handler_qp_size).0, 3);
        assert_eq!(of(&metrics.learner_handler_qp_time_ms).0, 2);
    }

    #[test]
    fn the_queue_size_is_limited() {
        let outbox = LinkOutbox::new(LIMIT, None);
        assert_eq!(shown(outbox.take_batch(1)), "nothing");
        let half = Bytes::from(vec![0; LIMIT / 2]);
        outbox.push(LinkOut::Bytes(half.clone())).unwrap();
        outbox.push(LinkOut::Bytes(half.clone())).unwrap();
        assert!(outbox.push(LinkOut::Bytes(Bytes::from_static(b"x"))).is_err());
        assert!(!outbox.hang_up(), "nothing can be sent without a connection");
    }
}

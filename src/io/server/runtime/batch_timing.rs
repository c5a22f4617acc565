//! Measures the steps of the core loop for metrics.
//!
//! The end of one step is the start of the next, so the clock is read only once per step. ZooKeeper's timing
//! metrics have one sample per request. To keep that meaning, the duration of a step is divided evenly among
//! the requests in the batch, and a batch without transactions or replies adds no such samples.

use std::sync::Arc;
use std::time::Duration;

use crate::metrics::{Metrics, Step, StepStart};
use crate::os::clock;
use crate::types::{Instant, Zxid};

/// Timing state of the core loop.
pub(crate) struct BatchTiming {
    metrics: Arc<Metrics>,
    /// The last proposed zxid at the end of the previous batch.
    proposed: Zxid,
    /// When the current step began.
    step_start: StepStart,
    /// Number of transactions in this batch for which `record_dispatch` has not been called yet.
    unmeasured: usize,
}

impl BatchTiming {
    /// Creates the timing state of a core loop whose last proposed zxid is `proposed`.
    pub(crate) fn new(metrics: Arc<Metrics>, proposed: Zxid) -> BatchTiming {
        BatchTiming { metrics, proposed, step_start: StepStart::new(clock::mono()), unmeasured: 0 }
    }

    /// Starts a step at `now`.
    pub(crate) fn begin(&mut self, now: Instant) {
        self.step_start = StepStart::new(now);
    }

    /// Records the duration of `step`, and starts the next step.
    pub(crate) fn end(&mut self, step: Step) {
        let now = clock::mono();
        self.metrics.steps.record(step, self.step_start, now.since(self.step_start.at));
        self.begin(now);
    }

    /// Records a batch of `messages` that was handled between `begun` and the end of the last step.
    ///
    /// `proposed` is the last proposed zxid. `decides` is `true` if this server assigns zxids itself, and
    /// `false` if it receives them from a leader.
    pub(crate) fn record_batch(&mut self, messages: usize, begun: Instant, proposed: Zxid, decides: bool) {
        let before = std::mem::replace(&mut self.proposed, proposed);
        if messages > 0 {
            let size = if decides {
                &self.metrics.prep_processor_queue_size
            } else {
                &self.metrics.learner_request_processor_queue_size
            };
            size.record_len(messages);
        }
        // The difference between two zxids is a number of transactions only within one epoch.
        let same_epoch = before.epoch() == proposed.epoch();
        let made = proposed.0.saturating_sub(before.0);
        self.unmeasured = match usize::try_from(made) {
            Ok(made) if decides && same_epoch => made,
            _ => 0,
        };
        if self.unmeasured > 0 {
            let took = self.step_start.at.since(begun);
            self.metrics.prep_process_time.record_share(took, self.unmeasured);
            self.metrics.stages.admit.record_share(took, self.unmeasured);
        }
    }

    /// Records how long it took to pass the batch's transactions on to the links and the log.
    pub(crate) fn record_dispatch(&mut self) {
        let made = std::mem::take(&mut self.unmeasured);
        if made > 0 {
            let took = clock::mono().since(self.step_start.at);
            self.metrics.proposal_process_time.record_share(took, made);
        }
    }

    /// Calls `send`, which writes replies to `connections` connections on this thread, and records its
    /// duration.
    pub(crate) fn time_replies(&mut self, connections: usize, send: impl FnOnce()) {
        if connections == 0 {
            return send();
        }
        let begun = clock::mono();
        send();
        self.metrics.stages.reply.record_share(clock::mono().since(begun), connections);
    }

    /// Records by how much a sleep that began at `since` exceeded its timeout, `patience`. The excess means
    /// that the process or the machine was paused (compare ZooKeeper's `JvmPauseMonitor`).
    pub(crate) fn record_pause(&self, since: Instant, patience: Duration) {
        let pause = clock::mono().since(since).saturating_sub(patience);
        self.metrics.jvm_pause_time_ms.record_ms(u64::try_from(pause.as_millis()).unwrap_or(u64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_shared_among_its_transactions() {
        let metrics = Arc::new(Metrics::default());
        let mut timing = BatchTiming::new(metrics.clone(), Zxid::new(1, 4));
        let begun = clock::mono();
        timing.begin(begun);
        timing.end(Step::CoreMessages);
        timing.record_batch(5, begun, Zxid::new(1, 7), true);
        timing.record_dispatch();
        timing.record_dispatch();
        timing.record_batch(2, begun, Zxid::new(1, 7), true);
        timing.record_batch(0, begun, Zxid::new(2, 0), true);
        timing.record_batch(9, begun, Zxid::new(2, 8), false);
        timing.record_dispatch();
        let count = |summary: &crate::metrics::Summary| summary.read().count;
        assert_eq!(count(&metrics.prep_process_time), 3);
        assert_eq!(count(&metrics.proposal_process_time), 3);
        assert_eq!(count(&metrics.stages.admit.summary), 3);
        assert_eq!(metrics.prep_processor_queue_size.read().sum, 7);
        assert_eq!(metrics.learner_request_processor_queue_size.read().sum, 9);
    }

    #[test]
    fn only_sent_answers_and_overslept_time_are_measured() {
        let metrics = Arc::new(Metrics::default());
        let mut timing = BatchTiming::new(metrics.clone(), Zxid::ZERO);
        let mut sent = 0;
        timing.time_replies(0, || sent += 1);
        timing.time_replies(4, || sent += 1);
        timing.record_pause(clock::mono(), Duration::from_secs(3600));
        assert_eq!((sent, metrics.stages.reply.summary.read().count), (2, 4));
        assert_eq!((metrics.jvm_pause_time_ms.read().count, metrics.jvm_pause_time_ms.read().max), (1, 0));
    }
}

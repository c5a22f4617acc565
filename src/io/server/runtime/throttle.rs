//! Limits the number of requests that the replica processes at once, like ZooKeeper's `RequestThrottler`.
//! Disabled unless configured.
//!
//! # Invariants
//!
//! * Input waits in a single FIFO queue, so a request never overtakes an earlier one from the same
//!   connection.
//! * A request that has waited too long is still passed to the replica, which answers it with `THROTTLEDOP` in
//!   its proper order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::state_machine::StateMachine;
use crate::config::settings;
use crate::metrics::{Metrics, RunLengthRecorder};
use crate::replica::{ConnPhase, Input, Request};
use crate::types::{Instant, Now};

/// Passes requests to the replica, or queues them while it has too many in process.
pub(crate) struct RequestThrottle {
    settings: settings::ThrottleSettings,
    metrics: Arc<Metrics>,
    waiting: VecDeque<Input>,
    /// Wait times, in milliseconds, of the requests admitted since the last [`RequestThrottle::advance`].
    waits: RunLengthRecorder,
}

impl RequestThrottle {
    pub(crate) fn new(settings: &settings::ThrottleSettings, metrics: Arc<Metrics>) -> RequestThrottle {
        RequestThrottle {
            settings: settings.clone(),
            metrics,
            waiting: VecDeque::new(),
            waits: RunLengthRecorder::default(),
        }
    }

    /// Passes `input` to the replica, or queues it if the limit is reached.
    #[inline]
    pub(crate) fn offer(&mut self, replica: &mut impl StateMachine, input: Input, now: Now) {
        if self.settings.request_throttle_max_requests.is_none() {
            self.admit(replica, input, now);
            return;
        }
        self.waiting.push_back(input);
        self.advance(replica, now);
        if !self.waiting.is_empty() {
            self.metrics.request_throttle_wait_count.inc();
        }
    }

    /// Passes queued input to the replica until the limit is reached. Stale requests are dropped if the settings
    /// say so.
    pub(crate) fn advance(&mut self, replica: &mut impl StateMachine, now: Now) {
        self.waits.finish(&self.metrics.request_throttle_queue_time_ms);
        let Some(max) = self.settings.request_throttle_max_requests else { return };
        while let Some(next) = self.waiting.front() {
            let stale = matches!(next, Input::Request(request) if self.is_stale(request, now.mono));
            let drops = stale && self.settings.request_throttle_drop_stale;
            if !drops && replica.in_process() >= max as usize {
                return;
            }
            match self.waiting.pop_front() {
                Some(Input::Request(request)) if drops => {
                    self.metrics.stale_requests_dropped.inc();
                    replica.abandon(request);
                }
                Some(input) => {
                    if stale {
                        self.metrics.stale_requests.inc();
                    }
                    self.admit(replica, input, now);
                }
                None => return,
            }
        }
    }

    /// Returns whether the queue is empty.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Returns whether the request's connection is closed, or the request has waited longer than its session
    /// timeout. Each check can be disabled in the settings.
    fn is_stale(&self, request: &Request, now: Instant) -> bool {
        let conn = request.conn();
        let gone = self.settings.request_stale_connection_check && conn.phase() == ConnPhase::Closed;
        let timeout = conn.session().map_or(u64::MAX, |s| u64::from(s.timeout_ms()));
        let late = self.settings.request_stale_latency_check
            && now.since(request.received()) > Duration::from_millis(timeout);
        gone || late
    }

    #[inline]
    fn admit(&mut self, replica: &mut impl StateMachine, mut input: Input, now: Now) {
        if let Input::Request(request) = &mut input {
            let waited = now.mono.since(request.received());
            let millis = i64::try_from(waited.as_millis()).unwrap_or(i64::MAX);
            self.waits.record(&self.metrics.request_throttle_queue_time_ms, millis);
            if let Some(limit) = self.settings.throttled_op_wait_time
                && waited > Duration::from_millis(u64::from(limit))
                && request.throttle()
            {
                self.metrics.throttled_ops.inc();
            }
        }
        replica.handle_client(input, now);
    }
}

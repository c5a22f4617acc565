//! The state that a replica keeps while it [holds](super::hold) its client connections between two roles.

use crate::replica::conn::Conn;
use crate::replica::request::Request;
use crate::types::{Instant, Zxid};
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum HoldStage {
    /// No leader has been established yet, so new commits are recorded but not applied.
    Waiting,
    /// A leader is established, and the replica is applying its history. Clients get the usual watch events and
    /// replies.
    CatchingUp,
}

/// The state of a hold in progress.
#[derive(Debug)]
pub(super) struct HoldState {
    pub stage: HoldStage,
    /// The epoch of the role that has ended, in which the requests in flight were submitted.
    pub epoch: u32,
    /// The zxid up to which the history counts as committed as soon as the next leader is established.
    pub history_end: Zxid,
    /// The approximate memory used by the proposals that have arrived since the hold began, in bytes.
    pub received_bytes: usize,
    /// The held connections, each with the time at which it must be closed. Sorted with the latest deadline
    /// first.
    pub deadlines: Vec<(Instant, Arc<Conn>)>,
    /// Requests that have not been submitted to any leader yet, oldest first.
    pub arrivals: Vec<Request>,
}

impl HoldState {
    /// Queues a request until the hold ends.
    pub(crate) fn queue_request(&mut self, request: Request) {
        self.arrivals.push(request);
    }

    pub(crate) fn request_count(&self) -> usize {
        self.arrivals.len()
    }

    pub(crate) fn count_received(&mut self, bytes: usize) {
        self.received_bytes += bytes;
    }
}

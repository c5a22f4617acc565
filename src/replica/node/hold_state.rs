//! What a node remembers while it [holds](super::hold) its clients between two roles.

use crate::replica::conn::Conn;
use crate::replica::request::Request;
use crate::types::{Instant, Zxid};
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stage {
    /// No leader has confirmed the history yet, so nothing new is applied.
    Waiting,
    /// A leader is established, and its history is being applied with notifications and replies.
    CatchingUp,
}

/// The state of a node between two roles, while it keeps its clients.
#[derive(Debug)]
pub(super) struct Hold {
    pub stage: Stage,
    /// The epoch in which the requests in flight were submitted.
    pub epoch: u32,
    /// The end of the history that is committed as soon as the next leader is established.
    pub history_end: Zxid,
    /// The size of the transactions that have arrived since the hold began.
    pub received_bytes: usize,
    /// When each connection has to be closed, the latest first.
    pub deadlines: Vec<(Instant, Arc<Conn>)>,
    /// Requests that were never submitted, oldest first.
    pub arrivals: Vec<Request>,
}

impl Hold {
    pub fn keep(&mut self, request: Request) {
        self.arrivals.push(request);
    }

    pub fn requests(&self) -> usize {
        self.arrivals.len()
    }

    pub fn count_received(&mut self, bytes: usize) {
        self.received_bytes += bytes;
    }
}

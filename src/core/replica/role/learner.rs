//! The state of a follower or observer: the requests that its clients are waiting for, in one queue per
//! session. This corresponds to ZooKeeper's `CommitProcessor`.
//!
//! The requests of a session leave its queue in arrival order, so a read that follows a write waits until
//! that write has been applied. Sessions do not wait for each other, and a session with no request in flight
//! has no queue.
//!
//! A proposal is *matched* to the oldest write of its session that has no proposal yet, provided that the xid
//! and the type agree. No other write needs to be considered, because both the link and the leader preserve
//! order. The match is made when the proposal arrives rather than when it is committed. Otherwise a
//! transaction that was proposed before the session moved to this server could be mistaken for a newer
//! request with the same xid.

use super::lag::{LagLevel, LagMeter};
use crate::auth::Identities;
use crate::peer_proto::{ForwardedRequest, Touch};
use crate::proto::OpCode;
use crate::replica::conn::Conn;
use crate::replica::observe::SessionQueueStats;
use crate::replica::refusal::Refusal;
use crate::replica::request::{Origin, Request};
use crate::session::Session;
use crate::txn::{TxnHeader, kind};
use crate::types::{Instant, SessionId, Zxid, mutant};
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

/// The maximum number of empty queues that are kept so that their allocations can be reused.
const SPARE_QUEUES: usize = 64;

/// A message for the leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ToLeader {
    /// A client's write or sync, with the identities of its connection. Sent as a REQUEST packet.
    Request(ForwardedRequest, Identities),
    /// A request to resume a client's session on this server. Sent as a REVALIDATE packet.
    Revalidate(Touch),
}

/// A request in the queue of its session.
#[derive(Debug)]
pub(crate) enum QueuedRequest {
    /// A forwarded write. `origin` is `None` for the upgrade of a local session, because no client requested
    /// the upgrade.
    Write { op: OpCode, xid: i32, origin: Option<Origin>, received: Instant },
    /// A forwarded sync. `done` is set once the leader has responded and the tree has caught up.
    Sync { number: u64, request: Request, done: bool },
    /// A request that this server answers itself once all earlier requests of the session are done.
    Read(Request),
    /// A request that this server refuses once all earlier requests of the session are done.
    Refused(Request, Refusal),
    /// Makes the requests of a resumed session wait until its move is applied, which sets `done`. It counts as
    /// a request in flight on the new connection.
    Barrier { conn: Arc<Conn>, moved_at: Zxid, done: bool },
}

impl QueuedRequest {
    /// Returns the connection that sent this request, if the request is a client's write.
    pub(crate) fn writer(&self) -> Option<&Arc<Conn>> {
        match self {
            QueuedRequest::Write { origin, .. } => origin.as_ref().map(|origin| &origin.conn),
            _ => None,
        }
    }

    /// Converts the entry back into the original request, so that it can be resubmitted after a hold.
    ///
    /// A barrier or a request to create a session is never resubmitted. In that case this returns an error
    /// with the connection that was waiting, if there is one.
    pub(crate) fn into_request(self) -> Result<Request, Option<Arc<Conn>>> {
        match self {
            QueuedRequest::Write { origin, received, .. } => {
                origin.ok_or(None)?.into_request(received).map_err(Some)
            }
            QueuedRequest::Sync { request, .. } | QueuedRequest::Read(request) => Ok(request),
            QueuedRequest::Refused(request, refusal) => Ok(Request { refusal: Some(refusal), ..request }),
            QueuedRequest::Barrier { conn, .. } => Err(Some(conn)),
        }
    }
}

/// The requests in flight of one session, oldest first.
#[derive(Debug, Default)]
struct RequestQueue {
    entries: VecDeque<QueuedRequest>,
    /// The length of the prefix of `entries` in which every write has been matched to a proposal. The search
    /// for the next match starts after this prefix.
    matched: usize,
}

impl RequestQueue {
    /// Returns the position of the last write that has been matched to a proposal.
    fn last_proposed(&self) -> Option<usize> {
        self.entries.range(..self.matched).rposition(|entry| matches!(entry, QueuedRequest::Write { .. }))
    }
}

#[derive(Debug, Default)]
pub(crate) struct LearnerState {
    /// The leader's epoch, once this learner is in sync with the leader and serves clients.
    serving_epoch: Option<u32>,
    queues: HashMap<SessionId, RequestQueue>,
    /// The total number of entries in all queues.
    waiting: usize,
    /// Sessions with requests that are ready to be answered but were left for a later step.
    postponed: VecDeque<SessionId>,
    /// The session and number of each forwarded sync, oldest first. The leader's responses do not identify a
    /// sync, so they are matched by this order.
    syncs: VecDeque<(SessionId, u64)>,
    /// For each sync that the leader has responded to, the zxid that the tree must reach before the client
    /// gets its reply.
    answered_syncs: VecDeque<Zxid>,
    last_sync_number: u64,
    /// For each session, the connections that are waiting for the leader's permission to resume it, oldest
    /// first, each with its negotiated timeout in milliseconds.
    revalidations: BTreeMap<SessionId, VecDeque<(Arc<Conn>, u32)>>,
    /// Sessions that were active since the last report to the leader but whose connection has closed, with
    /// their timeouts.
    disconnected: BTreeMap<SessionId, i32>,
    /// The time of the last report of active sessions to the leader, in milliseconds of the monotonic clock.
    /// `None` after the leader was lost, because that report may not have arrived.
    reported_ms: Option<u64>,
    to_leader: Vec<ToLeader>,
    spare: Vec<VecDeque<QueuedRequest>>,
    pub lag: LagMeter,
}

impl LearnerState {
    pub(crate) fn new(now: Instant) -> LearnerState {
        LearnerState { reported_ms: Some(now.millis()), ..LearnerState::default() }
    }

    /// Returns whether the learner is in sync with its leader and accepts clients.
    pub(crate) fn is_serving(&self) -> bool {
        self.serving_epoch.is_some()
    }

    /// Returns whether the tree lags too far to be shown to clients.
    pub(crate) fn is_stale(&self) -> bool {
        self.lag.get().level == LagLevel::Stale && !mutant::on("stale-learner-serves")
    }

    pub(crate) fn serving_epoch(&self) -> Option<u32> {
        self.serving_epoch
    }

    pub(crate) fn serve(&mut self, epoch: u32) {
        self.serving_epoch = Some(epoch);
    }

    /// Returns the total number of requests in all queues.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting
    }

    /// Returns the length of a session's queue and the number of queues, for metrics.
    pub(crate) fn queue_metrics(&self, session: SessionId) -> SessionQueueStats {
        let requests = self.queues.get(&session).map_or(0, |queue| queue.entries.len());
        SessionQueueStats { requests, sessions: self.queues.len(), reads_after: 0 }
    }

    /// Appends the pending messages for the leader to `into`. They are kept back while the learner is not
    /// serving.
    pub(crate) fn take_to_leader(&mut self, into: &mut Vec<ToLeader>) {
        if self.is_serving() {
            into.append(&mut self.to_leader);
        }
    }

    pub(super) fn send(&mut self, request: ForwardedRequest, identities: Identities) {
        self.to_leader.push(ToLeader::Request(request, identities));
    }

    /// Returns whether the session has a request in flight, in which case its next request must be queued
    /// too.
    pub(crate) fn has_queued_requests(&self, session: SessionId) -> bool {
        self.queues.contains_key(&session) && !mutant::on("learner-read-overtakes")
    }

    pub(crate) fn push(&mut self, session: SessionId, entry: QueuedRequest) {
        let spare = &mut self.spare;
        let queue = self
            .queues
            .entry(session)
            .or_insert_with(|| RequestQueue { entries: spare.pop().unwrap_or_default(), matched: 0 });
        queue.entries.push_back(entry);
        self.waiting += 1;
    }

    /// Queues a client's write until its transaction is applied.
    pub(crate) fn push_write(&mut self, origin: Origin, received: Instant) {
        let session = origin.conn.session_id();
        self.push(
            session,
            QueuedRequest::Write { op: origin.op, xid: origin.xid, origin: Some(origin), received },
        );
    }

    /// Queues a sync, and records its position among the forwarded syncs of all sessions.
    pub(super) fn push_sync(&mut self, session: SessionId, request: Request) {
        self.last_sync_number += 1;
        self.syncs.push_back((session, self.last_sync_number));
        self.push(session, QueuedRequest::Sync { number: self.last_sync_number, request, done: false });
    }

    pub(crate) fn push_barrier(&mut self, session: SessionId, conn: Arc<Conn>, moved_at: Zxid) {
        self.push(session, QueuedRequest::Barrier { conn, moved_at, done: false });
    }

    /// Releases the requests that wait for the move with this zxid.
    pub(crate) fn move_applied(&mut self, session: SessionId, zxid: Zxid) {
        for entry in self.queues.get_mut(&session).into_iter().flat_map(|queue| &mut queue.entries) {
            if let QueuedRequest::Barrier { moved_at, done, .. } = entry
                && *moved_at == zxid
            {
                *done = true;
                return self.postponed.push_back(session);
            }
        }
    }

    /// Matches a proposal to the queued write that caused it. Returns false if the proposal does not belong
    /// to a request from this learner.
    pub(crate) fn match_proposal(&mut self, header: &TxnHeader) -> bool {
        let Some(queue) = self.queues.get_mut(&SessionId(header.client_id)) else { return false };
        // Skip entries that get no proposal, and compare only the first unmatched write. Proposals arrive in
        // the order of the writes, so a later write cannot match before this one.
        while let Some(entry) = queue.entries.get(queue.matched) {
            // An observer receives a proposal only when it is committed, so one from before the move can
            // arrive after the new connection's first requests.
            if matches!(entry, QueuedRequest::Barrier { moved_at, .. } if header.zxid <= *moved_at) {
                return false;
            }
            if let QueuedRequest::Write { op, xid, .. } = entry {
                // A write that the leader refused comes back as an error transaction with the same xid.
                let matches =
                    *xid == header.cxid && (header.kind == op.number() || header.kind == kind::ERROR);
                queue.matched += usize::from(matches);
                return matches;
            }
            queue.matched += 1;
        }
        false
    }

    /// Marks every queued write of the session as matched to a proposal.
    pub(super) fn match_all(&mut self, session: SessionId) {
        if let Some(queue) = self.queues.get_mut(&session) {
            queue.matched = queue.entries.len();
        }
    }

    /// Undoes the most recent match of a session, because its proposal has been truncated from the history.
    pub(crate) fn unmatch_proposal(&mut self, session: SessionId) {
        if let Some(queue) = self.queues.get_mut(&session) {
            queue.matched = queue.last_proposed().unwrap_or(0);
        }
    }

    /// Removes and returns the first entry of a session's queue, whether or not it is ready.
    pub(crate) fn pop(&mut self, session: SessionId) -> Option<QueuedRequest> {
        let queue = self.queues.get_mut(&session)?;
        let entry = queue.entries.pop_front()?;
        queue.matched = queue.matched.saturating_sub(1);
        self.waiting -= 1;
        // Remove an empty queue, because the existence of a queue is what makes the session's next request
        // wait.
        if queue.entries.is_empty()
            && let Some(empty) = self.queues.remove(&session)
            && self.spare.len() < SPARE_QUEUES
        {
            self.spare.push(empty.entries);
        }
        Some(entry)
    }

    /// Returns the first entry of a session's queue, if it is a read.
    pub(crate) fn first_read(&mut self, session: SessionId) -> Option<&mut Request> {
        match self.queues.get_mut(&session)?.entries.front_mut()? {
            QueuedRequest::Read(request) => Some(request),
            _ => None,
        }
    }

    /// Returns whether the first entry of a session's queue can be answered now. A write is never ready,
    /// because it is answered when its transaction is applied.
    pub(crate) fn is_ready(&self, session: SessionId) -> bool {
        match self.queues.get(&session).and_then(|queue| queue.entries.front()) {
            None | Some(QueuedRequest::Write { .. }) => false,
            Some(QueuedRequest::Sync { done, .. } | QueuedRequest::Barrier { done, .. }) => *done,
            Some(QueuedRequest::Read(_) | QueuedRequest::Refused(..)) => true,
        }
    }

    /// Schedules the ready entries of a session to be answered in a later step.
    pub(crate) fn postpone(&mut self, session: SessionId) {
        self.postponed.push_back(session);
    }

    #[inline]
    pub(crate) fn has_postponed(&self) -> bool {
        !self.postponed.is_empty()
    }

    pub(crate) fn pop_postponed(&mut self) -> Option<SessionId> {
        self.postponed.pop_front()
    }

    /// Records the leader's response to the oldest unanswered sync. The client gets its reply when the tree
    /// has reached `zxid`.
    pub(crate) fn sync_answered(&mut self, zxid: Zxid) {
        self.answered_syncs.push_back(zxid);
    }

    /// Returns the zxid that the tree must reach for the oldest sync that the leader has responded to.
    pub(crate) fn next_sync(&self) -> Option<Zxid> {
        self.answered_syncs.front().copied()
    }

    /// Marks the oldest sync that the leader has responded to as done, and returns its session.
    pub(crate) fn complete_sync(&mut self) -> Option<SessionId> {
        self.answered_syncs.pop_front();
        let (session, completed) = self.syncs.pop_front()?;
        // The sync may already have left its queue. If a later write of the same session commits first, that
        // commit answers the sync too. Searching by number avoids marking a different sync in that case.
        for entry in &mut self.queues.get_mut(&session)?.entries {
            if let QueuedRequest::Sync { number, done, .. } = entry
                && *number == completed
            {
                *done = true;
            }
        }
        Some(session)
    }

    /// Asks the leader whether `conn` may resume `session`.
    pub(crate) fn revalidate(&mut self, session: SessionId, timeout_ms: u32, conn: Arc<Conn>) {
        self.revalidations.entry(session).or_default().push_back((conn, timeout_ms));
        self.to_leader.push(ToLeader::Revalidate(Touch { session, timeout: wire_timeout(timeout_ms) }));
    }

    /// Removes and returns the connection that has waited longest for the revalidation of `session`, together
    /// with its negotiated timeout.
    pub(crate) fn pop_revalidation(&mut self, session: SessionId) -> Option<(Arc<Conn>, u32)> {
        let queue = self.revalidations.get_mut(&session)?;
        let first = queue.pop_front();
        if queue.is_empty() {
            self.revalidations.remove(&session);
        }
        first
    }

    /// Remembers the session of a closed connection for the next report to the leader, if the client was
    /// active since the last report. Without this, the leader would miss the client's last activity and could
    /// expire the session too early.
    pub(crate) fn connection_closed(&mut self, conn: &Conn) {
        if let Some(session) = conn.session()
            && !session.is_local()
            && self.reported_ms.is_none_or(|reported| session.heard_ms() >= reported)
        {
            self.disconnected.insert(session.id, wire_timeout(session.timeout_ms()));
        }
    }

    /// Includes the session of a refused client in the next report to the leader.
    pub(crate) fn report_refusal(&mut self, session: SessionId, timeout_ms: u32) {
        self.disconnected.insert(session, wire_timeout(timeout_ms));
    }

    /// Returns the global sessions that have been active since the last call, sorted by id.
    pub(crate) fn take_touches<'a>(
        &mut self,
        conns: impl Iterator<Item = &'a Arc<Conn>>,
        now: Instant,
    ) -> Vec<Touch> {
        let reported = self.reported_ms.replace(now.millis());
        // After the leader was lost, it is unknown which reports arrived. Report every session that was
        // active within its own timeout.
        let since = |session: &Session| {
            reported.unwrap_or_else(|| now.millis().saturating_sub(session.timeout_ms().into()))
        };
        let mut heard: Vec<Touch> = conns
            .filter_map(|conn| conn.session())
            .filter(|session| !session.is_local() && session.heard_ms() >= since(session))
            .map(|session| Touch { session: session.id, timeout: wire_timeout(session.timeout_ms()) })
            .collect();
        let disconnected = std::mem::take(&mut self.disconnected).into_iter();
        heard.extend(disconnected.map(|(session, timeout)| Touch { session, timeout }));
        // The sort is stable and open connections come first, so a session that has reconnected is reported
        // with the timeout of its new connection.
        heard.sort_by_key(|touch| touch.session);
        heard.dedup_by_key(|touch| touch.session);
        heard
    }

    /// Stops serving after the leader was lost. Forgets unsent messages and the syncs and revalidations that
    /// were waiting for that leader, but keeps the session queues.
    pub(crate) fn suspend(&mut self) {
        self.reported_ms = None;
        self.serving_epoch = None;
        self.syncs.clear();
        self.answered_syncs.clear();
        self.revalidations.clear();
        self.to_leader.clear();
    }

    /// Removes and returns, for each session, the entries after its last write that has a proposal. The
    /// result is sorted by session so that the order is deterministic.
    pub(crate) fn take_unproposed(&mut self) -> Vec<QueuedRequest> {
        let mut queues: Vec<_> = self.queues.iter_mut().collect();
        queues.sort_unstable_by_key(|(session, _)| **session);
        let mut taken = Vec::new();
        for (_, queue) in queues {
            // The entries up to the last matched write stay queued. They are answered in order when that
            // write's transaction is applied.
            queue.matched = queue.last_proposed().map_or(0, |position| position + 1);
            taken.extend(queue.entries.drain(queue.matched..));
        }
        self.queues.retain(|_, queue| !queue.entries.is_empty());
        self.waiting -= taken.len();
        taken
    }

    /// Stops serving and empties all queues. Returns the connection of each removed request, once per
    /// request, sorted by session so that the order is deterministic.
    pub(crate) fn stop(&mut self) -> Vec<Arc<Conn>> {
        self.suspend();
        self.postponed.clear();
        self.waiting = 0;
        let mut queues: Vec<_> = std::mem::take(&mut self.queues).into_iter().collect();
        queues.sort_unstable_by_key(|(session, _)| *session);
        let entries = queues.into_iter().flat_map(|(_, queue)| queue.entries);
        entries
            .filter_map(|entry| match entry {
                QueuedRequest::Write { origin, .. } => origin.map(|origin| origin.conn),
                QueuedRequest::Sync { request, .. }
                | QueuedRequest::Read(request)
                | QueuedRequest::Refused(request, _) => Some(request.conn),
                QueuedRequest::Barrier { conn, .. } => Some(conn),
            })
            .collect()
    }
}

/// Converts a timeout to the signed 32-bit value that the peer protocol uses.
fn wire_timeout(timeout_ms: u32) -> i32 {
    i32::try_from(timeout_ms).unwrap_or(i32::MAX)
}

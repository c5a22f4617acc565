//! The state of a follower or observer: what its clients wait for, session by session (`CommitProcessor`).
//!
//! The entries of a session leave its queue in the order in which they came. Sessions do not wait for each other, and a
//! session with nothing in flight has no queue.
//!
//! A proposal belongs to the oldest write of its session that has no proposal yet, if the xid and the type match. This
//! is sufficient because both the link and the leader preserve order. The match is made when the proposal arrives and
//! not when it is committed: a transaction that was proposed before the session moved here can then not be mistaken for
//! a request that the client sent here with the same xid.

use crate::auth::Identities;
use crate::error::Code;
use crate::peer::{Forwarded, Touch};
use crate::proto::OpCode;
use crate::replica::conn::Conn;
use crate::replica::observe::SessionQueue;
use crate::replica::request::{Origin, Request};
use crate::session::Session;
use crate::txn::{TxnHeader, kind};
use crate::types::{Instant, SessionId, Zxid, mutant};
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

/// The number of emptied queues that are kept for reuse.
const SPARE_QUEUES: usize = 64;

/// A message for the leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ToLeader {
    /// A client's write or sync with the identities of its connection: a REQUEST packet.
    Request(Forwarded, Identities),
    /// A client wants to resume its session: a REVALIDATE packet.
    Revalidate(Touch),
}

/// A request in the queue of its session.
#[derive(Debug)]
pub enum Waiting {
    /// A forwarded write. The upgrade of a local session has no `origin`, because no client asked for it.
    Write { op: OpCode, xid: i32, origin: Option<Origin>, received: Instant },
    /// A forwarded sync. It is `done` when the leader has answered and the tree has caught up.
    Sync { number: u64, request: Request, done: bool },
    /// A request that this server answers.
    Read(Request),
    /// A request that this server refuses.
    Refused(Request, Code),
}

impl Waiting {
    /// The connection that sent this entry, if it is a write.
    pub fn writer(&self) -> Option<&Arc<Conn>> {
        match self {
            Waiting::Write { origin, .. } => origin.as_ref().map(|origin| &origin.conn),
            _ => None,
        }
    }

    /// The request as it arrived. The creation of a session is never submitted again; the error is the connection that
    /// waits for it, if any.
    pub fn into_request(self) -> Result<Request, Option<Arc<Conn>>> {
        match self {
            Waiting::Write { origin, received, .. } => {
                origin.ok_or(None)?.into_request(received).map_err(Some)
            }
            Waiting::Sync { request, .. } | Waiting::Read(request) => Ok(request),
            Waiting::Refused(request, code) => Ok(Request { refusal: Some(code), ..request }),
        }
    }
}

#[derive(Debug, Default)]
struct Queue {
    entries: VecDeque<Waiting>,
    /// The number of entries at the front among which every write has its proposal.
    matched: usize,
}

impl Queue {
    /// The position of the last write that has its proposal.
    fn last_proposed(&self) -> Option<usize> {
        self.entries.range(..self.matched).rposition(|entry| matches!(entry, Waiting::Write { .. }))
    }
}

#[derive(Debug, Default)]
pub struct LearnerState {
    /// The epoch of the leader, once the learner is in sync with it.
    serving_epoch: Option<u32>,
    queues: HashMap<SessionId, Queue>,
    /// The number of entries in all queues.
    waiting: usize,
    /// Sessions that had more answers ready than a step could give.
    postponed: VecDeque<SessionId>,
    /// Syncs in the order in which they were forwarded. The leader's answers do not name them, and come in this order.
    syncs: VecDeque<(SessionId, u64)>,
    /// For each sync that the leader has answered, the zxid that the tree has to reach.
    answered_syncs: VecDeque<Zxid>,
    last_sync_number: u64,
    /// Connections that wait for the leader's answer about a session, oldest first, with the timeouts they asked for.
    renewals: BTreeMap<SessionId, VecDeque<(Arc<Conn>, u32)>>,
    /// Sessions that were heard from since the last report to the leader, and whose connection has closed.
    disconnected: BTreeMap<SessionId, i32>,
    /// The time of the last report of active sessions to the leader. `None` after the leader was lost, because that
    /// report may not have arrived.
    reported_ms: Option<u64>,
    to_leader: Vec<ToLeader>,
    spare: Vec<VecDeque<Waiting>>,
}

impl LearnerState {
    pub fn new(now: Instant) -> LearnerState {
        LearnerState { reported_ms: Some(now.millis()), ..LearnerState::default() }
    }

    /// Whether the learner is in sync with its leader and accepts clients.
    pub fn is_serving(&self) -> bool {
        self.serving_epoch.is_some()
    }

    pub fn serving_epoch(&self) -> Option<u32> {
        self.serving_epoch
    }

    pub fn serve(&mut self, epoch: u32) {
        self.serving_epoch = Some(epoch);
    }

    /// The number of requests in all queues.
    pub fn waiting(&self) -> usize {
        self.waiting
    }

    /// The metrics of a session's queue.
    pub fn figures(&self, session: SessionId) -> SessionQueue {
        let requests = self.queues.get(&session).map_or(0, |queue| queue.entries.len());
        SessionQueue { requests, sessions: self.queues.len(), reads_after: 0 }
    }

    pub fn take_to_leader(&mut self, into: &mut Vec<ToLeader>) {
        if self.is_serving() {
            into.append(&mut self.to_leader);
        }
    }

    pub(super) fn send(&mut self, request: Forwarded, identities: Identities) {
        self.to_leader.push(ToLeader::Request(request, identities));
    }

    /// Whether the session has a request in flight, so that its next one has to wait.
    pub fn is_waiting(&self, session: SessionId) -> bool {
        self.queues.contains_key(&session) && !mutant::on("learner-read-overtakes")
    }

    pub fn push(&mut self, session: SessionId, entry: Waiting) {
        let spare = &mut self.spare;
        let queue = self
            .queues
            .entry(session)
            .or_insert_with(|| Queue { entries: spare.pop().unwrap_or_default(), matched: 0 });
        queue.entries.push_back(entry);
        self.waiting += 1;
    }

    /// Queues a client's write until its transaction is applied.
    pub fn push_write(&mut self, origin: Origin, received: Instant) {
        let session = origin.conn.session_id();
        self.push(session, Waiting::Write { op: origin.op, xid: origin.xid, origin: Some(origin), received });
    }

    /// Queues a sync and remembers its position among the syncs of all sessions.
    pub(super) fn push_sync(&mut self, session: SessionId, request: Request) {
        self.last_sync_number += 1;
        self.syncs.push_back((session, self.last_sync_number));
        self.push(session, Waiting::Sync { number: self.last_sync_number, request, done: false });
    }

    /// Assigns a proposal to the write that waits for it. Returns false if no client of this learner does.
    pub fn match_proposal(&mut self, header: &TxnHeader) -> bool {
        let Some(queue) = self.queues.get_mut(&SessionId(header.client_id)) else { return false };
        while let Some(entry) = queue.entries.get(queue.matched) {
            if let Waiting::Write { op, xid, .. } = entry {
                let matches =
                    *xid == header.cxid && (header.kind == op.number() || header.kind == kind::ERROR);
                queue.matched += usize::from(matches);
                return matches;
            }
            queue.matched += 1;
        }
        false
    }

    /// Notes that all writes of the session have their proposals.
    pub(super) fn match_all(&mut self, session: SessionId) {
        if let Some(queue) = self.queues.get_mut(&session) {
            queue.matched = queue.entries.len();
        }
    }

    /// Undoes the last match of a session, because that proposal has been removed from the history.
    pub fn unmatch_proposal(&mut self, session: SessionId) {
        if let Some(queue) = self.queues.get_mut(&session) {
            queue.matched = queue.last_proposed().unwrap_or(0);
        }
    }

    /// Takes the first entry of a session, whether it is ready or not.
    pub fn pop(&mut self, session: SessionId) -> Option<Waiting> {
        let queue = self.queues.get_mut(&session)?;
        let entry = queue.entries.pop_front()?;
        queue.matched = queue.matched.saturating_sub(1);
        self.waiting -= 1;
        if queue.entries.is_empty()
            && let Some(empty) = self.queues.remove(&session)
            && self.spare.len() < SPARE_QUEUES
        {
            self.spare.push(empty.entries);
        }
        Some(entry)
    }

    /// The first entry of a session, if it is a read.
    pub fn first_read(&mut self, session: SessionId) -> Option<&mut Request> {
        match self.queues.get_mut(&session)?.entries.front_mut()? {
            Waiting::Read(request) => Some(request),
            _ => None,
        }
    }

    /// Whether the first entry of a session can be answered now.
    pub fn is_ready(&self, session: SessionId) -> bool {
        let first = self.queues.get(&session).and_then(|queue| queue.entries.front());
        !matches!(first, None | Some(Waiting::Write { .. } | Waiting::Sync { done: false, .. }))
    }

    /// Leaves the ready entries of a session for a later step.
    pub fn postpone(&mut self, session: SessionId) {
        self.postponed.push_back(session);
    }

    #[inline]
    pub fn has_postponed(&self) -> bool {
        !self.postponed.is_empty()
    }

    pub fn pop_postponed(&mut self) -> Option<SessionId> {
        self.postponed.pop_front()
    }

    /// The leader has answered a sync. Its client gets the reply when the tree has reached `zxid`.
    pub fn sync_answered(&mut self, zxid: Zxid) {
        self.answered_syncs.push_back(zxid);
    }

    /// The zxid that the tree has to reach for the oldest answered sync.
    pub fn next_sync(&self) -> Option<Zxid> {
        self.answered_syncs.front().copied()
    }

    /// Marks the oldest answered sync as done, and returns its session.
    pub fn complete_sync(&mut self) -> Option<SessionId> {
        self.answered_syncs.pop_front();
        let (session, completed) = self.syncs.pop_front()?;
        for entry in &mut self.queues.get_mut(&session)?.entries {
            if let Waiting::Sync { number, done, .. } = entry
                && *number == completed
            {
                *done = true;
            }
        }
        Some(session)
    }

    /// Asks the leader whether `conn` may resume a session.
    pub fn revalidate(&mut self, session: SessionId, timeout_ms: u32, conn: Arc<Conn>) {
        self.renewals.entry(session).or_default().push_back((conn, timeout_ms));
        self.to_leader.push(ToLeader::Revalidate(Touch { session, timeout: on_the_wire(timeout_ms) }));
    }

    /// Takes the connection that has waited longest for an answer about this session, and the timeout it asked for.
    pub fn pop_renewal(&mut self, session: SessionId) -> Option<(Arc<Conn>, u32)> {
        let queue = self.renewals.get_mut(&session)?;
        let first = queue.pop_front();
        if queue.is_empty() {
            self.renewals.remove(&session);
        }
        first
    }

    /// Keeps a closed connection's session for the next report, if its client was heard from since the last one. The
    /// session must live for its full timeout after the client's last request.
    pub fn connection_closed(&mut self, conn: &Conn) {
        if let Some(session) = conn.session()
            && !session.is_local()
            && self.reported_ms.is_none_or(|reported| session.heard_ms() >= reported)
        {
            self.disconnected.insert(session.id, on_the_wire(session.timeout_ms()));
        }
    }

    /// The global sessions that were heard from since the last call, sorted by id.
    pub fn touches<'a>(&mut self, conns: impl Iterator<Item = &'a Arc<Conn>>, now: Instant) -> Vec<Touch> {
        let reported = self.reported_ms.replace(now.millis());
        let since = |session: &Session| {
            reported.unwrap_or_else(|| now.millis().saturating_sub(session.timeout_ms().into()))
        };
        let mut heard: Vec<Touch> = conns
            .filter_map(|conn| conn.session())
            .filter(|session| !session.is_local() && session.heard_ms() >= since(session))
            .map(|session| Touch { session: session.id, timeout: on_the_wire(session.timeout_ms()) })
            .collect();
        let disconnected = std::mem::take(&mut self.disconnected).into_iter();
        heard.extend(disconnected.map(|(session, timeout)| Touch { session, timeout }));
        // The sort is stable, so a session that has reconnected is reported with the timeout of its new connection.
        heard.sort_by_key(|touch| touch.session);
        heard.dedup_by_key(|touch| touch.session);
        heard
    }

    /// Stops serving, and forgets the syncs and revalidations that the lost leader was to answer. The queues stay.
    pub fn suspend(&mut self) {
        self.reported_ms = None;
        self.serving_epoch = None;
        self.syncs.clear();
        self.answered_syncs.clear();
        self.renewals.clear();
        self.to_leader.clear();
    }

    /// Removes the entries of each session that follow its last proposed write. They are ordered by session, so that equal
    /// inputs give equal outputs.
    pub fn take_unproposed(&mut self) -> Vec<Waiting> {
        let mut queues: Vec<_> = self.queues.iter_mut().collect();
        queues.sort_unstable_by_key(|(session, _)| **session);
        let mut taken = Vec::new();
        for (_, queue) in queues {
            queue.matched = queue.last_proposed().map_or(0, |position| position + 1);
            taken.extend(queue.entries.drain(queue.matched..));
        }
        self.queues.retain(|_, queue| !queue.entries.is_empty());
        self.waiting -= taken.len();
        taken
    }

    /// Stops serving and empties all queues. Returns the connection of each request, ordered by session so that equal
    /// inputs give equal outputs.
    pub fn stop(&mut self) -> Vec<Arc<Conn>> {
        self.suspend();
        self.postponed.clear();
        self.waiting = 0;
        let mut queues: Vec<_> = std::mem::take(&mut self.queues).into_iter().collect();
        queues.sort_unstable_by_key(|(session, _)| *session);
        let entries = queues.into_iter().flat_map(|(_, queue)| queue.entries);
        entries
            .filter_map(|entry| match entry {
                Waiting::Write { origin, .. } => origin.map(|origin| origin.conn),
                Waiting::Sync { request, .. } | Waiting::Read(request) | Waiting::Refused(request, _) => {
                    Some(request.conn)
                }
            })
            .collect()
    }
}

fn on_the_wire(timeout_ms: u32) -> i32 {
    i32::try_from(timeout_ms).unwrap_or(i32::MAX)
}

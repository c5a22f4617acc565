//! Decides which requests a learner forwards to the leader, and forwards them.
//!
//! Each write is forwarded once, in the order in which its session sent it. A write that cannot be decoded is
//! refused locally, because the learner would wait forever if the leader dropped it without a response.

use super::learner::{LearnerState, QueuedRequest};
use crate::auth::Identities;
use crate::error::Code;
use crate::jute::Writer;
use crate::peer_proto::ForwardedRequest;
use crate::proto::{MultiCursor, OpCode, Request as Decoded};

use crate::replica::input::StorageState;
use crate::replica::read::ask::is_closing;
use crate::replica::refusal::Refusal;
use crate::replica::request::{Origin, Request};
use crate::replica::session::local;
use crate::replica::shared::Shared;
use crate::types::{Instant, SessionId, mutant};
use bytes::Bytes;

impl LearnerState {
    /// Forwards a write or a sync to the leader and returns `None`. Any other request is returned, so that
    /// this server can answer or refuse it in the order of its session.
    #[must_use]
    pub(crate) fn route(
        &mut self,
        shared: &Shared,
        storage: StorageState,
        request: Request,
        now: Instant,
    ) -> Option<QueuedRequest> {
        if let (Some(_), Some(refusal)) = (request.op, request.refusal) {
            return Some(QueuedRequest::Refused(request, refusal));
        }
        let is_local = request.has_local_session();
        let mut create2_parts = Vec::new();
        let refused = match request.op {
            None => Some(Code::Unimplemented),
            Some(_) if is_closing(&request.conn) => Some(Code::SessionExpired),
            Some(op) if op.is_ordered() && storage == StorageState::Failed => Some(Code::SystemError),
            Some(op) if changes_tree(op) && !validate_request(op, &request.record, &mut create2_parts) => {
                Some(Code::MarshallingError)
            }
            // If a local session creates an ephemeral, its upgrade is forwarded now, before the write itself.
            Some(op) if changes_tree(op) && is_local => self.upgrade_session(shared, op, &request, now).err(),
            Some(_) => None,
        };
        match (refused, request.op) {
            (Some(code), _) => Some(QueuedRequest::Refused(request, Refusal::Request(code))),
            // The leader does not know a local session, so its close is handled here, like a read.
            (None, Some(OpCode::CloseSession)) if is_local => Some(QueuedRequest::Read(request)),
            (None, Some(op)) if op.is_ordered() => {
                self.forward(shared, op, request, create2_parts);
                None
            }
            (None, _) => Some(QueuedRequest::Read(request)),
        }
    }

    /// Sends a write or a sync to the leader, and adds it to its session's queue to wait for the result.
    fn forward(&mut self, shared: &Shared, op: OpCode, request: Request, create2_parts: Vec<usize>) {
        let session = request.conn.session_id();
        // Mark the session now, so that requests which the client sends after the close are refused.
        if op == OpCode::CloseSession
            && let Some(session) = request.conn.session()
        {
            session.set_closing();
        }
        let xid = request.xid;
        let forwarded =
            ForwardedRequest { session, cxid: xid, op: op.number(), record: request.record.clone() };
        self.send(forwarded, request.identities.clone());
        if op == OpCode::Sync {
            return self.push_sync(session, request);
        }
        let received = request.received;
        // The leader logs the `create2` parts of a multi as `create`. Remember their positions, because their
        // results in the reply must include the stat.
        self.push_write(
            Origin { create2_parts: create2_parts.into(), ..Origin::of_write(shared, op, request) },
            received,
        );
    }

    /// Queues a read or a sync that this replica accepted while it was the leader. Used when a hold begins.
    pub(crate) fn adopt_read(&mut self, request: Request) {
        let session = request.conn.session_id();
        if request.op == Some(OpCode::Sync) {
            // This sync was never forwarded, so no response will arrive for it. Number 0 matches no forwarded
            // sync.
            self.push(session, QueuedRequest::Sync { number: 0, request, done: false });
        } else {
            self.push(session, QueuedRequest::Read(request));
        }
    }

    /// Queues a write that this replica proposed while it was the leader. Used when a hold begins.
    pub(crate) fn adopt_write(&mut self, mut origin: Origin, received: Instant) {
        // If the transaction did not reach the local log, the next leader may send this member the
        // transaction in its logged form, in which `create2` parts appear as `create`. Record their positions
        // so that the reply has the right format.
        if let Some((record, _)) = origin.request.as_ref().filter(|_| origin.op == OpCode::Multi) {
            let mut create2_parts = Vec::new();
            validate_request(origin.op, record, &mut create2_parts);
            origin.create2_parts = create2_parts.into();
        }
        let session = origin.conn.session_id();
        self.push_write(origin, received);
        // This replica proposed the write itself, so the transaction is already in the pipeline.
        self.match_all(session);
    }

    /// Upgrades a local session to a global one if the request creates an ephemeral.
    fn upgrade_session(
        &mut self,
        shared: &Shared,
        op: OpCode,
        request: &Request,
        now: Instant,
    ) -> Result<(), Code> {
        let Some((id, timeout)) = local::upgrade_for(shared, op, request)? else { return Ok(()) };
        // From now on the leader tracks the session's timeout, and this server must not expire it.
        shared.sessions.lock().remove(id);
        if !mutant::on("upgrade-untold") {
            self.forward_open(id, timeout, None, now);
        }
        Ok(())
    }

    /// Asks the leader to create a global session. `origin` is the client that waits for the connect
    /// response, or `None` if a local session is being upgraded.
    pub(crate) fn forward_open(&mut self, id: SessionId, timeout: i32, origin: Option<Origin>, now: Instant) {
        let identities = origin.as_ref().map(|origin| origin.conn.identities()).unwrap_or_default();
        let op = OpCode::CreateSession;
        self.push(id, QueuedRequest::Write { op, xid: 0, origin, received: now });
        let mut record = Vec::with_capacity(4);
        Writer::new(&mut record).i32(timeout);
        self.send(
            ForwardedRequest { session: id, cxid: 0, op: op.number(), record: record.into() },
            identities,
        );
    }

    /// Asks the leader to close a session. No client waits for the result.
    pub(crate) fn forward_close(&mut self, id: SessionId) {
        let op = OpCode::CloseSession.number();
        self.send(ForwardedRequest { session: id, cxid: 0, op, record: Bytes::new() }, Identities::default());
    }
}

/// Returns whether `op` is a write other than `closeSession`.
fn changes_tree(op: OpCode) -> bool {
    op.is_ordered() && !matches!(op, OpCode::CloseSession | OpCode::Sync)
}

/// Returns whether the request can be decoded. For a multi, also appends the positions of its `create2` parts
/// to `create2_parts`.
fn validate_request(op: OpCode, record: &[u8], create2_parts: &mut Vec<usize>) -> bool {
    if op != OpCode::Multi {
        return Decoded::of_record(op, record).is_some();
    }
    let mut position = 0;
    let decoded = MultiCursor::each(record, |part| {
        if part.op == OpCode::Create2 {
            create2_parts.push(position);
        }
        position += 1;
    });
    decoded.is_ok()
}

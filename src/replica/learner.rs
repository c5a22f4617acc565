//! A learner's side of its clients' requests: what goes to the leader, what comes back.
//!
//! # Invariants
//!
//! * A write is forwarded once, behind everything that its session sent before; a read behind a
//!   pending write or sync of its session waits for it, every other one is answered at once.
//! * Only what can be decoded is forwarded: a leader has to find an answer to everything.
//! * Proposals come in the order of their zxids and are applied in it, when they are committed.
//! * A session is handed to a connection only by the leader's word.

use super::ask::is_closing;
use super::budget::Budget;
use super::input::StorageState;
use super::node::Node;
use super::observe::{Event, SessionQueue};
use super::pipeline::{Asked, Entry, Origin, Pending, Request, Source};
use super::role_state::RoleState;
use super::session_queues::{ToLeader, Waiting};
use super::shared::Shared;
use super::store::Store;
use super::tasks::Task;
use crate::error::Code;
use crate::jute::Writer;
use crate::peer::{Forwarded, Revalidation, Touch};
use crate::proto::{MultiCursor, OpCode, Request as Decoded};
use crate::txn;
use crate::types::stages::StageTimes;
use crate::types::{Now, SessionId, Zxid, mutant};
use crate::zab::Proposal;
use bytes::Bytes;

impl Node {
    /// A client's request, on a learner.
    pub(super) fn learner_request(&mut self, request: Request, now: Now) {
        let session = request.conn.session_id();
        let local = request.conn.session().is_some_and(|s| s.is_local());
        let mut create2_parts = Vec::new();
        let refused = match request.op {
            None => Some(Code::Unimplemented),
            Some(_) if request.refusal.is_some() => request.refusal,
            Some(_) if is_closing(&request.conn) => Some(Code::SessionExpired),
            Some(op) if op.is_ordered() && self.storage == StorageState::Failed => Some(Code::SystemError),
            Some(op) if forwards(op) && !decodes(op, &request.record, &mut create2_parts) => {
                Some(Code::MarshallingError)
            }
            Some(op) if forwards(op) && local => self.upgrade_by_leader(op, &request, now).err(),
            Some(_) => None,
        };
        match (refused, request.op) {
            (Some(code), _) => self.wait(session, Waiting::Refused(request, code), now),
            (None, Some(OpCode::CloseSession)) if local => self.wait(session, Waiting::Read(request), now),
            (None, Some(op)) if op.is_ordered() => self.forward(op, session, request, create2_parts),
            (None, _) => self.wait(session, Waiting::Read(request), now),
        }
    }

    /// Something that is answered here: behind what its session has under way, or at once.
    fn wait(&mut self, session: SessionId, entry: Waiting, now: Now) {
        let occupied = self.is_occupied();
        let RoleState::Learning(learning) = &mut self.role else { return };
        if learning.is_waiting(session) {
            return learning.push(session, entry);
        }
        let sets_watches = matches!(&entry, Waiting::Read(request) if request.watches.is_some());
        if occupied || sets_watches {
            learning.push(session, entry);
            learning.unfinished.push_back(session);
            return;
        }
        let shared = self.shared.clone();
        let store = shared.store();
        self.answer_waiting(&shared, &store, entry, now);
    }

    fn forward(&mut self, op: OpCode, session: SessionId, request: Request, create2_parts: Vec<usize>) {
        let audited = self.shared.audited();
        let RoleState::Learning(learning) = &mut self.role else { return };
        if op == OpCode::CloseSession
            && let Some(session) = request.conn.session()
        {
            session.set_closing();
        }
        let (xid, received) = (request.xid, request.received);
        let (record, identities) = (request.record.clone(), request.identities.clone());
        if op == OpCode::Sync {
            learning.push_sync(session, request);
        } else {
            let asked =
                audited.then(|| Box::new(Asked { record: record.clone(), identities: identities.clone() }));
            let origin = Some(Origin { conn: request.conn, xid, op, asked, create2_parts });
            learning.push(session, Waiting::Write { op, xid, origin, received });
        }
        learning.send(Forwarded { session, cxid: xid, op: op.number(), record }, identities);
    }

    /// Asks the leader for a session; its transaction says that it stands. `origin` waits for it.
    pub(super) fn forward_open(&mut self, id: SessionId, timeout: i32, origin: Option<Origin>, now: Now) {
        let nobody = self.nobody.clone();
        let identities = origin.as_ref().map_or(nobody, |origin| origin.conn.identities());
        let RoleState::Learning(learning) = &mut self.role else { return };
        let (op, received) = (OpCode::CreateSession, now.mono);
        learning.push(id, Waiting::Write { op, xid: 0, origin, received });
        let mut record = Vec::with_capacity(4);
        Writer::new(&mut record).i32(timeout);
        let (cxid, record) = (0, Bytes::from(record));
        learning.send(Forwarded { session: id, cxid, op: op.number(), record }, identities);
    }

    /// An operator ends a session: nobody waits for it.
    pub(super) fn forward_close(&mut self, id: SessionId) {
        let nobody = self.nobody.clone();
        if let RoleState::Learning(learning) = &mut self.role {
            let (cxid, op) = (0, OpCode::CloseSession.number());
            learning.send(Forwarded { session: id, cxid, op, record: Bytes::new() }, nobody);
        }
    }

    /// What the leader is to be told since the last call, behind `into`, in the order of sending.
    pub fn take_to_leader(&mut self, into: &mut Vec<ToLeader>) {
        if let RoleState::Learning(learning) = &mut self.role {
            learning.take_out(into);
        }
    }

    /// A transaction on its way, in the order of zxids. An error means that the leader speaks
    /// another language or is out of order: the learner must leave it.
    pub fn proposed(&mut self, proposal: &Proposal, now: Now) -> Result<(), String> {
        let RoleState::Learning(learning) = &mut self.role else { return Ok(()) };
        let zxid = proposal.zxid;
        let (record, unread) =
            txn::decode_lazily(&proposal.bytes, self.shared.config.portion("multi-applied-at-once"))
                .map_err(|e| format!("peer: the leader's transaction {zxid} cannot be read: {e}"))?;
        if record.header.zxid != zxid || zxid <= self.proposer.last {
            let (says, last) = (record.header.zxid, self.proposer.last);
            return Err(format!(
                "peer: the leader proposes {zxid} (its transaction says {says}) behind {last}"
            ));
        }
        let source = if learning.find(&record.header) { Source::Queued } else { Source::Elsewhere };
        self.proposer.last = zxid;
        self.shared.note(&Event::Proposed { age_ms: now.wall_ms.saturating_sub(record.header.time) });
        let stages = StageTimes { received: now.mono, admitted: now.mono, ..Default::default() };
        self.pipeline.push(Entry::Txn(Pending { record, unread, source, stages }));
        Ok(())
    }

    /// A transaction of a client of this learner is about to be applied: whose is it? What stands
    /// before it in the queue of its session is answered first. If that takes more steps, its source stays
    /// [`Source::Queued`].
    pub(super) fn dequeue(
        &mut self,
        shared: &Shared,
        store: &Store,
        session: SessionId,
        pending: &mut Pending,
        now: Now,
    ) -> Option<SessionQueue> {
        pending.source = Source::Elsewhere;
        while let RoleState::Learning(learning) = &mut self.role {
            let (requests, sessions) = learning.queued(session);
            match learning.pop(session)? {
                Waiting::Write { origin, received, .. } => {
                    pending.stages.received = received;
                    if let Some(origin) = origin {
                        pending.source = Source::Client(origin);
                        pending.restore_create2_parts();
                    }
                    return Some(SessionQueue { requests, sessions, reads_after: 0 });
                }
                // The leader had this sync before the write: the commit is its answer, too.
                other => self.answer_waiting(shared, store, other, now),
            }
            if self.is_occupied() {
                pending.source = Source::Queued;
                break;
            }
        }
        None
    }

    /// Answers the session's requests that are ready. What does not fit the budget is left for [`Task::HeldReads`].
    pub(super) fn answer_ready(
        &mut self,
        shared: &Shared,
        store: &Store,
        session: SessionId,
        budget: Budget,
        now: Now,
    ) {
        let budget = if mutant::on("held-reads-at-once") { Budget::UNLIMITED } else { budget };
        while let is_over = self.is_step_over(budget)
            && let RoleState::Learning(learning) = &mut self.role
            && learning.is_ready(session)
        {
            if is_over {
                return learning.unfinished.push_back(session);
            }
            if let Some(work) = learning.first_read(session).and_then(|read| read.set_watches(shared, store))
            {
                self.meter.charge(work);
                continue;
            }
            let Some(entry) = learning.pop(session) else { return };
            self.answer_waiting(shared, store, entry, now);
        }
    }

    /// Whether [`Task::HeldReads`] has work.
    #[inline]
    pub(super) fn has_held_reads(&self) -> bool {
        matches!(&self.role, RoleState::Learning(learning) if !learning.unfinished.is_empty())
    }

    /// Answers the requests that earlier steps left.
    #[inline]
    pub(super) fn answer_held_reads(&mut self, budget: Budget, now: Now) {
        while !self.is_step_over(budget)
            && let RoleState::Learning(learning) = &mut self.role
            && let Some(session) = learning.unfinished.pop_front()
        {
            let shared = self.shared.clone();
            self.answer_ready(&shared, &shared.store(), session, budget, now);
        }
    }

    /// The session of the next transaction, if reads of it are left that must not see that transaction.
    pub(super) fn reads_before_next(&self) -> Option<SessionId> {
        let RoleState::Learning(learning) = &self.role else { return None };
        learning.unfinished.front()?;
        self.pipeline.next_queued().filter(|session| learning.is_ready(*session))
    }

    fn answer_waiting(&mut self, shared: &Shared, store: &Store, entry: Waiting, now: Now) {
        match entry {
            Waiting::Read(request) | Waiting::Sync { request, .. } => self.read(shared, store, request, now),
            Waiting::Refused(request, code) => self.refuse(store, &request, code, now),
            Waiting::Write { origin, .. } => {
                if let Some(origin) = origin {
                    self.finish_flight(&origin.conn);
                }
            }
        }
    }

    /// The leader answers the oldest sync. Its client hears that when everything that was committed
    /// before is applied here.
    pub fn synced(&mut self, now: Now) {
        if let RoleState::Learning(learning) = &mut self.role {
            learning.sync_waits(self.applied.committed());
            self.answer_syncs(self.budget_of(Task::HeldReads), now);
        }
    }

    /// Answers the syncs for which the tree has come far enough.
    pub(super) fn answer_syncs(&mut self, budget: Budget, now: Now) {
        while let RoleState::Learning(learning) = &mut self.role
            && let Some(zxid) = learning.next_sync()
        {
            let shared = self.shared.clone();
            let store = shared.store();
            if self.pipeline.is_ready(zxid) {
                return;
            }
            if let Some(session) = learning.sync_answered() {
                self.answer_ready(&shared, &store, session, budget, now);
            }
        }
    }

    /// The sessions that were heard since the last call: the answer to a ping of the leader.
    pub fn touches(&mut self, now: Now) -> Vec<Touch> {
        match &mut self.role {
            RoleState::Learning(learning) => learning.touches(self.sessions.conns.values(), now.mono),
            _ => Vec::new(),
        }
    }

    /// The leader's word on a session that a connection here wants.
    pub fn revalidated(&mut self, said: Revalidation, now: Now) {
        let RoleState::Learning(learning) = &mut self.role else { return };
        let Some((conn, timeout)) = learning.asked_about(said.session) else { return };
        if said.valid {
            let session = crate::session::Session::held(said.session, timeout, now.mono);
            self.take_over(conn, session);
        } else {
            self.refuse_session(&conn, said.session);
        }
    }

    /// Zxid up to which transactions are committed.
    pub fn committed(&self) -> Zxid {
        self.applied.committed()
    }
}

/// Is it decided by the leader, by its record?
fn forwards(op: OpCode) -> bool {
    op.is_ordered() && !matches!(op, OpCode::CloseSession | OpCode::Sync)
}

/// Whether the request is well formed. Also collects the positions of the `create2` parts of a multi.
fn decodes(op: OpCode, record: &[u8], create2_parts: &mut Vec<usize>) -> bool {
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

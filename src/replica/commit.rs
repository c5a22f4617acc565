//! Applies committed transactions to the tree, and sends the replies that depend on them.
//!
//! # Invariants
//!
//! * One hold of the store's write lock processes at most [`APPLY_BATCH`] entries, and one step stays within its
//!   [`Budget`]. While entries are left the node is behind ([`Node::is_behind`]). Anything that means "all that is
//!   committed" then has to wait for the tree: the answer to a sync ([`Node::synced`]), a snapshot for a learner
//!   ([`Node::stop_at`]) and the end of a hand-over ([`Node::finish`]).
//! * The notifications of a transaction are queued before its reply, and its reply before any answer that is computed
//!   later. If the notifications take several steps, the reply waits as [`InProgress::Notify`].
//! * If the tree differs from a transaction's digest, neither that transaction nor any later one is answered.

use super::applied_state::{InProgress, LongRead, LongTxn, Taken, Unanswered};
use super::audit;
use super::budget::Budget;
use super::conn::Phase;
use super::long_answer::{self, LongAnswer};
use super::node::Node;
use super::observe::{Applied, Event, Round, SessionEvent, Work};
use super::pipeline::{Entry, Pending, Request, Source};
use super::read::{self};
use super::reply;
use super::role_state::RoleState;
use super::shared::Shared;
use super::store::Store;
use super::tasks::Task;
use super::written::{units, written};
use crate::auth::AclChecks;
use crate::error::Code;
use crate::limits::{APPLY_BATCH, BYTES_A_UNIT};
use crate::proto::{MultiCursor, OpCode, error_reply};
use crate::session::EXPIRED;
use crate::tree::Changes;
use crate::txn::{Txn, kind};
use crate::types::stages::StageTimes;
use crate::types::{Now, ServerRole, SessionId, Zxid};
use std::sync::atomic::Ordering;

impl Node {
    /// Whether [`Task::Commits`] has work. Without a role the pipeline belongs to [`Node::fast_forward`].
    #[inline]
    pub(super) fn has_commits_to_apply(&self) -> bool {
        (self.is_occupied() || self.pipeline.is_ready(self.applied.committed()))
            && !matches!(self.role, RoleState::Looking)
            && !self.digest_state.is_lost()
    }

    /// Whether the tree shows this committed transaction.
    pub fn has_applied(&self, zxid: Zxid) -> bool {
        !self.is_behind() || self.shared.store().tree.last_zxid() >= zxid
    }

    /// Applies nothing after this committed transaction until the stop is lifted with `None`.
    pub fn stop_at(&mut self, zxid: Option<Zxid>) {
        self.applied.stop = zxid;
    }

    /// Whether nothing more may be applied or answered within `budget`.
    #[inline]
    pub(super) fn is_step_over(&self, budget: Budget) -> bool {
        self.meter.is_spent(budget) || self.is_occupied()
    }

    /// Whether an operation holds the tree and must finish before anything else is applied or answered.
    #[inline]
    pub(super) fn is_occupied(&self) -> bool {
        self.applied.has_in_progress()
    }

    /// One step of the work on the tree: first the operation that holds it, then the tasks that wait for it.
    pub(super) fn apply_step(&mut self, now: Now) {
        let commits = self.applied.committed() > self.applied.last();
        if commits {
            self.round_begins();
        }
        match self.applied.take_in_progress() {
            None => self.share_tree(now),
            // Nothing else runs after the last part either: the reply may be long, and the snapshot thread needs a
            // moment in which the tree is whole.
            Some(InProgress::Txn(txn)) => self.resume_txn(txn, now),
            Some(InProgress::Notify(unanswered)) => {
                self.resume_delivery(unanswered, now);
                self.share_tree(now);
            }
            Some(InProgress::Read(read)) => {
                self.resume_read(read, now);
                self.share_tree(now);
            }
        }
        self.answer_syncs(self.budget_of(Task::HeldReads), now);
        self.applied.tell(&self.shared, None);
        // Connection threads update this counter too, so it is changed once per step and not once per request.
        match std::mem::take(&mut self.applied.answered) {
            0 => {}
            answered => _ = self.shared.outstanding.fetch_sub(answered, Ordering::Relaxed),
        }
        if commits {
            // The first zxid of an epoch can be committed without being a transaction.
            if !self.has_commits_to_apply() {
                self.applied.advance_to(self.applied.committed());
            }
            self.applied.end_round(&self.shared);
        }
        if self.digest_state.is_lost() {
            self.stop_serving("this server's tree differs from the ensemble's");
        }
    }

    /// Processes the entries of the pipeline that are ready.
    pub(super) fn apply_commits(&mut self, budget: Budget, now: Now) {
        let shared = self.shared.clone();
        while self.apply_batch(&shared, budget, now) {}
    }

    /// Queues the next notifications of the last transaction, and its reply after the last of them.
    fn resume_delivery(&mut self, unanswered: Unanswered, now: Now) {
        let shared = self.shared.clone();
        let mut store = shared.store.write();
        self.meter.charge(self.delivery.resume(&shared, &mut self.dirty_conns));
        self.answer_after_events(&shared, &mut store, unanswered, Budget::NONE, now);
    }

    fn round_begins(&mut self) {
        let waiting_writes = self.pipeline.transactions();
        let held = if let RoleState::Learning(learning) = &self.role { learning.waiting() } else { 0 };
        let waiting_reads = held.max(self.pipeline.len() - waiting_writes);
        self.applied.round =
            Round { role: self.server_role(), waiting_writes, waiting_reads, ..Round::default() };
        self.note(&Event::Begins(Work::Round));
    }

    /// The role that metrics report for applied transactions. An observer counts as a follower.
    fn server_role(&self) -> ServerRole {
        match self.role {
            RoleState::Leading(_) => ServerRole::Leader,
            RoleState::Learning(_) => ServerRole::Follower,
            RoleState::Alone | RoleState::Looking | RoleState::ReadOnly => ServerRole::Standalone,
        }
    }

    /// Processes entries under one hold of the store. Returns false when none is ready or the step is over.
    fn apply_batch(&mut self, shared: &Shared, budget: Budget, now: Now) -> bool {
        let mut store = shared.store.write();
        self.applied.has_watchers = None;
        for _ in 0..APPLY_BATCH {
            if self.digest_state.is_lost() || self.is_step_over(budget) {
                return false;
            }
            if let Some(session) = self.reads_before_next() {
                self.answer_ready(shared, &store, session, budget, now);
                continue;
            }
            if let Some(work) = self.pipeline.first_read().and_then(|read| read.set_watches(shared, &store)) {
                self.meter.charge(work);
                continue;
            }
            match self.pipeline.pop_ready(self.applied.limit()) {
                None => return false,
                Some(Entry::Txn(pending)) => self.apply(shared, &mut store, pending, budget, now),
                Some(Entry::Read(request)) => self.read(shared, &store, request, now),
                Some(Entry::Refused(request, code)) => self.refuse(&store, &request, code, now),
            }
        }
        true
    }

    fn apply(&mut self, shared: &Shared, store: &mut Store, mut pending: Pending, budget: Budget, now: Now) {
        let header = pending.record.header;
        let queued = matches!(pending.source, Source::Queued).then_some(SessionId(header.client_id));
        let queue = queued.and_then(|session| self.dequeue(shared, store, session, &mut pending, now));
        if queued.is_some() && matches!(pending.source, Source::Queued) {
            return self.pipeline.put_back(pending);
        }
        let taken = Taken { pending, queued, queue };
        if self.is_long_txn(store, &taken.pending) {
            self.applied.keep(InProgress::Txn(LongTxn::new(taken)));
        } else {
            self.apply_whole(shared, store, taken, budget, now);
        }
    }

    /// A list for the changes of a transaction. It discards them unless watches or the audit need them.
    pub(super) fn changes<'t>(&mut self, shared: &Shared) -> Changes<'t> {
        // Adding a watch needs the store, so no other thread can add one while this thread holds it for writing.
        let has_watchers = *self
            .applied
            .has_watchers
            .get_or_insert_with(|| shared.audited() || !shared.watches.lock().is_empty());
        if has_watchers { Changes::default() } else { Changes::unheard() }
    }

    #[inline]
    fn apply_whole(&mut self, shared: &Shared, store: &mut Store, taken: Taken, budget: Budget, now: Now) {
        let (pending, record) = (&taken.pending, &taken.pending.record);
        let mut changes = self.changes(shared);
        let acl_before = if shared.audited() { audit::acl_of(&store.tree, &record.txn) } else { None };
        let before = store.tree.node_count();
        let applied = store.tree.apply(&record.header, &record.txn, &mut changes);
        self.meter.charge(units(&record.txn, before.saturating_sub(store.tree.node_count())));
        let remembered = self.proposer.outstanding.applied(record.header.zxid);
        if !self.verify_digest(store, record) {
            drop(changes);
            return self.forget_source(taken.pending.source);
        }
        self.meter.charge(self.delivery.begin(shared, &changes.all, &mut self.dirty_conns));
        if shared.audited() {
            if let Txn::Multi(parts) = &record.txn {
                audit::parts_applied(
                    shared,
                    pending,
                    &mut MultiCursor::default(),
                    parts,
                    &applied.parts,
                    &changes.all,
                );
            }
            audit::applied(shared, pending, &applied, &changes.all, acl_before.as_deref());
        }
        drop(changes);
        if applied.code == Code::Ok {
            written(shared, &record.txn);
        }
        self.answer_after_events(shared, store, Unanswered { taken, applied, remembered }, budget, now);
    }

    #[inline]
    pub(super) fn answer_after_events(
        &mut self,
        shared: &Shared,
        store: &mut Store,
        unanswered: Unanswered,
        budget: Budget,
        now: Now,
    ) {
        if self.delivery.is_unfinished() {
            // A snapshot may begin before the reply.
            store.note_session(&unanswered.taken.pending.record);
            self.applied.keep(InProgress::Notify(unanswered));
        } else {
            self.answer(shared, store, unanswered, budget, now);
        }
    }

    /// Completes a transaction after its notifications: its effects on sessions, its reply, and the reads that waited.
    #[inline]
    fn answer(
        &mut self,
        shared: &Shared,
        store: &mut Store,
        unanswered: Unanswered,
        budget: Budget,
        now: Now,
    ) {
        let Unanswered { taken: Taken { mut pending, queued, mut queue }, applied, remembered } = unanswered;
        let (header, role, own) = (pending.record.header, self.server_role(), pending.origin().is_some());
        if role == ServerRole::Standalone {
            pending.stages.logged = now.mono; // its durability is the commit
        }
        pending.stages.committed = now.mono;
        pending.stages.applied = now.mono;
        let stages = StageTimes { replied: now.mono, ..pending.stages };
        let is_long = pending.parts() > shared.config.parts_at_once;
        self.applied.advance_to(header.zxid);
        self.session_effects(store, &pending);
        reply::reply(shared, store, &pending, &applied, now);
        match pending.source {
            Source::Client(origin) => {
                shared.end_flight(&origin.conn);
                self.applied.answered += 1;
                self.touch(&origin.conn);
            }
            Source::Confirms(request) => self.read(shared, store, *request, now),
            Source::Own | Source::Elsewhere | Source::Queued => {}
        }
        let reads = self.applied.round.reads;
        if let Some(session) = queued {
            self.answer_ready(shared, store, session, budget, now);
        }
        if let Some(queue) = &mut queue {
            queue.reads_after = self.applied.round.reads - reads;
            self.applied.round.drained += 1;
        }
        self.applied.round.writes += 1;
        let (reconfigures, age_ms) = (header.kind == kind::RECONFIG, now.wall_ms.saturating_sub(header.time));
        if is_long {
            // Freeing is slow, because each part has several allocations.
            shared.discard(8 * applied.parts.len(), (applied, pending.record.txn));
        } else {
            store.tree.take_back(applied);
            self.proposer.txn_pool.take_back(pending.record.txn);
        }
        let changes = remembered;
        self.applied.tell(shared, Some(Applied { role, own, reconfigures, age_ms, stages, changes, queue }));
    }

    /// Gives up the request that waits for a transaction. Its client gets no reply.
    pub(super) fn forget_source(&mut self, source: Source) {
        match source {
            Source::Client(origin) => self.finish_flight(&origin.conn),
            Source::Confirms(request) => self.finish_flight(&request.conn),
            _ => {}
        }
    }

    fn session_effects(&mut self, store: &mut Store, pending: &Pending) {
        let id = pending.record.header.client_id;
        match pending.record.txn {
            // Leaders of earlier releases log this before they delete many ephemerals in several transactions.
            Txn::CreateSession { timeout: EXPIRED } if store.sessions.contains_key(&id) => {
                store.sessions.insert(id, EXPIRED);
                // Its client must not see its own ephemerals go.
                if let Some(conn) = self.sessions.conns.remove(&SessionId(id)) {
                    self.drop_conn(&conn, "its session ended");
                }
            }
            Txn::CreateSession { timeout } => {
                store.sessions.insert(id, timeout);
                self.note_global(SessionId(id));
                if let Some(origin) = pending.origin() {
                    let (id, what) = (SessionId(id), SessionEvent::Opened);
                    self.shared.note(&Event::Session { id, what, conn: Some(&*origin.conn) });
                }
            }
            Txn::CloseSession { .. } => {
                store.sessions.remove(&id);
                if matches!(pending.source, Source::Own) {
                    self.reaper.close_ends();
                }
                self.shared.sessions.lock().remove(SessionId(id));
                if let RoleState::Leading(leading) = &mut self.role {
                    leading.disown(SessionId(id));
                }
                let asker = pending.origin().map(|origin| origin.conn.id);
                let holder = self.sessions.conns.remove(&SessionId(id));
                if let Some(conn) = holder.filter(|conn| Some(conn.id) != asker) {
                    self.drop_conn(&conn, "its session ended");
                }
            }
            _ => {}
        }
    }

    /// Answers a request that needs no transaction. The store shows everything that was committed before it.
    pub(super) fn read(&mut self, shared: &Shared, store: &Store, mut request: Request, now: Now) {
        assert!(!self.is_occupied(), "a read would overtake an event, or see a part of a multi");
        self.applied.round.reads += 1;
        self.applied.has_watchers = None; // it may begin to watch
        while let Some(work) = request.set_watches(shared, store) {
            self.meter.charge(work);
        }
        let queued = request.conn.outgoing_len();
        if let Some(op) = request.op
            && request.conn.phase() == Phase::Established
        {
            if op == OpCode::CloseSession {
                self.close_local(store, &request, now);
            } else {
                let checks = AclChecks::default();
                let ask = request.ask(op, &checks);
                if long_answer::is_long(shared, store, &ask) {
                    let read = LongRead { request, op, answer: LongAnswer::default(), checks };
                    return self.applied.keep(InProgress::Read(read));
                }
                read::answer(shared, store, &ask, now.mono);
                self.meter.charge(checks.take_cost());
            }
        }
        self.meter.charge(1 + (request.conn.outgoing_len().saturating_sub(queued) / BYTES_A_UNIT) as u64);
        self.finish_flight(&request.conn);
    }

    pub(super) fn refuse(&mut self, store: &Store, request: &Request, code: Code, now: Now) {
        assert!(!self.is_occupied(), "a refusal's zxid would overtake an event");
        let conn = &request.conn;
        let op = request.op.unwrap_or(OpCode::Ping);
        let unknown = request.op.is_none();
        let zxid = if unknown { Zxid(-1) } else { store.tree.last_zxid() };
        if self.shared.audited() {
            audit::refused(&self.shared, request, code);
        }
        let bytes = conn.push(|out| {
            let before = out.len();
            error_reply(out, request.xid, zxid, self.shared.config.error_codes.translate(code));
            out.len() - before
        });
        if unknown {
            conn.close_after_flush();
        }
        if let Some(bytes) = bytes {
            conn.book_reply(op, request.xid, zxid, request.received, now.mono);
            let stages = StageTimes { received: request.received, replied: now.mono, ..Default::default() };
            self.shared.note(&Event::Answered { conn, op, path: "", code, stages, bytes });
        }
        self.finish_flight(&request.conn);
    }
}

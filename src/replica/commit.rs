//! Committed transactions to the tree, and everything that may leave after them.
//!
//! # Invariants
//!
//! * While the store is held for writing, at most [`APPLY_BATCH`] entries are worked off, and in one step no
//!   more than [`STEP_WORK`] units. While something is left over the node is behind: the tree shows a
//!   state that was committed, not the last one. Whatever means "everything that is committed" has to wait
//!   for the tree: answers to syncs of the leader ([`Node::synced`]), snapshots for learners
//!   ([`Node::stop_at`]), the end of a hand-over ([`Node::finish`]). Reads wait in the same queue.
//! * The events of a transaction are queued before its reply, and its reply before any answer that
//!   is computed after it. Where the events take several steps, the reply waits as [`Unanswered`].
//! * A transaction after which the tree differs from its digest is answered by nobody, nor is
//!   anything after it.

use super::applied_state::{LongMulti, LongWork, Taken, Unanswered};
use super::audit;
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
use super::written::{units, written};
use crate::error::Code;
use crate::limits::{APPLY_BATCH, BYTES_A_UNIT, STEP_WORK};
use crate::proto::{MultiCursor, OpCode, error_reply};
use crate::session::EXPIRED;
use crate::tree::Changes;
use crate::txn::{Txn, kind};
use crate::types::stages::StageTimes;
use crate::types::{Now, ServerRole, SessionId, Zxid};
use std::sync::atomic::Ordering;

impl Node {
    /// Works off what may leave, at most a step of it. Nothing while an earlier step has left something
    /// over: that takes its turns between other inputs, not one more with each of them.
    pub(super) fn advance(&mut self, now: Now) {
        if !self.applied.behind {
            self.step(now);
        }
    }

    /// Takes the next step if the last one has left something over.
    pub fn catch_up(&mut self, now: Now) {
        if self.applied.behind {
            self.step(now);
        }
    }

    /// Works off all that is left over: for the end of a role that shall leave nobody without an answer.
    /// Nothing is admitted then, and what was before is bounded by the server's limits of requests.
    pub fn finish(&mut self, now: Now) {
        self.applied.stop = None;
        while self.applied.behind {
            self.step(now);
        }
    }

    /// Is something committed, or answerable, that is not worked off?
    pub fn is_behind(&self) -> bool {
        self.applied.behind
    }

    /// Does the tree show this transaction?
    pub fn has_applied(&self, zxid: Zxid) -> bool {
        !self.applied.behind || self.shared.store().tree.last_zxid() >= zxid
    }

    /// Applies nothing behind this transaction, which is committed, until the stop is taken back.
    pub fn stop_at(&mut self, zxid: Option<Zxid>) {
        self.applied.stop = zxid;
    }

    /// Where a step that begins now ends.
    pub(super) fn step_end(&self) -> u64 {
        self.work + STEP_WORK
    }

    /// Has nothing more to be answered in the step that ends at `end`?
    #[inline]
    pub(super) fn is_step_over(&self, end: u64) -> bool {
        self.work >= end || self.is_occupied()
    }

    /// Is a request begun that must end before anything else is applied or answered here?
    #[inline]
    pub(super) fn is_occupied(&self) -> bool {
        self.delivery.is_unfinished() || self.applied.long.is_some()
    }

    fn step(&mut self, now: Now) {
        let shared = self.shared.clone();
        let commits = self.applied.committed() > self.applied.last();
        if commits {
            self.round_begins(&shared);
        }
        self.proposer.outstanding.remove_needless();
        let end = self.work_on(&shared, now);
        let unfinished = self.is_occupied()
            || self.proposer.outstanding.has_needless()
            || matches!(&self.role, RoleState::Learning(learning) if !learning.unfinished.is_empty());
        self.applied.behind =
            !self.digest_state.is_lost() && (unfinished || self.pipeline.is_ready(self.applied.committed()));
        self.answer_syncs(end, now);
        self.applied.tell(&shared, None);
        // Connections count there, too: once a round, not once a request.
        match std::mem::take(&mut self.applied.answered) {
            0 => {}
            answered => _ = shared.outstanding.fetch_sub(answered, Ordering::Relaxed),
        }
        if commits {
            self.applied.end_round(&shared);
        }
        if self.digest_state.is_lost() {
            self.stop_serving("this server's tree differs from the ensemble's");
        }
    }

    /// Goes on with what was begun, then with the pipeline. Returns where the step ends.
    fn work_on(&mut self, shared: &Shared, now: Now) -> u64 {
        match self.applied.take_long() {
            // The step ends here: the reply may be long, and a snapshot gets its chance to begin.
            Some(LongWork::Multi(multi)) => {
                self.apply_portion(shared, multi, now);
                return self.work;
            }
            Some(LongWork::Read { request, op, answer }) => {
                self.resume_read(shared, request, op, answer, now);
                // Commits and other reads go first by turns: either may begin the next long read.
                self.applied.reads_first ^= !self.is_occupied();
                if self.applied.reads_first {
                    self.answer_unfinished(shared, now);
                }
            }
            None => {
                self.resume_delivery(shared, now);
                self.answer_unfinished(shared, now);
            }
        }
        let end = self.step_end();
        while self.work_off(shared, end, now) {}
        end
    }

    /// Tells the next portion of the last transaction's watchers, and replies behind the last one.
    fn resume_delivery(&mut self, shared: &Shared, now: Now) {
        if !self.delivery.is_unfinished() {
            return;
        }
        let mut store = shared.store.write();
        self.work += self.delivery.resume(shared, &mut self.dirty_conns);
        if let Some(unanswered) = self.applied.unanswered.take_if(|_| !self.delivery.is_unfinished()) {
            self.answer(shared, &mut store, *unanswered, self.work, now);
        }
    }

    fn round_begins(&mut self, shared: &Shared) {
        let waiting_writes = self.pipeline.transactions();
        let held = if let RoleState::Learning(learning) = &self.role { learning.waiting() } else { 0 };
        let waiting_reads = held.max(self.pipeline.len() - waiting_writes);
        self.applied.round =
            Round { role: self.server_role(), waiting_writes, waiting_reads, ..Round::default() };
        shared.note(&Event::Begins(Work::Round));
    }

    /// As whom transactions are applied: an observer counts as a follower.
    fn server_role(&self) -> ServerRole {
        match self.role {
            RoleState::Leading(_) => ServerRole::Leader,
            RoleState::Learning(_) => ServerRole::Follower,
            RoleState::Alone | RoleState::Looking | RoleState::ReadOnly => ServerRole::Standalone,
        }
    }

    /// One hold of the store; false when nothing more may leave, or the step is over.
    fn work_off(&mut self, shared: &Shared, end: u64, now: Now) -> bool {
        let mut store = shared.store.write();
        self.applied.has_watchers = None;
        for _ in 0..APPLY_BATCH {
            if self.digest_state.is_lost() || self.is_step_over(end) {
                return false;
            }
            if let Some(session) = self.reads_before_next() {
                self.answer_ready(shared, &store, session, end, now);
                continue;
            }
            if let Some(work) = self.pipeline.first_read().and_then(|read| read.set_watches(shared, &store)) {
                self.work += work;
                continue;
            }
            match self.pipeline.pop_ready(self.applied.limit()) {
                None => return false,
                Some(Entry::Txn(pending)) => self.apply(shared, &mut store, pending, end, now),
                Some(Entry::Read(request)) => self.read(shared, &store, request, now),
                Some(Entry::Refused(request, code)) => self.refuse(&store, &request, code, now),
            }
        }
        true
    }

    fn apply(&mut self, shared: &Shared, store: &mut Store, mut pending: Pending, end: u64, now: Now) {
        let header = pending.record.header;
        let queued = matches!(pending.source, Source::Queued).then_some(SessionId(header.client_id));
        let queue = queued.and_then(|session| self.dequeue(shared, store, session, &mut pending, now));
        if queued.is_some() && matches!(pending.source, Source::Queued) {
            return self.pipeline.put_back(pending);
        }
        let taken = Taken { pending, queued, queue };
        if self.is_long_multi(&taken.pending) {
            self.applied.keep(LongWork::Multi(LongMulti::new(taken)));
        } else {
            self.apply_whole(shared, store, taken, end, now);
        }
    }

    /// Where changes are collected, if anybody wants to know of them.
    pub(super) fn changes<'t>(&mut self, shared: &Shared) -> Changes<'t> {
        // Whoever begins to watch holds the store for reading: nobody but this thread does meanwhile.
        let has_watchers = *self
            .applied
            .has_watchers
            .get_or_insert_with(|| shared.audited() || !shared.watches.lock().is_empty());
        if has_watchers { Changes::default() } else { Changes::unheard() }
    }

    #[inline]
    fn apply_whole(&mut self, shared: &Shared, store: &mut Store, taken: Taken, end: u64, now: Now) {
        let (pending, record) = (&taken.pending, &taken.pending.record);
        let mut changes = self.changes(shared);
        let acl_before = if shared.audited() { audit::acl_of(&store.tree, &record.txn) } else { None };
        let before = store.tree.node_count();
        let applied = store.tree.apply(&record.header, &record.txn, &mut changes);
        self.work += units(&record.txn, before.saturating_sub(store.tree.node_count()));
        let remembered = self.proposer.outstanding.applied(record.header.zxid);
        if !self.verify_digest(store, record) {
            drop(changes);
            return self.forget_source(taken.pending.source);
        }
        self.work += self.delivery.begin(shared, &changes.all, &mut self.dirty_conns);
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
        self.answer_behind_events(shared, store, Unanswered { taken, applied, remembered }, end, now);
    }

    #[inline]
    pub(super) fn answer_behind_events(
        &mut self,
        shared: &Shared,
        store: &mut Store,
        unanswered: Unanswered,
        end: u64,
        now: Now,
    ) {
        if self.delivery.is_unfinished() {
            // A snapshot may begin before the reply.
            store.note_session(&unanswered.taken.pending.record);
            self.applied.unanswered = Some(Box::new(unanswered));
        } else {
            self.answer(shared, store, unanswered, end, now);
        }
    }

    /// What follows the events of a transaction: its effects on sessions, its reply, and the reads that waited for it.
    #[inline]
    fn answer(&mut self, shared: &Shared, store: &mut Store, unanswered: Unanswered, end: u64, now: Now) {
        let Unanswered { taken: Taken { mut pending, queued, mut queue }, applied, remembered } = unanswered;
        let (header, role, own) = (pending.record.header, self.server_role(), pending.origin().is_some());
        if role == ServerRole::Standalone {
            pending.stages.logged = now.mono; // its durability is the commit
        }
        pending.stages.committed = now.mono;
        pending.stages.applied = now.mono;
        let stages = StageTimes { replied: now.mono, ..pending.stages };
        let is_long = self.is_long_multi(&pending);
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
            self.answer_ready(shared, store, session, end, now);
        }
        if let Some(queue) = &mut queue {
            queue.reads_after = self.applied.round.reads - reads;
            self.applied.round.drained += 1;
        }
        self.applied.round.writes += 1;
        let (reconfigures, age_ms) = (header.kind == kind::RECONFIG, now.wall_ms.saturating_sub(header.time));
        if is_long {
            // A part has several allocations.
            shared.discard(8 * applied.parts.len(), (applied, pending.record.txn));
        } else {
            store.tree.take_back(applied);
            self.proposer.txn_pool.take_back(pending.record.txn);
        }
        let changes = remembered;
        self.applied.tell(shared, Some(Applied { role, own, reconfigures, age_ms, stages, changes, queue }));
    }

    /// Whoever waits here for a transaction gets no reply.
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

    /// Answers what needs no transaction; the store shows what was committed before it.
    pub(super) fn read(&mut self, shared: &Shared, store: &Store, mut request: Request, now: Now) {
        assert!(!self.is_occupied(), "a read would overtake an event, or see a part of a multi");
        self.applied.round.reads += 1;
        self.applied.has_watchers = None; // it may begin to watch
        while let Some(work) = request.set_watches(shared, store) {
            self.work += work;
        }
        let queued = request.conn.outgoing_len();
        if let Some(op) = request.op
            && request.conn.phase() == Phase::Established
        {
            if op == OpCode::CloseSession {
                self.close_local(store, &request, now);
            } else if long_answer::is_long(shared, store, &request.ask(op)) {
                let answer = LongAnswer::default();
                self.applied.keep(LongWork::Read { request, op, answer });
                self.applied.behind = true;
                return;
            } else {
                read::answer(shared, store, &request.ask(op), now.mono);
            }
        }
        self.work += 1 + (request.conn.outgoing_len().saturating_sub(queued) / BYTES_A_UNIT) as u64;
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

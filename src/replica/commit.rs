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

use super::applied_state::Unanswered;
use super::ask::{Ask, Holder};
use super::audit;
use super::conn::Phase;
use super::node::Node;
use super::observe::{Applied, Event, Round, SessionEvent, Work};
use super::pipeline::{Confirmed, Entry, Pending, Request, Source};
use super::read::{self};
use super::reply;
use super::role_state::RoleState;
use super::shared::Shared;
use super::store::Store;
use crate::disk::Durable;
use crate::error::Code;
use crate::limits::{APPLY_BATCH, STEP_WORK};
use crate::proto::{OpCode, error_reply};
use crate::session::EXPIRED;
use crate::tree::Changes;
use crate::txn::{Record, Txn, kind};
use crate::types::stages::StageTimes;
use crate::types::{Now, ServerRole, SessionId, Zxid, mutant, path};
use crate::watch::Watches;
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
        self.work >= end || self.delivery.is_unfinished()
    }

    fn step(&mut self, now: Now) {
        let shared = self.shared.clone();
        let commits = self.applied.committed() > self.applied.last();
        if commits {
            self.round_begins(&shared);
        }
        self.resume_delivery(&shared, now);
        self.answer_unfinished(&shared, now);
        let end = self.step_end();
        while self.work_off(&shared, end, now) {}
        let unfinished = self.delivery.is_unfinished()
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
        // Whoever begins to watch holds the store for reading: nobody but this thread does meanwhile.
        let has_watchers = *self
            .applied
            .has_watchers
            .get_or_insert_with(|| shared.audited() || !shared.watches.lock().is_empty());
        let mut changes = if has_watchers { Changes::default() } else { Changes::unheard() };
        let acl_before =
            if shared.audited() { audit::acl_of(&store.tree, &pending.record.txn) } else { None };
        let before = store.tree.node_count();
        let applied = store.tree.apply(&header, &pending.record.txn, &mut changes);
        self.work += units(&pending.record.txn, before.saturating_sub(store.tree.node_count()));
        let remembered = self.proposer.outstanding.applied(header.zxid);
        if !self.verify_digest(store, &pending.record) {
            drop(changes);
            return self.forget_pending(pending);
        }
        self.work += self.delivery.begin(shared, &changes.all, &mut self.dirty_conns);
        if shared.audited() {
            audit::applied(shared, &pending, &applied, &changes.all, acl_before.as_deref());
        }
        drop(changes);
        let unanswered = Unanswered { pending, applied, remembered, queued, queue };
        if self.delivery.is_unfinished() {
            // A snapshot may begin before the reply.
            note_session(store, &unanswered.pending.record);
            self.applied.unanswered = Some(Box::new(unanswered));
        } else {
            self.answer(shared, store, unanswered, end, now);
        }
    }

    /// What follows the events of a transaction: its effects on sessions, its reply, and the reads that waited for it.
    #[inline]
    fn answer(&mut self, shared: &Shared, store: &mut Store, unanswered: Unanswered, end: u64, now: Now) {
        let Unanswered { mut pending, applied, remembered, queued, mut queue } = unanswered;
        let (header, role, own) = (pending.record.header, self.server_role(), pending.origin().is_some());
        if role == ServerRole::Standalone {
            pending.stages.logged = now.mono; // its durability is the commit
        }
        pending.stages.committed = now.mono;
        pending.stages.applied = now.mono;
        let stages = StageTimes { replied: now.mono, ..pending.stages };
        self.session_effects(store, &pending);
        reply::reply(shared, store, &pending, &applied, now);
        match pending.source {
            Source::Client(origin) => {
                shared.end_flight(&origin.conn);
                self.applied.answered += 1;
                self.touch(&origin.conn);
            }
            Source::Confirms(Confirmed::Here(request)) => self.read(shared, store, request, now),
            Source::Confirms(Confirmed::Link(link)) => {
                if let RoleState::Leading(leading) = &mut self.role {
                    leading.ask_sync(link);
                }
            }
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
        if applied.code == Code::Ok {
            written(shared, &pending.record.txn);
        }
        let (reconfigures, age_ms) = (header.kind == kind::RECONFIG, now.wall_ms.saturating_sub(header.time));
        store.tree.take_back(applied);
        self.proposer.txn_pool.take_back(pending.record.txn);
        let changes = remembered;
        self.applied.tell(shared, Some(Applied { role, own, reconfigures, age_ms, stages, changes, queue }));
    }

    fn forget_pending(&mut self, pending: Pending) {
        match pending.source {
            Source::Client(origin) => self.finish_flight(&origin.conn),
            Source::Confirms(Confirmed::Here(request)) => self.finish_flight(&request.conn),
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
        assert!(!self.delivery.is_unfinished(), "a read would overtake an event");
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
            } else {
                let holder = Holder::Held(&request.identities);
                let (xid, received) = (request.xid, request.received);
                let ask = Ask { conn: &request.conn, xid, op, record: &request.record, holder, received };
                read::answer(shared, store, &ask, now.mono);
            }
        }
        self.work += 1 + (request.conn.outgoing_len().saturating_sub(queued) / BYTES_A_UNIT) as u64;
        self.finish_flight(&request.conn);
    }

    pub(super) fn refuse(&mut self, store: &Store, request: &Request, code: Code, now: Now) {
        assert!(!self.delivery.is_unfinished(), "a refusal's zxid would overtake an event");
        let conn = &request.conn;
        let op = request.op.unwrap_or(OpCode::Ping);
        let unknown = request.op.is_none();
        let zxid = if unknown { Zxid(-1) } else { store.tree.last_zxid() };
        if self.shared.audited() {
            audit::refused(&self.shared, request, code);
        }
        let bytes = conn.push(|out| {
            let before = out.len();
            error_reply(out, request.xid, zxid, code);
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

    /// Between two roles, when everything that was handed to the log has completed: applies what is
    /// durable, without replies, and forgets the rest. The tree is then what a restart would find. False
    /// after a step that has left something over: to be called again with the same zxid.
    pub fn fast_forward(&mut self, last: &Durable<Zxid>) -> bool {
        debug_assert!(
            matches!(self.role, RoleState::Looking),
            "only who has no role is taken to its log's end"
        );
        let end = self.step_end();
        let shared = self.shared.clone();
        let mut store = shared.store.write();
        while self.work < end
            && let Some(Entry::Txn(pending)) = self.pipeline.pop_ready(*last.get())
        {
            let record = &pending.record;
            let before = store.tree.node_count();
            store.tree.apply(&record.header, &record.txn, &mut Changes::default());
            self.work += units(&record.txn, before.saturating_sub(store.tree.node_count()));
            note_session(&mut store, record);
            let _ = self.verify_digest(&store, record);
        }
        if self.pipeline.is_ready(*last.get()) {
            return false;
        }
        self.pipeline.clear();
        self.proposer.restart(&store.tree, store.tree.last_zxid());
        self.applied.restart(store.tree.last_zxid());
        true
    }

    /// Ends every connection, and with them everything that clients wait for. Transactions under
    /// way stay. In order of the connections, so that equal runs stay equal.
    pub(super) fn stop_serving(&mut self, why: &'static str) {
        let mut waiting = self.pipeline.disown();
        if let RoleState::Learning(learning) = &mut self.role {
            waiting.extend(learning.stop());
        }
        waiting.extend(self.sessions.ends.clear());
        for conn in &waiting {
            self.finish_flight(conn);
        }
        if let Some(unanswered) = self.applied.unanswered.take() {
            self.forget_pending(unanswered.pending);
        }
        let mut conns: Vec<_> = std::mem::take(&mut *self.shared.conns.lock()).into_iter().collect();
        conns.sort_unstable_by_key(|(id, _)| *id);
        for (_, conn) in conns {
            if conn.phase() != Phase::Closed {
                self.drop_conn(&conn, why);
            }
        }
        self.sessions.conns.clear();
        self.delivery.end(&self.shared, &mut self.dirty_conns);
        self.forget_all_watches();
    }

    /// An empty table goes in, and the old one is freed elsewhere.
    fn forget_all_watches(&mut self) {
        let empty = Watches::with_seed(self.shared.config.tree.hash_seed);
        let watches = std::mem::replace(&mut *self.shared.watches.lock(), empty);
        self.sweeps = false;
        if mutant::on("watches-go-before-election") {
            self.work += watches.count() as u64;
        }
        // What closed connections have left is in no count.
        let entries = if watches.is_unswept() { usize::MAX } else { watches.count() };
        self.shared.discard(entries, watches);
    }
}

/// Bytes of data, written or answered, that cost as much as a change of a znode.
const BYTES_A_UNIT: usize = 512;

/// What applying a transaction costs that took away `deleted` znodes.
fn units(txn: &Txn, deleted: usize) -> u64 {
    let data = |txn: &Txn| one_written(txn).map_or(0, |(_, bytes)| bytes / BYTES_A_UNIT);
    let (parts, data) = match txn {
        Txn::Multi(parts) => (parts.len(), parts.iter().map(|part| data(&part.txn)).sum()),
        one => (0, data(one)),
    };
    (1 + parts.max(deleted) + data) as u64
}

/// Tells which znodes a transaction has written.
fn written(shared: &Shared, txn: &Txn) {
    let tell = |path: &str, bytes: usize, times: usize| {
        shared.note(&Event::Written { path, bytes, times });
    };
    match txn {
        Txn::CloseSession { paths } => paths.iter().flatten().for_each(|path| tell(path, 0, 1)),
        Txn::Multi(parts) if !parts.iter().any(|part| matches!(part.txn, Txn::Error { .. })) => {
            let mut alike: Option<(&str, usize, usize)> = None;
            for (path, bytes) in parts.iter().filter_map(|part| one_written(&part.txn)) {
                match &mut alike {
                    Some((first, len, times))
                        if *len == bytes
                            && first.len() == path.len()
                            && path::top(first) == path::top(path) =>
                    {
                        *times += 1;
                    }
                    _ => {
                        if let Some((path, bytes, times)) = alike.replace((path, bytes, 1)) {
                            tell(path, bytes, times);
                        }
                    }
                }
            }
            if let Some((path, bytes, times)) = alike {
                tell(path, bytes, times);
            }
        }
        one => {
            if let Some((path, bytes)) = one_written(one) {
                tell(path, bytes, 1);
            }
        }
    }
}

/// Path and data length of the znode that a transaction, or a part of one, has written.
fn one_written(txn: &Txn) -> Option<(&str, usize)> {
    let (path, data) = match txn {
        Txn::Create(c) | Txn::CreateTtl(c, _) | Txn::CreateContainer(c) => (&c.path, c.data.as_ref()),
        Txn::SetData { path, data, .. } => (path, data.as_ref()),
        Txn::Delete { path } => (path, None),
        Txn::CloseSession { .. }
        | Txn::Multi(_)
        | Txn::CreateSession { .. }
        | Txn::SetAcl { .. }
        | Txn::Check { .. }
        | Txn::Error { .. } => return None,
    };
    Some((path.as_str(), data.map_or(0, |data| data.len())))
}

/// Enters a session's begin or end into the table of committed sessions.
fn note_session(store: &mut Store, record: &Record) {
    let id = record.header.client_id;
    match record.txn {
        Txn::CreateSession { timeout } => {
            store.sessions.insert(id, timeout);
        }
        Txn::CloseSession { .. } => {
            store.sessions.remove(&id);
        }
        _ => {}
    }
}

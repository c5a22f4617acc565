//! The node: inputs in, transactions to the log, committed transactions to the tree, replies out.
//!
//! # Invariants
//!
//! * Zxids are handed out in the order of admission and appended in that order.
//! * `committed` only grows within a role: on a standalone server by a [`Durable`] of its own, in
//!   an ensemble by the word of whoever counts the proofs of a quorum.
//! * What a request may do depends on the node's [`RoleState`] alone, never on what it was before.
//! * No input causes more than a bounded step of work. What is left over makes [`Node::poll_timeout`] due at once, and
//!   [`Node::handle_timeout`] continues it: see [`super::scheduler`].

use super::admission_queue::{AdmissionQueue, Deferred};
use super::applied_state::AppliedState;
use super::budget::WorkMeter;
use super::config::ReplicaConfig;
use super::conn::{Conn, Phase};
use super::digest_state::DigestState;
use super::input::{Input, Recovered, StorageState};
use super::observe::{Event, Observe};
use super::pipeline::{Pipeline, Request, Source};
use super::proposer::Proposer;
use super::reaper::Reaper;
use super::role_state::RoleState;
use super::sessions::Sessions;
use super::shared::Shared;
use super::store::Store;
use super::tasks::Rotation;
use super::watches::Delivery;
use crate::auth::Identities;
use crate::disk::Durable;
use crate::session::{IdSource, Tracker};
use crate::tree::Tree;
use crate::types::{Now, ServerId, SessionId, Zxid, mutant};
use crate::zab::Proposal;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// One member of the ensemble, as a pure state machine.
pub struct Node {
    pub(super) shared: Arc<Shared>,
    pub(super) role: RoleState,
    pub(super) proposer: Proposer,
    pub(super) admission: AdmissionQueue,
    pub(super) applied: AppliedState,
    pub(super) sessions: Sessions,
    pub(super) reaper: Reaper,
    pub(super) pipeline: Pipeline,
    pub(super) storage: StorageState,
    pub(super) dirty_conns: Vec<Arc<Conn>>,
    pub(super) delivery: Delivery,
    pub(super) digest_state: DigestState,
    pub(super) nobody: Identities,
    /// Closed connections may have left watches in the table.
    pub(super) has_unswept_watches: bool,
    pub(super) rotation: Rotation,
    pub(super) meter: WorkMeter,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("role", &self.role.name())
            .field("last_proposed", &self.proposer.last)
            .field("committed", &self.applied.committed())
            .field("storage", &self.storage)
            .finish_non_exhaustive()
    }
}

impl Node {
    /// A standalone node that continues from what recovery found. Every recovered session gets a
    /// full time-out; ephemerals without a session go, as ZooKeeper does at start.
    pub fn new(config: ReplicaConfig, recovered: Recovered, now: Now, observer: Arc<dyn Observe>) -> Node {
        let Recovered { mut tree, sessions } = recovered;
        for orphan in orphans(&tree, &sessions) {
            tree.kill_session_directly(orphan);
        }
        let mut tracker = Tracker::new(config.tick, now.mono);
        for (id, timeout) in &sessions {
            tracker.track(SessionId(*id), (*timeout).max(0) as u32, now.mono);
        }
        Node::with(config, Recovered { tree, sessions }, tracker, RoleState::Alone, now, observer)
    }

    /// A member of an ensemble, which looks for a leader and serves nobody yet. Its state is what
    /// recovery found, unchanged: only transactions change it.
    pub fn member(config: ReplicaConfig, recovered: Recovered, now: Now, observer: Arc<dyn Observe>) -> Node {
        let tracker = Tracker::new(config.tick, now.mono);
        Node::with(config, recovered, tracker, RoleState::Looking, now, observer)
    }

    fn with(
        config: ReplicaConfig,
        recovered: Recovered,
        tracker: Tracker,
        role: RoleState,
        now: Now,
        observer: Arc<dyn Observe>,
    ) -> Node {
        let Recovered { tree, sessions } = recovered;
        let last = tree.last_zxid();
        let proposer = Proposer::new(&tree, config.tree.digest);
        let ids = IdSource::new(config.server_id, now.wall_ms);
        let reaper = Reaper::new(now.mono, config.container_interval);
        Node {
            shared: Arc::new(Shared::new(config, Store { tree, sessions }, tracker, observer)),
            role,
            proposer,
            admission: AdmissionQueue::default(),
            applied: AppliedState::new(last),
            sessions: Sessions::new(ids),
            reaper,
            pipeline: Pipeline::default(),
            storage: StorageState::Good,
            dirty_conns: Vec::new(),
            delivery: Delivery::default(),
            digest_state: DigestState::default(),
            nobody: Arc::from([]),
            has_unswept_watches: false,
            rotation: Rotation::default(),
            meter: WorkMeter::default(),
        }
    }

    /// What connection tasks share with the node.
    pub fn shared(&self) -> Arc<Shared> {
        self.shared.clone()
    }

    /// Tells the observer.
    pub(super) fn note(&self, event: &Event<'_>) {
        self.shared.note(event);
    }

    /// Takes one input. Afterwards the I/O layer drains [`Node::take_appends`] and [`Node::take_dirty_conns`],
    /// and on a learner [`Node::take_to_leader`].
    pub fn handle(&mut self, input: Input, now: Now) {
        if self.may_admit_at_once() {
            self.handle_in_turn(input, now);
        } else {
            self.defer(Deferred::Client(input), now);
        }
    }

    pub(super) fn handle_in_turn(&mut self, input: Input, now: Now) {
        match input {
            Input::Connect { conn, request } => self.connect(conn, &request, now),
            Input::Request(request) => match &self.role {
                RoleState::Alone => self.request(request, now),
                // Let go with an earlier role, or since its session moved: its client asks again
                // where it is now, and what it asked here must not come behind that.
                _ if request.conn.phase() == Phase::Closed => self.finish_flight(&request.conn),
                RoleState::Leading(_) => self.request(request, now),
                RoleState::Learning(_) => self.learner_request(request, now),
                RoleState::ReadOnly => self.read_only_request(request, now),
                RoleState::Looking => self.finish_flight(&request.conn),
            },
            Input::Gone { conn } => self.gone(&conn, now),
            Input::CloseSession(id) => self.end_session(id, now),
        }
    }

    /// Ends a session that its client does not end itself.
    fn end_session(&mut self, id: SessionId, now: Now) {
        if self.end_local(id) {
            return;
        }
        match &self.role {
            RoleState::Alone | RoleState::Leading(_) => self.close_session(id, 0, Source::Own, None, now),
            RoleState::Learning(_) => self.forward_close(id),
            RoleState::Looking | RoleState::ReadOnly => {}
        }
    }

    /// Moves the log entries made since the last call behind `into`.
    pub fn take_appends(&mut self, into: &mut Vec<Proposal>) {
        self.proposer.take_appends(into);
    }

    /// Everything up to here is durable on this server. A standalone one commits by it; a member
    /// commits by [`Node::handle_committed`] alone.
    pub fn handle_durable(&mut self, upto: &Durable<Zxid>, now: Now) {
        if matches!(self.role, RoleState::Alone) {
            self.change_and_apply(now, |node| node.applied.commit(*upto.get()));
        }
    }

    /// Everything up to here is durable on this member, and can be acknowledged. What that is worth the
    /// protocol decides; here it is measured.
    pub fn handle_logged(&mut self, upto: &Durable<Zxid>, now: Now) {
        let shared = &self.shared;
        self.pipeline.logged(*upto.get(), now.mono, |header| {
            shared.note(&Event::Logged { age_ms: now.wall_ms.saturating_sub(header.time) });
        });
    }

    /// A member holds everything up to `upto` durably, and held everything up to `before`. One proposal
    /// of many is measured (`leader.ackLoggingFrequency`), if it is not committed.
    pub fn handle_acknowledged(&self, server: ServerId, before: Zxid, upto: Zxid, now: Now) {
        let Some(every) = self.shared.config.ack_every.map(i64::from).filter(|n| *n > 0) else { return };
        let sample = Zxid(upto.0.saturating_sub(upto.0.rem_euclid(every)));
        if sample > before
            && let Some(header) = self.pipeline.header(sample)
        {
            self.shared
                .note(&Event::Acknowledged { server, age_ms: now.wall_ms.saturating_sub(header.time) });
        }
    }

    /// Everything up to here is committed by a quorum: it is applied, and whoever waits is answered.
    /// Ignored outside of a role that commits.
    pub fn handle_committed(&mut self, upto: Zxid, now: Now) {
        if matches!(self.role, RoleState::Leading(_) | RoleState::Learning(_)) {
            self.change_and_apply(now, |node| node.applied.commit(upto));
        }
    }

    /// The storage's state changed.
    pub fn handle_storage(&mut self, state: StorageState) {
        self.storage = state;
    }

    pub(super) fn finish_flight(&mut self, conn: &Arc<Conn>) {
        self.shared.end_flight(conn);
        self.shared.outstanding.fetch_sub(1, Ordering::Relaxed);
        self.touch(conn);
    }

    fn gone(&mut self, conn: &Arc<Conn>, now: Now) {
        conn.set_phase(Phase::Closed);
        self.shared.conns.lock().remove(&conn.id);
        self.forget_watches(conn);
        if mutant::on("watches-go-at-once") {
            self.shared.watches.lock().sweep(usize::MAX);
        }
        let id = conn.session_id();
        if self.sessions.conns.get(&id).is_some_and(|c| c.id == conn.id) {
            self.sessions.conns.remove(&id);
            if let RoleState::Learning(learning) = &mut self.role {
                learning.parts(conn);
            }
            if conn.is_turned_away() {
                self.end_session(id, now);
            }
        }
    }

    pub(super) fn forget_watches(&mut self, conn: &Conn) {
        let mut watches = self.shared.watches.lock();
        watches.remove_connection(conn.id);
        self.has_unswept_watches = watches.is_unswept();
    }

    pub(super) fn drop_conn(&mut self, conn: &Arc<Conn>, why: &'static str) {
        self.shared.note(&Event::Dropped { conn, why });
        conn.close_after_flush();
        self.touch(conn);
    }

    /// Remembers to wake the connection's task once, at the end of the batch.
    pub(super) fn touch(&mut self, conn: &Arc<Conn>) {
        if conn.mark_touched() {
            self.dirty_conns.push(conn.clone());
        }
    }

    /// The connections to wake since the last call, each once.
    pub fn take_dirty_conns(&mut self, into: &mut Vec<Arc<Conn>>) {
        into.append(&mut self.dirty_conns);
    }

    /// Whether this node turns requests into transactions: it is standalone or leads.
    pub(super) fn decides(&self) -> bool {
        matches!(self.role, RoleState::Alone | RoleState::Leading(_))
    }

    /// The number of change records that admission holds in memory.
    pub fn outstanding_changes(&self) -> usize {
        self.proposer.outstanding.records()
    }

    /// Units of work done since its start: znodes changed, connections told, parts of long answers.
    /// Equal inputs, equal numbers.
    pub fn work_done(&self) -> u64 {
        self.meter.done()
    }

    /// Transactions that are admitted and not yet applied.
    pub fn under_way(&self) -> usize {
        self.pipeline.transactions()
    }

    /// Requests and transactions of its own that it has and has not worked off.
    pub fn in_process(&self) -> usize {
        let waiting = if let RoleState::Learning(learning) = &self.role { learning.waiting() } else { 0 };
        self.admission.len() + self.pipeline.len() + waiting + usize::from(self.is_occupied())
    }

    /// A request is dropped in front of the node, and with it its connection: whoever
    /// pipelines must not see later replies without this one's.
    pub fn abandon(&mut self, request: Request) {
        self.drop_conn(&request.conn, "its request waited too long and was dropped");
        self.finish_flight(&request.conn);
    }

    /// Zxid of the last admitted transaction.
    pub fn last_proposed(&self) -> Zxid {
        self.proposer.last
    }
}

/// Owners of ephemerals that no session table knows, in order.
pub(super) fn orphans(tree: &Tree, sessions: &HashMap<i64, i32>) -> Vec<i64> {
    let mut orphans: Vec<i64> = tree.ephemeral_sessions().filter(|id| !sessions.contains_key(id)).collect();
    orphans.sort_unstable();
    orphans
}

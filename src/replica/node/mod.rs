//! The node owns the parts of the state machine, routes each input to one of them, and schedules their unfinished work.
//!
//! # Invariants
//!
//! * Within a role the committed zxid only grows. On a standalone server it needs a [`Durable`] from the local disk. In
//!   an ensemble it comes from the leader, which has counted the acknowledgements of a quorum.
//! * No input causes more than a bounded step of work. What is left over makes [`Node::poll_timeout`] due at once, and
//!   [`Node::handle_timeout`] continues it.

mod ensemble;
mod hold;
mod hold_state;
mod roles;
mod scheduler;

pub use ensemble::BadProposal;
pub use roles::CannotPropose;

use super::apply::{Applier, Entry};
use super::config::ReplicaConfig;
use super::conn::{Conn, Phase};
use super::context::{Context, Wakeups};
use super::digest_state::Divergence;
use super::input::{Input, Recovered, StorageState};
use super::observe::{Event, Observe};
use super::propose::proposer::Proposer;
use super::propose::{Admitter, Deferred};
use super::request::{Request, Source};
use super::role::RoleState;
use super::session::table::Sessions;
use super::session::{self, Expiry, connect, local};
use super::shared::Shared;
use super::store::Store;
use super::work::{Rotation, Task, WorkMeter};
use crate::disk::Durable;
use crate::error::Code;
use crate::proto::OpCode;
use crate::session::{IdSource, Silence, Tracker};
use crate::types::{Now, SessionEnd, SessionId, Zxid};
use crate::zab::Proposal;
use hold_state::Hold;
use std::sync::Arc;

/// A standalone server or a member of an ensemble, as a state machine without I/O.
pub struct Node {
    shared: Arc<Shared>,
    role: RoleState,
    admitter: Admitter,
    applier: Applier,
    expiry: Expiry,
    sessions: Sessions,
    proposer: Proposer,
    meter: WorkMeter,
    wakeups: Wakeups,
    storage: StorageState,
    /// The order in which the tasks that propose get the next zxid.
    proposers: Rotation<3>,
    /// How long each session had been silent when this node last stopped leading.
    silence: Option<Silence>,
    /// Set between two roles while clients stay connected.
    hold: Option<Hold>,
}

/// A node taken apart for one input, so that its parts can call each other.
struct Parts<'a> {
    cx: Context<'a>,
    admitter: &'a mut Admitter,
    applier: &'a mut Applier,
    expiry: &'a mut Expiry,
    hold: Option<&'a mut Hold>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("role", &self.role.name())
            .field("last_proposed", &self.proposer.last())
            .field("committed", &self.applier.committed())
            .field("storage", &self.storage)
            .finish_non_exhaustive()
    }
}

impl Node {
    /// A standalone node that continues from the recovered state. Every session gets a full timeout, and ephemerals
    /// without a session are deleted, as ZooKeeper does at its start.
    pub fn new(config: ReplicaConfig, recovered: Recovered, now: Now, observer: Arc<dyn Observe>) -> Node {
        let (store, tracker) = prepare_standalone(&config, recovered, now);
        Node::with_role(Shared::new(config, store, tracker, observer, false), RoleState::Standalone, now)
    }

    /// A member of an ensemble, which serves no client until it has a role. The recovered state is left unchanged,
    /// because only transactions may change what all members share.
    pub fn member(config: ReplicaConfig, recovered: Recovered, now: Now, observer: Arc<dyn Observe>) -> Node {
        let store = Store { tree: recovered.tree, sessions: recovered.sessions };
        let tracker = Tracker::new(config.tick, now.mono);
        Node::with_role(Shared::new(config, store, tracker, observer, true), RoleState::Looking, now)
    }

    fn with_role(shared: Shared, role: RoleState, now: Now) -> Node {
        let proposer = Proposer::new(&shared.store().tree, shared.config.tree.digest);
        Node {
            role,
            admitter: Admitter::default(),
            applier: Applier::new(proposer.last()),
            expiry: Expiry::new(&shared, now.mono),
            sessions: Sessions::new(IdSource::new(shared.config.server_id, now.wall_ms)),
            proposer,
            meter: WorkMeter::default(),
            wakeups: Wakeups::default(),
            storage: StorageState::Good,
            proposers: Rotation::new([Task::SessionExpiry, Task::NodeExpiry, Task::Admission]),
            silence: None,
            hold: None,
            shared: Arc::new(shared),
        }
    }

    #[inline]
    fn parts(&mut self, now: Now) -> Parts<'_> {
        let cx = Context {
            shared: &self.shared,
            role: &mut self.role,
            sessions: &mut self.sessions,
            proposer: &mut self.proposer,
            meter: &mut self.meter,
            wakeups: &mut self.wakeups,
            storage: self.storage,
            now,
        };
        Parts {
            cx,
            admitter: &mut self.admitter,
            applier: &mut self.applier,
            expiry: &mut self.expiry,
            hold: self.hold.as_mut(),
        }
    }

    /// The state that the connection threads share with the node.
    pub fn shared(&self) -> Arc<Shared> {
        self.shared.clone()
    }

    /// Reports an event to the observer.
    pub(super) fn note(&self, event: &Event<'_>) {
        self.shared.note(event);
    }

    /// Takes one input. Afterwards the I/O layer drains [`Node::take_appends`] and [`Node::take_dirty_conns`],
    /// and on a learner [`Node::take_to_leader`].
    pub fn handle(&mut self, input: Input, now: Now) {
        self.parts(now).submit(Deferred::Client(input));
    }

    /// Everything up to here is durable on this server. That commits it on a standalone server; a member commits only
    /// through [`Node::handle_committed`].
    pub fn handle_durable(&mut self, upto: &Durable<Zxid>, now: Now) {
        if self.role.is_standalone() {
            self.commit(*upto.get(), now);
        }
    }

    fn commit(&mut self, upto: Zxid, now: Now) {
        let Parts { mut cx, applier, .. } = self.parts(now);
        applier.commit(&mut cx, upto);
    }

    pub fn handle_storage(&mut self, state: StorageState) {
        self.storage = state;
    }

    /// Drops a request that has waited too long for the node. Its connection is closed, because a client that pipelines
    /// requests must not get later replies without this one.
    pub fn abandon(&mut self, request: Request) {
        self.wakeups.drop_conn(&self.shared, &request.conn, "its request waited too long and was dropped");
        self.wakeups.finish_flight(&self.shared, &request.conn);
    }

    /// Appends the log entries that were made since the last call to `into`.
    pub fn take_appends(&mut self, into: &mut Vec<Proposal>) {
        self.proposer.take_appends(into);
    }

    /// Appends the connections that have to be woken to `into`, each once.
    pub fn take_dirty_conns(&mut self, into: &mut Vec<Arc<Conn>>) {
        self.wakeups.take(into);
    }

    /// The last transaction that this node or its leader has proposed.
    pub fn last_proposed(&self) -> Zxid {
        self.proposer.last()
    }

    pub fn committed(&self) -> Zxid {
        self.applier.committed()
    }

    /// Whether the tree shows this committed transaction.
    pub fn has_applied(&self, zxid: Zxid) -> bool {
        (!self.is_behind() && !self.is_holding()) || self.shared.store().tree.last_zxid() >= zxid
    }

    /// The evidence, if the tree differs from the ensemble's. The node then serves no client. Its owner saves the
    /// evidence and fetches a snapshot from the leader; [`Node::replace`] ends this state.
    pub fn divergence(&self) -> Option<&Divergence> {
        self.applier.divergence()
    }

    /// The number of change records that admission holds in memory.
    pub fn outstanding_changes(&self) -> usize {
        self.proposer.outstanding().records()
    }

    /// The units of work done since the start. Equal inputs give equal numbers.
    pub fn work_done(&self) -> u64 {
        self.meter.done()
    }

    /// The number of transactions that are proposed and not yet applied.
    pub fn under_way(&self) -> usize {
        self.applier.pipeline().transactions()
    }

    /// The number of requests and transactions that the node has taken and not finished.
    pub fn in_process(&self) -> usize {
        self.admitter.inputs()
            + self.applier.pipeline().len()
            + self.role.waiting_requests()
            + self.hold.as_ref().map_or(0, Hold::requests)
            + usize::from(self.applier.is_occupied())
    }
}

impl Parts<'_> {
    /// Handles an input now if it is its turn, and otherwise queues it.
    #[inline]
    fn submit(&mut self, input: Deferred) {
        if self.admitter.may_admit_at_once(&self.cx) {
            self.route(input);
        } else {
            self.admitter.defer(&self.cx, input);
        }
    }

    #[inline]
    fn route(&mut self, input: Deferred) {
        let Parts { cx, admitter, applier, .. } = self;
        match input {
            Deferred::Client(Input::Request(request)) => self.route_request(request),
            Deferred::Client(Input::Connect { conn, request }) => {
                connect::connect(cx, admitter, applier, conn, &request);
            }
            Deferred::Client(Input::Gone { conn }) => {
                if let Some(id) = session::connection_closed(cx, &conn) {
                    self.end_session(id, SessionEnd::Unauthenticated);
                }
            }
            Deferred::Client(Input::CloseSession(id)) => self.end_session(id, SessionEnd::ByOperator),
            Deferred::Forwarded { from, request, auth } => {
                admitter.forwarded(cx, applier, from, request, auth)
            }
            Deferred::Revalidation { from, touch } => {
                connect::revalidate(cx, admitter, applier, from, &touch)
            }
        }
    }

    #[inline]
    fn route_request(&mut self, request: Request) {
        let Parts { cx, admitter, applier, hold, .. } = self;
        if let Some(hold) = hold
            && request.conn.phase() != Phase::Closed
        {
            return hold.keep(request);
        }
        match cx.role {
            RoleState::Standalone => admitter.request(cx, applier, request),
            // The connection was closed with an earlier role, or because its session moved. The client may have sent newer
            // requests to another server since, and this one must not be applied after them.
            _ if request.conn.phase() == Phase::Closed => cx.finish_flight(&request.conn),
            RoleState::Leading(_) => admitter.request(cx, applier, request),
            RoleState::Learning(learner) => {
                let session = request.conn.session_id();
                if let Some(entry) = learner.route(cx.shared, cx.storage, request, cx.now.mono) {
                    applier.answer_in_session(cx, session, entry);
                }
            }
            RoleState::ReadOnly => applier.answer_in_order(cx, read_only_entry(request)),
            RoleState::Looking => cx.finish_flight(&request.conn),
        }
    }

    /// Ends a session without a request of its client.
    fn end_session(&mut self, id: SessionId, cause: SessionEnd) {
        self.cx.shared.note(&Event::Ending { id, cause, silent_since: None });
        if local::end(&mut self.cx, id) {
            return;
        }
        if self.cx.role.proposes() {
            self.admitter.close_session(&mut self.cx, self.applier, id, 0, Source::Own, None);
        } else if let Some(learner) = self.cx.role.learner_mut() {
            learner.forward_close(id);
        }
    }
}

/// Deletes the ephemerals without a session, and gives every session a full timeout.
fn prepare_standalone(config: &ReplicaConfig, recovered: Recovered, now: Now) -> (Store, Tracker) {
    let mut store = Store { tree: recovered.tree, sessions: recovered.sessions };
    for orphan in store.orphans() {
        store.tree.kill_session_directly(orphan);
    }
    let mut tracker = Tracker::new(config.tick, now.mono);
    for (id, timeout) in &store.sessions {
        tracker.track(SessionId(*id), (*timeout).max(0).unsigned_abs(), now.mono);
    }
    (store, tracker)
}

/// Refuses whatever would need the ensemble (`ReadOnlyRequestProcessor`).
fn read_only_entry(request: Request) -> Entry {
    match (request.op, request.refusal) {
        (None, _) => Entry::Refused(request, Code::Unimplemented),
        (Some(_), Some(code)) => Entry::Refused(request, code),
        (Some(OpCode::CloseSession), None) if request.has_local_session() => Entry::Read(request),
        (Some(op), None) if op.is_ordered() => Entry::Refused(request, Code::NotReadOnly),
        (Some(_), None) => Entry::Read(request),
    }
}

#[cfg(test)]
impl Node {
    pub(super) fn role(&self) -> &RoleState {
        &self.role
    }

    pub(super) fn skip_to(&mut self, zxid: Zxid) {
        self.proposer.follow(zxid);
    }
}

//! The *crowd*: a large group of additional sessions on one member, which create ephemerals and watches and
//! then all disappear at the same time.
//!
//! The crowd passes its frames directly to the member, without the simulated network, and never reads the
//! replies. Options in the plan's shape make it create larger amounts of data. All its sessions must have
//! ended by the end of the run.

use super::World;
use crate::heap::{SECOND, Time};
use crate::world::Event;
use oxkeeper_core::jute::Writer;
use oxkeeper_core::member::MemberInput;
use oxkeeper_core::proto::{
    AddWatchMode, ConnectRequest, ConnectResponse, CreateKind, MultiOp, OpCode, Request,
};
use oxkeeper_core::replica::{Accepted, Conn, Input, Wake, accept, prepare};
use oxkeeper_core::types::{Acl, ConnId, Id};
use std::sync::Arc;

/// The time at which the crowd connects.
pub const BEGINS: Time = 20 * SECOND;

/// The number of ephemerals that each session creates.
const EPHEMERALS: usize = 5;

/// The number of additional multis that the first session sends with `Shape::large_session`.
const REQUESTS_OF_FIRST: usize = 9;
/// The number of ephemerals that each of those multis creates.
const EPHEMERALS_OF_FIRST: usize = 500;

/// The number of watches and of containers that are created with `Shape::large_tables`. This is also the
/// length of the multi of `Shape::long_multi`.
const TABLE: usize = 10_000;
/// The number of containers that one request creates.
const TABLE_AT_ONCE: usize = 200;
/// The `CreateMode` flag for a container.
const CONTAINER: i32 = 4;

/// The connections of the crowd, and its current stage.
#[derive(Default)]
pub struct Crowd {
    who: usize,
    /// The incarnation of the process to which the crowd is connected.
    life: u32,
    conns: Vec<Arc<Conn>>,
    step: u32,
}

struct NoWake;
impl Wake for NoWake {
    fn wake(&self) {}
}

impl World {
    /// Runs the next of the crowd's three stages, which are one second apart: it connects, creates its
    /// znodes, and then disconnects without closing its sessions.
    pub(super) fn run_crowd(&mut self) {
        let who = if self.crowd.step == 0 { self.member_of_crowd() } else { Some(self.crowd.who) };
        if let Some(until) =
            who.map(|who| self.machines[who].paused_until).filter(|until| *until > self.heap.now())
        {
            return self.heap.at(until, Event::Crowd);
        }
        if !self.alive(self.crowd.who, self.crowd.life) {
            self.crowd.conns.clear();
        }
        self.crowd.step += 1;
        match self.crowd.step {
            1 => self.crowd_connects(),
            2 => self.crowd_creates(),
            _ => return self.crowd_leaves(),
        }
        self.heap.after(SECOND, Event::Crowd);
    }

    /// Returns the member to which the crowd connects. This is the leader, or the member with the next index
    /// if the scenario needs a learner.
    fn member_of_crowd(&self) -> Option<usize> {
        let behind_leader = usize::from(self.plan.shape.large_tables || self.closes_at_a_learner());
        self.book.leader().map(|leader| (leader + behind_leader) % self.machines.len())
    }

    /// Returns whether the large session is closed through a learner, which then forwards another session's
    /// write on the same link.
    fn closes_at_a_learner(&self) -> bool {
        self.plan.shape.large_session && self.plan.seed % 4 == 2
    }

    fn crowd_connects(&mut self) {
        let Some(who) = self.member_of_crowd() else { return };
        (self.crowd.who, self.crowd.life) = (who, self.machines[who].life);
        for n in 0..self.plan.shape.crowd {
            let conn = self.connect_directly(who, n, 4000);
            self.crowd.conns.push(conn);
        }
    }

    /// Opens a connection to a member and requests a new session, bypassing the simulated network.
    pub(super) fn connect_directly(&mut self, who: usize, number: usize, timeout: i32) -> Arc<Conn> {
        self.request_session(who, number, timeout, None, None)
    }

    /// Returns whether a member closes the connection of a new client without a response.
    pub(super) fn refuses_client(&mut self, who: usize) -> bool {
        let conn = self.connect_directly(who, self.heap.now() as usize, 10_000);
        let mut bytes = Vec::new();
        let is_closed = conn.take_outgoing(&mut bytes).close_after;
        self.send_input(who, MemberInput::Client(Input::Disconnected { conn }));
        is_closed && bytes.is_empty()
    }

    /// Returns whether a member grants a session to a new client that accepts read-only mode.
    pub(super) fn admits_reader(&mut self, who: usize) -> bool {
        let conn = self.request_session(who, self.heap.now() as usize, 10_000, Some(true), None);
        let Some(process) = &self.machines[who].process else { return false };
        let mut bytes = Vec::new();
        conn.take_chunk(&mut bytes, || process.shared.may_send(&conn, self.now(who).mono));
        self.send_input(who, MemberInput::Client(Input::Disconnected { conn }));
        let response = bytes.get(4..).and_then(|frame| ConnectResponse::decode(frame).ok());
        response.is_some_and(|response| response.session_id != 0)
    }

    pub(super) fn request_session(
        &mut self,
        who: usize,
        number: usize,
        timeout: i32,
        read_only: Option<bool>,
        resumed: Option<(i64, Vec<u8>)>,
    ) -> Arc<Conn> {
        let (session_id, password) = resumed.unwrap_or((0, vec![0; 16]));
        let peer = "10.2.0.1:5000".parse().expect("an address");
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout,
            session_id,
            password,
            read_only,
        };
        let mut frame = Vec::new();
        request.encode(&mut frame);
        let conn =
            Conn::new(ConnId(u64::MAX / 2 + number as u64), peer, false, self.now(who), Arc::new(NoWake));
        self.send_directly(who, &conn, &frame[4..]);
        conn
    }

    fn crowd_creates(&mut self) {
        for (n, conn) in self.crowd.conns.clone().iter().enumerate() {
            for i in 0..EPHEMERALS {
                let watch =
                    Request::Exists { path: format!("/crowd-{}-{i}", n / 10 * 10 + 10).into(), watch: true };
                self.crowd_sends(conn, &frame(1, OpCode::Exists, &watch));
            }
            self.crowd_sends(conn, &creates(1, &format!("/crowd-{n}"), EPHEMERALS));
        }
        if let Some(first) = self.crowd.conns.first().cloned().filter(|_| self.plan.shape.large_session) {
            for n in 0..REQUESTS_OF_FIRST {
                self.crowd_sends(&first, &creates(2 + n as i32, &format!("/first-{n}"), EPHEMERALS_OF_FIRST));
            }
        }
        if let Some(first) = self.crowd.conns.first().cloned().filter(|_| self.plan.shape.long_multi) {
            self.crowd_sends(&first, &creates(2, "/long", TABLE));
        }
        self.crowd_fills_tables();
        self.crowd_fans_out();
    }

    fn crowd_fans_out(&mut self) {
        let Some(first) = self.crowd.conns.first().cloned().filter(|_| self.plan.shape.fan_out) else {
            return;
        };
        self.crowd_sends(&first, &containers(2, ["/fan".to_owned()]));
        let watch = Request::AddWatch { path: "/fan".into(), mode: AddWatchMode::Persistent };
        for conn in self.crowd.conns.clone() {
            self.crowd_sends(&conn, &frame(3, OpCode::AddWatch, &watch));
        }
        self.crowd_sends(&first, &creates(4, "/fan/child", EPHEMERALS_OF_FIRST));
    }

    fn owner_of_tables(&self) -> Option<Arc<Conn>> {
        self.crowd.conns.first().cloned().filter(|_| self.plan.shape.large_tables)
    }

    fn crowd_fills_tables(&mut self) {
        let Some(conn) = self.owner_of_tables() else { return };
        for n in 0..TABLE {
            let watch = Request::Exists { path: format!("/absent-{n}").into(), watch: true };
            self.crowd_sends(&conn, &frame(1, OpCode::Exists, &watch));
        }
        self.crowd_sends(&conn, &containers(2, ["/table".to_owned()]));
        for first in (0..TABLE).step_by(TABLE_AT_ONCE) {
            self.crowd_sends(
                &conn,
                &containers(3 + first as i32, (first..first + TABLE_AT_ONCE).map(|n| format!("/table/{n}"))),
            );
        }
    }

    /// Lists and counts the children of the large znode, and reads the tree's ACL metric. None of this may
    /// scan a whole table in one step.
    fn crowd_reads_tables(&mut self) {
        let Some(conn) = self.owner_of_tables() else { return };
        let list = Request::GetChildren { path: "/table".into(), watch: false, with_stat: false };
        self.crowd_sends(&conn, &frame(1, OpCode::GetChildren, &list));
        let count = Request::GetAllChildrenNumber { path: "/table".into() };
        self.crowd_sends(&conn, &frame(1, OpCode::GetAllChildrenNumber, &count));
        let lists = Request::MultiRead(vec![MultiOp { op: OpCode::GetChildren, request: list }]);
        self.crowd_sends(&conn, &frame(1, OpCode::MultiRead, &lists));
        if let Some(process) = &self.machines[self.crowd.who].process {
            assert!(process.shared.store().tree.world_writable() >= TABLE as u64, "the tables were filled");
        }
    }

    fn crowd_leaves(&mut self) {
        self.crowd_reads_tables();
        let closes = self.plan.shape.large_session && self.plan.seed.is_multiple_of(2);
        if let Some(first) = self.crowd.conns.first().cloned().filter(|_| closes) {
            self.crowd_sends(&first, &frame(100, OpCode::CloseSession, &Request::CloseSession));
        }
        if let Some(second) = self.crowd.conns.get(1).cloned().filter(|_| self.closes_at_a_learner()) {
            self.crowd_sends(&second, &creates(100, "/after-the-close", 1));
        }
        for conn in std::mem::take(&mut self.crowd.conns) {
            self.send_input(self.crowd.who, MemberInput::Client(Input::Disconnected { conn }));
        }
    }

    fn crowd_sends(&mut self, conn: &Arc<Conn>, body: &[u8]) {
        self.send_directly(self.crowd.who, conn, body);
    }

    /// Passes a frame to a member, bypassing the simulated network.
    pub(super) fn send_directly(&mut self, who: usize, conn: &Arc<Conn>, body: &[u8]) {
        let now = self.now(who);
        let Some(shared) = self.machines[who].process.as_ref().map(|p| p.shared.clone()) else { return };
        // A long list of children is built in pieces. Each piece counts as a separate step.
        while !prepare(&shared, conn, body) {
            self.drain(who);
        }
        if let Accepted::ToCore(input) = accept(&shared, conn, body, now.mono, now, false) {
            self.send_input(who, MemberInput::Client(input));
        }
    }

    /// Returns a failure message if too many sessions are still open, which means that those of the crowd
    /// have not expired.
    pub(super) fn leftover_crowd_sessions(&self) -> Option<String> {
        let sessions = self.history.sessions.len();
        let clients = self.clients.len();
        let left = self.plan.shape.crowd > 0 && sessions > 4 * clients;
        left.then(|| format!("{sessions} sessions are still open, but there are only {clients} clients"))
    }
}

/// Returns a multi that creates `count` ephemerals, named `<path>-0`, `<path>-1` and so on.
pub fn creates(xid: i32, path: &str, count: usize) -> Vec<u8> {
    let create = |i: usize| {
        let request = Request::Create {
            kind: CreateKind::Create,
            path: format!("{path}-{i}").into(),
            data: None,
            acl: vec![Acl::open()],
            flags: 1,
        };
        MultiOp { op: OpCode::Create, request }
    };
    frame(xid, OpCode::Multi, &Request::Multi((0..count).map(create).collect()))
}

/// Returns a multi that creates a container at each path, each with a different ACL.
pub fn containers(xid: i32, paths: impl IntoIterator<Item = String>) -> Vec<u8> {
    let create = |path: String| {
        let own = Acl { id: Id::new("digest", format!("{path}:x")), ..Acl::open() };
        let request = Request::Create {
            kind: CreateKind::Container,
            path: path.into(),
            data: Some(&[0; 500]),
            acl: vec![Acl::open(), own],
            flags: CONTAINER,
        };
        MultiOp { op: OpCode::CreateContainer, request }
    };
    frame(xid, OpCode::Multi, &Request::Multi(paths.into_iter().map(create).collect()))
}

pub fn frame(xid: i32, op: OpCode, request: &Request<'_>) -> Vec<u8> {
    let mut body = Vec::new();
    let mut w = Writer::new(&mut body);
    w.i32(xid);
    w.i32(op.number());
    request.encode_record(&mut body);
    body
}

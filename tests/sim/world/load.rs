//! Clients that send long requests (see [`Load`]), and the checks that other work still makes progress and
//! that memory use stays bounded.
//!
//! Like the crowd in `crowd.rs`, these clients pass their frames directly to one member. One of them, the
//! *owner*, creates ephemerals, and the *workers* generate the load. They connect, create their znodes a
//! second later, and start the workload after another second.

use super::crowd::{BEGINS, containers, creates, frame};
use super::{Event, World};
use crate::heap::{MS, SECOND, Time};
use crate::plan::Load;
use oxkeeper_core::member::MemberInput;
use oxkeeper_core::proto::{CreateKind, MultiOp, OpCode, Request};
use oxkeeper_core::replica::{Conn, Input};
use oxkeeper_core::txn::{CreateTxn, Record, SubTxn, Txn, TxnHeader, kind};
use oxkeeper_core::types::{Acl, Id, Zxid};
use std::sync::Arc;

/// The time at which the closed loop ends. This leaves enough time for the owner's session timeout of 2 s,
/// and for two scans for empty containers.
const ENDS: Time = BEGINS + 10 * SECOND;

const WORKERS: usize = 4;

/// The number of parts in a long multi, and the number of the owner's ephemerals. In these runs, each part or
/// ephemeral takes one step.
const PARTS: usize = 20;

/// The maximum number of outstanding change records that a member may hold. Each worker accounts for one
/// multi that is in flight and one that has been applied. The rest is an allowance for the session close and
/// the ordinary clients.
const MAX_CHANGES: usize = 2 * WORKERS * PARTS + 100;

const SEQUENTIAL: i32 = 2;

#[derive(Clone, Copy, Default)]
enum Stage {
    #[default]
    Connect,
    Prepare,
    Act,
    Leave,
}

/// The connections of the owner and the workers, and their current stage.
#[derive(Default)]
pub struct LoadClients {
    stage: Stage,
    who: usize,
    life: u32,
    owner: Option<Arc<Conn>>,
    workers: Vec<Arc<Conn>>,
    last_xid: i32,
}

impl World {
    /// Runs the current stage of the load clients, and schedules the next one.
    pub(super) fn run_load(&mut self) {
        let Some(load) = self.plan.shape.load else { return };
        let who = self.load.who;
        if self.machines[who].paused_until > self.heap.now() {
            return self.heap.at(self.machines[who].paused_until, Event::Load);
        }
        let (next, wait) = match self.load.stage {
            Stage::Connect => {
                self.load_connects(load);
                (Stage::Prepare, SECOND)
            }
            _ if !self.alive(who, self.load.life) => return,
            Stage::Prepare => {
                self.load_prepares(load);
                (Stage::Act, SECOND)
            }
            Stage::Act => {
                self.load_acts(load);
                let repeats = load == Load::ClosedLoop && self.heap.now() < ENDS;
                if repeats { (Stage::Act, 2 * MS) } else { (Stage::Leave, 2 * MS) }
            }
            Stage::Leave if load != Load::ClosedLoop && self.heap.now() < BEGINS + 3 * SECOND => {
                (Stage::Leave, SECOND)
            }
            Stage::Leave => return self.load_leaves(load),
        };
        self.load.stage = next;
        self.heap.after(wait, Event::Load);
    }

    fn load_connects(&mut self, load: Load) {
        let leader = self.book.leader().expect("a leader serves when the load begins");
        let at_follower = matches!(load, Load::LargeClose | Load::SequenceOverflow);
        let who = (leader + usize::from(at_follower)) % self.machines.len();
        self.load.who = who;
        self.load.life = self.machines[who].life;
        self.load.owner = Some(self.connect_directly(who, WORKERS, 2000));
        self.load.workers = (0..WORKERS).map(|n| self.connect_directly(who, n, 8000)).collect();
    }

    fn load_prepares(&mut self, load: Load) {
        let owner = self.load.owner.clone().expect("it has connected");
        self.load_sends(&owner, |xid| creates(xid, "/owned", PARTS));
        self.load_sends(&owner, |xid| containers(xid, ["/container".to_owned()]));
        // The container becomes empty when the owner's session expires, so it too must be deleted under load.
        self.load_sends(&owner, |xid| creates(xid, "/container/child", 1));
        let mut acl = Vec::new();
        if load == Load::LongAcl {
            acl.extend((0..4000).map(|n| Acl { id: Id::new("digest", format!("u{n}:x")), ..Acl::open() }));
        }
        acl.push(Acl::open());
        let create =
            Request::Create { kind: CreateKind::Create, path: "/load".into(), data: None, acl, flags: 0 };
        self.load_sends(&owner, |xid| frame(xid, OpCode::Create, &create));
    }

    fn load_acts(&mut self, load: Load) {
        let owner = self.load.owner.clone().expect("it has connected");
        let worker = self.load.workers[0].clone();
        match load {
            Load::ClosedLoop => {
                for (n, worker) in self.load.workers.clone().iter().enumerate() {
                    if worker.in_flight() == 0 {
                        worker.take_outgoing(&mut Vec::new());
                        // Half of the workers send multis that fail. These keep the leader's admission busy,
                        // but cost the followers almost nothing. Otherwise the followers would be the
                        // bottleneck, because they need two steps for each part: one to decode it and one to
                        // apply it.
                        self.load_sends(worker, |xid| sets(xid, n % 2 == 1));
                    }
                }
                self.check_memory();
            }
            Load::LargeClose => {
                self.load_sends(&worker, |xid| sets(xid, false));
                self.load_sends(&owner, |xid| frame(xid, OpCode::CloseSession, &Request::CloseSession));
                self.load_sends(&worker, |xid| sets(xid, false));
            }
            Load::LongAcl => {
                let check = Request::Check { path: "/load".into(), version: -1 };
                self.load_sends(&worker, |xid| multi(xid, OpCode::Check, check, 200));
            }
            Load::SequenceOverflow => {
                let create = Request::Create {
                    kind: CreateKind::Create2,
                    path: "/queue/n".into(),
                    data: None,
                    acl: vec![Acl::open()],
                    flags: SEQUENTIAL,
                };
                self.load_sends(&worker, |xid| multi(xid, OpCode::Create2, create, 4));
            }
        }
    }

    fn check_memory(&mut self) {
        let Some(process) = &self.machines[self.load.who].process else { return };
        let changes = process.member.replica().outstanding_changes();
        self.report_stuck(
            (changes > MAX_CHANGES).then(|| format!("the leader holds {changes} change records")),
        );
    }

    fn load_leaves(&mut self, load: Load) {
        let exists = |path| self.history.tree.find(path).is_some();
        let missing = match load {
            Load::ClosedLoop if exists("/owned-0") => {
                Some("the expired session keeps its ephemerals under load")
            }
            Load::ClosedLoop if exists("/container") => Some("the empty container is not deleted under load"),
            Load::SequenceOverflow if !exists("/queue/n-2147483647") => {
                Some("the multi that crosses the overflow of the sequence counter has not succeeded")
            }
            _ => (!exists("/load")).then_some("the load's znodes were not created"),
        };
        self.report_stuck(missing.map(str::to_owned));
        for conn in std::mem::take(&mut self.load.workers).into_iter().chain(self.load.owner.take()) {
            self.send_input(self.load.who, MemberInput::Client(Input::Disconnected { conn }));
        }
    }

    fn load_sends(&mut self, conn: &Arc<Conn>, request: impl FnOnce(i32) -> Vec<u8>) {
        self.load.last_xid += 1;
        self.send_directly(self.load.who, conn, &request(self.load.last_xid));
    }
}

/// Returns a long multi of `setData` requests. If `fails` is set, the multi ends with a read, which is
/// invalid there. The leader then rolls it back and logs a single error.
fn sets(xid: i32, fails: bool) -> Vec<u8> {
    let request = Request::SetData { path: "/load".into(), data: None, version: -1 };
    let mut parts = vec![MultiOp { op: OpCode::SetData, request }; PARTS];
    if fails {
        let request = Request::GetData { path: "/load".into(), watch: false };
        parts.push(MultiOp { op: OpCode::GetData, request });
    }
    frame(xid, OpCode::Multi, &Request::Multi(parts))
}

fn multi(xid: i32, op: OpCode, request: Request<'_>, count: usize) -> Vec<u8> {
    frame(xid, OpCode::Multi, &Request::Multi(vec![MultiOp { op, request }; count]))
}

/// Returns an initial transaction that creates `/queue` with a sequence counter that has only two positive
/// values left.
pub fn nearly_used_up_counter() -> Record {
    let create = |path: &str, parent_cversion| {
        let body = CreateTxn {
            path: path.to_owned(),
            acl: vec![Acl::open()],
            parent_cversion,
            ..CreateTxn::default()
        };
        SubTxn { kind: kind::CREATE, txn: Txn::Create(body) }
    };
    let header = TxnHeader { zxid: Zxid::new(1, 1), kind: kind::MULTI, ..TxnHeader::default() };
    let parts = vec![create("/queue", 1), create("/queue/last", i32::MAX - 1)];
    Record { header, txn: Txn::Multi(parts), digest: None }
}

//! Turns requests into proposals, on a standalone server or a leader. The checks themselves are in [`super::admit`].
//!
//! # Invariants
//!
//! * No other transaction comes between the admission of a transaction and its hand-over to the log, so zxids are
//!   logged in the order in which they were assigned.
//! * A leader never uses the last zxid of its epoch's counter. It steps down instead, as `Leader.propose` does, and
//!   admits nothing more. Its own clients' requests keep their order, and wait for the next leader.

mod forwarded;
mod inputs;
mod open;
pub mod proposer;

pub use inputs::Deferred;

use super::admit::{Admission, Admitted, Room};
use super::apply::{Applier, Entry};

use super::context::Context;
use super::input::{Input, StorageState};
use super::observe::Event;
use super::read::ask::is_closing;
use super::request::{Origin, Pending, Request, Source};
use super::role::Owner;
use super::session::{local, moves};
use crate::auth::AclChecks;
use crate::error::Code;
use crate::proto::OpCode;
use crate::txn::{Record, Txn, TxnHeader, kind};
use crate::types::stages::StageTimes;
use crate::types::{Instant, SessionId, Zxid, mutant};
use crate::zab::leader::SyncOrigin;
use inputs::{OpenRequest, Requester, Sender};
use std::cell::OnceCell;
use std::collections::VecDeque;

/// Admits requests one at a time, in the order of their arrival.
#[derive(Default)]
pub struct Admitter {
    /// The request whose admission takes several steps. It holds the next zxid.
    open: Option<OpenRequest>,
    /// Inputs that wait for their turn.
    deferred: VecDeque<Deferred>,
    /// The permission checks of the request that is being admitted.
    checks: AclChecks,
}

impl Admitter {
    /// Handles a request of a client of this server.
    pub fn request(&mut self, cx: &mut Context<'_>, applier: &mut Applier, request: Request) {
        let entry = match (request.op, request.refusal) {
            (None, _) => Entry::Refused(request, Code::Unimplemented),
            (Some(_), Some(code)) => Entry::Refused(request, code),
            (Some(op), None) if !op.is_ordered() || op == OpCode::Sync => {
                if is_closing(&request.conn) {
                    Entry::Refused(request, Code::SessionExpired)
                } else if op == OpCode::Sync
                    && cx.shared.config.linearizable_sync
                    && let Some(leader) = cx.role.leader_mut()
                {
                    leader.queue_sync(SyncOrigin::Leader, cx.proposer.last());
                    Entry::Sync(request)
                } else {
                    Entry::Read(request)
                }
            }
            (Some(_), None) if cx.storage == StorageState::Failed => {
                Entry::Refused(request, Code::SystemError)
            }
            (Some(OpCode::CloseSession), None) if request.has_local_session() => Entry::Read(request),
            (Some(op @ OpCode::CloseSession), None) => {
                let id = request.conn.session_id();
                let xid = request.xid;
                let received = request.received;
                let source = Source::Client(Origin::of_write(cx.shared, op, request));
                return self.close_session(cx, applier, id, xid, source, Some(received));
            }
            (Some(op), None) => return self.write(cx, applier, op, request),
        };
        applier.answer_in_order(cx, entry);
    }

    fn write(&mut self, cx: &mut Context<'_>, applier: &mut Applier, op: OpCode, request: Request) {
        if request.has_local_session() {
            match local::upgrade_for(cx.shared, op, &request) {
                Ok(None) => {}
                Ok(Some((id, timeout))) => self.open_session(cx, applier, id, timeout, Source::Own),
                Err(code) => return applier.answer_in_order(cx, Entry::Refused(request, code)),
            }
        }
        let session = request.conn.session_id();
        let moved = !is_closing(&request.conn)
            && cx.role.leader_mut().is_some_and(|leader| !leader.claim(session, Owner::Here));
        let requester = Requester { session, xid: request.xid, moved, identities: &request.identities };
        let admitted = self.admit(cx, requester, |admission| admission.admit(op, &request.record));
        self.finish_write(cx, applier, admitted, op, request, moved);
    }

    /// Acts on the result of a step of the admission of a local client's write.
    #[inline]
    fn finish_write(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        admitted: Option<Admitted>,
        op: OpCode,
        request: Request,
        moved: bool,
    ) {
        match admitted {
            None => self.deferred.push_front(Deferred::Client(Input::Request(request))),
            Some(Admitted::Open(multi)) => self.keep_multi_open(cx, multi, moved, Sender::Client(request)),
            Some(Admitted::Refused(code)) => applier.answer_in_order(cx, Entry::Refused(request, code)),
            Some(Admitted::Txn(txn)) => {
                let received = request.received;
                let origin = Origin::of_write(cx.shared, op, request);
                propose(cx, applier, txn, Source::Client(origin), Some(received));
            }
        }
    }

    /// Proposes the transaction that creates a session which the tracker already knows.
    pub fn open_session(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        id: SessionId,
        timeout: i32,
        source: Source,
    ) {
        if let Source::Client(origin) = &source {
            cx.shared.begin_flight(&origin.conn, 0);
        }
        let admitted = self.admit(cx, Requester::without_identity(id, 0), |admission| {
            admission.admit_own(kind::CREATE_SESSION, Txn::CreateSession { timeout })
        });
        match admitted {
            Some(record) => propose(cx, applier, record, source, None),
            None => cx.abandon(source),
        }
    }

    /// Proposes to delete an empty container or an expired TTL node. Returns the zxid, or `None` if the znode has
    /// changed since it was found.
    pub fn delete_container(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        path: &str,
    ) -> Option<Zxid> {
        let record = self.admit(cx, Requester::without_identity(SessionId::NONE, 0), |admission| {
            let part = admission.delete_container(path)?;
            Some(admission.admit_own(part.kind, part.txn))
        })??;
        let zxid = record.header.zxid;
        propose(cx, applier, record, Source::Own, None);
        Some(zxid)
    }

    /// Proposes a transaction that changes nothing. It has no session, so that no learner takes it for the answer to a
    /// request.
    pub fn propose_empty(&mut self, cx: &mut Context<'_>, applier: &mut Applier) {
        let Some(zxid) = self.next_zxid(cx) else { return };
        let header = TxnHeader { client_id: 0, cxid: 0, zxid, time: cx.now.wall_ms, kind: kind::ERROR };
        let record = Record { header, txn: Txn::Error { err: Code::Ok.number() }, digest: None };
        propose(cx, applier, record, Source::Own, None);
    }

    /// Proposes the record of a session's new connection: see [`moves`].
    pub fn propose_move(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        session: SessionId,
        source: Source,
    ) {
        if let Some(zxid) = self.next_zxid(cx) {
            propose(cx, applier, moves::record(session, zxid, cx.now.wall_ms), source, None);
        }
    }

    /// Runs `make` with an [`Admission`] for the next zxid. Returns `None` if the epoch has no zxid left.
    fn admit<R>(
        &self,
        cx: &mut Context<'_>,
        requester: Requester<'_>,
        make: impl FnOnce(&mut Admission<'_>) -> R,
    ) -> Option<R> {
        let zxid = self.next_zxid(cx)?;
        let shared = cx.shared;
        let store = shared.store();
        let mut sessions = shared.sessions.lock();
        let leader = cx.role.leader_mut();
        let made = make(&mut Admission {
            config: &shared.config,
            store: &store,
            observer: &*shared.observer,
            sessions: &mut sessions,
            outstanding: &mut cx.proposer.outstanding,
            txn_pool: &mut cx.proposer.txn_pool,
            session: requester.session,
            checked: OnceCell::new(),
            identities: requester.identities,
            room: Room::new(&shared.config),
            moved: requester.moved,
            leads: leader.is_some(),
            xid: requester.xid,
            zxid,
            wall_ms: cx.now.wall_ms,
            growth: cx.storage == StorageState::Good,
            standing: leader.and_then(|leader| leader.standing()),
            checks: &self.checks,
        });
        cx.meter.charge(self.checks.take_cost());
        Some(made)
    }

    /// The zxid of the next transaction. A standalone server lets the counter overflow into the epoch, as ZooKeeper's
    /// does. A leader that has used up its counter has no next zxid, and must step down.
    fn next_zxid(&self, cx: &mut Context<'_>) -> Option<Zxid> {
        assert!(!self.is_open(), "a transaction would take the zxid of an open request");
        let next = Zxid(cx.proposer.last().0 + 1);
        if let Some(leader) = cx.role.leader_mut()
            && next.counter() >= cx.shared.config.epoch_end
            && !mutant::on("counter-overflows")
        {
            leader.set_exhausted();
            return None;
        }
        Some(next)
    }
}

/// Hands an admitted transaction to the log, and queues it for its commit.
fn propose(
    cx: &mut Context<'_>,
    applier: &mut Applier,
    mut record: Record,
    source: Source,
    received: Option<Instant>,
) {
    let zxid = record.header.zxid;
    // Earlier steps have been charged for the other changes of a long multi, and for all changes of a close.
    let most = match record.txn {
        Txn::Multi(_) => 2 * cx.shared.config.portion("multi-admitted-at-once"),
        Txn::CloseSession { .. } => 0,
        _ => usize::MAX,
    };
    cx.proposer.append(&mut record);
    let admitted = cx.now.mono;
    let stages = StageTimes { received: received.unwrap_or(admitted), admitted, ..Default::default() };
    applier.push(Pending { record, unread: None, source, stages });
    let changes = cx.proposer.outstanding.take_recorded();
    cx.meter.charge(1 + changes.min(most) as u64);
    cx.shared.note(&Event::Admitted { zxid, under_way: applier.pipeline().transactions(), changes });
    if mutant::on("reply-before-sync") {
        applier.commit(cx, zxid);
    }
}

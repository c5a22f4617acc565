//! From request to proposal, on the server that decides: a standalone one or the leader.
//!
//! # Invariants
//!
//! * No other transaction comes between the admission of one and its hand-over to the log ([`super::deferred`]).
//! * A leader never makes the last zxid of its epoch's counter: it steps down before
//!   (`Leader.propose`), and what was asked then is answered by nobody.
//! * Where the session of a request is held is decided before the request is looked at.

use super::admission_queue::{PendingClose, PendingMulti};
use super::admit::{Admission, Admitted, OpenClose};
use super::ask::is_closing;
use super::input::StorageState;
use super::leader_sessions::Owner;
use super::node::Node;
use super::observe::Event;
use super::pipeline::{Asked, Entry, Origin, Pending, Request, Source};
use super::role_state::RoleState;
use crate::auth::Identities;
use crate::error::Code;
use crate::limits::AUTH_ENTRIES_BYTES;
use crate::proto::OpCode;
use crate::txn::{Record, Txn, TxnHeader, kind};
use crate::types::stages::StageTimes;
use crate::types::{Instant, Now, SessionId, Zxid, mutant};
use std::cell::OnceCell;

impl Node {
    /// A client's request, on a server that decides.
    pub(super) fn request(&mut self, request: Request, now: Now) {
        let refused = match request.op {
            None => Some(Code::Unimplemented),
            Some(_) if request.refusal.is_some() => request.refusal,
            Some(op) if !op.is_ordered() || op == OpCode::Sync => {
                if is_closing(&request.conn) {
                    self.queue(Entry::Refused(request, Code::SessionExpired), now);
                } else if op == OpCode::Sync && self.confirms_syncs() {
                    self.confirm(request, now);
                } else {
                    self.queue(Entry::Read(request), now);
                }
                return;
            }
            Some(_) if self.storage == StorageState::Failed => Some(Code::SystemError),
            Some(_) => None,
        };
        match (refused, request.op) {
            (Some(code), _) => self.queue(Entry::Refused(request, code), now),
            (None, Some(OpCode::CloseSession)) if is_local(&request) => self.queue(Entry::Read(request), now),
            (None, Some(OpCode::CloseSession)) => {
                let id = request.conn.session_id();
                let (conn, xid, received) = (request.conn, request.xid, request.received);
                let origin = Origin::new(conn, xid, OpCode::CloseSession);
                self.close_session(id, xid, Source::Client(origin), Some(received), now);
            }
            (None, Some(op)) => self.write(op, request, now),
            (None, None) => {}
        }
    }

    /// Something that needs no transaction: at once if nothing is before it.
    pub(super) fn queue(&mut self, entry: Entry, now: Now) {
        self.change_and_apply(now, |node| node.pipeline.push(entry));
    }

    fn write(&mut self, op: OpCode, request: Request, now: Now) {
        let session = request.conn.session_id();
        if is_local(&request)
            && let Err(code) = self.upgrade_here(op, &request, now)
        {
            return self.queue(Entry::Refused(request, code), now);
        }
        let moved = match &mut self.role {
            RoleState::Leading(leading) if !is_closing(&request.conn) => {
                !leading.claims(session, Owner::Here)
            }
            _ => false,
        };
        let who = &request.identities;
        let admitted = self.with_admission_as(session, request.xid, moved, who, now, |admission| {
            admission.admit(op, &request.record)
        });
        self.write_admitted(admitted, op, request, moved, now);
    }

    #[inline]
    pub(super) fn write_admitted(
        &mut self,
        admitted: Option<Admitted>,
        op: OpCode,
        request: Request,
        moved: bool,
        now: Now,
    ) {
        match admitted {
            None => self.finish_flight(&request.conn),
            Some(Admitted::Open(multi)) => {
                let (session, xid, identities) =
                    (request.conn.session_id(), request.xid, request.identities.clone());
                self.keep_multi_open(PendingMulti {
                    multi,
                    session,
                    xid,
                    moved,
                    identities,
                    request: Some(request),
                });
            }
            Some(Admitted::Refused(code)) => self.queue(Entry::Refused(request, code), now),
            Some(Admitted::Txn(record)) => {
                let Request { record: bytes, identities, .. } = request;
                let asked = self.shared.audited().then(|| Box::new(Asked { record: bytes, identities }));
                let origin = Origin { asked, ..Origin::new(request.conn, request.xid, op) };
                self.propose(record, Source::Client(origin), Some(request.received), now);
            }
        }
    }

    /// Makes a transaction of the server's own, or of session life.
    pub(super) fn admit_own(&mut self, session: SessionId, kind: i32, txn: Txn, source: Source, now: Now) {
        if let Source::Client(origin) = &source {
            self.shared.begin_flight(&origin.conn, 0);
        }
        match self.with_admission(session, 0, now, |admission| admission.admit_own(kind, txn)) {
            Some(record) => self.propose(record, source, None, now),
            None => self.forget_source(source),
        }
    }

    /// Closes a session with one transaction. `xid` is 0 unless its client asks for it. If the session has many
    /// ephemerals, the admission stays open.
    pub(super) fn close_session(
        &mut self,
        id: SessionId,
        xid: i32,
        source: Source,
        received: Option<Instant>,
        now: Now,
    ) {
        if matches!(source, Source::Own) {
            self.reaper.close_begins();
        }
        if mutant::on("close-in-two-transactions") {
            self.delete_one_ephemeral(id, now);
        }
        self.admit_close(
            PendingClose { close: OpenClose::default(), session: id, xid, source, received },
            now,
        );
    }

    /// The defect `close-in-two-transactions`.
    fn delete_one_ephemeral(&mut self, id: SessionId, now: Now) {
        let path = self.shared.store().tree.ephemerals(id.0).next();
        let record = self.with_admission(id, 0, now, |admission| {
            let part = admission.delete(&path?, -1, None).ok()?;
            Some(admission.admit_own(part.kind, part.txn))
        });
        if let Some(record) = record.flatten() {
            self.propose(record, Source::Own, None, now);
        }
    }

    /// A transaction that changes nothing: its commit is the quorum's word that this server leads.
    /// It is nobody's, so that no learner takes it for the answer to a request.
    fn confirm(&mut self, request: Request, now: Now) {
        let Some(zxid) = self.next_zxid() else { return self.finish_flight(&request.conn) };
        self.propose(empty(zxid, now), Source::Confirms(Box::new(request)), None, now);
    }

    /// A transaction that only takes a zxid.
    pub(super) fn propose_empty(&mut self, now: Now) {
        if let Some(zxid) = self.next_zxid() {
            self.propose(empty(zxid, now), Source::Own, None, now);
        }
    }

    pub(super) fn with_admission<R>(
        &mut self,
        session: SessionId,
        xid: i32,
        now: Now,
        make: impl FnOnce(&mut Admission<'_>) -> R,
    ) -> Option<R> {
        let nobody = self.nobody.clone();
        self.with_admission_as(session, xid, false, &nobody, now, make)
    }

    /// Runs an admission under the next zxid; `None` where the epoch has none left.
    pub(super) fn with_admission_as<R>(
        &mut self,
        session: SessionId,
        xid: i32,
        moved: bool,
        identities: &Identities,
        now: Now,
        make: impl FnOnce(&mut Admission<'_>) -> R,
    ) -> Option<R> {
        let zxid = self.next_zxid()?;
        let leads = matches!(self.role, RoleState::Leading(_));
        let shared = &*self.shared;
        let store = shared.store();
        let mut sessions = shared.sessions.lock();
        let standing =
            if let RoleState::Leading(leading) = &mut self.role { leading.standing() } else { None };
        let made = make(&mut Admission {
            config: &shared.config,
            store: &store,
            observer: &*shared.observer,
            sessions: &mut sessions,
            outstanding: &mut self.proposer.outstanding,
            txn_pool: &mut self.proposer.txn_pool,
            session,
            checked: OnceCell::new(),
            identities,
            auth_room: AUTH_ENTRIES_BYTES,
            moved,
            leads,
            xid,
            zxid,
            wall_ms: now.wall_ms,
            growth: self.storage == StorageState::Good,
            standing,
            checks: &self.admission.checks,
        });
        self.meter.charge(self.admission.checks.take_cost());
        Some(made)
    }

    /// The zxid of the next transaction. A standalone server counts on into the epoch, as ZooKeeper's
    /// does; a leader that has used up its counter has none, and must step down.
    fn next_zxid(&mut self) -> Option<Zxid> {
        assert!(!self.admission.is_open(), "a transaction would take the zxid of an open request");
        let next = Zxid(self.proposer.last.0 + 1);
        if let RoleState::Leading(leading) = &mut self.role
            && next.counter() >= self.shared.config.epoch_end
            && !mutant::on("counter-overflows")
        {
            leading.use_up();
            return None;
        }
        Some(next)
    }

    /// Puts a transaction under way: to the log, and into the order of replies.
    pub(super) fn propose(
        &mut self,
        mut record: Record,
        source: Source,
        received: Option<Instant>,
        now: Now,
    ) {
        let zxid = record.header.zxid;
        // Earlier steps have been charged for the other changes of a long multi, and for all changes of a close.
        let most = match record.txn {
            Txn::Multi(_) => 2 * self.shared.config.portion("multi-admitted-at-once"),
            Txn::CloseSession { .. } => 0,
            _ => usize::MAX,
        };
        self.proposer.append(&mut record);
        let received = received.unwrap_or(now.mono);
        let stages = StageTimes { received, admitted: now.mono, ..Default::default() };
        self.pipeline.push(Entry::Txn(Pending { record, unread: None, source, stages }));
        let (under_way, changes) = (self.pipeline.transactions(), self.proposer.outstanding.take_recorded());
        self.meter.charge(1 + changes.min(most) as u64);
        self.shared.note(&Event::Admitted { zxid, under_way, changes });
        if mutant::on("reply-before-sync") {
            self.change_and_apply(now, |node| node.applied.commit(zxid));
        }
    }
}

fn empty(zxid: Zxid, now: Now) -> Record {
    let header = TxnHeader { client_id: 0, cxid: 0, zxid, time: now.wall_ms, kind: kind::ERROR };
    Record { header, txn: Txn::Error { err: Code::Ok.number() }, digest: None }
}

/// Does only this server know the session?
fn is_local(request: &Request) -> bool {
    request.conn.session().is_some_and(|s| s.is_local())
}

//! The forms that a client's request takes inside the replica: first a [`Request`], and then, for a write, a
//! pending transaction.

use super::audited_write::AuditedWrite;
use super::conn::{Conn, ConnPhase};
use super::observe::Event;
use super::read::ask::{IdentitySource, ReadRequest};
use super::read::set_watches::RemainingWatches;
use super::refusal::Refusal;
use super::shared::Shared;
use super::store::Store;
use crate::auth::{AclChecks, Identities};
use crate::error::Code;
use crate::proto::OpCode;
use crate::session::Session;
use crate::txn::{Record, Txn, UnreadParts, kind};
use crate::types::stages::StageTimes;
use crate::types::{Instant, Zxid};
use bytes::Bytes;
use std::sync::Arc;

/// A request that its connection's thread could not answer.
#[derive(Debug)]
pub struct Request {
    pub(super) conn: Arc<Conn>,
    pub(super) xid: i32,
    /// `None` if the op code is unknown, or if clients may not send it.
    pub(super) op: Option<OpCode>,
    /// The bytes after the request header.
    pub(super) record: Bytes,
    /// The connection's identities when the request arrived.
    pub(super) identities: Identities,
    pub(super) received: Instant,
    /// Set if a policy, a throttle or a limit has refused the request. The request still goes through the core,
    /// so that the error is sent in order with the other replies.
    pub(super) refusal: Option<Refusal>,
    /// For `setWatches`: the paths that are not registered yet.
    pub(super) watches: Option<Box<RemainingWatches>>,
    /// For a read: the size with which its reply counts in the connection's flow control.
    pub(super) expected_reply: u32,
}

impl Request {
    /// Returns the connection that sent the request.
    pub fn conn(&self) -> &Arc<Conn> {
        &self.conn
    }

    /// Returns the time at which the last byte of the request was read.
    pub fn received(&self) -> Instant {
        self.received
    }

    /// Marks a request that has waited too long for the replica as throttled, and returns true. Pings and
    /// `closeSession` are never throttled, so for them this returns false. Neither is `setWatches`, because clients
    /// ignore its error and would wait for events that never come.
    pub fn throttle(&mut self) -> bool {
        let is_exempt = matches!(
            self.op,
            Some(OpCode::Ping | OpCode::CloseSession | OpCode::SetWatches | OpCode::SetWatches2)
        );
        if !is_exempt {
            self.refusal.get_or_insert(Refusal::Request(Code::ThrottledOp));
        }
        !is_exempt
    }

    /// Returns whether the request belongs to a local session, which only this server knows.
    pub(super) fn has_local_session(&self) -> bool {
        self.conn.session().is_some_and(|session| session.is_local())
    }

    /// Borrows the request in the form that the `read` module takes. Permissions are checked against the
    /// identities that the connection had when the request arrived.
    pub(super) fn ask<'a>(&'a self, op: OpCode, checks: &'a AclChecks) -> ReadRequest<'a> {
        ReadRequest {
            conn: &self.conn,
            xid: self.xid,
            op,
            record: &self.record,
            identity_source: IdentitySource::Captured(&self.identities),
            checks,
            received: self.received,
        }
    }

    /// Registers the next batch of paths of a `setWatches`, and returns the units of work done. Returns
    /// `None` if there are no paths left to register, in which case the request can be answered.
    #[inline]
    pub(super) fn set_watches(&mut self, shared: &Shared, store: &Store) -> Option<u64> {
        let watches = self.watches.as_mut().filter(|watches| !watches.is_empty())?;
        Some(watches.set_next_batch(shared, store, &self.conn) as u64)
    }

    /// Queues a reply and reports it with the outcome `code`. `encode` appends the frame and returns its length.
    pub(super) fn reply(
        &self,
        shared: &Shared,
        zxid: Zxid,
        code: Code,
        now: Instant,
        encode: impl FnOnce(&mut Vec<u8>) -> usize,
    ) {
        let conn = &self.conn;
        let Some(bytes) = conn.push(encode) else { return };
        let op = self.op.unwrap_or(OpCode::Ping);
        conn.record_reply(op, self.xid, zxid, self.received, now);
        let stages = StageTimes { received: self.received, replied: now, ..Default::default() };
        shared.note(&Event::Answered { conn, op, path: "", code, stages, bytes });
    }
}

/// The client request that a transaction will answer, if that client is connected to this member.
#[derive(Debug)]
pub(super) struct Origin {
    pub conn: Arc<Conn>,
    pub xid: i32,
    pub op: OpCode,
    /// What the audit trail needs to know about the request. `None` if auditing is disabled.
    pub audited: Option<Box<AuditedWrite>>,
    /// On a learner: the positions of the parts of a multi that the client sent as `create2`. The leader's
    /// transaction contains them as `create`, but their results must include the stat.
    pub create2_parts: Box<[usize]>,
    /// The request's body and identities, in case it has to be resubmitted to a new leader. `None` for the
    /// creation of a session, and on a standalone server.
    pub request: Option<(Bytes, Identities)>,
}

impl Origin {
    pub(crate) fn new(conn: Arc<Conn>, xid: i32, op: OpCode) -> Origin {
        Origin { conn, xid, op, audited: None, create2_parts: Box::default(), request: None }
    }

    /// Converts a write request into the origin of its transaction.
    #[inline]
    pub(crate) fn of_write(shared: &Shared, op: OpCode, request: Request) -> Origin {
        let Request { conn, xid, record, identities, .. } = request;
        let asked = AuditedWrite::new(shared, &conn, op, xid, &record, &identities);
        let request = shared.is_member().then_some((record, identities));
        Origin { conn, xid, op, audited: asked, create2_parts: Box::default(), request }
    }

    /// Rebuilds the request so that it can be resubmitted. The caller must be certain that the first
    /// submission will not result in a transaction.
    ///
    /// If the request's body was not kept, the connection is returned as the error.
    pub(crate) fn into_request(self, received: Instant) -> Result<Request, Arc<Conn>> {
        let Origin { conn, xid, op, audited: asked, request, .. } = self;
        // The resubmitted request is audited instead of the first submission. A request on a closed
        // connection is not resubmitted, so it is still reported as unconfirmed.
        if let Some(asked) = asked.filter(|_| conn.phase() != ConnPhase::Closed) {
            asked.set_result_recorded();
        }
        let Some((record, identities)) = request else { return Err(conn) };
        Ok(Request {
            conn,
            xid,
            op: Some(op),
            record,
            identities,
            received,
            refusal: None,
            watches: None,
            expected_reply: 0,
        })
    }
}

/// Who asked for a transaction.
#[derive(Debug)]
pub(super) enum TxnSource {
    /// A client of this member.
    Client(Origin),
    /// This member itself, for example to end an expired session or to delete an empty container.
    Own,
    /// Another member or one of its clients.
    Remote,
    /// A client of this learner. Its [`Origin`] stays in the session's queue until the transaction is
    /// applied.
    Queued,
    /// This leader, which is recording that a client has resumed its session here. The leader answers the
    /// connect request when the transaction is applied.
    SessionResume(Arc<Conn>, Arc<Session>),
    /// Like `SessionResume`, but the client already has its response. The transaction counts as a request in
    /// flight on the connection, so the client's reads wait for it.
    Barrier(Arc<Conn>),
}

impl TxnSource {
    /// Returns the connection whose in-flight count includes this transaction's request. Returns `None` if
    /// there is no such connection, or if the request is still in a session's queue.
    pub(crate) fn into_conn(self) -> Option<Arc<Conn>> {
        match self {
            TxnSource::Client(origin) => Some(origin.conn),
            TxnSource::Barrier(conn) => Some(conn),
            TxnSource::Own | TxnSource::Remote | TxnSource::Queued | TxnSource::SessionResume(..) => None,
        }
    }
}

/// A transaction that has been proposed but not yet applied.
#[derive(Debug)]
pub(super) struct PendingTxn {
    pub record: Record,
    /// On a learner: the parts of a long multi that have not been decoded into `record` yet.
    pub unread: Option<Box<UnreadParts>>,
    pub source: TxnSource,
    pub stages: StageTimes,
}

impl PendingTxn {
    /// Returns the number of parts of a multi, or 0 for any other transaction.
    #[inline]
    pub(crate) fn parts(&self) -> usize {
        let Txn::Multi(parts) = &self.record.txn else { return 0 };
        parts.len() + self.unread.as_ref().map_or(0, |unread| unread.left())
    }

    /// Decodes up to `most` further parts of a multi. Returns false if all parts had already been decoded.
    pub(crate) fn read_parts(&mut self, most: usize) -> bool {
        let (Txn::Multi(parts), Some(unread)) = (&mut self.record.txn, &mut self.unread) else {
            return false;
        };
        unread.read(most, parts);
        if self.unread.take_if(|unread| unread.left() == 0).is_some() {
            self.restore_create2_parts();
        }
        true
    }

    /// Changes parts of a multi back to `create2` where the client sent that type: see
    /// [`Origin::create2_parts`].
    pub(crate) fn restore_create2_parts(&mut self) {
        if let TxnSource::Client(origin) = &self.source {
            self.record.txn.retype_creates(&origin.create2_parts, kind::CREATE2);
        }
    }

    /// Returns the request that is waiting for this transaction, if it came from a client of this member.
    pub(crate) fn origin(&self) -> Option<&Origin> {
        match &self.source {
            TxnSource::Client(origin) => Some(origin),
            _ => None,
        }
    }

    /// Detaches and returns the source. The transaction is then applied without a reply, as if another member
    /// had asked for it.
    pub(crate) fn take_source(&mut self) -> TxnSource {
        std::mem::replace(&mut self.source, TxnSource::Remote)
    }
}

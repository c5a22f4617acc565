//! A client's request on its way through the node, first as received and then as a transaction.

use super::audited_write::Asked;
use super::conn::{Conn, Phase};
use super::observe::Event;
use super::read::ask::{Ask, Holder};
use super::read::set_watches::UnsetWatches;
use super::shared::Shared;
use super::store::Store;
use crate::auth::{AclChecks, Identities};
use crate::error::Code;
use crate::proto::{OpCode, error_reply};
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
    /// `None` for an op code that no client may send.
    pub(super) op: Option<OpCode>,
    /// The bytes after the request header.
    pub(super) record: Bytes,
    /// The connection's identities when the request arrived.
    pub(super) identities: Identities,
    pub(super) received: Instant,
    /// Set if a throttle or a limit has refused the request. The error is still sent in the order of the requests.
    pub(super) refusal: Option<Code>,
    /// For `setWatches`: the paths that are not registered yet.
    pub(super) watches: Option<Box<UnsetWatches>>,
}

impl Request {
    /// The connection that gets the reply.
    pub fn conn(&self) -> &Arc<Conn> {
        &self.conn
    }

    /// When the last byte of its frame was read.
    pub fn received(&self) -> Instant {
        self.received
    }

    /// Refuses a request that has waited too long for the node. Returns false for a ping and for the close of a
    /// session, which are never refused for being late.
    pub fn throttle(&mut self) -> bool {
        let is_exempt = matches!(self.op, Some(OpCode::Ping | OpCode::CloseSession));
        if !is_exempt {
            self.refusal.get_or_insert(Code::ThrottledOp);
        }
        !is_exempt
    }

    /// Whether its session is known to this server only.
    pub(super) fn has_local_session(&self) -> bool {
        self.conn.session().is_some_and(|session| session.is_local())
    }

    /// Borrows this queued request as a read.
    pub(super) fn ask<'a>(&'a self, op: OpCode, checks: &'a AclChecks) -> Ask<'a> {
        Ask {
            conn: &self.conn,
            xid: self.xid,
            op,
            record: &self.record,
            holder: Holder::Held(&self.identities),
            checks,
            received: self.received,
        }
    }

    /// Registers the next batch of paths of a `setWatches`, and returns the units of work. `None` means that the
    /// request can be answered.
    #[inline]
    pub(super) fn set_watches(&mut self, shared: &Shared, store: &Store) -> Option<u64> {
        let watches = self.watches.as_mut().filter(|watches| !watches.is_empty())?;
        Some(watches.set_portion(shared, store, &self.conn) as u64)
    }

    /// Queues a reply that consists of its header.
    pub(super) fn reply_without_body(&self, shared: &Shared, zxid: Zxid, code: Code, now: Instant) {
        let conn = &self.conn;
        let queued = conn.push(|out| {
            let before = out.len();
            error_reply(out, self.xid, zxid, shared.config.error_codes.translate(code));
            out.len() - before
        });
        let Some(bytes) = queued else { return };
        let op = self.op.unwrap_or(OpCode::Ping);
        conn.book_reply(op, self.xid, zxid, self.received, now);
        let stages = StageTimes { received: self.received, replied: now, ..Default::default() };
        shared.note(&Event::Answered { conn, op, path: "", code, stages, bytes });
    }
}

/// A client of this member that waits for a transaction.
#[derive(Debug)]
pub(super) struct Origin {
    pub conn: Arc<Conn>,
    pub xid: i32,
    pub op: OpCode,
    /// Kept only if the server audits.
    pub asked: Option<Box<Asked>>,
    /// On a learner: the parts of a multi that the client sent as `create2`. The leader's transaction has them as
    /// `create`, but their results must include the stat.
    pub create2_parts: Box<[usize]>,
    /// The request's record and identities, in case it has to be submitted to another leader. `None` for the creation of
    /// a session, and on a standalone server.
    pub request: Option<(Bytes, Identities)>,
}

impl Origin {
    pub fn new(conn: Arc<Conn>, xid: i32, op: OpCode) -> Origin {
        Origin { conn, xid, op, asked: None, create2_parts: Box::default(), request: None }
    }

    #[inline]
    pub fn of_write(shared: &Shared, op: OpCode, request: Request) -> Origin {
        let Request { conn, xid, record, identities, .. } = request;
        let asked = Asked::new(shared, &conn, op, xid, &record, &identities);
        let request = shared.is_member().then_some((record, identities));
        Origin { conn, xid, op, asked, create2_parts: Box::default(), request }
    }

    /// The request again, after it is certain that no transaction will come of its first submission. If the request
    /// was not kept, only the connection is returned.
    pub fn into_request(self, received: Instant) -> Result<Request, Arc<Conn>> {
        let Origin { conn, xid, op, asked, request, .. } = self;
        // The second submission is audited in place of the first. A closed connection has no second one.
        if let Some(asked) = asked.filter(|_| conn.phase() != Phase::Closed) {
            asked.set_result_recorded();
        }
        let Some((record, identities)) = request else { return Err(conn) };
        Ok(Request { conn, xid, op: Some(op), record, identities, received, refusal: None, watches: None })
    }
}

/// Who asked for a transaction.
#[derive(Debug)]
pub(super) enum Source {
    /// A client of this member.
    Client(Origin),
    /// This member itself, for example to end an expired session or to delete an empty container.
    Own,
    /// Another member or one of its clients.
    Elsewhere,
    /// A client of this learner. Its [`Origin`] stays in the queue of its session until the transaction is applied.
    Queued,
    /// This leader, to record that a client resumes its session here before it answers the connect request.
    Resumes(Arc<Conn>, Arc<Session>),
}

impl Source {
    /// The connection that counts the request as in flight.
    pub fn into_conn(self) -> Option<Arc<Conn>> {
        match self {
            Source::Client(origin) => Some(origin.conn),
            Source::Own | Source::Elsewhere | Source::Queued | Source::Resumes(..) => None,
        }
    }
}

/// A transaction that is proposed and not yet applied.
#[derive(Debug)]
pub(super) struct Pending {
    pub record: Record,
    /// On a learner: the parts of a long multi that are not decoded into `record` yet.
    pub unread: Option<Box<UnreadParts>>,
    pub source: Source,
    pub stages: StageTimes,
}

impl Pending {
    /// The number of parts of a multi, and 0 for any other transaction.
    #[inline]
    pub fn parts(&self) -> usize {
        let Txn::Multi(parts) = &self.record.txn else { return 0 };
        parts.len() + self.unread.as_ref().map_or(0, |unread| unread.left())
    }

    /// Decodes up to `most` parts. Returns false if all were decoded already.
    pub fn read_parts(&mut self, most: usize) -> bool {
        let (Txn::Multi(parts), Some(unread)) = (&mut self.record.txn, &mut self.unread) else {
            return false;
        };
        unread.read(most, parts);
        if self.unread.take_if(|unread| unread.left() == 0).is_some() {
            self.restore_create2_parts();
        }
        true
    }

    /// Gives the decoded parts of a multi the types that the client asked for: see [`Origin::create2_parts`].
    pub fn restore_create2_parts(&mut self) {
        if let Source::Client(origin) = &self.source {
            self.record.txn.retype_creates(&origin.create2_parts, kind::CREATE2);
        }
    }

    /// The client of this member that waits for the transaction.
    pub fn origin(&self) -> Option<&Origin> {
        match &self.source {
            Source::Client(origin) => Some(origin),
            _ => None,
        }
    }

    /// Separates the transaction from the request that waits for it.
    pub fn take_source(&mut self) -> Source {
        std::mem::replace(&mut self.source, Source::Elsewhere)
    }
}

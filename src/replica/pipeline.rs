//! What is under way between admission and reply, in the one order that counts.
//!
//! # Invariants
//!
//! * Entries leave in the order in which they came: a read behind a write of its session
//!   is answered from the state right after that write.
//! * Transactions stand in zxid order.

use super::ask::{Ask, Holder};
use super::conn::Conn;
use super::set_watches::UnsetWatches;
use super::shared::Shared;
use super::store::Store;
use crate::auth::{AclChecks, Identities};
use crate::error::Code;
use crate::limits::CHANGES_KEPT;
use crate::proto::OpCode;
use crate::txn::{Record, Txn, TxnHeader, UnreadParts, kind};
use crate::types::stages::StageTimes;
use crate::types::{Instant, SessionId, Zxid};
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::Arc;

/// A request on its way through the core.
#[derive(Debug)]
pub struct Request {
    /// Where the reply goes.
    pub(super) conn: Arc<Conn>,
    pub(super) xid: i32,
    /// `None`: an op code that no client may send.
    pub(super) op: Option<OpCode>,
    /// The bytes behind the header.
    pub(super) record: Bytes,
    /// What the connection had proven when the request came.
    pub(super) identities: Identities,
    pub(super) received: Instant,
    /// Set if a throttle or a limit has decided to refuse it.
    pub(super) refusal: Option<Code>,
    /// Of a setWatches: the paths that are not watched yet.
    pub(super) watches: Option<Box<UnsetWatches>>,
}

impl Request {
    /// Where the reply goes.
    pub fn conn(&self) -> &Arc<Conn> {
        &self.conn
    }

    /// When its frame was complete.
    pub fn received(&self) -> Instant {
        self.received
    }

    /// It as a read of this operation that had to wait.
    pub(super) fn ask<'a>(&'a self, op: OpCode, checks: &'a AclChecks) -> Ask<'a> {
        let (holder, received) = (Holder::Held(&self.identities), self.received);
        Ask { conn: &self.conn, xid: self.xid, op, record: &self.record, holder, checks, received }
    }

    /// Watches a portion of the paths of a setWatches: units of work, or `None` if it is ready for its answer.
    #[inline]
    pub(super) fn set_watches(&mut self, shared: &Shared, store: &Store) -> Option<u64> {
        let watches = self.watches.as_mut().filter(|watches| !watches.is_empty())?;
        Some(watches.set_portion(shared, store, &self.conn) as u64)
    }

    /// It waited too long in front of the node: to be refused in its place. What keeps a
    /// session alive, or ends it, is never refused for being late: false then.
    pub fn throttle(&mut self) -> bool {
        let is_exempt = matches!(self.op, Some(OpCode::Ping | OpCode::CloseSession));
        if !is_exempt {
            self.refusal.get_or_insert(Code::ThrottledOp);
        }
        !is_exempt
    }
}

/// A client of this member that waits for a transaction.
#[derive(Debug)]
pub(super) struct Origin {
    pub conn: Arc<Conn>,
    pub xid: i32,
    pub op: OpCode,
    /// What was asked and by whom, kept for the audit alone.
    pub asked: Option<Box<Asked>>,
    /// On a learner: the parts of a multi that the client sent as `create2`. The leader's transaction has them as
    /// `create`, but their results must include the stat.
    pub create2_parts: Vec<usize>,
}

impl Origin {
    pub fn new(conn: Arc<Conn>, xid: i32, op: OpCode) -> Origin {
        Origin { conn, xid, op, asked: None, create2_parts: Vec::new() }
    }
}

/// A request as it came.
#[derive(Debug)]
pub(super) struct Asked {
    /// The bytes behind the header.
    pub record: Bytes,
    /// What the connection had proven when it came.
    pub identities: Identities,
}

/// Who asked for a transaction.
#[derive(Debug)]
pub(super) enum Source {
    /// A client of this member.
    Client(Origin),
    /// This member itself: expiry, containers, TTLs.
    Own,
    /// Somebody at another member, or the leader itself.
    Elsewhere,
    /// A client of this member, by way of the leader: who it is stands at the head of the queue
    /// of its session when the transaction is applied.
    Queued,
    /// Nobody: its commit tells that this leader still leads, for the sync of a client of this member.
    Confirms(Box<Request>),
}

/// A transaction that is logged and not yet applied.
#[derive(Debug)]
pub(super) struct Pending {
    pub record: Record,
    /// On a learner: the parts of a long multi that are not in `record` yet.
    pub unread: Option<Box<UnreadParts>>,
    pub source: Source,
    pub stages: StageTimes,
}

impl Pending {
    /// The number of its parts, if it is a multi.
    #[inline]
    pub fn parts(&self) -> usize {
        let Txn::Multi(parts) = &self.record.txn else { return 0 };
        parts.len() + self.unread.as_ref().map_or(0, |unread| unread.left())
    }

    /// Decodes up to `most` parts; false if all were decoded before.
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

    /// The client of this member that waits for it.
    pub fn origin(&self) -> Option<&Origin> {
        match &self.source {
            Source::Client(origin) => Some(origin),
            _ => None,
        }
    }
}

/// One place in the order.
#[derive(Debug)]
pub(super) enum Entry {
    /// Applied when its zxid is committed.
    Txn(Pending),
    /// Answered from the tree when everything before it is applied. The close of a local session
    /// is one, too: it has no transaction.
    Read(Request),
    /// Refused without a transaction.
    Refused(Request, Code),
}

/// The queue of what is under way.
#[derive(Debug, Default)]
pub(super) struct Pipeline {
    entries: VecDeque<Entry>,
    transactions: usize,
    /// Entries at the front among which every transaction is known to be durable here.
    logged: usize,
}

impl Pipeline {
    pub fn push(&mut self, entry: Entry) {
        if matches!(entry, Entry::Txn(_)) {
            self.transactions += 1;
        }
        self.entries.push_back(entry);
    }

    /// The transaction that was taken last has to wait a little longer.
    pub fn put_back(&mut self, pending: Pending) {
        self.transactions += 1;
        self.entries.push_front(Entry::Txn(pending));
    }

    /// May the first entry leave now?
    pub fn is_ready(&self, committed: Zxid) -> bool {
        match self.entries.front() {
            None => false,
            Some(Entry::Txn(p)) => p.record.header.zxid <= committed,
            Some(_) => true,
        }
    }

    /// The first entry, if it is a read.
    #[inline]
    pub fn first_read(&mut self) -> Option<&mut Request> {
        match self.entries.front_mut()? {
            Entry::Read(request) => Some(request),
            _ => None,
        }
    }

    /// The session in whose queue the first entry has its place, on a learner.
    pub fn next_queued(&self) -> Option<SessionId> {
        match self.entries.front()? {
            Entry::Txn(Pending { record, source: Source::Queued, .. }) => {
                Some(SessionId(record.header.client_id))
            }
            _ => None,
        }
    }

    /// Takes the first entry if it may leave now.
    pub fn pop_ready(&mut self, committed: Zxid) -> Option<Entry> {
        if !self.is_ready(committed) {
            return None;
        }
        let entry = self.entries.pop_front()?;
        if self.entries.is_empty() && self.entries.capacity() > CHANGES_KEPT {
            self.entries = VecDeque::new(); // nobody needs that much again soon
        }
        self.logged = self.logged.saturating_sub(1);
        if matches!(entry, Entry::Txn(_)) {
            self.transactions -= 1;
        }
        Some(entry)
    }

    /// Everything up to here is durable on this server: `note` is told of each transaction, once.
    pub fn logged(&mut self, upto: Zxid, now: Instant, mut note: impl FnMut(&TxnHeader)) {
        while let Some(entry) = self.entries.get_mut(self.logged) {
            if let Entry::Txn(pending) = entry {
                if pending.record.header.zxid > upto {
                    return;
                }
                if pending.stages.logged == Instant::default() {
                    pending.stages.logged = now;
                    note(&pending.record.header);
                }
            }
            self.logged += 1;
        }
    }

    /// The head of a transaction under way. Looks through the queue: for samples alone.
    pub fn header(&self, zxid: Zxid) -> Option<&TxnHeader> {
        self.entries.iter().find_map(|entry| match entry {
            Entry::Txn(pending) if pending.record.header.zxid == zxid => Some(&pending.record.header),
            _ => None,
        })
    }

    /// Nobody of this member waits any more: returns whose requests they were. Transactions stay.
    pub fn disown(&mut self) -> Vec<Arc<Conn>> {
        let mut conns = Vec::new();
        self.logged = 0; // reads go: places change
        for entry in std::mem::take(&mut self.entries) {
            match entry {
                Entry::Read(request) | Entry::Refused(request, _) => conns.push(request.conn),
                Entry::Txn(mut pending) => {
                    match std::mem::replace(&mut pending.source, Source::Elsewhere) {
                        Source::Client(origin) => conns.push(origin.conn),
                        Source::Confirms(request) => conns.push(request.conn),
                        _ => {}
                    }
                    self.entries.push_back(Entry::Txn(pending));
                }
            }
        }
        conns
    }

    /// Forgets what is under way.
    pub fn clear(&mut self) {
        *self = Pipeline::default();
    }

    /// Everything under way.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Transactions under way.
    pub fn transactions(&self) -> usize {
        self.transactions
    }
}

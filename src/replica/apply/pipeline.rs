//! The queue between admission and reply.
//!
//! It holds transactions in zxid order and, on a server that proposes, the requests that need no transaction but arrived
//! while earlier ones of their connection were in flight. Entries leave in the order in which they came, so a read that
//! follows a write of its session is answered from the state directly after that write.

use crate::error::Code;
use crate::limits::CHANGES_KEPT;
use crate::replica::conn::Conn;
use crate::replica::request::{Pending, Request, Source};
use crate::replica::role::{LearnerState, Waiting};
use crate::txn::TxnHeader;
use crate::types::{Instant, SessionId, Zxid};
use std::collections::VecDeque;
use std::sync::Arc;

#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "most entries are transactions, and a box would cost each an allocation"
)]
pub enum Entry {
    /// Applied when its zxid is committed.
    Txn(Pending),
    /// Answered from the tree when all earlier entries are done. This includes the close of a local session, which has
    /// no transaction.
    Read(Request),
    /// A `sync` at a leader. Answered like a read, but only after a quorum has confirmed that this server still leads.
    /// The commit of any later transaction is such a confirmation, so it never delays a write.
    Sync(Request),
    /// Refused without a transaction.
    Refused(Request, Code),
}

#[derive(Debug, Default)]
pub struct Pipeline {
    entries: VecDeque<Entry>,
    transactions: usize,
    /// The number of entries at the front that [`Pipeline::logged`] has already visited.
    logged: usize,
    /// The number of syncs, from the front, that a quorum has confirmed.
    confirmed_syncs: usize,
}

impl Pipeline {
    pub fn push(&mut self, entry: Entry) {
        if matches!(entry, Entry::Txn(_)) {
            self.transactions += 1;
        }
        self.entries.push_back(entry);
    }

    /// Returns the transaction that was taken last to the front.
    pub fn put_back(&mut self, pending: Pending) {
        self.transactions += 1;
        self.entries.push_front(Entry::Txn(pending));
    }

    /// Lets the oldest unconfirmed [`Entry::Sync`] leave.
    pub fn confirm_sync(&mut self) {
        self.confirmed_syncs += 1;
    }

    /// Whether the first entry can be processed when everything up to `committed` may be applied.
    pub fn is_ready(&self, committed: Zxid) -> bool {
        match self.entries.front() {
            None => false,
            Some(Entry::Txn(pending)) => pending.record.header.zxid <= committed,
            Some(Entry::Sync(_)) => self.confirmed_syncs > 0,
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

    /// The session of the first entry, if that is the transaction of a client of this learner.
    pub fn next_queued(&self) -> Option<SessionId> {
        match self.entries.front()? {
            Entry::Txn(Pending { record, source: Source::Queued, .. }) => {
                Some(SessionId(record.header.client_id))
            }
            _ => None,
        }
    }

    /// Takes the first entry if it [is ready](Pipeline::is_ready).
    pub fn pop_ready(&mut self, committed: Zxid) -> Option<Entry> {
        if !self.is_ready(committed) {
            return None;
        }
        let entry = self.entries.pop_front()?;
        if self.entries.is_empty() && self.entries.capacity() > CHANGES_KEPT {
            // Frees the memory of a burst.
            self.entries = VecDeque::new();
        }
        self.logged = self.logged.saturating_sub(1);
        match entry {
            Entry::Txn(_) => self.transactions -= 1,
            Entry::Sync(_) => self.confirmed_syncs -= 1,
            Entry::Read(_) | Entry::Refused(..) => {}
        }
        Some(entry)
    }

    /// Records when the transactions up to `upto` became durable on this server, and calls `note` once for each.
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

    /// Finds a transaction by a linear search, which is only acceptable for sampled metrics.
    pub fn header(&self, zxid: Zxid) -> Option<&TxnHeader> {
        self.entries.iter().find_map(|entry| match entry {
            Entry::Txn(pending) if pending.record.header.zxid == zxid => Some(&pending.record.header),
            _ => None,
        })
    }

    /// Removes all requests and returns their connections, once per request. The transactions stay, because they may
    /// still be committed.
    pub fn disown(&mut self) -> Vec<Arc<Conn>> {
        let mut conns = Vec::new();
        self.logged = 0;
        self.confirmed_syncs = 0;
        for entry in std::mem::take(&mut self.entries) {
            match entry {
                Entry::Read(request) | Entry::Sync(request) | Entry::Refused(request, _) => {
                    conns.push(request.conn)
                }
                Entry::Txn(mut pending) => {
                    conns.extend(pending.take_source().into_conn());
                    self.entries.push_back(Entry::Txn(pending));
                }
            }
        }
        conns
    }

    /// Like [`Pipeline::disown`], but the requests move to the queues of their sessions. Only a former leader has any.
    pub fn move_requests_to(&mut self, learner: &mut LearnerState) {
        self.logged = 0;
        self.confirmed_syncs = 0;
        for entry in std::mem::take(&mut self.entries) {
            match entry {
                Entry::Read(request) | Entry::Sync(request) => learner.adopt_read(request),
                Entry::Refused(request, code) => {
                    learner.push(request.conn.session_id(), Waiting::Refused(request, code))
                }
                Entry::Txn(mut pending) => {
                    match pending.take_source() {
                        Source::Client(origin) => {
                            learner.adopt_write(origin, pending.stages.received);
                            pending.source = Source::Queued;
                        }
                        Source::Queued => pending.source = Source::Queued,

                        Source::Own | Source::Elsewhere | Source::Resumes(..) => {}
                    }
                    self.entries.push_back(Entry::Txn(pending));
                }
            }
        }
    }

    /// The zxid of the last entry, if that is a transaction.
    pub fn last_zxid(&self) -> Option<Zxid> {
        match self.entries.back()? {
            Entry::Txn(pending) => Some(pending.record.header.zxid),
            _ => None,
        }
    }

    /// Removes the last entry if it is a transaction after `last`.
    pub fn pop_after(&mut self, last: Zxid) -> Option<Pending> {
        self.last_zxid().filter(|zxid| *zxid > last)?;
        let Entry::Txn(pending) = self.entries.pop_back()? else { return None };
        self.transactions -= 1;
        self.logged = self.logged.min(self.entries.len());
        Some(pending)
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// The number of entries that are transactions.
    pub fn transactions(&self) -> usize {
        self.transactions
    }
}

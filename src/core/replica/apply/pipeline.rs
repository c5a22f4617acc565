//! The queue in which transactions and requests wait between admission and their reply.
//!
//! The pipeline holds transactions in zxid order. On a leader or a standalone server it also holds the
//! requests that need no transaction but that a connection's thread could not answer, usually because an
//! earlier request of the same connection was in flight.
//!
//! Entries leave strictly in the order of the queue, and an uncommitted transaction blocks
//! everything after it. A read therefore sees the earlier writes of its session and none of the later ones,
//! and replies are sent in request order. A learner keeps its clients' requests in a queue per session
//! instead (see the `held` module).

use crate::limits::CHANGES_KEPT;
use crate::replica::conn::Conn;
use crate::replica::refusal::Refusal;
use crate::replica::request::{PendingTxn, Request, TxnSource};
use crate::replica::role::{LearnerState, QueuedRequest};
use crate::txn::TxnHeader;
use crate::types::{Instant, SessionId, Zxid};
use std::collections::VecDeque;
use std::sync::Arc;

#[derive(Debug)]
pub(crate) enum PipelineEntry {
    /// A transaction, which is applied once its zxid is committed.
    Txn(PendingTxn),
    /// A request that is answered from the tree once all earlier entries are done. This includes the close of
    /// a local session, which needs no transaction.
    Read(Request),
    /// A `sync` on a leader. It is answered like a read, but only after a quorum has confirmed that this
    /// server is still the leader. The commit of any later transaction is such a confirmation, so a `sync`
    /// never delays a write.
    Sync(Request),
    /// A request that is answered with this error, without a transaction.
    Refused(Request, Refusal),
}

#[derive(Debug, Default)]
pub(crate) struct Pipeline {
    entries: VecDeque<PipelineEntry>,
    /// The number of entries that are transactions.
    transactions: usize,
    /// The number of entries at the front that [`Pipeline::logged`] has already visited.
    logged: usize,
    /// The number of queued syncs that a quorum has confirmed. Syncs are confirmed oldest first.
    confirmed_syncs: usize,
}

impl Pipeline {
    pub(crate) fn push(&mut self, entry: PipelineEntry) {
        if matches!(entry, PipelineEntry::Txn(_)) {
            self.transactions += 1;
        }
        self.entries.push_back(entry);
    }

    /// Adds a request before all entries that may be waiting for a quorum. Requests that are added in this way keep
    /// their order.
    pub(crate) fn push_before_proposals(&mut self, entry: PipelineEntry) {
        let is_ready =
            |entry: &PipelineEntry| matches!(entry, PipelineEntry::Read(_) | PipelineEntry::Refused(..));
        assert!(is_ready(&entry), "a transaction or a sync would overtake an earlier one");
        let index = self.entries.iter().take_while(|entry| is_ready(entry)).count();
        self.logged += usize::from(index < self.logged);
        self.entries.insert(index, entry);
    }

    /// Puts the transaction that was just popped back at the front.
    pub(crate) fn put_back(&mut self, pending: PendingTxn) {
        self.transactions += 1;
        self.entries.push_front(PipelineEntry::Txn(pending));
    }

    /// Marks the oldest unconfirmed [`PipelineEntry::Sync`] as confirmed, so that it can be answered.
    pub(crate) fn confirm_sync(&mut self) {
        self.confirmed_syncs += 1;
    }

    /// Returns whether the first entry can be processed, given that the transactions up to `committed` may be
    /// applied.
    pub(crate) fn is_ready(&self, committed: Zxid) -> bool {
        match self.entries.front() {
            None => false,
            Some(PipelineEntry::Txn(pending)) => pending.record.header.zxid <= committed,
            Some(PipelineEntry::Sync(_)) => self.confirmed_syncs > 0,
            Some(_) => true,
        }
    }

    /// Returns the first entry if it is a read.
    #[inline]
    pub(crate) fn first_read(&mut self) -> Option<&mut Request> {
        match self.entries.front_mut()? {
            PipelineEntry::Read(request) => Some(request),
            _ => None,
        }
    }

    /// Returns the session of the first entry, if that entry is a transaction for a client of this learner.
    pub(crate) fn next_queued(&self) -> Option<SessionId> {
        match self.entries.front()? {
            PipelineEntry::Txn(PendingTxn { record, source: TxnSource::Queued, .. }) => {
                Some(SessionId(record.header.client_id))
            }
            _ => None,
        }
    }

    /// Removes and returns the first entry if it [is ready](Pipeline::is_ready).
    pub(crate) fn pop_ready(&mut self, committed: Zxid) -> Option<PipelineEntry> {
        if !self.is_ready(committed) {
            return None;
        }
        let entry = self.entries.pop_front()?;
        if self.entries.is_empty() && self.entries.capacity() > CHANGES_KEPT {
            // Release the memory that a burst of requests has left allocated.
            self.entries = VecDeque::new();
        }
        self.logged = self.logged.saturating_sub(1);
        match entry {
            PipelineEntry::Txn(_) => self.transactions -= 1,
            PipelineEntry::Sync(_) => self.confirmed_syncs -= 1,
            PipelineEntry::Read(_) | PipelineEntry::Refused(..) => {}
        }
        Some(entry)
    }

    /// Records `now` as the time at which the transactions up to `upto` became durable on this server, and
    /// calls `note` once for each of them.
    pub(crate) fn logged(&mut self, upto: Zxid, now: Instant, mut note: impl FnMut(&TxnHeader)) {
        while let Some(entry) = self.entries.get_mut(self.logged) {
            if let PipelineEntry::Txn(pending) = entry {
                if pending.record.header.zxid > upto {
                    return;
                }
                // `self.logged` is reset when requests are removed, so a transaction can be visited more than
                // once.
                if pending.stages.logged == Instant::default() {
                    pending.stages.logged = now;
                    note(&pending.record.header);
                }
            }
            self.logged += 1;
        }
    }

    /// Returns the header of a queued transaction. The search is linear, so use this only for sampled
    /// metrics.
    pub(crate) fn header(&self, zxid: Zxid) -> Option<&TxnHeader> {
        self.entries.iter().find_map(|entry| match entry {
            PipelineEntry::Txn(pending) if pending.record.header.zxid == zxid => Some(&pending.record.header),
            _ => None,
        })
    }

    /// Removes all client requests, and returns the connection of each. The transactions stay, because they
    /// may still be committed.
    pub(crate) fn detach_requests(&mut self) -> Vec<Arc<Conn>> {
        let mut conns = Vec::new();
        self.logged = 0;
        self.confirmed_syncs = 0;
        for entry in std::mem::take(&mut self.entries) {
            match entry {
                PipelineEntry::Read(request)
                | PipelineEntry::Sync(request)
                | PipelineEntry::Refused(request, _) => conns.push(request.conn),
                PipelineEntry::Txn(mut pending) => {
                    conns.extend(pending.take_source().into_conn());
                    self.entries.push_back(PipelineEntry::Txn(pending));
                }
            }
        }
        conns
    }

    /// Like [`Pipeline::detach_requests`], but moves the requests to the queues of their sessions. Only a
    /// former leader has requests to move, because a learner keeps them in those queues already.
    pub(crate) fn move_requests_to(&mut self, learner: &mut LearnerState) {
        self.logged = 0;
        self.confirmed_syncs = 0;
        for entry in std::mem::take(&mut self.entries) {
            match entry {
                PipelineEntry::Read(request) | PipelineEntry::Sync(request) => learner.adopt_read(request),
                PipelineEntry::Refused(request, refusal) => {
                    learner.push(request.conn.session_id(), QueuedRequest::Refused(request, refusal))
                }
                PipelineEntry::Txn(mut pending) => {
                    match pending.take_source() {
                        TxnSource::Client(origin) => {
                            learner.adopt_write(origin, pending.stages.received);
                            pending.source = TxnSource::Queued;
                        }
                        TxnSource::Queued => pending.source = TxnSource::Queued,
                        TxnSource::Barrier(conn) => {
                            let header = &pending.record.header;
                            learner.push_barrier(SessionId(header.client_id), conn, header.zxid);
                        }
                        TxnSource::Own | TxnSource::Remote | TxnSource::SessionResume(..) => {}
                    }
                    self.entries.push_back(PipelineEntry::Txn(pending));
                }
            }
        }
    }

    /// Returns the zxid of the last entry, if that entry is a transaction.
    pub(crate) fn last_zxid(&self) -> Option<Zxid> {
        match self.entries.back()? {
            PipelineEntry::Txn(pending) => Some(pending.record.header.zxid),
            _ => None,
        }
    }

    /// Removes and returns the last entry if it is a transaction after `last`.
    pub(crate) fn pop_after(&mut self, last: Zxid) -> Option<PendingTxn> {
        self.last_zxid().filter(|zxid| *zxid > last)?;
        let PipelineEntry::Txn(pending) = self.entries.pop_back()? else { return None };
        self.transactions -= 1;
        self.logged = self.logged.min(self.entries.len());
        Some(pending)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the number of entries that are transactions.
    pub(crate) fn transactions(&self) -> usize {
        self.transactions
    }
}

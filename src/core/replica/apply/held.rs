//! Answers the requests that wait in their session's queue on a learner ([`LearnerState`]).
//!
//! A learner answers reads itself, but forwards writes and syncs to the leader. To keep each session's
//! requests in order, a read that follows a forwarded request is *held* until that request is complete. The
//! read must then be answered before the session's next write is applied. Otherwise the read would see a
//! write that the client sent later. (Held reads are unrelated to holding connections through an election.)
//!
//! If more reads are ready than fit in a step, their session is *postponed*, and [`Task::HeldReads`]
//! continues with it in a later step.
//!
//! [`LearnerState`]: crate::replica::role::LearnerState

use super::Applier;
use crate::replica::context::Context;
use crate::replica::observe::SessionQueueStats;
use crate::replica::request::{PendingTxn, TxnSource};
use crate::replica::role::{QueuedRequest, RoleState};
use crate::replica::store::Store;
use crate::replica::work::{Budget, Task};
use crate::types::{SessionId, mutant};

/// The result of looking for the request that a committed transaction belongs to.
pub(super) enum ClaimResult {
    /// The transaction can be applied. Contains the statistics of the session's queue if the request was
    /// found there.
    Done(Option<SessionQueueStats>),
    /// An earlier read of the same session needs more steps, so the transaction has to wait.
    Blocked,
}

impl Applier {
    /// Answers a request that is not forwarded to the leader, or queues it if it cannot be answered yet.
    pub(crate) fn answer_in_session(
        &mut self,
        cx: &mut Context<'_>,
        session: SessionId,
        entry: QueuedRequest,
    ) {
        let Some(learner) = cx.role.learner_mut() else { return };
        let sets_watches = matches!(&entry, QueuedRequest::Read(request) if request.watches.is_some());
        if learner.has_queued_requests(session) {
            // An earlier request of this session is in flight. This one is answered after it.
            learner.push(session, entry);
        } else if self.is_occupied() || sets_watches {
            // An operation in progress occupies the tree, or this is a `setWatches` that may need several
            // steps. No commit will trigger the reply, so the session is postponed to a later step.
            learner.push(session, entry);
            learner.postpone(session);
        } else {
            let store = cx.shared.store();
            self.answer_waiting(cx, &store, entry);
        }
    }

    /// Replies to the syncs that the leader has answered, once the tree has caught up with them.
    pub(crate) fn answer_syncs(&mut self, cx: &mut Context<'_>) {
        let budget = cx.meter.budget(Task::HeldReads);
        // A sync is complete when the pipeline has no transaction left at or before its zxid.
        while let Some(learner) = cx.role.learner_mut()
            && let Some(zxid) = learner.next_sync()
            && !self.pipeline.is_ready(zxid)
        {
            if let Some(session) = learner.complete_sync() {
                let store = cx.shared.store();
                self.answer_ready(cx, &store, session, budget);
            }
        }
    }

    /// Takes a transaction's request out of its session's queue and makes it the transaction's source. Any
    /// earlier requests in the queue are answered first, because they must not see this transaction.
    pub(super) fn claim(
        &mut self,
        cx: &mut Context<'_>,
        store: &Store,
        pending: &mut PendingTxn,
    ) -> ClaimResult {
        let session = SessionId(pending.record.header.client_id);
        while let Some(learner) = cx.role.learner_mut()
            && let figures = learner.queue_metrics(session)
            && let Some(entry) = learner.pop(session)
        {
            if let QueuedRequest::Write { origin, received, .. } = entry {
                pending.stages.received = received;
                pending.source = origin.map_or(TxnSource::Remote, TxnSource::Client);
                pending.restore_create2_parts();
                return ClaimResult::Done(Some(figures));
            }
            // This entry can be a sync that the leader has not answered yet. The leader received the sync
            // before the write, so the commit of the write completes the sync too.
            self.answer_waiting(cx, store, entry);
            if self.is_occupied() {
                return ClaimResult::Blocked;
            }
        }
        // The request is no longer queued, so the transaction is applied without a reply.
        pending.source = TxnSource::Remote;
        ClaimResult::Done(None)
    }

    /// Answers the requests at the front of a session's queue that are ready. If the budget runs out, the
    /// remainder is left for [`Task::HeldReads`].
    pub(super) fn answer_ready(
        &mut self,
        cx: &mut Context<'_>,
        store: &Store,
        session: SessionId,
        budget: Budget,
    ) {
        let budget = if mutant::on("held-reads-at-once") { Budget::UNLIMITED } else { budget };
        while let is_over = self.is_step_over(cx, budget)
            && let Some(learner) = cx.role.learner_mut()
            && learner.is_ready(session)
        {
            if is_over {
                return learner.postpone(session);
            }
            // A `setWatches` stays at the front of the queue until all its paths are registered.
            if let Some(work) =
                learner.first_read(session).and_then(|read| read.set_watches(cx.shared, store))
            {
                cx.meter.charge(work);
                continue;
            }
            let Some(entry) = learner.pop(session) else { return };
            self.answer_waiting(cx, store, entry);
        }
    }

    /// Answers the requests of the sessions that earlier steps postponed.
    #[inline]
    pub(super) fn answer_held_reads(&mut self, cx: &mut Context<'_>, budget: Budget) {
        while !self.is_step_over(cx, budget)
            && let Some(session) = cx.role.learner_mut().and_then(|learner| learner.pop_postponed())
        {
            let store = cx.shared.store();
            self.answer_ready(cx, &store, session, budget);
        }
    }

    /// Returns the session of the next transaction, if that session has postponed reads that must be answered
    /// before the transaction is applied.
    pub(super) fn reads_before_next(&self, role: &RoleState) -> Option<SessionId> {
        let learner = role.learner().filter(|learner| learner.has_postponed())?;
        self.pipeline.next_queued().filter(|session| learner.is_ready(*session))
    }

    fn answer_waiting(&mut self, cx: &mut Context<'_>, store: &Store, entry: QueuedRequest) {
        match entry {
            QueuedRequest::Read(request) | QueuedRequest::Sync { request, .. } => {
                self.read(cx, store, request)
            }
            QueuedRequest::Refused(request, refusal) => self.refuse(cx, store, &request, refusal),
            QueuedRequest::Barrier { conn, .. } => cx.finish_request(&conn),
            QueuedRequest::Write { .. } => unreachable!("a write is answered by its transaction"),
        }
    }
}

//! On a learner: answers the requests that wait in the queue of their session ([`LearnerState`]).
//!
//! A read that follows a forwarded write or `sync` of its session waits for it. It must then be answered before the
//! session's next write is applied, or it would see a change that its client made later.
//!
//! [`LearnerState`]: crate::replica::role::LearnerState

use super::Applier;
use crate::replica::context::Context;
use crate::replica::observe::SessionQueue;
use crate::replica::request::{Pending, Source};
use crate::replica::role::{RoleState, Waiting};
use crate::replica::store::Store;
use crate::replica::work::{Budget, Task};
use crate::types::{SessionId, mutant};

/// The result of looking for the request to which a committed transaction belongs.
pub(super) enum Claim {
    /// The transaction can be applied. If its request was found, these are the figures of the session's queue.
    Done(Option<SessionQueue>),
    /// An earlier read of the session holds the tree, so the transaction has to wait.
    Blocked,
}

impl Applier {
    /// Answers a request that is not forwarded, after the earlier requests of its session.
    pub fn answer_in_session(&mut self, cx: &mut Context<'_>, session: SessionId, entry: Waiting) {
        let Some(learner) = cx.role.learner_mut() else { return };
        let sets_watches = matches!(&entry, Waiting::Read(request) if request.watches.is_some());
        if learner.is_waiting(session) {
            learner.push(session, entry);
        } else if self.is_occupied() || sets_watches {
            learner.push(session, entry);
            learner.postpone(session);
        } else {
            let store = cx.shared.store();
            self.answer_waiting(cx, &store, entry);
        }
    }

    /// Answers the syncs that the leader has answered and for which the tree has come far enough.
    pub fn answer_syncs(&mut self, cx: &mut Context<'_>) {
        let budget = cx.meter.budget(Task::HeldReads);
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

    /// Takes the request of a transaction out of its session's queue and makes it the transaction's source. The entries
    /// before it are answered first.
    pub(super) fn claim(&mut self, cx: &mut Context<'_>, store: &Store, pending: &mut Pending) -> Claim {
        let session = SessionId(pending.record.header.client_id);
        while let Some(learner) = cx.role.learner_mut()
            && let figures = learner.figures(session)
            && let Some(entry) = learner.pop(session)
        {
            if let Waiting::Write { origin, received, .. } = entry {
                pending.stages.received = received;
                pending.source = origin.map_or(Source::Elsewhere, Source::Client);
                pending.restore_create2_parts();
                return Claim::Done(Some(figures));
            }
            // This can be a sync whose answer has not arrived. The leader had it before the write, so the write's
            // commit answers it too.
            self.answer_waiting(cx, store, entry);
            if self.is_occupied() {
                return Claim::Blocked;
            }
        }
        pending.source = Source::Elsewhere;
        Claim::Done(None)
    }

    /// Answers the session's requests that are ready. What does not fit the budget is left for [`Task::HeldReads`].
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

    /// Answers the requests that earlier steps left.
    #[inline]
    pub(super) fn answer_held_reads(&mut self, cx: &mut Context<'_>, budget: Budget) {
        while !self.is_step_over(cx, budget)
            && let Some(session) = cx.role.learner_mut().and_then(|learner| learner.pop_postponed())
        {
            let store = cx.shared.store();
            self.answer_ready(cx, &store, session, budget);
        }
    }

    /// The session of the next transaction, if it has postponed reads that must not see that transaction.
    pub(super) fn reads_before_next(&self, role: &RoleState) -> Option<SessionId> {
        let learner = role.learner().filter(|learner| learner.has_postponed())?;
        self.pipeline.next_queued().filter(|session| learner.is_ready(*session))
    }

    fn answer_waiting(&mut self, cx: &mut Context<'_>, store: &Store, entry: Waiting) {
        match entry {
            Waiting::Read(request) | Waiting::Sync { request, .. } => self.read(cx, store, request),
            Waiting::Refused(request, code) => self.refuse(cx, store, &request, code),
            Waiting::Write { .. } => unreachable!("a write is answered by its transaction"),
        }
    }
}

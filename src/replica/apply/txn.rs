//! The way of one committed transaction: into the tree, to the watchers, and back to its client.

use super::held::Claim;
use super::in_progress::{Committed, InProgress, LongTxn, Unanswered, is_long};
use super::written::{units, written};
use super::{Applier, reply};
use crate::error::Code;
use crate::proto::MultiCursor;
use crate::replica::context::Context;
use crate::replica::observe::Applied;
use crate::replica::request::{Pending, Source};
use crate::replica::session::connect;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::replica::work::Budget;
use crate::replica::{audit, session};
use crate::tree::Changes;
use crate::txn::{Txn, kind};
use crate::types::stages::StageTimes;
use crate::types::{ServerRole, SessionId};

impl Applier {
    pub(super) fn apply(
        &mut self,
        cx: &mut Context<'_>,
        store: &mut Store,
        pending: Pending,
        budget: Budget,
    ) {
        let mut txn = Committed::new(pending);
        if matches!(txn.pending.source, Source::Queued) {
            txn.queued = Some(SessionId(txn.pending.record.header.client_id));
            match self.claim(cx, store, &mut txn.pending) {
                Claim::Done(queue) => txn.queue = queue,
                Claim::Blocked => return self.pipeline.put_back(txn.pending),
            }
        }
        if is_long(&cx.shared.config, store, &txn.pending) {
            self.keep(InProgress::Txn(LongTxn::new(txn)));
        } else {
            self.apply_whole(cx, store, txn, budget);
        }
    }

    /// A list for the changes of a transaction. It discards them unless watches or the audit need them.
    pub(super) fn changes<'t>(&mut self, shared: &Shared) -> Changes<'t> {
        // Adding a watch needs the store, so no other thread can add one while this thread holds it for writing.
        let has_watchers =
            *self.has_watchers.get_or_insert_with(|| shared.audited() || !shared.watches.lock().is_empty());
        if has_watchers { Changes::default() } else { Changes::unheard() }
    }

    #[inline]
    fn apply_whole(&mut self, cx: &mut Context<'_>, store: &mut Store, txn: Committed, budget: Budget) {
        let shared = cx.shared;
        let pending = &txn.pending;
        let record = &pending.record;
        let mut changes = self.changes(shared);
        let acl_before = if shared.audited() { audit::acl_of(&store.tree, &record.txn) } else { None };
        let before = store.tree.node_count();
        let applied = store.tree.apply(&record.header, &record.txn, &mut changes);
        cx.meter.charge(units(&record.txn, before.saturating_sub(store.tree.node_count())));
        let outstanding = cx.proposer.applied(record.header.zxid);
        if !self.digests.verify(shared, cx.role, store, record) {
            drop(changes);
            return cx.abandon(txn.pending.source);
        }
        cx.meter.charge(self.delivery.begin(shared, &changes.all, cx.wakeups));
        if shared.audited() {
            if let Txn::Multi(parts) = &record.txn {
                let mut cursor = MultiCursor::default();
                audit::parts_applied(shared, pending, &mut cursor, parts, &applied.parts, &changes.all);
            }
            audit::applied(shared, pending, &applied, &changes.all, acl_before.as_deref());
        }
        drop(changes);
        if applied.code == Code::Ok {
            written(shared, &record.txn);
        }
        self.answer_after_events(cx, store, Unanswered { txn, applied, changes: outstanding }, budget);
    }

    /// Queues the next notifications of the last transaction, and its reply after the last of them.
    pub(super) fn resume_delivery(&mut self, cx: &mut Context<'_>, unanswered: Unanswered) {
        let mut store = cx.shared.store_mut();
        cx.meter.charge(self.delivery.resume(cx.shared, cx.wakeups));
        self.answer_after_events(cx, &mut store, unanswered, Budget::NONE);
    }

    /// Replies now if all notifications are queued, and otherwise in a later step.
    #[inline]
    pub(super) fn answer_after_events(
        &mut self,
        cx: &mut Context<'_>,
        store: &mut Store,
        unanswered: Unanswered,
        budget: Budget,
    ) {
        if self.delivery.is_unfinished() {
            // A snapshot may begin before the reply, and its session table must agree with its tree.
            store.note_session(&unanswered.txn.pending.record);
            self.keep(InProgress::Notify(unanswered));
        } else {
            self.answer(cx, store, unanswered, budget);
        }
    }

    /// Completes a transaction after its notifications: its effects on sessions, its reply, and the reads that waited.
    #[inline]
    fn answer(&mut self, cx: &mut Context<'_>, store: &mut Store, unanswered: Unanswered, budget: Budget) {
        let Unanswered { txn: Committed { mut pending, queued, mut queue }, applied, changes } = unanswered;
        let shared = cx.shared;
        let header = pending.record.header;
        let role = cx.role.for_metrics();
        let own = pending.origin().is_some();
        let is_long = pending.parts() > shared.config.parts_at_once;
        let stages = stamp(&mut pending.stages, role, cx);
        self.last = self.last.max(header.zxid);

        session::apply_effects(cx, store, &pending);
        reply::reply(shared, store, &pending, &applied, cx.now);
        match pending.source {
            Source::Client(origin) => {
                shared.end_flight(&origin.conn);
                self.report.count_reply();
                cx.wakeups.add(&origin.conn);
            }
            Source::Resumes(conn, session) => connect::take_over(cx, conn, session, header.zxid),
            Source::Own | Source::Elsewhere | Source::Queued => {}
        }

        let reads_before = self.report.reads();
        if let Some(session) = queued {
            self.answer_ready(cx, store, session, budget);
        }
        if let Some(queue) = &mut queue {
            queue.reads_after = self.report.reads() - reads_before;
        }

        if is_long {
            // Freeing is slow, because each part has several allocations.
            shared.discard(8 * applied.parts.len(), (applied, pending.record.txn));
        } else {
            store.tree.take_back(applied);
            cx.proposer.recycle(pending.record.txn);
        }
        let reconfigures = header.kind == kind::RECONFIG;
        let age_ms = cx.now.wall_ms.saturating_sub(header.time);
        let figures = Applied { role, own, reconfigures, age_ms, stages, changes, queue };
        self.report.count_transaction(shared, figures);
    }
}

/// Records that a transaction is applied now, and returns its times including that of the reply.
#[inline]
fn stamp(stages: &mut StageTimes, role: ServerRole, cx: &Context<'_>) -> StageTimes {
    let now = cx.now.mono;
    if role == ServerRole::Standalone {
        // On a standalone server, becoming durable is the commit.
        stages.logged = now;
    }
    stages.committed = now;
    stages.applied = now;
    StageTimes { replied: now, ..*stages }
}

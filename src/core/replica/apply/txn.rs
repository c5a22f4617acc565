//! Processes one committed transaction: applies it to the tree, notifies the watchers, and replies to the
//! client.

use super::held::ClaimResult;
use super::in_progress::{CommittedTxn, InProgress, LongTxn, Unanswered, is_long};
use super::written::{apply_cost, report_ttl_nodes, report_written};
use super::{Applier, reply};
use crate::error::Code;
use crate::proto::MultiCursor;
use crate::replica::context::Context;
use crate::replica::observe::AppliedStats;
use crate::replica::request::{PendingTxn, TxnSource};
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
    /// Applies a committed transaction, or starts applying it if it is too large for one step.
    pub(super) fn apply(
        &mut self,
        cx: &mut Context<'_>,
        store: &mut Store,
        pending: PendingTxn,
        budget: Budget,
    ) {
        let mut txn = CommittedTxn::new(pending);
        // On a learner, the request is in its session's queue, possibly after reads that have to be answered
        // first.
        if matches!(txn.pending.source, TxnSource::Queued) {
            txn.queued = Some(SessionId(txn.pending.record.header.client_id));
            match self.claim(cx, store, &mut txn.pending) {
                ClaimResult::Done(queue) => txn.queue = queue,
                ClaimResult::Blocked => return self.pipeline.put_back(txn.pending),
            }
        }
        if is_long(&cx.shared.config, store, &txn.pending) {
            self.set_in_progress(InProgress::Txn(LongTxn::new(txn)));
        } else {
            self.apply_whole(cx, store, txn, budget);
        }
    }

    /// Returns a collector for the changes of a transaction. If no watch exists and auditing is disabled, the
    /// collector discards them.
    pub(super) fn changes<'t>(&mut self, shared: &Shared) -> Changes<'t> {
        // The cached value is safe to use because adding a watch requires the store's lock. No other thread
        // can add one while this thread holds the write lock.
        let has_watchers =
            *self.has_watchers.get_or_insert_with(|| shared.audited() || !shared.watches.lock().is_empty());
        if has_watchers { Changes::default() } else { Changes::discarding() }
    }

    /// Applies a transaction that fits into one step.
    #[inline]
    fn apply_whole(&mut self, cx: &mut Context<'_>, store: &mut Store, txn: CommittedTxn, budget: Budget) {
        let shared = cx.shared;
        let pending = &txn.pending;
        let record = &pending.record;
        let mut changes = self.changes(shared);
        let acl_before =
            if shared.audited() { audit::acl_before_txn(&store.tree, &record.txn) } else { None };
        let before = store.tree.node_count();
        let ttl_counts = store.tree.ttl_counts();
        let applied = store.tree.apply(&record.header, &record.txn, &mut changes);
        report_ttl_nodes(shared, ttl_counts, store.tree.ttl_counts());
        cx.meter.charge(apply_cost(&record.txn, before.saturating_sub(store.tree.node_count())));
        let outstanding = cx.proposer.mark_applied(record.header.zxid);
        // The digest is checked before anything is sent, so that no client sees an event or a result from a
        // tree that has diverged.
        if !self.digests.verify(shared, cx.role, store, record) {
            drop(changes);
            return cx.abandon(txn.pending.source);
        }
        // ZooKeeper guarantees that a client gets the event for a change before it can see the change, so
        // notifications are queued before any reply.
        cx.meter.charge(self.delivery.begin(shared, &changes.all, cx.wakeups));
        // The audit record is reported before the reply is queued, so that the connection can hold back the
        // reply until the record is on disk.
        if shared.audited() {
            if let Txn::Multi(parts) = &record.txn {
                let mut cursor = MultiCursor::default();
                audit::parts_applied(shared, pending, &mut cursor, parts, &applied.parts);
            }
            audit::applied(shared, pending, &applied, &changes.all, acl_before.as_deref());
        }
        drop(changes);
        if applied.code == Code::Ok {
            report_written(shared, &record.txn);
        }
        self.answer_after_events(cx, store, Unanswered { txn, applied, changes: outstanding }, budget);
    }

    /// Queues the next batch of notifications for the last transaction. After the final batch, it also queues
    /// the reply.
    pub(super) fn resume_delivery(&mut self, cx: &mut Context<'_>, unanswered: Unanswered) {
        let mut store = cx.shared.store_mut();
        cx.meter.charge(self.delivery.resume(cx.shared, cx.wakeups));
        self.answer_after_events(cx, &mut store, unanswered, Budget::NONE);
    }

    /// Replies immediately if all notifications have been queued. Otherwise the reply is left for a later
    /// step.
    #[inline]
    pub(super) fn answer_after_events(
        &mut self,
        cx: &mut Context<'_>,
        store: &mut Store,
        unanswered: Unanswered,
        budget: Budget,
    ) {
        if self.delivery.is_unfinished() {
            // A snapshot may begin before the reply is queued, and its session table must be consistent with
            // its tree. The table is therefore updated now.
            store.note_session(&unanswered.txn.pending.record);
            self.set_in_progress(InProgress::Notify(unanswered));
        } else {
            self.answer(cx, store, unanswered, budget);
        }
    }

    /// Completes a transaction whose notifications are all queued: updates the sessions, queues the reply,
    /// and answers the reads that were waiting for it.
    #[inline]
    fn answer(&mut self, cx: &mut Context<'_>, store: &mut Store, unanswered: Unanswered, budget: Budget) {
        let Unanswered { txn: CommittedTxn { mut pending, queued, mut queue }, applied, changes } =
            unanswered;
        let shared = cx.shared;
        let header = pending.record.header;
        let role = cx.role.for_metrics();
        let own = pending.origin().is_some();
        let is_long = pending.parts() > shared.config.parts_at_once;
        let stages = record_stage_times(&mut pending.stages, role, cx);
        self.last = self.last.max(header.zxid);

        session::apply_effects(cx, store, &pending);
        if shared.audited() {
            shared.observer.decided_up_to(header.zxid);
        }
        reply::reply(shared, store, &pending, &applied, cx.now);
        match pending.source {
            TxnSource::Client(origin) => {
                // The in-flight count is lowered only after the reply is queued. Once the count is zero, the
                // connection's thread answers later reads itself, and their replies must follow this one.
                shared.end_request(&origin.conn);
                self.metrics.count_reply();
                cx.wakeups.add(&origin.conn);
            }
            // The move of the session is now committed, so the connect request can be answered.
            TxnSource::SessionResume(conn, session) => connect::take_over(cx, conn, session, header.zxid),
            TxnSource::Barrier(conn) => cx.finish_request(&conn),
            TxnSource::Own | TxnSource::Remote | TxnSource::Queued => {}
        }

        let reads_before = self.metrics.reads();
        // On a learner, the reads that followed this write in its session can now be answered.
        if let Some(session) = queued {
            self.answer_ready(cx, store, session, budget);
        }
        if let Some(queue) = &mut queue {
            queue.reads_after = self.metrics.reads() - reads_before;
        }

        if is_long {
            // Freeing a long multi is slow because each part has several allocations, so another thread does
            // it.
            shared.discard(8 * applied.parts.len(), (applied, pending.record.txn));
        } else {
            store.tree.recycle_result(applied);
            cx.proposer.recycle(pending.record.txn);
        }
        let reconfigures = header.kind == kind::RECONFIG;
        let age_ms = cx.now.wall_ms.saturating_sub(header.time);
        let figures = AppliedStats { role, own, reconfigures, age_ms, stages, changes, queue };
        self.metrics.count_transaction(shared, figures);
    }
}

/// Records that a transaction is being committed and applied now. Returns a copy of its stage times in which
/// the reply time is also set.
#[inline]
fn record_stage_times(stages: &mut StageTimes, role: ServerRole, cx: &Context<'_>) -> StageTimes {
    let now = cx.now.mono;
    if role == ServerRole::Standalone {
        // On a standalone server, a transaction is committed at the moment it becomes durable.
        stages.logged = now;
    }
    stages.committed = now;
    stages.applied = now;
    StageTimes { replied: now, ..*stages }
}

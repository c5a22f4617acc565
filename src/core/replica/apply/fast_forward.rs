//! What the applier does when a role ends: it disconnects or holds the clients, and reconciles the pipeline
//! with the local log.
//!
//! A member votes with the last zxid in its log, and the next leader synchronizes it from that zxid. The tree
//! must therefore contain every logged transaction, including those that were not committed when the role
//! ended. No client sees these transactions, because the member does not serve again until a new leader has
//! either committed or truncated them.
//!
//! The exception is a member that holds its connections through the election, which does not apply the
//! uncommitted transactions. They stay in the pipeline until the new leader has committed or truncated them.

use super::Applier;
use super::in_progress::{CommittedTxn, InProgress, LongTxn, is_long};
use super::pipeline::{Pipeline, PipelineEntry};
use super::written::apply_cost;
use crate::disk::Durable;
use crate::replica::context::Context;
use crate::replica::request::TxnSource;
use crate::replica::role::{LearnerState, RoleState};
use crate::replica::session;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::replica::work::{Task, WorkMeter};
use crate::tree::Changes;
use crate::txn::{Record, Txn};
use crate::types::{SessionId, Zxid, mutant};

impl Applier {
    /// Closes every connection and abandons all requests in flight. Their transactions stay in the pipeline,
    /// because they may still be committed.
    pub(crate) fn stop_serving(&mut self, cx: &mut Context<'_>, why: &'static str) {
        // A request in flight is in the pipeline, in a session's queue on a learner, or in the operation in
        // progress. It is in only one of these places, so it is subtracted from the in-flight counts exactly
        // once.
        let mut waiting = self.pipeline.detach_requests();
        if let Some(learner) = cx.role.learner_mut() {
            waiting.extend(learner.stop());
        }
        for conn in &waiting {
            cx.finish_request(conn);
        }
        self.abandon_in_progress(cx);
        session::disconnect_all(cx, why);
        // With all watchers disconnected, the remaining notifications can be dropped.
        self.delivery.end(cx.shared, cx.wakeups);
    }

    /// Moves the requests in flight to the queues of their sessions when the member begins to hold its
    /// connections.
    pub(crate) fn move_requests_to(&mut self, learner: &mut LearnerState) {
        self.pipeline.move_requests_to(learner);
    }

    /// Discards the transactions after `last` while the member holds its connections. Their requests go back
    /// to waiting for a proposal.
    pub(crate) fn discard_after(&mut self, shared: &Shared, last: Zxid, learner: &mut LearnerState) {
        while let Some(pending) = self.pipeline.pop_after(last) {
            if matches!(pending.source, TxnSource::Queued) && !mutant::on("truncated-write-stays-matched") {
                learner.unmatch_proposal(SessionId(pending.record.header.client_id));
            }
        }
        self.last = shared.store().tree.last_zxid();
        self.committed = self.last;
    }

    /// Runs one step of applying the transactions up to `last`, the end of the local log, without
    /// notifications or replies. Returns true when all of them are applied.
    pub(crate) fn fast_forward(
        &mut self,
        shared: &Shared,
        meter: &mut WorkMeter,
        last: &Durable<Zxid>,
    ) -> bool {
        // A partly applied transaction has to be finished before the next one can begin.
        if self.fast_forward_long_txn(shared, meter) {
            return false;
        }
        let budget = meter.budget(Task::Commits);
        let mut store = shared.store_mut();
        while !meter.is_spent(budget)
            && let Some(PipelineEntry::Txn(pending)) = self.pipeline.pop_ready(*last.get())
        {
            if is_long(&shared.config, &store, &pending) {
                self.set_in_progress(InProgress::Txn(LongTxn::new(CommittedTxn::new(pending))));
                return false;
            }
            let before = store.tree.node_count();
            self.apply_silently(shared, &mut store, &pending.record);
            meter.charge(apply_cost(&pending.record.txn, before.saturating_sub(store.tree.node_count())));
        }
        if self.pipeline.is_ready(*last.get()) {
            return false;
        }
        // Any transactions that are still in the pipeline never reached the local log, so they are discarded.
        self.restart(store.tree.last_zxid());
        true
    }

    /// Finishes a partly applied transaction, if there is one, and discards all transactions that have not
    /// been started.
    pub(crate) fn discard_unapplied(&mut self, shared: &Shared, meter: &mut WorkMeter) {
        while self.fast_forward_long_txn(shared, meter) {}
        self.pipeline = Pipeline::default();
    }

    /// Runs one step of a partly applied transaction. Returns false if there is none.
    fn fast_forward_long_txn(&mut self, shared: &Shared, meter: &mut WorkMeter) -> bool {
        let Some(InProgress::Txn(mut long)) = self.take_in_progress() else { return false };
        let most = shared.config.parts_at_once;
        // A learner first decodes all parts of a long multi, one batch per step.
        if !long.txn.pending.read_parts(most) {
            let record = &long.txn.pending.record;
            let mut store = shared.store_mut();
            let mut changes = Changes::discarding();
            match &record.txn {
                Txn::Multi(parts) if !long.is_complete => {
                    let (done, _) = store.tree.apply_multi_batch(&record.header, parts, most, &mut changes);
                    long.is_complete = done.end == parts.len();
                    meter.charge(done.len() as u64);
                }
                Txn::CloseSession { paths } if !long.is_complete => {
                    let listed = paths.as_deref().unwrap_or_default();
                    let batch = store.tree.apply_close_batch(&record.header, listed, most, &mut changes);
                    long.is_complete = batch.is_last;
                    meter.charge(batch.cost as u64);
                }
                Txn::Multi(_) | Txn::CloseSession { .. } => {
                    // All changes are in the tree. Applying the record now only completes the transaction.
                    self.apply_silently(shared, &mut store, record);
                    return true;
                }
                Txn::CreateSession { .. }
                | Txn::Create(_)
                | Txn::CreateTtl(..)
                | Txn::CreateContainer(_)
                | Txn::Delete { .. }
                | Txn::SetData { .. }
                | Txn::SetAcl { .. }
                | Txn::Check { .. }
                | Txn::Error { .. } => unreachable!("only a multi and a close are applied in steps"),
            }
        }
        self.set_in_progress(InProgress::Txn(long));
        true
    }

    fn apply_silently(&mut self, shared: &Shared, store: &mut Store, record: &Record) {
        store.tree.apply(&record.header, &record.txn, &mut Changes::discarding());
        store.note_session(record);
        // A mismatch is recorded in `digests`, where the member finds it later. The result can be ignored
        // because no clients are being served.
        let _ = self.digests.verify(shared, &RoleState::Looking, store, record);
    }
}

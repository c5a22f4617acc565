//! One step of the applier: the operation in progress, then the entries of the pipeline that are ready.

use super::Applier;
use super::in_progress::{InProgress, LongRead};
use super::pipeline::Entry;
use crate::auth::AclChecks;
use crate::error::Code;
use crate::limits::{APPLY_BATCH, BYTES_A_UNIT};
use crate::proto::OpCode;
use crate::replica::audit;
use crate::replica::conn::Phase;
use crate::replica::context::Context;
use crate::replica::read::{self, long_answer};
use crate::replica::request::Request;
use crate::replica::session::local;
use crate::replica::store::Store;
use crate::replica::work::{Budget, Task};
use crate::types::Zxid;

impl Applier {
    /// Answers a request that needs no transaction, after everything that is queued before it.
    pub fn answer_in_order(&mut self, cx: &mut Context<'_>, entry: Entry) {
        self.change_and_step(cx, |applier| applier.pipeline.push(entry));
    }

    /// Everything up to `upto` is committed.
    pub fn commit(&mut self, cx: &mut Context<'_>, upto: Zxid) {
        self.change_and_step(cx, |applier| applier.committed = applier.committed.max(upto));
    }

    /// A quorum has confirmed the leader for the oldest sync that waits for this.
    pub fn confirm_sync(&mut self, cx: &mut Context<'_>) {
        self.change_and_step(cx, |applier| applier.pipeline.confirm_sync());
    }

    /// Runs `change`, which may make an entry ready, and processes that at once. An applier that was behind already
    /// waits for its turn instead: otherwise every input would cost a whole step.
    #[inline]
    fn change_and_step(&mut self, cx: &mut Context<'_>, change: impl FnOnce(&mut Applier)) {
        let was_behind = self.is_behind(cx.role);
        change(self);
        if !was_behind {
            self.step(cx);
        }
    }

    /// One step of the work on the tree: first the operation that holds it, then the tasks that wait for it.
    pub fn step(&mut self, cx: &mut Context<'_>) {
        let has_commits = self.committed > self.last;
        if has_commits {
            self.report.begin_round(cx, &self.pipeline);
        }
        match self.take_in_progress() {
            None => self.share_tree(cx),
            // Nothing else runs after the last part either: the reply may be long, and the snapshot thread needs a
            // moment in which the tree is whole.
            Some(InProgress::Txn(txn)) => self.resume_txn(cx, txn),
            Some(InProgress::Notify(unanswered)) => {
                self.resume_delivery(cx, unanswered);
                self.share_tree(cx);
            }
            Some(InProgress::Read(read)) => {
                self.resume_read(cx, read);
                self.share_tree(cx);
            }
        }
        self.answer_syncs(cx);
        self.report.end_step(cx.shared);
        if has_commits {
            // The first zxid of an epoch can be committed without being a transaction.
            if !self.has_commits(cx.role) {
                self.last = self.last.max(self.committed);
            }
            self.report.end_round(cx.shared);
        }
        if self.digests.is_lost() {
            self.stop_serving(cx, "this server's tree differs from the ensemble's");
        }
    }

    /// Gives the tasks that need the tree one step each, as long as it is free.
    #[inline]
    fn share_tree(&mut self, cx: &mut Context<'_>) {
        self.rotation = self.rotation.run(self.is_occupied(), |task| {
            let budget = cx.meter.budget(task);
            if task == Task::HeldReads {
                self.answer_held_reads(cx, budget);
            } else {
                while self.apply_batch(cx, budget) {}
            }
            self.is_occupied()
        });
    }

    /// Whether nothing more may be applied or answered within `budget`.
    #[inline]
    pub(super) fn is_step_over(&self, cx: &Context<'_>, budget: Budget) -> bool {
        cx.meter.is_spent(budget) || self.is_occupied()
    }

    /// Processes entries under one hold of the store. Returns false when none is ready or the step is over.
    fn apply_batch(&mut self, cx: &mut Context<'_>, budget: Budget) -> bool {
        let shared = cx.shared;
        let mut store = shared.store_mut();
        self.has_watchers = None;
        for _ in 0..APPLY_BATCH {
            if self.digests.is_lost() || self.is_step_over(cx, budget) {
                return false;
            }
            if let Some(session) = self.reads_before_next(cx.role) {
                self.answer_ready(cx, &store, session, budget);
                continue;
            }
            if let Some(work) = self.pipeline.first_read().and_then(|read| read.set_watches(shared, &store)) {
                cx.meter.charge(work);
                continue;
            }
            let limit = self.stop.map_or(self.committed, |stop| stop.min(self.committed));
            match self.pipeline.pop_ready(limit) {
                None => return false,
                Some(Entry::Txn(pending)) => self.apply(cx, &mut store, pending, budget),
                Some(Entry::Read(request) | Entry::Sync(request)) => self.read(cx, &store, request),
                Some(Entry::Refused(request, code)) => self.refuse(cx, &store, &request, code),
            }
        }
        true
    }

    /// Answers a request that needs no transaction. The store shows everything that was committed before it.
    pub(super) fn read(&mut self, cx: &mut Context<'_>, store: &Store, mut request: Request) {
        assert!(!self.is_occupied(), "a read would overtake an event, or see a part of a multi");
        let shared = cx.shared;
        self.report.count_read();
        // The read may add the first watch.
        self.has_watchers = None;
        while let Some(work) = request.set_watches(shared, store) {
            cx.meter.charge(work);
        }
        let queued = request.conn.outgoing_len();
        match request.op.filter(|_| request.conn.phase() == Phase::Established) {
            None => {}
            Some(OpCode::CloseSession) => local::close(cx, store, &request),
            Some(op) => {
                let checks = AclChecks::default();
                let ask = request.ask(op, &checks);
                if long_answer::is_long(shared, store, &ask) {
                    return self.keep(InProgress::Read(LongRead::new(request, op, checks)));
                }
                read::answer(shared, store, &ask, cx.now.mono);
                cx.meter.charge(checks.take_cost());
            }
        }
        let bytes = request.conn.outgoing_len().saturating_sub(queued);
        cx.meter.charge(1 + (bytes / BYTES_A_UNIT) as u64);
        cx.finish_flight(&request.conn);
    }

    pub(super) fn refuse(&self, cx: &mut Context<'_>, store: &Store, request: &Request, code: Code) {
        assert!(!self.is_occupied(), "a refusal's zxid would overtake an event");
        if cx.shared.audited() {
            audit::refused(cx.shared, request, code);
        }
        if request.op.is_some() {
            request.reply_without_body(cx.shared, store.tree.last_zxid(), code, cx.now.mono);
        } else {
            // ZooKeeper answers an unknown op code with the zxid -1, and closes the connection.
            request.reply_without_body(cx.shared, Zxid(-1), code, cx.now.mono);
            request.conn.close_after_flush();
        }
        cx.finish_flight(&request.conn);
    }
}

//! Applies committed transactions to the tree, and sends the notifications and replies that depend on them.
//!
//! The work is done in steps. One hold of the store's write lock processes at most [`APPLY_BATCH`] entries of the
//! pipeline, and one step stays within its [`Budget`]. While entries are left the applier is *behind*: the tree shows a
//! committed state, but not the latest one. Whatever means "everything that is committed" then has to wait for the
//! tree: the answer to a `sync`, a snapshot for a learner, and the end of a hand-over.
//!
//! # Invariants
//!
//! * The notifications of a transaction are queued before its reply, and its reply before any answer that is computed
//!   later. If the notifications take several steps, the reply waits as [`InProgress::Notify`].
//! * If the tree differs from a transaction's digest, neither that transaction nor any later one is answered.

mod delivery;
mod fast_forward;
mod held;
mod long_steps;
mod pipeline;
mod reply;
mod report;
mod txn;
mod written;

pub use pipeline::{Entry, Pipeline};

use super::audit;
use super::conn::Phase;
use super::context::Context;
use super::digest_state::{DigestState, Divergence};
use super::observe::Event;
use super::read::{self, long_answer};
use super::request::{Pending, Request};
use super::role::RoleState;
use super::session::local;
use super::shared::Shared;
use super::store::Store;
use super::work::{Budget, Rotation, Task};
use crate::auth::AclChecks;
use crate::error::Code;
use crate::limits::{APPLY_BATCH, BYTES_A_UNIT};
use crate::proto::OpCode;
use crate::types::{Now, Zxid};
use delivery::Delivery;
use long_steps::{InProgress, LongRead};
use report::Report;

/// Everything between the proposal of a transaction and its reply.
pub struct Applier {
    pipeline: Pipeline,
    /// Only grows, until a new role or a new database begins.
    committed: Zxid,
    /// Everything up to here is applied and answered. Never exceeds `committed`.
    last: Zxid,
    /// No transaction after this one is applied until a learner's snapshot has begun.
    stop: Option<Zxid>,
    in_progress: Option<Box<InProgress>>,
    delivery: Delivery,
    digests: DigestState,
    /// The order in which the tasks get the tree.
    rotation: Rotation<2>,
    /// Whether watches or the audit need the changes of a transaction. `None` means that it has to be looked up.
    has_watchers: Option<bool>,
    report: Report,
}

impl Applier {
    /// `last` is the last transaction in the tree.
    pub fn new(last: Zxid) -> Applier {
        Applier {
            pipeline: Pipeline::default(),
            committed: last,
            last,
            stop: None,
            in_progress: None,
            delivery: Delivery::default(),
            digests: DigestState::default(),
            rotation: Rotation::new([Task::HeldReads, Task::Commits]),
            has_watchers: None,
            report: Report::default(),
        }
    }

    /// Continues after `last` with an empty pipeline.
    pub fn restart(&mut self, last: Zxid) {
        self.pipeline = Pipeline::default();
        self.committed = last;
        self.last = last;
    }

    pub fn pipeline(&self) -> &Pipeline {
        &self.pipeline
    }

    pub fn committed(&self) -> Zxid {
        self.committed
    }

    /// Everything up to here is applied and answered.
    pub fn last(&self) -> Zxid {
        self.last
    }

    /// Applies nothing after this committed transaction until the stop is lifted with `None`.
    pub fn stop_at(&mut self, zxid: Option<Zxid>) {
        self.stop = zxid;
    }

    /// The evidence, if the tree differs from the ensemble's.
    pub fn divergence(&self) -> Option<&Divergence> {
        self.digests.divergence()
    }

    /// For the changes of role that decide whether digests can be compared.
    pub fn digests_mut(&mut self) -> &mut DigestState {
        &mut self.digests
    }

    /// Whether an operation holds the tree and must finish before anything else is applied or answered.
    #[inline]
    pub fn is_occupied(&self) -> bool {
        self.in_progress.is_some()
    }

    /// Whether [`Task::Commits`] has work. During an election the pipeline belongs to [`Applier::fast_forward`].
    #[inline]
    pub fn has_commits(&self, role: &RoleState) -> bool {
        (self.is_occupied() || self.pipeline.is_ready(self.committed))
            && !role.is_looking()
            && !self.digests.is_lost()
    }

    /// Whether something is committed or could be answered, but has not been processed.
    #[inline]
    pub fn is_behind(&self, role: &RoleState) -> bool {
        self.has_commits(role) || role.has_held_reads()
    }

    /// Queues a transaction until it is committed.
    #[inline]
    pub fn push(&mut self, pending: Pending) {
        self.pipeline.push(Entry::Txn(pending));
    }

    /// Answers a request that needs no transaction, after everything that is queued before it.
    pub fn answer_in_order(&mut self, cx: &mut Context<'_>, entry: Entry) {
        self.change_and_step(cx, |applier| applier.pipeline.push(entry));
    }

    /// Everything up to `upto` is committed.
    pub fn commit(&mut self, cx: &mut Context<'_>, upto: Zxid) {
        self.change_and_step(cx, |applier| applier.committed = applier.committed.max(upto));
    }

    /// Reports how long the transactions up to `upto` took to become durable on this member.
    pub fn note_logged(&mut self, shared: &Shared, upto: Zxid, now: Now) {
        self.pipeline.logged(upto, now.mono, |header| {
            shared.note(&Event::Logged { age_ms: now.wall_ms.saturating_sub(header.time) });
        });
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
    fn is_step_over(&self, cx: &Context<'_>, budget: Budget) -> bool {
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
                Some(Entry::Read(request)) => self.read(cx, &store, request),
                Some(Entry::Refused(request, code)) => self.refuse(cx, &store, &request, code),
            }
        }
        true
    }

    /// Answers a request that needs no transaction. The store shows everything that was committed before it.
    fn read(&mut self, cx: &mut Context<'_>, store: &Store, mut request: Request) {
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

    fn refuse(&self, cx: &mut Context<'_>, store: &Store, request: &Request, code: Code) {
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

    /// Leaves an operation for the next step.
    fn keep(&mut self, operation: InProgress) {
        assert!(self.in_progress.is_none(), "two operations hold the tree");
        self.in_progress = Some(Box::new(operation));
    }

    #[inline]
    fn take_in_progress(&mut self) -> Option<InProgress> {
        self.in_progress.take().map(|operation| *operation)
    }
}

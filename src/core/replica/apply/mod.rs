//! Applies committed transactions to the tree, and sends the notifications and replies that depend on them.
//!
//! Proposed transactions wait in the [`Pipeline`], in zxid order. When one is committed, the [`Applier`]
//! changes the tree, checks the digest, queues the watch notifications, queues the reply, and finally answers
//! the reads that were waiting for that write.
//!
//! The work is done in bounded steps. The applier processes at most `APPLY_BATCH` entries before it releases
//! the store's write lock, and stops when the step's budget is spent. An operation that is too large for one
//! step becomes an [`InProgress`], and has the tree to itself until it finishes.
//!
//! While committed entries are waiting for a later step, the applier is *behind*: the tree shows a committed
//! state, but not the latest one. Anything that must reflect every commit then has to wait for the tree to
//! catch up. The operations that wait are the reply to a `sync`, a snapshot for a learner, and the end of a
//! leadership handover.
//!
//! # Invariants
//!
//! * The notifications of a transaction are queued before its reply, and its reply is queued before any reply
//!   that is computed later. If the notifications take several steps, the reply waits as
//!   [`InProgress::Notify`].
//! * If the tree does not match a transaction's digest, neither that transaction nor any later one is
//!   answered.

mod delivery;
mod fast_forward;
mod held;
mod in_progress;
mod long_steps;
mod pipeline;
mod reply;
mod report;
mod step;
mod txn;
mod written;

pub(crate) use pipeline::{Pipeline, PipelineEntry};

use super::digest_state::{DigestState, Divergence};
use super::observe::Event;
use super::request::PendingTxn;
use super::role::RoleState;
use super::shared::Shared;
use super::work::{Rotation, Task};
use crate::types::{Now, Zxid};
use delivery::Delivery;
use in_progress::InProgress;
use report::StepMetrics;

/// Owns each transaction from the time it is proposed until it has been applied and answered.
pub(crate) struct Applier {
    pipeline: Pipeline,
    /// The last committed zxid. It never decreases, except when the role changes or the database is replaced.
    committed: Zxid,
    /// The zxid up to which all transactions are applied and answered. It never exceeds `committed`.
    last: Zxid,
    /// If set, no transaction after this zxid is applied. This keeps the tree at the zxid of a learner's
    /// snapshot until that snapshot has begun.
    stop: Option<Zxid>,
    /// The operation that needs more steps, if any. Nothing else is applied or answered until it finishes.
    in_progress: Option<Box<InProgress>>,
    delivery: Delivery,
    digests: DigestState,
    /// The order in which the two tasks that need the tree get their steps.
    rotation: Rotation<2>,
    /// Caches whether any watch exists or auditing is enabled, in which case a transaction's changes must be
    /// collected. Reset to `None` whenever a watch may have been added.
    has_watchers: Option<bool>,
    metrics: StepMetrics,
}

impl Applier {
    /// Creates an applier for a tree whose last transaction is `last`.
    pub(crate) fn new(last: Zxid) -> Applier {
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
            metrics: StepMetrics::default(),
        }
    }

    /// Empties the pipeline, and treats everything up to `last` as committed and applied.
    pub(crate) fn restart(&mut self, last: Zxid) {
        self.pipeline = Pipeline::default();
        self.committed = last;
        self.last = last;
    }

    pub(crate) fn pipeline(&self) -> &Pipeline {
        &self.pipeline
    }

    pub(crate) fn committed(&self) -> Zxid {
        self.committed
    }

    /// Returns the zxid up to which all transactions are applied and answered.
    pub(crate) fn last(&self) -> Zxid {
        self.last
    }

    /// Pauses applying after the committed transaction `zxid`. Passing `None` resumes it.
    pub(crate) fn stop_at(&mut self, zxid: Option<Zxid>) {
        self.stop = zxid;
    }

    /// Returns the evidence if the tree has diverged from the ensemble's.
    pub(crate) fn divergence(&self) -> Option<&Divergence> {
        self.digests.divergence()
    }

    /// Gives access to the digest state, which a change of role has to update.
    pub(crate) fn digests_mut(&mut self) -> &mut DigestState {
        &mut self.digests
    }

    pub(crate) fn digests(&self) -> &DigestState {
        &self.digests
    }

    /// Returns whether an operation is in progress that must finish before anything else is applied or
    /// answered.
    #[inline]
    pub(crate) fn is_occupied(&self) -> bool {
        self.in_progress.is_some()
    }

    /// Returns whether [`Task::Commits`] has work to do. It has none during an election, when
    /// [`Applier::fast_forward`] processes the pipeline instead.
    #[inline]
    pub(crate) fn has_commits(&self, role: &RoleState) -> bool {
        (self.is_occupied() || self.pipeline.is_ready(self.committed))
            && !role.is_looking()
            && !self.digests.has_diverged()
    }

    /// Returns whether committed transactions, or requests that could be answered, are waiting for a step.
    #[inline]
    pub(crate) fn is_behind(&self, role: &RoleState) -> bool {
        self.has_commits(role) || role.has_held_reads()
    }

    /// Queues a transaction until it is committed.
    #[inline]
    pub(crate) fn push(&mut self, pending: PendingTxn) {
        self.pipeline.push(PipelineEntry::Txn(pending));
    }

    /// Reports how long each transaction up to `upto` took to become durable on this member.
    pub(crate) fn note_logged(&mut self, shared: &Shared, upto: Zxid, now: Now) {
        self.pipeline.logged(upto, now.mono, |header| {
            shared.note(&Event::Logged { age_ms: now.wall_ms.saturating_sub(header.time) });
        });
    }

    /// Saves an unfinished operation, which the next step resumes.
    fn set_in_progress(&mut self, operation: InProgress) {
        assert!(self.in_progress.is_none(), "another operation is already in progress");
        self.in_progress = Some(Box::new(operation));
    }

    #[inline]
    fn take_in_progress(&mut self) -> Option<InProgress> {
        self.in_progress.take().map(|operation| *operation)
    }
}

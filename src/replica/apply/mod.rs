//! Applies committed transactions to the tree, and sends the notifications and replies that depend on them.
//!
//! The work is done in steps. One hold of the store's write lock processes at most `APPLY_BATCH` entries of the
//! pipeline, and one step stays within its budget. While entries are left the applier is *behind*: the tree shows a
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
mod in_progress;
mod long_steps;
mod pipeline;
mod reply;
mod report;
mod step;
mod txn;
mod written;

pub use pipeline::{Entry, Pipeline};

use super::digest_state::{DigestState, Divergence};
use super::observe::Event;
use super::request::Pending;
use super::role::RoleState;
use super::shared::Shared;
use super::work::{Rotation, Task};
use crate::types::{Now, Zxid};
use delivery::Delivery;
use in_progress::InProgress;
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

    /// Reports how long the transactions up to `upto` took to become durable on this member.
    pub fn note_logged(&mut self, shared: &Shared, upto: Zxid, now: Now) {
        self.pipeline.logged(upto, now.mono, |header| {
            shared.note(&Event::Logged { age_ms: now.wall_ms.saturating_sub(header.time) });
        });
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

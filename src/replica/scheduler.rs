//! Decides which unfinished work runs next, and is the only place that answers "is work left?".
//!
//! A turn ([`Node::handle_timeout`]) gives every [`Task`] one step within its share. Between two turns the I/O layer
//! handles messages and sends what is ready. No task's state is cached here: [`Node::due`] asks the owner of the work.
//!
//! Two resources can be held across turns, and the tasks that need one of them take it in rotation:
//!
//! | resource | held by | needed by |
//! |---|---|---|
//! | the tree | a long transaction, its notifications, or a long read | [`READERS_AND_WRITERS`] |
//! | the next zxid | the admission of a long multi or of a large close | [`PROPOSERS`] |
//!
//! When a task takes a resource, the task after it is the first to run once the resource is free again, and it runs in
//! the turn that frees it. So a task waits for at most one long operation of each competitor, however heavy the load.

use super::budget::Budget;
use super::node::Node;
use super::role_state::RoleState;
use super::tasks::{ALL, PROPOSERS, READERS_AND_WRITERS, Task};
use crate::limits::WATCHES_SWEPT_AT_ONCE;
use crate::types::{Instant, Now, mutant};

/// A deadline that has always passed.
const NOW: Instant = Instant(0);

impl Node {
    /// When `task` has to run next; `None` if it has nothing to do until an input arrives.
    fn due(&self, task: Task) -> Option<Instant> {
        match task {
            Task::Commits => self.has_commits_to_apply().then_some(NOW),
            Task::HeldReads => self.has_held_reads().then_some(NOW),
            Task::Cleanup => self.proposer.outstanding.has_needless().then_some(NOW),
            Task::WatchSweep => self.has_unswept_watches.then_some(NOW),
            Task::Admission => self.is_admitting().then_some(NOW),
            Task::SessionExpiry => Some(self.next_session_expiry()),
            Task::NodeExpiry => self.next_node_expiry(),
        }
    }

    /// When to call [`Node::handle_timeout`] at the latest.
    pub fn poll_timeout(&self) -> Instant {
        let mut next = Instant(u64::MAX);
        if matches!(self.role, RoleState::Looking) {
            return next;
        }
        for task in ALL {
            next = self.due(task).map_or(next, |due| due.min(next));
            if next == NOW {
                break;
            }
        }
        next
    }

    /// Whether something is committed or answerable but has not been processed. The tree then shows a committed state,
    /// but maybe not the latest one.
    #[inline]
    pub fn is_behind(&self) -> bool {
        self.has_commits_to_apply() || self.has_held_reads()
    }

    /// Takes one turn of all tasks.
    pub fn handle_timeout(&mut self, now: Now) {
        self.catch_up(now);
        self.run(Task::WatchSweep, now);
        self.continue_admission(now);
        if self.admission.is_open() {
            self.keep_session_clock(now);
        } else if mutant::on("expiry-waits-for-idle") && (self.is_behind() || self.is_admitting()) {
            self.run(Task::Admission, now);
        } else {
            let is_taken = |node: &Node| node.admission.is_open();
            self.rotation.zxid = self.rotate(PROPOSERS, self.rotation.zxid, is_taken, now);
        }
    }

    /// Takes a turn without expiry, for a server that has stopped serving and completes the requests that it has.
    pub fn drain_requests(&mut self, now: Now) {
        self.catch_up(now);
        self.continue_admission(now);
        self.run(Task::Admission, now);
    }

    /// Takes a turn that proposes nothing, for a leader that is handing over.
    pub fn catch_up(&mut self, now: Now) {
        if self.is_behind() {
            self.apply_step(now);
        }
        self.run(Task::Cleanup, now);
    }

    /// Applies and answers everything that is left, so that a role can end without leaving a client unanswered.
    /// The server's limits on outstanding requests bound this work.
    pub fn finish(&mut self, now: Now) {
        self.applied.stop = None;
        while self.is_behind() {
            self.apply_step(now);
        }
    }

    /// Runs `change`, which may make something ready to be applied or answered, and processes that at once. A node
    /// that was behind already waits for its turn instead: otherwise every input would cost a whole step.
    #[inline]
    pub(super) fn change_and_apply(&mut self, now: Now, change: impl FnOnce(&mut Node)) {
        let was_behind = self.is_behind();
        change(self);
        if !was_behind {
            self.apply_step(now);
        }
    }

    /// Gives the tasks that need the tree one step each, as long as it is free.
    #[inline]
    pub(super) fn share_tree(&mut self, now: Now) {
        self.rotation.tree = self.rotate(READERS_AND_WRITERS, self.rotation.tree, Node::is_occupied, now);
    }

    /// Runs `tasks`, beginning at `first`, until one of them keeps their resource. Returns where to begin next time.
    #[inline]
    fn rotate<const N: usize>(
        &mut self,
        tasks: [Task; N],
        first: usize,
        is_taken: impl Fn(&Node) -> bool,
        now: Now,
    ) -> usize {
        for position in (first..N).chain(0..first) {
            if is_taken(self) {
                return position;
            }
            self.run(tasks[position], now);
        }
        if is_taken(self) { first } else { 0 }
    }

    /// The task's share, counted from now.
    #[inline]
    pub(super) fn budget_of(&self, task: Task) -> Budget {
        self.meter.budget(task.share())
    }

    #[inline]
    fn run(&mut self, task: Task, now: Now) {
        let budget = self.budget_of(task);
        match task {
            Task::Commits => self.apply_commits(budget, now),
            Task::HeldReads => self.answer_held_reads(budget, now),
            Task::Cleanup => self.proposer.outstanding.remove_needless(),
            Task::WatchSweep if self.has_unswept_watches => {
                self.has_unswept_watches = self.shared.watches.lock().sweep(WATCHES_SWEPT_AT_ONCE);
            }
            Task::WatchSweep => {}
            Task::Admission => self.handle_deferred(budget, now),
            Task::SessionExpiry => self.expire_sessions(budget, now),
            Task::NodeExpiry => self.expire_nodes(now),
        }
    }
}

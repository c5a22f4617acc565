//! Decides which unfinished work runs next, and is the only place that answers "is work left?".
//!
//! A turn ([`Node::handle_timeout`]) gives every [`Task`] one step within its share. Between two turns the I/O layer
//! handles messages and sends what is ready. No task's state is cached here: [`Node::due`] asks the owner of the work.
//!
//! Two resources can be held across turns, and the tasks that need one of them take it in
//! [`Rotation`](crate::replica::work::Rotation):
//!
//! | resource | held by | needed by |
//! |---|---|---|
//! | the tree | a long transaction, its notifications, or a long read | held reads, commits |
//! | the next zxid | the admission of a long multi or of a large close | session expiry, node expiry, admission |

use super::{Node, Parts};
use crate::replica::session::Expiry;
use crate::replica::work::{AT_ONCE, Budget, Task};
use crate::types::{Instant, Now, mutant};

impl Node {
    /// When `task` has to run next; `None` if it has nothing to do until an input arrives.
    fn due(&self, task: Task) -> Option<Instant> {
        match task {
            Task::Commits => self.applier.has_commits(&self.role).then_some(AT_ONCE),
            Task::HeldReads => self.role.has_held_reads().then_some(AT_ONCE),
            Task::Cleanup => self.proposer.outstanding().has_needless().then_some(AT_ONCE),
            Task::WatchSweep => self.sessions.has_unswept_watches().then_some(AT_ONCE),
            Task::Admission => self.admitter.has_work().then_some(AT_ONCE),
            Task::SessionExpiry => Some(self.expiry.sessions_due(&self.shared, &self.sessions)),
            Task::NodeExpiry => self.expiry.nodes_due(self.applier.last()).filter(|_| self.role.proposes()),
        }
    }

    /// When to call [`Node::handle_timeout`] at the latest.
    pub fn poll_timeout(&self) -> Instant {
        let mut next = Instant(u64::MAX);
        if self.role.is_looking() {
            return next;
        }
        for task in Task::ALL {
            next = self.due(task).map_or(next, |due| due.min(next));
            if next == AT_ONCE {
                break;
            }
        }
        next
    }

    /// Whether something is committed or could be answered, but has not been processed. The tree then shows a committed
    /// state, but maybe not the latest one.
    #[inline]
    pub fn is_behind(&self) -> bool {
        self.applier.is_behind(&self.role)
    }

    /// Whether a request is partly admitted, or inputs wait for admission.
    pub fn is_admitting(&self) -> bool {
        self.admitter.has_work()
    }

    /// Takes one turn of all tasks.
    pub fn handle_timeout(&mut self, now: Now) {
        self.catch_up(now);
        self.sessions.sweep_watches(&self.shared);
        let rotation = self.proposers;
        let mut parts = self.parts(now);
        parts.admitter.resume(&mut parts.cx, parts.applier);
        if parts.admitter.is_open() {
            Expiry::keep_session_clock(&parts.cx);
        } else if mutant::on("expiry-waits-for-idle")
            && (parts.applier.is_behind(parts.cx.role) || parts.admitter.has_work())
        {
            parts.run_proposer(Task::Admission);
        } else {
            self.proposers = rotation.run(false, |task| {
                parts.run_proposer(task);
                parts.admitter.is_open()
            });
        }
    }

    /// Takes a turn without expiry, for a server that has stopped serving and completes the requests that it has.
    pub fn drain_requests(&mut self, now: Now) {
        self.catch_up(now);
        let mut parts = self.parts(now);
        parts.admitter.resume(&mut parts.cx, parts.applier);
        parts.run_proposer(Task::Admission);
    }

    /// Takes a turn that proposes nothing, for a leader that is handing over.
    pub fn catch_up(&mut self, now: Now) {
        let Parts { mut cx, applier, .. } = self.parts(now);
        if applier.is_behind(cx.role) {
            applier.step(&mut cx);
        }
        cx.proposer.clean_up();
    }

    /// Applies and answers everything that is left, so that a role can end without leaving a client unanswered.
    /// The server's limits on outstanding requests bound this work.
    pub fn finish(&mut self, now: Now) {
        let Parts { mut cx, applier, .. } = self.parts(now);
        applier.stop_at(None);
        while applier.is_behind(cx.role) {
            applier.step(&mut cx);
        }
    }
}

impl Parts<'_> {
    /// Takes one step of a task that needs the next zxid.
    #[inline]
    fn run_proposer(&mut self, task: Task) {
        let budget = self.cx.meter.budget(task);
        match task {
            Task::SessionExpiry => {
                self.expiry.expire_sessions(&mut self.cx, self.admitter, self.applier, budget)
            }
            Task::NodeExpiry => self.expiry.expire_nodes(&mut self.cx, self.admitter, self.applier),
            Task::Admission => self.route_deferred(budget),
            Task::Commits | Task::HeldReads | Task::Cleanup | Task::WatchSweep => {
                unreachable!("{task:?} proposes nothing")
            }
        }
    }

    /// Handles waiting inputs until the budget is spent or one of them stays open.
    pub(super) fn route_deferred(&mut self, budget: Budget) {
        while !self.cx.meter.is_spent(budget)
            && let Some(input) = self.admitter.pop_deferred(&self.cx)
        {
            self.cx.meter.charge(1);
            self.route(input);
        }
    }
}

//! Bounds the work of one step, and shares a turn among the kinds of unfinished work.
//!
//! The state machine has no clock, so work is counted in units of a few microseconds each: see
//! [`STEP_WORK`]. Code that does work calls [`WorkMeter::charge`], also outside a step. A loop
//! that a client can make long takes a [`Budget`] and stops when it is spent. The item that crosses the limit is
//! finished, so every step makes progress.

use crate::limits::STEP_WORK;
use crate::types::Instant;

/// A deadline that has always passed.
pub(super) const AT_ONCE: Instant = Instant(0);

/// The total work done since the node started. Equal inputs give equal totals.
#[derive(Debug, Default)]
pub(super) struct WorkMeter {
    done: u64,
}

/// The work that one task may do in one step, as a reading of the [`WorkMeter`] at which it must stop.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    end: u64,
}

impl Budget {
    /// Already spent: whatever is left waits for the next step.
    pub const NONE: Budget = Budget { end: 0 };
    /// For work that is bounded in another way.
    pub const UNLIMITED: Budget = Budget { end: u64::MAX };
}

impl WorkMeter {
    #[inline]
    pub fn charge(&mut self, units: u64) {
        self.done += units;
    }

    pub fn done(&self) -> u64 {
        self.done
    }

    /// The task's share, counted from now.
    #[inline]
    pub fn budget(&self, task: Task) -> Budget {
        Budget { end: self.done + task.share() }
    }

    #[inline]
    pub fn is_spent(&self, budget: Budget) -> bool {
        self.done >= budget.end
    }
}

/// A kind of work that may take more than one step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Task {
    /// Apply committed transactions, and answer the requests that are queued among them.
    Commits,
    /// On a learner: answer the requests that waited for an earlier request of their session.
    HeldReads,
    /// Remove the outstanding changes of applied transactions.
    Cleanup,
    /// Free the watches of closed connections.
    WatchSweep,
    /// Admit a long request, and the inputs that arrived in the meantime.
    Admission,
    /// Find and close expired sessions.
    SessionExpiry,
    /// Find and delete empty containers and expired TTL nodes.
    NodeExpiry,
}

impl Task {
    pub const ALL: [Task; 7] = [
        Task::Commits,
        Task::HeldReads,
        Task::Cleanup,
        Task::WatchSweep,
        Task::Admission,
        Task::SessionExpiry,
        Task::NodeExpiry,
    ];

    /// The units of work that the task may do in one turn. A task with the share 0 handles a fixed number of items
    /// instead: `CHANGES_AT_ONCE`, `WATCHES_SWEPT_AT_ONCE` or `REAPED_AT_ONCE`.
    const fn share(self) -> u64 {
        match self {
            Task::Commits => STEP_WORK,
            Task::HeldReads | Task::Admission | Task::SessionExpiry => STEP_WORK / 2,
            Task::Cleanup | Task::WatchSweep | Task::NodeExpiry => 0,
        }
    }
}

/// The order in which `N` tasks get a resource that one of them can hold across turns.
///
/// When a task keeps the resource, the task after it is the first to run once the resource is free again. A task
/// therefore waits for at most one long operation of each competitor, however heavy the load.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rotation<const N: usize> {
    tasks: [Task; N],
    first: usize,
}

impl<const N: usize> Rotation<N> {
    /// `tasks` is the order while none of them keeps the resource.
    pub const fn new(tasks: [Task; N]) -> Rotation<N> {
        Rotation { tasks, first: 0 }
    }

    /// Runs each task once, until the resource is taken. `run` returns whether it is taken after the task's step. The
    /// result is the order for the next turn.
    #[inline]
    #[must_use]
    pub fn run(self, mut is_taken: bool, mut run: impl FnMut(Task) -> bool) -> Rotation<N> {
        for position in (self.first..N).chain(0..self.first) {
            if is_taken {
                return Rotation { first: position, ..self };
            }
            is_taken = run(self.tasks[position]);
        }
        if is_taken { self } else { Rotation::new(self.tasks) }
    }
}

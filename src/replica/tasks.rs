//! The kinds of unfinished work and their shares of a turn. [`super::scheduler`] runs them.

use crate::limits::STEP_WORK;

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

pub(super) const ALL: [Task; 7] = [
    Task::Commits,
    Task::HeldReads,
    Task::Cleanup,
    Task::WatchSweep,
    Task::Admission,
    Task::SessionExpiry,
    Task::NodeExpiry,
];

/// The tasks that need the tree, in their default order.
pub(super) const READERS_AND_WRITERS: [Task; 2] = [Task::HeldReads, Task::Commits];

/// The tasks that need the next zxid, in their default order.
pub(super) const PROPOSERS: [Task; 3] = [Task::SessionExpiry, Task::NodeExpiry, Task::Admission];

impl Task {
    /// The units of work that the task may do in one turn. A task with the share 0 handles a fixed number of items
    /// instead: `CHANGES_AT_ONCE`, `WATCHES_SWEPT_AT_ONCE` or `REAPED_AT_ONCE`.
    pub const fn share(self) -> u64 {
        match self {
            Task::Commits => STEP_WORK,
            Task::HeldReads | Task::Admission | Task::SessionExpiry => STEP_WORK / 2,
            Task::Cleanup | Task::WatchSweep | Task::NodeExpiry => 0,
        }
    }
}

/// For each shared resource, the position of the task that gets it first.
#[derive(Debug, Default)]
pub(super) struct Rotation {
    pub tree: usize,
    pub zxid: usize,
}

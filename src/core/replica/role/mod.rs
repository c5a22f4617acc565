//! The roles of a replica. State that only one role needs is stored in that role's variant, so it is dropped
//! when the role ends.

mod forward;
mod lag;
mod leader;
mod learner;

pub use lag::{ApplyLag, LagLevel};
pub(crate) use leader::{LeaderState, LearnerLink, SessionOwner};
pub(crate) use learner::{LearnerState, QueuedRequest, ToLeader};

use crate::types::ServerRole;

#[derive(Debug)]
pub(crate) enum RoleState {
    /// A standalone server, which commits a transaction as soon as it is durable on its own disk. It never
    /// changes its role.
    Standalone,
    /// The member has no leader and serves no clients.
    Looking,
    /// The member has no leader and serves only clients that accept read-only mode.
    ReadOnly,
    /// A follower or an observer. A replica also has this state while it holds its connections between two
    /// roles.
    Learning(Box<LearnerState>),
    Leading(Box<LeaderState>),
}

impl RoleState {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            RoleState::Standalone => "standalone",
            RoleState::Looking => "looking",
            RoleState::ReadOnly => "read-only",
            RoleState::Learning(_) => "learning",
            RoleState::Leading(_) => "leading",
        }
    }

    /// Returns the role under which metrics report applied transactions. An observer counts as a follower.
    pub(crate) fn for_metrics(&self) -> ServerRole {
        match self {
            RoleState::Leading(_) => ServerRole::Leader,
            RoleState::Learning(_) => ServerRole::Follower,
            RoleState::Standalone | RoleState::Looking | RoleState::ReadOnly => ServerRole::Standalone,
        }
    }

    /// Returns the epoch in which the replica is serving, as the leader or as a learner. Returns `None` if it is
    /// not serving under an established leader.
    pub(crate) fn serving_epoch(&self) -> Option<u32> {
        match self {
            RoleState::Leading(leader) => Some(leader.epoch()),
            RoleState::Learning(learner) => learner.serving_epoch(),
            RoleState::Standalone | RoleState::Looking | RoleState::ReadOnly => None,
        }
    }

    /// Returns whether the replica turns requests into transactions itself.
    pub(crate) fn proposes(&self) -> bool {
        matches!(self, RoleState::Standalone | RoleState::Leading(_))
    }

    pub(crate) fn is_standalone(&self) -> bool {
        matches!(self, RoleState::Standalone)
    }

    pub(crate) fn is_looking(&self) -> bool {
        matches!(self, RoleState::Looking)
    }

    pub(crate) fn is_read_only(&self) -> bool {
        matches!(self, RoleState::ReadOnly)
    }

    pub(crate) fn leader(&self) -> Option<&LeaderState> {
        if let RoleState::Leading(leader) = self { Some(leader) } else { None }
    }

    pub(crate) fn leader_mut(&mut self) -> Option<&mut LeaderState> {
        if let RoleState::Leading(leader) = self { Some(leader) } else { None }
    }

    pub(crate) fn learner(&self) -> Option<&LearnerState> {
        if let RoleState::Learning(learner) = self { Some(learner) } else { None }
    }

    pub(crate) fn learner_mut(&mut self) -> Option<&mut LearnerState> {
        if let RoleState::Learning(learner) = self { Some(learner) } else { None }
    }

    /// Returns whether [`Task::HeldReads`](super::work::Task::HeldReads) has work to do.
    #[inline]
    pub(crate) fn has_held_reads(&self) -> bool {
        self.learner().is_some_and(LearnerState::has_postponed)
    }

    /// Returns the number of requests in a learner's session queues, or 0 in any other role.
    pub(crate) fn waiting_requests(&self) -> usize {
        self.learner().map_or(0, LearnerState::waiting)
    }
}

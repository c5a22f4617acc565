//! The roles of a node. A role owns the state that only it needs, so none of that outlives the role.

mod forward;
mod leader;
mod learner;

pub use leader::{LeaderState, LearnerLink, Owner};
pub use learner::{LearnerState, ToLeader, Waiting};

use crate::types::ServerRole;

#[derive(Debug)]
pub enum RoleState {
    /// A standalone server commits what is durable on its own disk. It never has another role.
    Standalone,
    /// There is no leader, and no client is served.
    Looking,
    /// There is no leader, and clients that accept read-only mode are served.
    ReadOnly,
    /// A follower or an observer. A node that holds its connections between two roles has this state too.
    Learning(Box<LearnerState>),
    Leading(Box<LeaderState>),
}

impl RoleState {
    pub fn name(&self) -> &'static str {
        match self {
            RoleState::Standalone => "standalone",
            RoleState::Looking => "looking",
            RoleState::ReadOnly => "read-only",
            RoleState::Learning(_) => "learning",
            RoleState::Leading(_) => "leading",
        }
    }

    /// The role that metrics report for applied transactions. An observer counts as a follower.
    pub fn for_metrics(&self) -> ServerRole {
        match self {
            RoleState::Leading(_) => ServerRole::Leader,
            RoleState::Learning(_) => ServerRole::Follower,
            RoleState::Standalone | RoleState::Looking | RoleState::ReadOnly => ServerRole::Standalone,
        }
    }

    /// The epoch of the established leader under which the node serves, which may be the node itself.
    pub fn serving_epoch(&self) -> Option<u32> {
        match self {
            RoleState::Leading(leader) => Some(leader.epoch()),
            RoleState::Learning(learner) => learner.serving_epoch(),
            RoleState::Standalone | RoleState::Looking | RoleState::ReadOnly => None,
        }
    }

    /// Whether the node turns requests into transactions.
    pub fn proposes(&self) -> bool {
        matches!(self, RoleState::Standalone | RoleState::Leading(_))
    }

    pub fn is_standalone(&self) -> bool {
        matches!(self, RoleState::Standalone)
    }

    pub fn is_looking(&self) -> bool {
        matches!(self, RoleState::Looking)
    }

    pub fn is_read_only(&self) -> bool {
        matches!(self, RoleState::ReadOnly)
    }

    pub fn leader(&self) -> Option<&LeaderState> {
        if let RoleState::Leading(leader) = self { Some(leader) } else { None }
    }

    pub fn leader_mut(&mut self) -> Option<&mut LeaderState> {
        if let RoleState::Leading(leader) = self { Some(leader) } else { None }
    }

    pub fn learner(&self) -> Option<&LearnerState> {
        if let RoleState::Learning(learner) = self { Some(learner) } else { None }
    }

    pub fn learner_mut(&mut self) -> Option<&mut LearnerState> {
        if let RoleState::Learning(learner) = self { Some(learner) } else { None }
    }

    /// Whether [`Task::HeldReads`](super::work::Task::HeldReads) has work.
    #[inline]
    pub fn has_held_reads(&self) -> bool {
        self.learner().is_some_and(LearnerState::has_postponed)
    }

    /// The number of requests in the sessions' queues of a learner.
    pub fn waiting_requests(&self) -> usize {
        self.learner().map_or(0, LearnerState::waiting)
    }
}

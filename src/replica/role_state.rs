//! The roles of a node, each with what only it needs.

use super::leader_sessions::LeaderSessions;
use super::session_queues::SessionQueues;

#[derive(Debug)]
pub(super) enum RoleState {
    /// A standalone server: what is durable here is committed.
    Alone,
    /// No leader: nobody is served.
    Looking,
    /// No leader: clients that accept it are served reads.
    ReadOnly,
    /// Follower or observer: the leader decides.
    Learning(Box<SessionQueues>),
    /// Decides for the ensemble; a quorum commits.
    Leading(Box<LeaderSessions>),
}

impl RoleState {
    /// Its name in logs.
    pub fn name(&self) -> &'static str {
        match self {
            RoleState::Alone => "standalone",
            RoleState::Looking => "looking",
            RoleState::ReadOnly => "read-only",
            RoleState::Learning(_) => "learning",
            RoleState::Leading(_) => "leading",
        }
    }
}

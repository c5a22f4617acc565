//! A member's state as `status`, the metrics and the four-letter words show it.

use crate::types::{ServerId, ServerRole};

/// Cheap enough to be built after every batch of inputs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemberStatus {
    pub role: ServerRole,
    /// The leader that this member follows, or the member itself.
    pub leader: Option<ServerId>,
    /// The member that a learner is connected to: the leader, or a follower that relays to observers.
    pub master: Option<ServerId>,
    /// The epoch of the role; `currentEpoch` without a role.
    pub epoch: u32,
    /// `election`, `discovery`, `synchronization` or `broadcast`, as ZooKeeper names them.
    pub phase: &'static str,
    /// On a leader: connected learners.
    pub learners: usize,
    /// On a leader: synchronized followers that vote.
    pub synced_followers: usize,
    /// On a leader: synchronized followers that do not vote.
    pub synced_non_voting: usize,
    /// On a leader, or on a follower with `observerMasterPort`: synchronized observers.
    pub synced_observers: usize,
    /// On a follower: whether it relays to observers.
    pub serves_observers: bool,
    /// On a leader: forwarded `sync` requests that wait for a commit.
    pub pending_syncs: usize,
    /// The number of voters.
    pub quorum_size: usize,
}

impl MemberStatus {
    /// The status of a member without a leader. A role fills in the rest.
    pub(super) fn new(role: ServerRole, epoch: u32, quorum_size: usize) -> MemberStatus {
        MemberStatus {
            role,
            leader: None,
            master: None,
            epoch,
            phase: "election",
            learners: 0,
            synced_followers: 0,
            synced_non_voting: 0,
            synced_observers: 0,
            serves_observers: false,
            pending_syncs: 0,
            quorum_size,
        }
    }
}

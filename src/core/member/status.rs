//! A summary of a member's state, for `oxkeeper status`, the metrics and the four-letter-word commands.

use crate::types::{ServerId, ServerRole};

/// A summary of a member's state. It is cheap enough to build after every batch of inputs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemberStatus {
    pub role: ServerRole,
    /// The leader that this member follows, or its own id if it is the leader.
    pub leader: Option<ServerId>,
    /// On a learner: the member that it is connected to, which is the leader or a relaying follower.
    pub master: Option<ServerId>,
    /// The epoch of the current role, or `currentEpoch` if the member has no role.
    pub epoch: u32,
    /// The ZAB phase under ZooKeeper's name for it: `election`, `discovery`, `synchronization` or
    /// `broadcast`.
    pub phase: &'static str,
    /// On a leader: the number of connected learners.
    pub learners: usize,
    /// On a leader: the number of synchronized followers that vote.
    pub synced_followers: usize,
    /// On a leader: the number of synchronized followers that do not vote.
    pub synced_non_voting: usize,
    /// On a leader, or on a follower with `observerMasterPort`: the number of synchronized observers.
    pub synced_observers: usize,
    /// On a follower: whether it relays to observers.
    pub serves_observers: bool,
    /// On a leader: the number of `sync` requests that are waiting for a commit or for a round of pings.
    pub pending_syncs: usize,
    /// The number of voters.
    pub quorum_size: usize,
}

impl MemberStatus {
    /// Returns the status of a member without a leader. If the member has a role, that role fills in the
    /// other fields.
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

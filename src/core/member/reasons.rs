//! The reasons that accompany a member's outputs.

use super::role_end::RoleEnd;
use super::second_site::MustNotLead;
use crate::types::{ServerId, Zxid};
use crate::zab::leader::{HandOverFailure, HandOverRefusal, HangupReason};
use crate::zab::learner::RelayHangupReason;

/// Why a member closes a link.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LinkEnd {
    /// The ZAB leader disconnects a learner.
    #[error(transparent)]
    Leader(HangupReason),
    /// A relaying follower disconnects an observer.
    #[error(transparent)]
    Relay(RelayHangupReason),
    #[error(transparent)]
    RoleEnded(RoleEnd),
    #[error("this member is not the leader; the leader is {leader}")]
    NotLeader { leader: ServerId },
    #[error("too many learners are waiting for this member to become the leader")]
    TooManyEarlyLearners,
    #[error("the learner sent too many packets before this member became the leader")]
    TooManyEarlyPackets,
    #[error("the role that requested this connection has ended")]
    RequestedByEndedRole,
    #[error("the local disk is not responding")]
    DiskStalled,
    #[error("internal error: a snapshot of {zxid} is needed, but the tree is at {applied}")]
    SnapshotMismatch { zxid: Zxid, applied: Zxid },
}

/// Why a member reports a new role.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RoleChangeReason {
    /// The previous role or election is over.
    #[error(transparent)]
    Ended(#[from] RoleEnd),
    #[error(transparent)]
    Declined(#[from] MustNotLead),
    #[error("elected as the leader; waiting for a quorum to synchronize")]
    Elected,
    #[error("a quorum has synchronized; the leader is established")]
    Established,
    #[error(
        "a quorum has synchronized; the leader is established, but expires no session that it has not heard \
         from until {0} has rejoined or timed out, because that member may run ZooKeeper and still serve clients"
    )]
    EstablishedWithout(ServerId),
    #[error("a leader was elected; connecting to synchronize")]
    Joining,
    #[error("synchronized with the leader; serving clients")]
    Synchronized,
    #[error("reads are served without a leader")]
    ReadOnly,
}

/// Why the leadership was not transferred.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TransferError {
    #[error("this member is not the leader")]
    NotLeader,
    #[error("this member is already the leader")]
    AlreadyLeader,
    /// An earlier request is still waiting for its result. This is the only result that can be reported
    /// before the result of an earlier request.
    #[error("a leadership transfer is already in progress")]
    EarlierRequestPending,
    #[error(transparent)]
    Refused(HandOverRefusal),
    #[error(transparent)]
    Failed(HandOverFailure),
    #[error("the leader stepped down: {0}")]
    Interrupted(RoleEnd),
    /// A site was promoted before the transfer had completed.
    #[error(transparent)]
    SitePromoted(RoleEnd),
}

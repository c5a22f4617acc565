//! The reasons for which a leader disconnects a learner, steps down, or cannot hand the leadership over.

use crate::peer_proto::{BadPacket, PacketKind};
use crate::types::{ServerId, Zxid};

/// Why the leader closes a learner's connection.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum HangupReason {
    #[error(transparent)]
    Violation(#[from] LearnerViolation),
    #[error("the leader already has the maximum number of learner connections")]
    TooManyLinks,
    #[error("the learner uses protocol version {version:#x}, which is older than ZooKeeper 3.4")]
    OldProtocol { version: i32 },
    #[error("the learner has a newer configuration than this member")]
    NewerConfig,
    #[error("the learner has accepted epoch {accepted:#x}, and this leader cannot use a higher one")]
    NoHigherEpoch { accepted: u32 },
    #[error("the learner identifies itself as {server}, which is the id of this member")]
    SameId { server: ServerId },
    #[error("{server} opened a new connection, which replaces this one")]
    Replaced { server: ServerId },
    #[error(
        "the learner is ahead of this leader: it has zxid {zxid} with currentEpoch {epoch}, and the leader \
         has zxid {leader_zxid} with currentEpoch {leader_epoch}"
    )]
    Ahead { zxid: Zxid, epoch: i64, leader_zxid: Zxid, leader_epoch: i64 },
    #[error("too many learners are synchronizing at the same time (the limit is {limit})")]
    TooManySyncs { limit: usize },
    #[error("the configuration changed while the learner was catching up")]
    ReconfiguredWhileLagging,
    #[error("the learner did not acknowledge {zxid} within syncLimit")]
    AckTimeout { zxid: Zxid },
    #[error("the learner was silent for too long (see initLimit and syncLimit)")]
    Silent,
}

/// A packet that a correct learner would not have sent.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LearnerViolation {
    #[error(transparent)]
    Malformed(#[from] BadPacket),
    #[error("expected FOLLOWERINFO or OBSERVERINFO as the first packet, but received {kind:?}")]
    ExpectedLearnerInfo { kind: PacketKind },
    #[error("expected ACKEPOCH, but received {kind:?}")]
    ExpectedAckEpoch { kind: PacketKind },
    #[error("expected the ACK of NEWLEADER, but received {kind:?} {zxid}")]
    ExpectedNewLeaderAck { kind: PacketKind, zxid: Zxid },
    #[error("the learner sent {kind:?} while it should have been waiting for the leader")]
    OutOfTurn { kind: PacketKind },
    #[error("the learner acknowledged {zxid}, which was never proposed")]
    NeverProposed { zxid: Zxid },
    #[error("the learner forwarded a request before the leader was established")]
    EarlyRequest,
    #[error("the learner sent an unexpected {kind:?} packet")]
    UnexpectedPacket { kind: PacketKind },
}

/// Why a leader stops leading.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StepDownReason {
    #[error(transparent)]
    NoQuorum(QuorumLoss),
    #[error("the zxid counter of this epoch is exhausted, so a new epoch has to begin")]
    EpochExhausted,
    #[error("cannot propose {zxid}: it does not directly follow the last proposal, {last}")]
    ProposalGap { zxid: Zxid, last: Zxid },
    #[error("the new configuration designates another member as leader")]
    Reconfigured,
    #[error(
        "{voter} voted for this member but has started a new election, and no quorum connected within \
         maxTimeToWaitForEpoch"
    )]
    SupporterLeft { voter: ServerId },
    #[error("the leadership was handed over to {to}")]
    HandedOver { to: ServerId },
    /// The hand-over failed after its extra transaction had been sent.
    #[error(transparent)]
    HandOverFailed(HandOverFailure),
}

/// How a leader failed to gather a quorum, or lost it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum QuorumLoss {
    #[error("no quorum of voters connected within initLimit")]
    NotConnected,
    #[error("no quorum accepted the new epoch within initLimit")]
    EpochNotAccepted,
    #[error("no quorum finished synchronizing within initLimit")]
    NotSynchronized,
    #[error("no quorum of voters responded within syncLimit")]
    SyncLimit,
}

/// Why a hand-over cannot start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum HandOverRefusal {
    #[error("this member is not an established leader yet")]
    NotEstablished,
    #[error("a leadership transfer is already in progress")]
    InProgress,
    #[error("{to} is not a connected follower that can become leader")]
    Ineligible { to: ServerId },
    #[error("no follower that can become leader is connected")]
    NoCandidate,
}

/// A hand-over that started, but did not complete.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{successor} could not take over: {fault}")]
pub struct HandOverFailure {
    pub successor: ServerId,
    pub fault: SuccessorFault,
}

/// Why the chosen follower could not take over.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SuccessorFault {
    #[error("its connection was lost")]
    LinkLost,
    #[error("it did not catch up within syncLimit")]
    TooSlow,
    #[error("it acknowledged nothing for twice the time set in peerSilenceMs")]
    Stuck,
}

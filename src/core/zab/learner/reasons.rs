//! The reasons for which a learner leaves its leader, or a relay disconnects an observer.

use crate::peer_proto::{BadPacket, PacketKind};
use crate::types::{ServerId, Zxid};

/// Why a learner disconnects from its leader.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LeaveReason {
    #[error(transparent)]
    Violation(#[from] LeaderViolation),
    #[error("the leader proposed epoch {epoch}, but this member has already accepted epoch {accepted}")]
    StaleEpoch { epoch: u32, accepted: u32 },
    #[error("the leader asked to truncate the log to {to}, but after truncation it ends at {end}")]
    TruncatedElsewhere { to: Zxid, end: Zxid },
    #[error("cannot truncate the log: {cause}")]
    NotTruncated { cause: String },
    #[error("the leader sent more data than this member can buffer while its disk is busy")]
    BufferFull,
    #[error("the leader sent nothing within {setting}")]
    Timeout { setting: &'static str },
}

/// A packet that a correct leader would not have sent.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LeaderViolation {
    #[error(transparent)]
    Malformed(#[from] BadPacket),
    #[error("expected LEADERINFO from the leader, but received {kind:?}")]
    ExpectedLeaderInfo { kind: PacketKind },
    #[error("expected DIFF, TRUNC or SNAP from the leader, but received {kind:?}")]
    ExpectedSyncMode { kind: PacketKind },
    #[error("the leader announced a snapshot with zxid {zxid}, which is not valid in epoch {epoch}")]
    InvalidSnapshotZxid { zxid: Zxid, epoch: u32 },
    #[error("the leader sent a snapshot without a preceding SNAP packet")]
    UnannouncedSnapshot,
    #[error("the leader sent an unexpected {kind:?} packet before UPTODATE")]
    UnexpectedDuringSync { kind: PacketKind },
    #[error("the leader sent an unexpected NEWLEADER with zxid {zxid} in epoch {epoch}")]
    UnexpectedNewLeader { zxid: Zxid, epoch: u32 },
    #[error("the leader sent UPTODATE before this member had acknowledged NEWLEADER")]
    EarlyUpToDate,
    #[error("the leader sent a proposal without a transaction")]
    EmptyProposal,
    #[error("the leader sent proposal {zxid}, but the transaction in it has a different zxid")]
    ZxidMismatch { zxid: Zxid },
    #[error("the leader sent an unexpected {kind:?} packet during broadcast")]
    UnexpectedDuringBroadcast { kind: PacketKind },
    #[error("the leader sent {zxid}, which belongs to a later epoch than its own epoch {epoch}")]
    LaterEpoch { zxid: Zxid, epoch: u32 },
    #[error("the leader sent {zxid}, which does not directly follow the last local transaction, {last}")]
    Gap { zxid: Zxid, last: Zxid },
    #[error("the leader committed {zxid}, but the next uncommitted transaction here is {next}")]
    CommitOutOfOrder { zxid: Zxid, next: Zxid },
}

/// Why a relay closes an observer's connection.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RelayHangupReason {
    #[error(transparent)]
    Violation(#[from] ObserverViolation),
    #[error("this member is not accepting observers at the moment")]
    NotAccepting,
    #[error("the observer uses protocol version {version:#x}, which is older than ZooKeeper 3.4")]
    OldProtocol { version: i32 },
    #[error("the observer has a newer configuration than this member")]
    NewerConfig,
    #[error("the observer identifies itself as {server}, which is the id of this member")]
    SameId { server: ServerId },
    #[error("{server} opened a new connection, which replaces this one")]
    Replaced { server: ServerId },
    #[error("the observer has zxid {last} and is ahead of this member, which has committed only up to {end}")]
    Ahead { last: Zxid, end: Zxid },
    #[error("too many observers are synchronizing at the same time (the limit is {limit})")]
    TooManySyncs { limit: usize },
    #[error("the observer was silent for too long (see initLimit and syncLimit)")]
    Silent,
}

/// A packet that a correct observer would not have sent to a relay.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ObserverViolation {
    #[error(transparent)]
    Malformed(#[from] BadPacket),
    #[error(
        "expected OBSERVERINFO as the first packet, but received {kind:?}: this port serves only observers"
    )]
    ExpectedObserverInfo { kind: PacketKind },
    #[error("expected ACKEPOCH, but received {kind:?}")]
    ExpectedAckEpoch { kind: PacketKind },
    #[error("expected the ACK of NEWLEADER, but received {kind:?} {zxid}")]
    ExpectedNewLeaderAck { kind: PacketKind, zxid: Zxid },
    #[error("the observer sent {kind:?} while it should have been waiting for this member")]
    OutOfTurn { kind: PacketKind },
    #[error("the observer sent an unexpected {kind:?} packet")]
    UnexpectedPacket { kind: PacketKind },
}

//! The packets between a leader and its learners (ZooKeeper's `QuorumPacket`), and the types of their
//! payloads.
//!
//! This file only defines the types. [`super::codec`] encodes the packets, and [`super::payload`] encodes the
//! payloads.

use super::BadPacket;
use crate::types::{Id, ServerId, SessionId, Zxid};
use bytes::Bytes;

/// The type of a packet. The discriminants are the numbers on the wire, as defined in ZooKeeper's `Leader`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum PacketKind {
    /// Learner to leader: a client's write or `sync`.
    Request = 1,
    /// Leader to follower: a transaction to log (PROPOSE in the ZAB paper).
    Proposal = 2,
    /// Learner to leader: a proposal is on disk (ACK in the paper). With counter 0 in the zxid, it
    /// acknowledges NEWLEADER (ACK-LD).
    Ack = 3,
    /// Leader to follower: a proposal is committed (COMMIT in the paper).
    Commit = 4,
    /// Both directions: a liveness check. The learner's answer lists its recently active sessions.
    Ping = 5,
    /// Both directions: a learner asks whether a session is still valid and takes over its ownership, and the
    /// leader replies.
    Revalidate = 6,
    /// Leader to learner: the reply to the learner's oldest pending `sync`.
    Sync = 7,
    /// Leader to observer: a committed transaction.
    Inform = 8,
    /// Leader to follower: the commit of a reconfiguration, with the leader of the new configuration.
    CommitAndActivate = 9,
    /// Leader to learner: the end of the leader's history (NEWLEADER in the paper).
    NewLeader = 10,
    /// Follower to leader: the first packet, with the follower's id and accepted epoch (CEPOCH in the paper).
    FollowerInfo = 11,
    /// Leader to learner: the leader is established, and the learner may serve clients (COMMIT-LD in the
    /// paper).
    UpToDate = 12,
    /// Leader to learner: the transactions that the learner lacks follow.
    Diff = 13,
    /// Leader to learner: remove everything after this zxid from the log.
    Trunc = 14,
    /// Leader to learner: a full snapshot follows.
    Snap = 15,
    /// Observer to leader: the first packet, with the observer's id and accepted epoch.
    ObserverInfo = 16,
    /// Leader to learner: the new epoch (NEWEPOCH in the paper).
    LeaderInfo = 17,
    /// Learner to leader: the new epoch is accepted (ACK-E in the paper).
    AckEpoch = 18,
    /// Leader to observer: a committed reconfiguration, with the leader of the new configuration.
    InformAndActivate = 19,
    /// Both directions, and only between Oxkeeper members: a [bulletin](super::Bulletin).
    Bulletin = 0x4f58,
}

impl PacketKind {
    /// ZooKeeper's packet types, ordered by their number.
    pub const ALL: [PacketKind; 19] = [
        PacketKind::Request,
        PacketKind::Proposal,
        PacketKind::Ack,
        PacketKind::Commit,
        PacketKind::Ping,
        PacketKind::Revalidate,
        PacketKind::Sync,
        PacketKind::Inform,
        PacketKind::CommitAndActivate,
        PacketKind::NewLeader,
        PacketKind::FollowerInfo,
        PacketKind::UpToDate,
        PacketKind::Diff,
        PacketKind::Trunc,
        PacketKind::Snap,
        PacketKind::ObserverInfo,
        PacketKind::LeaderInfo,
        PacketKind::AckEpoch,
        PacketKind::InformAndActivate,
    ];

    /// The number that represents this type on the wire.
    pub(crate) const fn number(self) -> i32 {
        self as i32
    }

    /// Decodes a packet type, or returns `None` if the number is unknown.
    pub fn from_number(number: i32) -> Option<PacketKind> {
        if number == PacketKind::Bulletin.number() {
            return Some(PacketKind::Bulletin);
        }
        let at = usize::try_from(number).ok()?.checked_sub(1)?;
        PacketKind::ALL.get(at).copied()
    }

    /// Returns whether a member may handle a run of such packets before it acts on any of them.
    pub fn is_batchable(self) -> bool {
        matches!(self, PacketKind::Proposal | PacketKind::Ack | PacketKind::Commit)
    }
}

/// A packet between a leader and a learner.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Packet {
    /// The type of the packet.
    pub kind: PacketKind,
    /// The zxid, whose meaning depends on the type. It is usually -1 if the type does not need one.
    pub zxid: Zxid,
    /// The payload, whose format depends on the type.
    pub data: Option<Bytes>,
    /// For a forwarded request, the identities with which the client has authenticated.
    pub auth: Vec<Id>,
}

impl Packet {
    /// Creates a packet without a payload.
    pub const fn bare(kind: PacketKind, zxid: Zxid) -> Packet {
        Packet { kind, zxid, data: None, auth: Vec::new() }
    }

    /// Creates a packet with a payload.
    pub const fn with(kind: PacketKind, zxid: Zxid, data: Bytes) -> Packet {
        Packet { kind, zxid, data: Some(data), auth: Vec::new() }
    }

    /// Returns the payload of a packet whose type requires one.
    ///
    /// # Errors
    ///
    /// Fails if the packet has no payload.
    pub fn payload(&self) -> Result<&Bytes, BadPacket> {
        self.data.as_ref().ok_or(BadPacket::Form("a packet is missing the payload that its type requires"))
    }
}

/// The payload of FOLLOWERINFO and OBSERVERINFO, which identifies the learner.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LearnerInfo {
    /// The learner's id. If it sends none, the leader assigns one.
    pub server: Option<ServerId>,
    /// The learner's protocol version, which is 0x10000 since ZooKeeper 3.4, or 0 if it sends none.
    pub protocol: i32,
    /// The version of the learner's configuration, if it sends one.
    pub config_version: Option<i64>,
}

/// The payload of [`PacketKind::Request`]: a client's request that a learner forwards to the leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ForwardedRequest {
    /// The session that sent the request.
    pub session: SessionId,
    /// The client's xid.
    pub cxid: i32,
    /// The opcode, as the client sent it.
    pub op: i32,
    /// The encoded body of the request.
    pub record: Bytes,
}

/// The opcode of `sync` (`ZooDefs.OpCode.sync`).
const SYNC: i32 = 9;

impl ForwardedRequest {
    /// Whether this is a `sync`, which the leader answers with a SYNC packet instead of a commit.
    pub fn is_sync(&self) -> bool {
        self.op == SYNC
    }
}

/// A session and its timeout, as listed in the answer to a ping or sent in a learner's REVALIDATE.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Touch {
    pub session: SessionId,
    /// The session timeout, in milliseconds.
    pub timeout: i32,
}

/// The payload of [`PacketKind::InformAndActivate`]: a committed reconfiguration for an observer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Activation {
    /// The leader of the new configuration.
    pub leader: ServerId,
    /// The transaction, encoded as in a PROPOSAL.
    pub txn: Bytes,
}

/// The payload of the leader's reply to a [`PacketKind::Revalidate`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Revalidation {
    pub session: SessionId,
    /// Whether the session is still valid.
    pub valid: bool,
    /// Oxkeeper's extension, which ZooKeeper and earlier releases neither send nor read.
    pub moved: Option<SessionMove>,
}

/// Where the move of a session to a new connection is in the leader's history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SessionMove {
    /// The transaction that records the move. It may not be committed yet.
    pub zxid: Zxid,
    /// No write that this leader accepted from the session's earlier connections has a later zxid.
    pub last_write: Zxid,
}

impl SessionMove {
    /// The zxid field of a REVALIDATE request whose sender understands this extension.
    pub(crate) const UNDERSTOOD: Zxid = Zxid(-2);
}

//! The inputs and outputs of a member: its interface to the server and to the simulator.
//!
//! A *link* is a connection between a leader and a learner, or between a relaying follower and an observer. Election
//! connections are separate, and are addressed by server id.

use super::last_copy::Warning;
use super::links::OpenSnapshot;
use crate::config::quorum::Ensemble;
use crate::peer::{Heartbeat, Notification, Packet};
use crate::replica::{DiskDone, DiskOp, Input};
use crate::types::{LinkId, ServerId, ServerRole, Zxid};
use crate::zab::sites::{Promotion, PromotionReport};
use bytes::Bytes;

/// An event that the I/O layer passes to a member.
#[derive(Debug)]
pub enum MemberInput {
    /// An event on a client connection.
    Client(Input),
    /// A vote, received over an election connection. `from` is the id that the connection was established with.
    Notification { from: ServerId, note: Notification },
    /// The state of a member of either site, received over an election connection.
    Heartbeat { from: ServerId, heartbeat: Heartbeat },
    /// The election connection to this member was lost, or could not be made.
    PeerLost(ServerId),
    /// The link that [`MemberOutput::Dial`] asked for is established.
    LinkUp { link: LinkId },
    /// A learner connected to the quorum port or to `observerMasterPort`.
    LinkAccepted {
        /// An even number, chosen by the I/O layer. The member uses odd numbers for the links that it dials.
        link: LinkId,
        /// The remote address, for the log.
        from: String,
    },
    /// A link was lost, or could not be made.
    LinkDown { link: LinkId, why: String },
    /// A packet arrived.
    Packet { link: LinkId, packet: Packet },
    /// Bytes of a snapshot or of the log were sent or received. This must be reported at least once per tick during a
    /// transfer, so that a long transfer is not mistaken for a silent peer.
    Progress { link: LinkId },
    /// A [`LinkItem::Log`] or [`LinkItem::Snapshot`] has been sent completely.
    Sent { link: LinkId },
    /// The snapshot that a SNAP packet announced is complete and staged on disk. Later packets must follow this input.
    SnapshotReceived {
        link: LinkId,
        /// The zxid of the SNAP packet.
        zxid: Zxid,
    },
    /// A disk operation has completed.
    Disk(DiskDone),
    /// Transfer the leadership to this member, or with `None` to the follower that has acknowledged the most.
    Transfer { to: Option<ServerId> },
    /// Make this member's site the active one.
    Promote(Promotion),
    /// The server is shutting down. A leader first transfers the leadership. The member takes no role afterwards.
    Stop,
}

/// An action that a member asks of the I/O layer. Outputs for one link must be carried out in order.
#[derive(Debug)]
pub enum MemberOutput {
    /// Send a vote over the election connection.
    Notify { to: ServerId, note: Notification },
    /// Send a heartbeat over the election connection.
    Heartbeat { to: ServerId, heartbeat: Heartbeat },
    /// Open a link to the leader, or to a follower that relays.
    Dial {
        link: LinkId,
        to: ServerId,
        /// Connect to `observerMasterPort` instead of the quorum port.
        relay: bool,
    },
    /// Send something over a link.
    Send { link: LinkId, item: LinkItem },
    /// Close a link after everything queued for it has been sent. No [`MemberInput::LinkDown`] is expected.
    Hangup {
        link: LinkId,
        /// The reason, for the log.
        why: String,
    },
    /// Add an operation to the disk's queue.
    Disk(DiskOp),
    /// The role has changed.
    Role(RoleChange),
    /// Log something that needs the operator's attention.
    Warning(Warning),
    /// Store a configuration, before any later output is carried out.
    NewConfig {
        ensemble: Ensemble,
        /// Whether the configuration is committed. Otherwise it is only proposed.
        active: bool,
    },
    /// The answer to [`MemberInput::Transfer`] or [`MemberInput::Stop`].
    Transferred(Result<(), String>),
    /// The answer to [`MemberInput::Promote`].
    Promoted(PromotionReport),
}

/// What is sent over a link.
#[derive(Debug)]
pub enum LinkItem {
    /// One or more encoded packets.
    Bytes(Bytes),
    /// A PROPOSAL and a COMMIT packet for each transaction in a range of the local log.
    Log {
        /// The last transaction that the learner has already.
        after: Zxid,
        /// The last transaction to send. It is durable here.
        upto: Zxid,
    },
    /// The body of a snapshot and its signature. The SNAP packet has been sent already.
    Snapshot(OpenSnapshot),
}

/// The member has a new role, or has begun to serve clients in its role. It serves only as its latest report says.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RoleChange {
    pub role: ServerRole,
    /// The leader that this member follows, or the member itself.
    pub leader: Option<ServerId>,
    /// The leader's epoch once it is known; otherwise `currentEpoch`.
    pub epoch: u32,
    /// Whether clients are served. Without a leader that is so only in read-only mode.
    pub serving: bool,
    /// The reason, for the log.
    pub why: String,
}

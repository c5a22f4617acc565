//! The inputs and outputs of a member, which are its interface to the server and to the simulator.
//!
//! A *link* is a connection between a leader and a learner, or between a relaying follower and an observer.
//! Election connections are separate from links, and are addressed by server id.

use super::last_copy::LastCopyWarning;
use super::links::OpenSnapshot;
use super::reasons::{LinkEnd, RoleChangeReason, TransferError};
use crate::config::quorum::Ensemble;
use crate::peer_proto::{Heartbeat, Notification, Packet, Probe};
use crate::replica::{DiskDone, DiskOp, Input};
use crate::types::session_secret::SecretStage;
use crate::types::{LinkId, ServerId, ServerRole, Zxid};
use crate::zab::sites::{Promotion, PromotionReport};
use bytes::Bytes;

// Every packet and every transaction is moved several times as an input or output, and the compiler calls `memcpy` to
// move more than 128 bytes. Box a rare variant that is larger.
const _: () = assert!(size_of::<MemberInput>() <= 128 && size_of::<MemberOutput>() <= 128);

/// An event that the I/O layer passes to a member.
#[derive(Debug)]
pub enum MemberInput {
    /// An event on a client connection.
    Client(Input),
    /// A vote that arrived on an election connection. `from` is the server id given when the connection was
    /// established.
    Notification { from: ServerId, note: Notification },
    /// A heartbeat that arrived on an election connection. In an ensemble that spans two sites, it reports
    /// the state of the sender, which can be in either site.
    Heartbeat { from: ServerId, heartbeat: Box<Heartbeat> },
    /// A question or an answer of the pre-vote that arrived on an election connection.
    Probe { from: ServerId, probe: Probe },
    /// The election connection to the given member was lost, or could not be established.
    PeerLost(ServerId),
    /// The link requested by [`MemberOutput::Dial`] is established.
    LinkUp { link: LinkId },
    /// A learner connected to the quorum port or to `observerMasterPort`.
    LinkAccepted {
        /// An even number, chosen by the I/O layer. The member uses odd numbers for outgoing links.
        link: LinkId,
        /// The remote address, for log messages.
        from: String,
    },
    /// The learner on an accepted link is known to be a listed member. See [`crate::zab::admission`].
    LinkVerified { link: LinkId },
    /// A link was lost, or could not be established.
    LinkDown { link: LinkId, why: String },
    /// A packet arrived.
    Packet { link: LinkId, packet: Packet },
    /// Part of a snapshot or of a log range was sent or received. The I/O layer must report this at least
    /// once per tick during a transfer, so that a long transfer is not mistaken for an unresponsive peer. It
    /// also reports this when a dial has opened its TCP connection, because the handshakes may take long.
    Progress { link: LinkId },
    /// A [`LinkItem::Log`] or [`LinkItem::Snapshot`] has been sent completely.
    Sent { link: LinkId },
    /// The snapshot announced by a SNAP packet has been received completely and is staged on disk. The I/O
    /// layer must deliver this input before any packet that followed the snapshot.
    SnapshotReceived {
        link: LinkId,
        /// The zxid of the SNAP packet.
        zxid: Zxid,
    },
    /// A disk operation has completed.
    Disk(DiskDone),
    /// A request to transfer the leadership to the member `to`. With `None`, the leader picks the most
    /// up-to-date follower.
    Transfer { to: Option<ServerId> },
    /// A request to make this member's site the active one.
    Promote(Promotion),
    /// A request to retire the automatic session secret.
    RetireSecret,
    /// The server is shutting down. A leader first transfers the leadership. The member takes no new role
    /// afterwards.
    Stop,
}

/// An action that a member requests from the I/O layer. The outputs for one link must be executed in order.
#[derive(Debug)]
pub enum MemberOutput {
    /// Send a vote over the election connection.
    Notify { to: ServerId, note: Notification },
    /// Send a heartbeat over the election connection.
    Heartbeat { to: ServerId, heartbeat: Box<Heartbeat> },
    /// Send a question or an answer of the pre-vote over the election connection.
    Probe { to: ServerId, probe: Probe },
    /// Open a link to the leader, or to a relaying follower.
    Dial {
        link: LinkId,
        to: ServerId,
        /// Whether to connect to `observerMasterPort` instead of the quorum port.
        relay: bool,
    },
    /// Send an item over a link.
    Send { link: LinkId, item: LinkItem },
    /// Close a link after everything queued for it has been sent. The member does not expect a
    /// [`MemberInput::LinkDown`] for it.
    Hangup { link: LinkId, why: LinkEnd },
    /// Add an operation to the disk's queue.
    Disk(DiskOp),
    /// The role has changed.
    Role(RoleChange),
    /// Log a warning that needs the operator's attention.
    Warning(LastCopyWarning),
    /// Log that the master keeps this learner waiting, because it does not recognize it as a member.
    NotAdmitted,
    /// Log that the automatic session secret has a new key or stage.
    SecretChanged(SecretStage),
    /// Store a configuration. This must be finished before any later output is executed.
    NewConfig {
        ensemble: Ensemble,
        /// Whether the configuration is committed. Otherwise it is only proposed.
        active: bool,
    },
    /// The result of [`MemberInput::Transfer`] or [`MemberInput::Stop`]. Each request gets exactly one
    /// result. Results are reported in the order of the requests, except that
    /// [`TransferError::EarlierRequestPending`] is reported before the result of the pending request.
    Transferred(Result<(), TransferError>),
    /// The result of [`MemberInput::Promote`].
    Promoted(PromotionReport),
}

/// The data that is sent over a link.
#[derive(Debug)]
pub enum LinkItem {
    /// One or more encoded packets.
    Bytes(Bytes),
    /// A PROPOSAL and a COMMIT packet for each transaction in a range of the local log.
    Log {
        /// The last transaction that the learner already has.
        after: Zxid,
        /// The last transaction to send. It is durable in the local log.
        upto: Zxid,
    },
    /// The body of a snapshot, followed by its signature. The SNAP packet has already been sent.
    Snapshot(OpenSnapshot),
}

/// Reports that the member has a new role, or has started to serve clients in its current role. The I/O layer
/// admits clients only while the latest report has `serving` set.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RoleChange {
    pub role: ServerRole,
    /// The leader that this member follows, or its own id if it is the leader.
    pub leader: Option<ServerId>,
    /// The leader's epoch, or `currentEpoch` while the leader's epoch is not known yet.
    pub epoch: u32,
    /// Whether the member serves clients. Without a leader, this is true only in read-only mode.
    pub serving: bool,
    pub why: RoleChangeReason,
}

//! The inputs and outputs of the learner's state machine.
//!
//! # Invariants
//!
//! * An input that reports a completed disk write carries a [`Durable`] as proof.
//! * The driver performs outputs in the order in which it polls them.

use super::reasons::{LeaveReason, RelayHangupReason};
use crate::config::quorum::Ensemble;
use crate::disk::Durable;
use crate::peer_proto::{Packet, Revalidation};
use crate::types::{LinkId, ServerId, Zxid};
use crate::zab::leader::ToLearner;
use crate::zab::types::{LogView, Proposal};

/// An event that the driver reports to the learner.
#[derive(Debug)]
pub enum LearnerInput {
    /// The connection to the leader has been established.
    Linked,
    /// A packet has arrived from the leader.
    Packet(Packet),
    /// Part of a snapshot or of a large packet has arrived, which shows that the leader is not silent.
    Progress,
    /// The snapshot that follows the SNAP packet has been received completely, and is ready to be installed.
    SnapshotReceived(Zxid),
    /// `acceptedEpoch` is on disk.
    Accepted(Durable<u32>),
    /// `currentEpoch` is on disk.
    Current(Durable<u32>),
    /// The local log is on disk up to this zxid.
    Logged(Durable<Zxid>),
    /// The database has been reloaded after a [`LearnerOutput::Truncate`] or [`LearnerOutput::Install`].
    Reloaded {
        /// The last zxid of the reloaded database.
        last: Durable<Zxid>,
        /// The last transactions in the log, oldest first.
        window: Vec<Proposal>,
    },
    /// The log could not be truncated, for the given reason.
    NotTruncated(String),
    /// An observer has connected to this relay.
    ObserverLinked {
        /// The observer's connection.
        link: LinkId,
    },
    /// A packet has arrived from an observer.
    Observer {
        /// The observer's connection.
        link: LinkId,
        /// The packet that was received.
        packet: Packet,
    },
    /// Part of a sync stream has been sent to an observer, which shows that it is busy and not silent.
    ObserverProgress {
        /// The observer's connection.
        link: LinkId,
    },
    /// An observer's connection has closed.
    ObserverLost {
        /// The observer's connection.
        link: LinkId,
    },
    /// The result of a [`LearnerOutput::FindInLog`].
    LogSearched {
        /// The observer for which the log was searched.
        link: LinkId,
        /// What the log contains around that observer's last zxid.
        view: LogView,
    },
}

/// An action that the learner asks its driver to perform.
#[derive(Clone, PartialEq, Debug)]
pub enum LearnerOutput {
    /// Send this packet to the leader.
    Send(Packet),
    /// Write `acceptedEpoch`, and report back with [`LearnerInput::Accepted`].
    PersistAccepted(u32),
    /// Write `currentEpoch` after all earlier appends, and report back with [`LearnerInput::Current`].
    PersistCurrent(u32),
    /// Append this transaction to the log. It must not be applied before it is committed.
    Append(Proposal),
    /// Remove everything after this zxid from the log, and reload the database.
    Truncate(Zxid),
    /// Replace all local data with the received snapshot of this zxid, and reload the database.
    Install(Zxid),
    /// Every transaction up to this zxid is committed and can be applied.
    Commit(Zxid),
    /// UPTODATE has arrived. Start serving clients.
    Serve { epoch: u32 },
    /// The leader has answered whether a session is still valid.
    Revalidated(Revalidation),
    /// The leader has answered the oldest pending `sync`.
    Synced,
    /// The leader has sent a ping. Answer it by passing the active sessions to
    /// [`Learner::pong`](super::Learner::pong).
    WantTouches {
        /// The zxid to put in the answer.
        zxid: Zxid,
    },
    /// A configuration has been proposed.
    ConfigSeen(Box<Ensemble>),
    /// A configuration has been activated.
    ConfigActive {
        /// The new configuration.
        ensemble: Box<Ensemble>,
        /// The leader of the new configuration, if the current leader has named one.
        designated: Option<ServerId>,
    },
    /// Send an item to an observer.
    ToObserver {
        /// The observer's connection.
        link: LinkId,
        /// The item to send.
        item: ToLearner,
    },
    /// Close an observer's connection.
    HangUp {
        /// The observer's connection.
        link: LinkId,
        why: RelayHangupReason,
    },
    /// Search the log on disk for a zxid, and report back with [`LearnerInput::LogSearched`].
    FindInLog {
        /// The observer for which the log is searched.
        link: LinkId,
        /// The observer's last zxid.
        zxid: Zxid,
    },
    /// Disconnect from the leader, for the given reason.
    Leave(LeaveReason),
}

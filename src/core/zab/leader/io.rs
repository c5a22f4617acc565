//! The inputs and outputs of the leader's state machine.
//!
//! # Invariants
//!
//! * An input that reports a completed disk write carries a [`Durable`] as proof.
//! * The driver performs outputs in the order in which it polls them. This order must be preserved on each
//!   link and on the disk.

use super::reasons::{HandOverFailure, HangupReason, StepDownReason};
use crate::config::quorum::Ensemble;
use crate::disk::Durable;
use crate::peer_proto::{ForwardedRequest, Packet, Touch};
use crate::types::{Id, LinkId, ServerId, Zxid};
use crate::zab::types::LogView;

/// An event that the driver reports to the leader.
#[derive(Debug)]
pub enum LeaderInput {
    /// A learner has connected. It identifies itself in its first packet.
    Linked {
        /// The learner's connection.
        link: LinkId,
    },
    /// A packet has arrived from a learner.
    Packet {
        /// The learner's connection.
        link: LinkId,
        /// The packet that was received.
        packet: Packet,
    },
    /// Part of a snapshot or of the log has been sent, which shows that the learner is busy and not silent.
    Progress {
        /// The learner's connection.
        link: LinkId,
    },
    /// A [`ToLearner::Log`] or [`ToLearner::Snapshot`] has been sent completely, and so has everything queued
    /// before it.
    Sent {
        /// The learner's connection.
        link: LinkId,
    },
    /// A learner's connection has closed.
    LinkLost {
        /// The learner's connection.
        link: LinkId,
    },
    /// `acceptedEpoch` is on disk.
    Accepted(Durable<u32>),
    /// `currentEpoch` is on disk.
    Current(Durable<u32>),
    /// The local log is on disk up to this zxid.
    Logged(Durable<Zxid>),
    /// The result of a [`LeaderOutput::FindInLog`].
    LogSearched {
        /// The learner for which the log was searched.
        link: LinkId,
        /// What the log contains around that learner's last zxid.
        view: LogView,
    },
}

/// An item to send to a learner.
#[derive(Clone, PartialEq, Debug)]
pub enum ToLearner {
    /// A single packet.
    Packet(Packet),
    /// A PROPOSAL and a COMMIT for each transaction in a range of the log on disk.
    Log {
        /// The range starts after this zxid, which the learner already has.
        after: Zxid,
        /// The last transaction to send. It is already on the sender's disk.
        upto: Zxid,
    },
    /// A SNAP packet, followed by a snapshot of the current state.
    Snapshot {
        /// The last committed transaction, which is the last one that the snapshot includes.
        zxid: Zxid,
    },
}

/// An action that the leader asks its driver to perform.
#[derive(Clone, PartialEq, Debug)]
pub enum LeaderOutput {
    /// Send an item to a learner.
    Send {
        /// The learner's connection.
        link: LinkId,
        /// The item to send.
        item: ToLearner,
    },
    /// Close a learner's connection.
    Hangup {
        /// The learner's connection.
        link: LinkId,
        why: HangupReason,
    },
    /// Write `acceptedEpoch`, and report back with [`LeaderInput::Accepted`].
    PersistAccepted(u32),
    /// Write `currentEpoch`, and report back with [`LeaderInput::Current`].
    PersistCurrent(u32),
    /// Search the log on disk for a zxid, and report back with [`LeaderInput::LogSearched`].
    FindInLog {
        /// The learner for which the log is searched.
        link: LinkId,
        /// The learner's last zxid.
        zxid: Zxid,
    },
    /// A quorum has acknowledged NEWLEADER. Start serving, with zxids that follow `Zxid::new(epoch, 0)`.
    Established {
        /// The new epoch.
        epoch: u32,
    },
    /// Every transaction up to this zxid is committed.
    Commit(Zxid),
    /// The oldest pending `sync` of the leader's own clients may be answered.
    SyncConfirmed,
    /// A learner has forwarded a client's request.
    Request {
        /// The learner's connection.
        link: LinkId,
        /// The learner's id.
        server: ServerId,
        request: ForwardedRequest,
        /// The identities with which the client has authenticated.
        auth: Vec<Id>,
    },
    /// A learner asks whether a session is still valid.
    Revalidate {
        /// The learner's connection.
        link: LinkId,
        /// The learner's id.
        server: ServerId,
        /// The session and its timeout.
        touch: Touch,
    },
    /// A learner reports the sessions that have been active since its last report.
    Touched {
        /// The learner's id.
        server: ServerId,
        /// The sessions and their timeouts.
        touches: Vec<Touch>,
    },
    /// A configuration has been proposed or activated.
    NewConfig {
        /// The new configuration.
        ensemble: Box<Ensemble>,
        /// Whether it has been activated, as opposed to only proposed.
        active: bool,
        /// The leader of the new configuration, if the commit of a reconfiguration names one.
        designated: Option<ServerId>,
    },
    /// A hand-over has succeeded. [`LeaderOutput::StepDown`] follows.
    HandedOver {
        /// The member that is expected to win the election.
        to: ServerId,
    },
    /// A hand-over has failed for the given reason, and this member remains the leader.
    HandOverFailed(HandOverFailure),
    /// Stop leading, for the given reason.
    StepDown(StepDownReason),
}

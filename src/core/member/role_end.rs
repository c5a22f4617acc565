//! The reasons why a role ends, and the state that is carried over to the next role.

use super::last_copy::LeaderRefusal;
use crate::peer_proto::PeerState;
use crate::replica::{BadProposal, CannotPropose, Divergence, LOST_CONTACT};
use crate::types::{Generation, ServerId};
use crate::zab::leader::{QuorumLoss, StepDownReason};
use crate::zab::learner::LeaveReason;
use crate::zab::pre_vote::Verdict;
use crate::zab::{CommitWindow, Proposal, Vote};
use std::collections::VecDeque;

/// The reason why a member has no role. Code branches only on the variant. A string inside a variant is a
/// message from the I/O layer, and is only logged.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RoleEnd {
    /// The member has not had a role yet.
    #[error("the server is starting")]
    Started,
    #[error("the server is shutting down")]
    Stopping,
    /// The member rejoins the ensemble when disk space is available again.
    #[error("there is no disk space left for the transaction log or the epoch files")]
    DiskFull,
    #[error(
        "stepping down because the local disk is not responding and the other voters can form a quorum \
         without this member"
    )]
    DiskStalled,
    #[error("the local disk is slow or not responding, and too many transactions are queued for it")]
    DiskBacklog,
    /// The disk has reported its state as failed. It reports the underlying error separately, which results
    /// in [`RoleEnd::DiskError`].
    #[error("the storage failed")]
    StorageFailed,
    #[error("the storage failed: {0}")]
    DiskError(String),
    #[error("the {site} site has been promoted, which starts generation {0}", site = site_name(*.0))]
    Promoted(Generation),
    #[error("the new configuration changes the leader or this member's role")]
    Reconfigured,
    /// A learner's tree does not match the digest in a transaction.
    #[error("{0}")]
    Diverged(Box<Divergence>),
    /// The leader, or the relaying follower that an observer chose, could not be reached in time.
    #[error("could not connect to {0} within connectToLearnerMasterLimit")]
    Unreachable(ServerId),
    /// The member that this one elected is voting for another candidate, so it will not become the leader.
    #[error("{elected} was elected as the leader, but is itself voting for {supports}")]
    WrongLeader { elected: ServerId, supports: ServerId },
    #[error("{0} was elected as the leader, but has withdrawn from the election")]
    LeaderAbstains(ServerId),
    /// Unlike after [`RoleEnd::Refused`], the member votes again, because no quorum has accepted that history.
    #[error("{0} was elected as the leader, but its history differs from this member's")]
    LeaderPassedOver(ServerId),
    /// The connection closed before this learner started to serve clients. A leader that rejects a learner
    /// closes the connection without giving a reason, so the message refers the operator to the leader's log.
    #[error(
        "the connection to {master} ended during {phase}: {cause}; check that server's log to see \
         whether it rejected this member"
    )]
    JoinFailed { master: ServerId, phase: &'static str, cause: String },
    #[error("the connection to {master} ended during {phase}: {cause}")]
    LinkLost { master: ServerId, phase: &'static str, cause: String },
    #[error("{master} has been silent or without a quorum for peerSilenceMs, and {verdict}")]
    MasterSilent { master: ServerId, verdict: Verdict },
    #[error("no quorum of voters responded within peerSilenceMs, and {0}")]
    QuorumSilent(Verdict),
    /// The ZAB learner gave up, for example because the leader timed out or sent an unexpected packet.
    #[error(transparent)]
    LeftLeader(LeaveReason),
    #[error(transparent)]
    BadProposal(BadProposal),
    /// The leader lacks transactions that this member knows to be committed.
    #[error(transparent)]
    Refused(LeaderRefusal),
    /// The leader could not gather a quorum, or lost it later.
    #[error(transparent)]
    NoQuorum(QuorumLoss),
    /// The ZAB leader stepped down for another reason, such as a completed leadership transfer.
    #[error(transparent)]
    SteppedDown(StepDownReason),
    #[error(transparent)]
    CannotPropose(CannotPropose),
    #[error(
        "this member has not reached a majority of either site for so long that the other site may have \
         been promoted"
    )]
    SiteUnconfirmed,
    #[error("{0} has a later epoch, and can join only after an election")]
    VoterAhead(ServerId),
}

impl RoleEnd {
    /// Returns the cause that the history of a session gives for the loss of its connection.
    pub(super) fn for_clients(&self) -> &'static str {
        match self {
            RoleEnd::Stopping => "the server is shutting down",
            RoleEnd::DiskFull => "this server's disk is full",
            RoleEnd::DiskStalled | RoleEnd::DiskBacklog => "this server's disk is not responding",
            RoleEnd::StorageFailed | RoleEnd::DiskError(_) => "this server's storage has failed",
            RoleEnd::Reconfigured | RoleEnd::Promoted(_) => "an operator has changed the ensemble's voters",
            _ => LOST_CONTACT,
        }
    }

    /// Returns whether the role's peers were silent for all of `syncLimit`.
    pub(super) fn is_sync_timeout(&self) -> bool {
        matches!(
            self,
            RoleEnd::LeftLeader(LeaveReason::Timeout { .. }) | RoleEnd::NoQuorum(QuorumLoss::SyncLimit)
        )
    }

    /// Returns whether client connections may stay open until the next role starts. This is the case if the
    /// member expects to serve again soon, from the same tree.
    pub(crate) fn allows_hold(&self) -> bool {
        match self {
            // These causes concern the ensemble or the network. The local data is fine, and an election
            // usually resolves them quickly.
            RoleEnd::Promoted(_)
            | RoleEnd::Reconfigured
            | RoleEnd::Unreachable(_)
            | RoleEnd::WrongLeader { .. }
            | RoleEnd::LeaderAbstains(_)
            | RoleEnd::LeaderPassedOver(_)
            | RoleEnd::VoterAhead(_)
            | RoleEnd::JoinFailed { .. }
            | RoleEnd::LinkLost { .. }
            | RoleEnd::MasterSilent { .. }
            | RoleEnd::QuorumSilent(_)
            | RoleEnd::LeftLeader(_)
            | RoleEnd::NoQuorum(_)
            | RoleEnd::SteppedDown(_)
            | RoleEnd::CannotPropose(CannotPropose::EpochExhausted) => true,
            // In these cases the member is not serving, has a problem with its own disk or tree, or cannot
            // accept the leader. Its clients are better off on another server.
            RoleEnd::Started
            | RoleEnd::Stopping
            | RoleEnd::DiskFull
            | RoleEnd::DiskStalled
            | RoleEnd::DiskBacklog
            | RoleEnd::StorageFailed
            | RoleEnd::DiskError(_)
            | RoleEnd::Diverged(_)
            | RoleEnd::BadProposal(_)
            | RoleEnd::Refused(_)
            | RoleEnd::SiteUnconfirmed
            | RoleEnd::CannotPropose(CannotPropose::Diverged) => false,
        }
    }
}

fn site_name(generation: Generation) -> &'static str {
    if generation.is_of_second_site() { "second" } else { "first" }
}

/// The role assigned to this member by an election, or by a reconfiguration that names the next leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct RoleAssignment {
    /// The role that this member is to take.
    pub state: PeerState,
    pub vote: Vote,
}

/// The state that a role passes on when it ends.
#[derive(Debug)]
pub(super) struct CarryOver {
    /// The most recent committed transactions. A leader uses them to synchronize learners that lag only
    /// slightly.
    pub window: CommitWindow,
    /// The proposals after the end of `window`. Some of them may not have reached the log.
    pub uncommitted: VecDeque<Proposal>,
    /// The role to take without an election, if a reconfiguration ended the previous role.
    pub designated: Option<RoleAssignment>,
}

impl CarryOver {
    pub(crate) fn from_window(window: CommitWindow) -> CarryOver {
        CarryOver { window, uncommitted: VecDeque::new(), designated: None }
    }
}

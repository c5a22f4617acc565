//! Why a role ends, and what it leaves for the next one.

use super::last_copy::Refusal;
use crate::peer::PeerState;
use crate::replica::{BadProposal, CannotPropose, Divergence};
use crate::types::{Generation, ServerId};
use crate::zab::{Proposal, Vote, Window};
use std::collections::VecDeque;

/// Why a member has no role. Code branches on the variant; a text inside a variant is only for the log.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum RoleEnd {
    /// The member has not had a role yet.
    #[error("the server starts")]
    Started,
    #[error("the server stops")]
    Stopping,
    /// The member takes part again when there is room.
    #[error("the log has no room")]
    DiskFull,
    #[error("the disk does not answer, and the other voters can do without this member")]
    DiskStalled,
    #[error("the disk does not answer, and too many transactions wait for it")]
    DiskBacklog,
    /// The disk reports the cause separately, in [`RoleEnd::DiskError`].
    #[error("the storage failed")]
    StorageFailed,
    #[error("the storage failed: {0}")]
    DiskError(String),
    #[error("the {site} site is promoted: generation {0} begins", site = site_name(*.0))]
    Promoted(Generation),
    #[error("the new configuration changes the leader or this member's role")]
    Reconfigured,
    /// A learner's tree does not match the digest in a transaction.
    #[error("{0}")]
    Diverged(Box<Divergence>),
    /// The leader, or the follower that relays for it, could not be reached in time.
    #[error("no connection to {0} within connectToLearnerMasterLimit")]
    Unreachable(ServerId),
    /// The elected member votes for another candidate, so it is not going to lead.
    #[error("the elected leader {elected} supports {supports}")]
    WrongLeader { elected: ServerId, supports: ServerId },
    /// The connection ended before this learner served clients. A leader that rejects a learner closes the connection
    /// without an explanation, so the message points to the other log.
    #[error(
        "the connection to {master} ended during {phase}: {cause}; its log says whether it rejected this member"
    )]
    JoinFailed { master: ServerId, phase: &'static str, cause: String },
    #[error("the connection to {master} ended during {phase}: {cause}")]
    LinkLost { master: ServerId, phase: &'static str, cause: String },
    #[error("{0} was silent for peerSilenceMs")]
    MasterSilent(ServerId),
    /// The protocol's learner gave up: the leader was silent, or sent a packet out of order.
    #[error("{0}")]
    LeftLeader(String),
    #[error(transparent)]
    BadProposal(BadProposal),
    /// The leader lacks transactions that this member knows to be committed.
    #[error(transparent)]
    Refused(Refusal),
    /// The leader did not hear a quorum, when it began or later.
    #[error("{0}")]
    NoQuorum(String),
    /// The protocol's leader gave up for another reason, or handed over.
    #[error("{0}")]
    SteppedDown(String),
    #[error(transparent)]
    CannotPropose(CannotPropose),
}

impl RoleEnd {
    /// Whether the member expects to serve again soon, and from the same tree, so that its clients can stay connected.
    pub fn allows_hold(&self) -> bool {
        match self {
            RoleEnd::Promoted(_)
            | RoleEnd::Reconfigured
            | RoleEnd::Unreachable(_)
            | RoleEnd::WrongLeader { .. }
            | RoleEnd::JoinFailed { .. }
            | RoleEnd::LinkLost { .. }
            | RoleEnd::MasterSilent(_)
            | RoleEnd::LeftLeader(_)
            | RoleEnd::NoQuorum(_)
            | RoleEnd::SteppedDown(_)
            | RoleEnd::CannotPropose(CannotPropose::EpochExhausted) => true,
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
            | RoleEnd::CannotPropose(CannotPropose::Diverged) => false,
        }
    }
}

fn site_name(generation: Generation) -> &'static str {
    if generation.is_of_second_site() { "second" } else { "first" }
}

/// The outcome of an election, or of a reconfiguration that names the next leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct Appointment {
    /// The role that this member is to take.
    pub state: PeerState,
    pub vote: Vote,
}

/// What a role passes on when it ends.
#[derive(Debug)]
pub(super) struct Inheritance {
    /// The latest committed transactions. The next leader sends them to learners that lag only a little.
    pub window: Window,
    /// The proposals after the window. They may or may not have reached the log.
    pub uncommitted: VecDeque<Proposal>,
    /// The role to take without an election, if a reconfiguration ended this one.
    pub designated: Option<Appointment>,
}

impl Inheritance {
    pub fn of_window(window: Window) -> Inheritance {
        Inheritance { window, uncommitted: VecDeque::new(), designated: None }
    }
}

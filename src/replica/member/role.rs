//! Changes of a member's role, and the reasons for them.
//!
//! # Invariants
//!
//! * A member serves clients only in the role that it reported last, and only if it said so.

use super::warning::Refusal;
use crate::types::{Generation, ServerId, ServerRole};
use std::fmt;

/// The role changed, or its service began.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RoleChange {
    /// What the member does now.
    pub role: ServerRole,
    /// Whom it follows, or itself.
    pub leader: Option<ServerId>,
    /// The epoch of the leader; while looking the current one.
    pub epoch: u32,
    /// Are clients served? While looking only by a read-only server.
    pub serving: bool,
    /// Why, for the log.
    pub why: String,
}

/// Why a member has no role. Code branches on the variant; the text inside a variant is only for the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum RoleEnd {
    /// The server has not had a role yet.
    Started,
    Stopping,
    /// The log has no room. The member takes part again when it has.
    DiskFull,
    StorageFailed(Option<String>),
    Promoted(Generation),
    Reconfigured,
    /// The tree does not match the digest of a transaction.
    Diverged(String),
    /// The leader, or the follower that relays for it, could not be reached in time.
    Unreachable(ServerId),
    /// The elected member votes for another one, so it is not going to lead.
    WrongLeader {
        elected: ServerId,
        supports: ServerId,
    },
    LinkLost {
        master: ServerId,
        phase: &'static str,
        served: bool,
        cause: String,
    },
    /// The leader was silent, or sent something that this learner cannot accept.
    LeftLeader(String),
    Refused(Refusal),
    SteppedDown(String),
}

impl fmt::Display for RoleEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RoleEnd::Started => f.write_str("the server starts"),
            RoleEnd::Stopping => f.write_str("the server stops"),
            RoleEnd::DiskFull => f.write_str("the log has no room"),
            RoleEnd::StorageFailed(None) => f.write_str("the storage failed"),
            RoleEnd::StorageFailed(Some(cause)) => write!(f, "the storage failed: {cause}"),
            RoleEnd::Promoted(generation) => {
                let site = if generation.is_of_second_site() { "second" } else { "first" };
                write!(f, "the {site} site is promoted: generation {generation} begins")
            }
            RoleEnd::Reconfigured => {
                f.write_str("the new configuration changes the leader or this member's part")
            }
            RoleEnd::Unreachable(master) => {
                write!(f, "no connection to {master} within connectToLearnerMasterLimit")
            }
            RoleEnd::WrongLeader { elected, supports } => {
                write!(f, "the elected leader {elected} supports {supports}")
            }
            RoleEnd::LinkLost { master, phase, served, cause } => {
                let hint = if *served { "" } else { "; its log says if it turned this member away" };
                write!(f, "the connection to {master} ended during {phase}: {cause}{hint}")
            }
            RoleEnd::Refused(refusal) => write!(f, "{refusal}"),
            RoleEnd::Diverged(text) | RoleEnd::LeftLeader(text) | RoleEnd::SteppedDown(text) => {
                f.write_str(text)
            }
        }
    }
}

//! The messages with which the last-copy rules explain themselves to an operator.

use crate::types::{ServerId, Zxid};
use crate::zab::Vote;
use std::collections::BTreeSet;
use std::fmt;

/// A leader that lacks committed transactions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{leader} leads epoch {epoch} without the transactions up to {committed}, which were committed")]
pub struct Refusal {
    pub(super) leader: ServerId,
    pub(super) epoch: u32,
    pub(super) committed: Zxid,
}

/// A decision that may cost data, or that keeps a member from serving.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Warning {
    /// An empty member votes for a new ensemble although these voters were never heard.
    NewEnsemble(BTreeSet<ServerId>),
    /// An empty member knows that the ensemble has data, and has not heard these voters.
    WaitsForVoters(BTreeSet<ServerId>),
    /// An empty member votes for this copy, because no quorum has data.
    BestCopy(Vote),
    /// The member does not follow a leader that lacks committed transactions.
    Refused(Refusal),
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list =
            |ids: &BTreeSet<ServerId>| ids.iter().map(ServerId::to_string).collect::<Vec<_>>().join(", ");
        match self {
            Warning::NewEnsemble(silent) => write!(
                f,
                "this member has no data and votes for a new, empty ensemble: no answer from {} within emptyMemberWait",
                list(silent)
            ),
            Warning::WaitsForVoters(silent) => write!(
                f,
                "this member has no data, but other members do. It does not vote until the others have a leader or every \
                 voter has answered. Start {}, with an empty data directory if the disk is lost",
                list(silent)
            ),
            Warning::BestCopy(vote) => write!(
                f,
                "no quorum of the voters has data: this empty member votes for the best copy, that of {} up to {}. If \
                 disks were lost, later writes were lost with them",
                vote.leader, vote.zxid
            ),
            Warning::Refused(refusal) => write!(
                f,
                "{refusal}. This member keeps its files and serves no clients. To keep its data, stop the other members, \
                 move their version-2 and oxkeeper directories away and start them again; if this member does not vote, \
                 first copy its version-2 to each voter. To discard its data, move its own directories away instead"
            ),
        }
    }
}

//! The messages that the last-copy rules log for the operator.

use crate::types::{ServerId, Zxid};
use crate::zab::Vote;
use std::collections::BTreeSet;
use std::fmt;

/// Describes a leader that this member refuses to follow because it lacks committed transactions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "{leader} is the leader of epoch {epoch}, but does not have all committed transactions up to {committed}"
)]
pub struct LeaderRefusal {
    pub(crate) leader: ServerId,
    pub(crate) epoch: u32,
    pub(crate) committed: Zxid,
}

/// A decision that may lose data, or that prevents a member from serving clients.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LastCopyWarning {
    /// An empty member votes for a new ensemble although these voters have not answered.
    NewEnsemble(BTreeSet<ServerId>),
    /// An empty member knows that the ensemble has data, and is waiting for these voters to answer.
    WaitsForVoters(BTreeSet<ServerId>),
    /// An empty member votes for this candidate, because the voters that have data do not form a quorum.
    BestCopy(Vote),
    /// The member does not follow a leader that lacks committed transactions.
    Refused(LeaderRefusal),
    /// The history of this voter conflicts with the local one.
    Rival(ServerId),
}

impl fmt::Display for LastCopyWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list =
            |ids: &BTreeSet<ServerId>| ids.iter().map(ServerId::to_string).collect::<Vec<_>>().join(", ");
        match self {
            LastCopyWarning::NewEnsemble(silent) => write!(
                f,
                "this member has no data and votes for a new, empty ensemble: no answer from {} within emptyMemberWait",
                list(silent)
            ),
            LastCopyWarning::WaitsForVoters(silent) => write!(
                f,
                "this member has no data, but other members do. It will not vote until the others have \
                 elected a leader or every voter has answered. Start {}, with an empty data directory \
                 if the disk was lost",
                list(silent)
            ),
            LastCopyWarning::BestCopy(vote) => write!(
                f,
                "too few voters have data to form a quorum, so this empty member votes for the most \
                 recent copy: {} with last zxid {}. If disks were lost, any later writes were lost with \
                 them",
                vote.leader, vote.zxid
            ),
            LastCopyWarning::Refused(refusal) => write!(
                f,
                "{refusal}. This member keeps its files, serves no clients and does not vote. Run oxkeeper \
                 resolve on this host to see both histories and choose one"
            ),
            LastCopyWarning::Rival(voter) => write!(
                f,
                "the history of {voter} conflicts with this member's, so neither votes for the other. One of \
                 them has run outside the ensemble or has the wrong data directory. Run oxkeeper resolve on \
                 the member that is not serving to see both histories and choose one"
            ),
        }
    }
}

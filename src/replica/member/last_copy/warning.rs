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
    /// The member gives up a branch without changes to znodes, and follows this leader.
    GivesWay(ServerId),
    /// The member once had transactions up to this zxid, and the leader does not have them either.
    Incomplete(Zxid),
}

/// Why a member does not vote.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Abstention {
    #[error(
        "its history conflicts with that of {}. Run oxkeeper resolve on this host to see both and choose one",
        list(.0)
    )]
    Conflict(BTreeSet<ServerId>),
    #[error(
        "its files cannot be read, so the other voters have to elect a leader without it. If they cannot, run \
         oxkeeper resolve on this host"
    )]
    Unreadable,
    #[error(
        "it waits for {}, which may have transactions that it lacks. Start every voter, with an empty data \
         directory if the disk was lost. If you cannot, run oxkeeper resolve on this host",
        list(.0)
    )]
    AwaitsVoters(BTreeSet<ServerId>),
    #[error(
        "it waits for {}, whose unreadable files may have transactions that it lacks. Run oxkeeper resolve there",
        list(.0)
    )]
    AwaitsRepair(BTreeSet<ServerId>),
    #[error("it may lack transactions, and waits for the other voters to elect a leader. Check their logs")]
    AwaitsLeader,
    #[error("the other voters cannot verify its history, so it lets them go first for up to initLimit ticks")]
    Unconfirmed,
}

fn list(ids: &BTreeSet<ServerId>) -> String {
    ids.iter().map(ServerId::to_string).collect::<Vec<_>>().join(", ")
}

impl fmt::Display for LastCopyWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LastCopyWarning::NewEnsemble(silent) => write!(
                f,
                "this member has no data and votes for a new, empty ensemble: no answer from {} within emptyMemberWait",
                list(silent)
            ),
            LastCopyWarning::WaitsForVoters(silent) => write!(
                f,
                "this member has no data, but the ensemble is not new. It will not vote until the others have \
                 elected a leader or every voter has answered. Start {}, with an empty data directory \
                 if the disk was lost. If you cannot, run oxkeeper resolve on this host",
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
            LastCopyWarning::GivesWay(leader) => write!(
                f,
                "this member's history has branched from that of {leader}, but has not changed any znode since. \
                 It is replaced by a snapshot"
            ),
            LastCopyWarning::Incomplete(previous_last) => write!(
                f,
                "this server once had transactions up to {previous_last}, but the history that it now serves does \
                 not reach that zxid. Unless older files were restored on purpose, acknowledged writes may be missing"
            ),
            LastCopyWarning::Rival(voter) => write!(
                f,
                "the history of {voter} conflicts with this member's, so neither votes for the other. One of \
                 them has been emptied or reverted, has run outside the ensemble, or has the wrong data directory. \
                 Run oxkeeper resolve on the member that is not serving to see both histories and choose one"
            ),
        }
    }
}

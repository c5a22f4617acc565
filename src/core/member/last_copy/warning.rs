//! The messages that the last-copy rules log for the operator.

use crate::types::{ServerId, Zxid};
use crate::zab::Vote;
use std::collections::BTreeSet;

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

/// Describes a leader that this member cannot follow only because it has accepted a later epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "it cannot follow {leader} in epoch {epoch}, because it has already accepted epoch {accepted}. Run oxkeeper \
     resolve on this host to see both histories"
)]
pub struct EpochWait {
    pub leader: ServerId,
    pub epoch: u32,
    pub accepted: u32,
}

/// A decision that may lose data, or that prevents a member from serving clients.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LastCopyWarning {
    /// An empty member votes for a new ensemble although these voters have not answered.
    #[error(
        "this member has no data and votes for a new, empty ensemble: no answer from {}, and emptyMemberWait or oxkeeper resolve has ended the wait",
        list(.0)
    )]
    NewEnsemble(BTreeSet<ServerId>),
    /// An empty member knows that the ensemble has data, and is waiting for these voters to answer.
    #[error(
        "this member has no data, but the ensemble is not new. It will not vote until the others have \
         elected a leader or every voter has answered. Start {}, with an empty data directory \
         if the disk was lost. If you cannot, run oxkeeper resolve on this host",
        list(.0)
    )]
    WaitsForVoters(BTreeSet<ServerId>),
    /// An empty member votes for this candidate, because the voters that have data do not form a quorum.
    #[error(
        "too few voters have data to form a quorum, so this empty member votes for the most \
         recent copy: {} with last zxid {}. If disks were lost, any later writes were lost with \
         them",
        .0.leader,
        .0.zxid
    )]
    BestCopy(Vote),
    /// The member does not follow a leader that lacks committed transactions.
    #[error(
        "{0}. This member keeps its files, serves no clients and does not vote. Run oxkeeper \
         resolve on this host to see both histories and choose one"
    )]
    Refused(LeaderRefusal),
    /// The history of this voter conflicts with the local one.
    #[error(
        "the history of {0} conflicts with this member's, so neither votes for the other. One of \
         them has been emptied or reverted, has run outside the ensemble, or has the wrong data directory. \
         Run oxkeeper resolve on the member that is not serving to see both histories and choose one"
    )]
    Rival(ServerId),
    /// The member gives up a branch without changes to znodes, and follows this leader.
    #[error(
        "this member's history has branched from that of {0}, but has not changed any znode since. \
         It is replaced by a snapshot"
    )]
    GivesWay(ServerId),
    /// The member once had transactions up to this zxid, and the leader does not have them either.
    #[error(
        "this server once had transactions up to {0}, but the history that it now serves does \
         not reach that zxid. Unless older files were restored on purpose, acknowledged writes may be missing"
    )]
    Incomplete(Zxid),
}

/// Why a member does not vote.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Abstention {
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
    /// The member is empty, and so are all voters that it has heard.
    #[error(
        "it has no data, and waits for {}, which may have some. Start every voter, because a new ensemble needs all \
         of them once. If you cannot, and you want an empty tree, stop each waiting member and run the command \
         that it prints. To limit this wait in a script, add emptyMemberWait=20000 to zoo.cfg. This member's command \
         is: oxkeeper resolve --keep local",
        list(.0)
    )]
    AwaitsFounders(BTreeSet<ServerId>),
    #[error(
        "it waits for {}, whose unreadable files may have transactions that it lacks. Run oxkeeper resolve there",
        list(.0)
    )]
    AwaitsRepair(BTreeSet<ServerId>),
    #[error("it may lack transactions, and waits for the other voters to elect a leader. Check their logs")]
    AwaitsLeader,
    #[error("the other voters cannot verify its history, so it lets them go first for up to initLimit ticks")]
    Unconfirmed,
    #[error(transparent)]
    EpochAhead(EpochWait),
}

impl Abstention {
    /// Returns the message for the operator. If it ends with a command, `data_options` name the member's directories.
    pub fn describe(&self, data_options: &str) -> String {
        match self {
            Abstention::AwaitsFounders(_) => format!("{self} {data_options}"),
            _ => self.to_string(),
        }
    }
}

fn list(ids: &BTreeSet<ServerId>) -> String {
    ids.iter().map(ServerId::to_string).collect::<Vec<_>>().join(", ")
}

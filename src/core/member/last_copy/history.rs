//! Decides whether a member's history may count in an election.
//!
//! # Why a member may have to abstain
//!
//! ZAB never loses a committed transaction because any two quorums have a member in common. When the
//! transaction was committed, a quorum had it on disk. Every later leader needs the votes of a quorum, and no
//! member votes for a candidate whose history is older than its own. The member that is in both quorums
//! therefore prevents any candidate without the transaction from winning.
//!
//! This argument fails if that member has lost transactions that it acknowledged. Suppose that A and C have a
//! committed transaction and B does not. If C loses its disk and still votes, B and C can elect B, and the
//! transaction is lost.
//!
//! A member that may have lost acknowledged data therefore *abstains*. Its vote is not counted in elections,
//! and its ACKEPOCH is not counted towards the quorum that a leader needs for a new epoch. Any leader must
//! then be elected by a quorum of the other members. That quorum has a member in common with the quorum that
//! committed the transaction. The common member still has its data, so the new leader has the transaction.
//!
//! The member stops abstaining once it has written the new leader's epoch as `currentEpoch`. That write comes
//! after the leader's whole history is on disk, so the member then has every committed transaction that it
//! could have acknowledged.
//!
//! # Exceptions
//!
//! If too many members abstain, no leader can be elected. [`super::decision`] therefore lets them vote once the
//! other voters have shown that no better copy of the data exists.
//!
//! In addition, a member that is [`HistoryState::Suspect`] without proof of a loss votes with its own log after
//! `initLimit` ticks without a leader. A power failure can put every member into this state at once, and one of them
//! may not come back. If its tree in memory was wrong, or if it lost a write that it never acknowledged, its log is
//! complete. Otherwise a transaction is lost only if every member that still has it stays unreachable for the whole
//! wait.

use super::survey::{SurveyOutcome, SurveyWait, VoterSurvey};
use crate::lineage::Doubt;
use crate::member::config::Integrity;
use crate::replica::TreeSource;
use crate::types::{Instant, Zxid, mutant};
use crate::zab::{DurableState, ElectionClaim};

/// How far the data on a member's disk can be trusted to be complete.
#[derive(Debug)]
pub(crate) enum HistoryState {
    /// The disk holds everything that this member ever acknowledged.
    Trusted,
    /// The disk has no transactions and no `currentEpoch`. The member is either new or has had its disk
    /// replaced, and cannot tell which.
    Empty(VoterSurvey),
    /// A leader started to synchronize this member from an empty disk, but `currentEpoch` has not been
    /// written yet. The history may be incomplete.
    Unadopted(VoterSurvey),
    /// There is no usable database, because the operator has forbidden an empty one (`db.autocreate=false`)
    /// or a repair was interrupted.
    Missing,
    /// The files cannot be read. They may contain transactions that no other member has.
    Damaged,
    /// The end of the log may have been lost, a truncation has failed, or the tree has diverged from the
    /// ensemble's.
    Suspect {
        /// `None` if the member has to rebuild its tree before it can vote.
        doubt: Option<Doubt>,
        /// When the member stops waiting for a leader and votes with its own log. This is set when an
        /// election starts.
        trust_at: Option<Instant>,
    },
    /// The log is complete, but even a tree that is rebuilt from the files does not match its digests.
    Diverged,
}

impl HistoryState {
    /// Returns the state after recovery.
    ///
    /// `wait` determines for how long an empty member waits for unresponsive voters. If it is `None`, the
    /// member skips the survey and votes immediately, as a ZooKeeper server does. `doubt` applies to
    /// [`Integrity::Doubtful`].
    pub(crate) fn from_recovery(
        integrity: Integrity,
        doubt: Option<Doubt>,
        promises: &DurableState,
        wait: Option<SurveyWait>,
    ) -> HistoryState {
        let is_empty = *promises.last_zxid.get() == Zxid::ZERO && *promises.current_epoch.get() == 0;
        match (integrity, wait) {
            (Integrity::Damaged, _) => HistoryState::Damaged,
            (Integrity::Missing, _) => HistoryState::Missing,
            // The log has transactions of an ensemble, but `currentEpoch` was never written, so the first
            // synchronization was interrupted. A vote would carry epoch 0. Since epochs are compared before
            // zxids, that vote would lose against members that have fewer transactions, and would not protect
            // the transactions in this log.
            _ if promises.is_unadopted() => HistoryState::Unadopted(VoterSurvey::for_existing_ensemble()),
            (Integrity::Doubtful, _) => HistoryState::Suspect { doubt, trust_at: None },
            (Integrity::Diverged, _) if mutant::on("wrong-tree-trusted") => HistoryState::Trusted,
            (Integrity::Diverged, _) => HistoryState::Diverged,
            (Integrity::Intact, Some(wait)) if is_empty => {
                HistoryState::Empty(VoterSurvey::new(wait, *promises.accepted_epoch.get()))
            }
            (Integrity::Intact, _) => HistoryState::Trusted,
        }
    }

    pub(crate) fn doubt(&self) -> Option<Doubt> {
        match self {
            HistoryState::Suspect { doubt, .. } => *doubt,
            _ => None,
        }
    }

    /// Returns the vote that this state allows by itself. [`super::decision`] has the last word.
    pub(crate) fn claim(&self) -> ElectionClaim {
        match self {
            HistoryState::Trusted => ElectionClaim::Own,
            HistoryState::Empty(survey) | HistoryState::Unadopted(survey) => match survey.outcome() {
                SurveyOutcome::Waiting => ElectionClaim::Empty,
                SurveyOutcome::Founding => ElectionClaim::Own,
                SurveyOutcome::Supporting(vote) => ElectionClaim::For(vote),
            },
            HistoryState::Missing => ElectionClaim::Empty,
            // These files may be the most recent copy. `Withheld` informs empty members of that, so that they
            // do not vote for another copy (see `VoterSurvey`).
            HistoryState::Damaged | HistoryState::Suspect { .. } | HistoryState::Diverged => {
                ElectionClaim::Withheld
            }
        }
    }

    /// Returns whether the member abstains. An abstaining member asks its leader for a snapshot, and does not
    /// count towards a quorum until it has synchronized.
    pub(crate) fn abstains(&self) -> bool {
        matches!(self.claim(), ElectionClaim::Empty | ElectionClaim::Withheld)
    }

    /// Returns whether the member must get its history from a leader. This is false for an empty member of a
    /// new ensemble, because there is no history to get.
    pub(crate) fn needs_repair(&self) -> bool {
        match self {
            HistoryState::Trusted => false,
            HistoryState::Empty(survey) => survey.knows_of_data(),
            _ => true,
        }
    }

    /// Returns the survey of the other voters, in the states that have one.
    pub(crate) fn survey(&mut self) -> Option<&mut VoterSurvey> {
        match self {
            HistoryState::Empty(survey) | HistoryState::Unadopted(survey) => Some(survey),
            _ => None,
        }
    }

    /// Called when the tree or the log has turned out to be wrong.
    pub(crate) fn mark_suspect(&mut self) {
        match self {
            HistoryState::Trusted => *self = HistoryState::Suspect { doubt: None, trust_at: None },
            HistoryState::Suspect { doubt, .. } => *doubt = None,
            // `Suspect` eventually votes with its own log. A member in these states has never had a complete
            // history, so it must wait for a leader however long that takes.
            HistoryState::Empty(_) | HistoryState::Unadopted(_) => *self = HistoryState::Missing,
            HistoryState::Missing | HistoryState::Damaged | HistoryState::Diverged => {}
        }
    }

    /// Called when the member has no tree, and cannot build one from its files. It must then neither lead nor serve
    /// reads, however long it waits.
    pub(crate) fn mark_unloadable(&mut self) {
        if !matches!(self, HistoryState::Missing) {
            *self = HistoryState::Damaged;
        }
    }

    /// Called when the tree has been rebuilt from the member's own log. A suspect member trusts that log from
    /// now on, because nothing better is available. It does not trust the tree if that is still wrong.
    pub(crate) fn reloaded(&mut self, source: TreeSource, promises: &DurableState) {
        if matches!(self, HistoryState::Suspect { .. }) && self.doubt() != Some(Doubt::Shortened) {
            let is_wrong = source == TreeSource::MismatchingFiles;
            let integrity = if is_wrong { Integrity::Diverged } else { Integrity::Intact };
            *self = HistoryState::from_recovery(integrity, None, promises, None);
        }
    }

    /// Updates the state at the start of an election. A suspect member waits for a leader until `trust_at`.
    ///
    /// The previous role may have written a leader's transactions to an empty disk and then ended before it
    /// wrote `currentEpoch`. The member then enters the same state as it would after a restart at that point.
    pub(crate) fn election_begins(&mut self, promises: &DurableState, trust_at: Instant) {
        let was_filled = *promises.last_zxid.get() > Zxid::ZERO;
        match self {
            // This is the same condition as in `from_recovery`: transactions of an ensemble, but no
            // `currentEpoch`.
            _ if promises.is_unadopted()
                && matches!(self, HistoryState::Trusted | HistoryState::Suspect { .. }) =>
            {
                *self = HistoryState::Unadopted(VoterSurvey::for_existing_ensemble());
            }
            HistoryState::Suspect { doubt, trust_at: at } if *doubt != Some(Doubt::Shortened) => {
                *at = Some(trust_at)
            }
            HistoryState::Empty(_) | HistoryState::Missing | HistoryState::Damaged
                if was_filled && mutant::on("unadopted-trusted") =>
            {
                *self = HistoryState::Trusted;
            }
            // The member now has data, so it can no longer assume that the ensemble may be new.
            HistoryState::Empty(_) if was_filled => {
                *self = HistoryState::Unadopted(VoterSurvey::for_existing_ensemble())
            }
            _ => {}
        }
    }

    /// Returns whether a suspect member has reached the end of its wait for a leader.
    pub(crate) fn is_wait_over(&self, now: Instant) -> bool {
        matches!(self, HistoryState::Suspect { trust_at: Some(at), .. } if now >= *at)
    }

    /// Returns the time at which the state may change during an election even if no message arrives.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        match self {
            HistoryState::Suspect { trust_at, .. } => *trust_at,
            HistoryState::Empty(survey) | HistoryState::Unadopted(survey) => survey.poll_timeout(),
            HistoryState::Trusted
            | HistoryState::Missing
            | HistoryState::Damaged
            | HistoryState::Diverged => None,
        }
    }
}

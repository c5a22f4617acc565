//! [`HistoryGuard`], which owns the facts behind the [decision](super::decision) and keeps them consistent.

use super::committed::CommittedBound;
use super::decision::Situation;
use super::history::HistoryState;
use super::voters::VoterHistories;
use super::warning::{EpochWait, LastCopyWarning};
use crate::lineage::{
    Authorship, Conflict, Fingerprint, HistorySummary, Lineage, LineageTracker, ReadableHistory,
};
use crate::member::config::{EmptyVote, MemberConfig};
use crate::member::timing::Timing;
use crate::peer_proto::Notification;
use crate::replica::{Divergence, TreeSource};
use crate::txn;
use crate::types::{Instant, Rule, ServerId, Zxid, mutant};
use crate::zab::{DurableState, Proposal, Quorums};
use std::num::NonZeroU64;
use std::sync::Arc;

/// What shows that a member's files belong to the ensemble that it follows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Provenance {
    /// They have an ensemble id or a record of commits, have no data, or came from a leader.
    Known,
    /// Only their zxids. They are from ZooKeeper, or a copy of its kind of files.
    Presumed,
    /// Their tree has differed from the leader's at the first comparison, so they may be another ensemble's.
    Refuted,
}

/// What a member knows about its own history and those of the other voters.
#[derive(Debug)]
pub(crate) struct HistoryGuard {
    me: ServerId,
    empty_vote: EmptyVote,
    /// Determines whether the data on disk may count in an election.
    state: HistoryState,
    /// Tracks the committed part of the log, which no leader may remove.
    committed: CommittedBound,
    /// Describes the log, including the appends that are not durable yet.
    log: LineageTracker,
    provenance: Provenance,
    voters: VoterHistories,
    /// What could be read of damaged files. It serves only to check a leader, and is never reported to other members.
    readable: Option<Arc<ReadableHistory>>,
    epoch_wait: Option<EpochWait>,
}

impl HistoryGuard {
    /// `committed` is the bound that recovery has found on disk.
    pub(crate) fn new(
        config: &MemberConfig,
        state: HistoryState,
        log: LineageTracker,
        committed: Zxid,
        readable: Option<ReadableHistory>,
    ) -> HistoryGuard {
        let is_unrecorded = committed == Zxid::ZERO && log.lineage().ensemble_id().is_none();
        let provenance = if is_unrecorded && !log.lineage().has_never_changed() {
            Provenance::Presumed
        } else {
            Provenance::Known
        };
        // A shortened log has lost its record of commits. Its beginning still counts as committed, because later
        // transactions followed it.
        let foundation = log.previous_last().map_or(Zxid::ZERO, |_| log.lineage().foundation());
        let committed = CommittedBound::new(committed.max(foundation), log.lineage());
        let head_start = Timing::new(config).init_timeout;
        let mut voters = VoterHistories::new(head_start);
        if log.lineage().has_standalone_tail() && !mutant::on("standalone-tail-trusted") {
            Rule::StandaloneTailDoubted.mark();
            voters.record_standalone_run(head_start);
        }
        HistoryGuard {
            me: config.me,
            empty_vote: config.empty_vote,
            state,
            committed,
            log,
            provenance,
            voters,
            readable: readable.map(Arc::new),
            epoch_wait: None,
        }
    }

    pub(crate) fn state(&self) -> &HistoryState {
        &self.state
    }

    pub(crate) fn committed(&self) -> &CommittedBound {
        &self.committed
    }

    /// No other fact is derived from the bound, so the roles update it directly.
    pub(crate) fn committed_mut(&mut self) -> &mut CommittedBound {
        &mut self.committed
    }

    pub(crate) fn log(&self) -> &LineageTracker {
        &self.log
    }

    pub(crate) fn lineage(&self) -> &Lineage {
        self.log.lineage()
    }

    pub(crate) fn voters(&self) -> &VoterHistories {
        &self.voters
    }

    /// Returns what can be read of damaged files, and its summary, for as long as they are in place. The disk moves
    /// them aside when it writes the first `acceptedEpoch`.
    pub(crate) fn damaged_files(
        &self,
        promises: &DurableState,
    ) -> Option<(Arc<ReadableHistory>, HistorySummary)> {
        let files = self.readable.clone().filter(|_| *promises.accepted_epoch.get() == 0)?;
        let lineage = files.log.lineage().clone();
        let summary = HistorySummary {
            // The epoch files have no checksum, and may be the damaged ones.
            epoch: lineage.last().epoch(),
            committed: CommittedBound::new(files.committed, &lineage).upto(),
            last_hash: files.log.last_hash(),
            change_hash: files.log.change_hash(),
            lineage,
            ..HistorySummary::default()
        };
        Some((files, summary))
    }

    pub(crate) fn epoch_wait(&self) -> Option<EpochWait> {
        self.epoch_wait
    }

    /// Returns the previous value.
    pub(crate) fn replace_epoch_wait(&mut self, wait: Option<EpochWait>) -> Option<EpochWait> {
        std::mem::replace(&mut self.epoch_wait, wait)
    }

    /// Describes the files. Only the replica knows whether the tree is in doubt.
    pub(crate) fn summary(&self, promises: &DurableState) -> HistorySummary {
        HistorySummary {
            epoch: *promises.current_epoch.get(),
            committed: self.committed.upto(),
            last_hash: self.log.last_hash(),
            change_hash: self.log.change_hash(),
            has_diverged: matches!(self.state, HistoryState::Diverged),
            is_tree_in_doubt: false,
            doubt: self.state.doubt(),
            lineage: self.lineage().clone(),
        }
    }

    /// Returns the facts that decide this member's vote, as of the last [`HistoryGuard::review_voters`].
    pub(crate) fn situation(&self, quorums: Quorums) -> Situation<'_> {
        Situation {
            me: self.me,
            history: &self.state,
            voters: &self.voters,
            quorums,
            empty_voters_wait: self.empty_vote != EmptyVote::Immediate,
        }
    }

    /// Returns the time at which the decision may change even if no message arrives.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.state.poll_timeout().into_iter().chain(self.voters.poll_timeout()).min()
    }
}

/// Changes of the local log and tree.
impl HistoryGuard {
    /// Returns whether the transaction begins a span, in which case the lineage must be stored.
    pub(crate) fn append(&mut self, proposal: &Proposal) -> bool {
        let kind = txn::kind::of_encoded(&proposal.bytes).unwrap_or_default();
        self.log.append(proposal.zxid, Fingerprint::of_encoded(&proposal.bytes), kind)
    }

    pub(crate) fn truncate(&mut self, last: Zxid) {
        self.log.truncate(last);
    }

    /// See [`LineageTracker::adopt`].
    pub(crate) fn adopt_lineage(&mut self, master: &Lineage) {
        self.log.adopt(master);
    }

    /// Makes the lineage describe the reloaded history, which ends at `last`.
    pub(crate) fn reload_lineage(&mut self, last: Zxid, source: TreeSource, master: Option<Lineage>) {
        if source == TreeSource::Snapshot {
            self.committed.snapshot_installed();
            self.provenance = Provenance::Known;
            let previous_last = self.log.previous_last();
            self.log = LineageTracker::at_snapshot(master.unwrap_or(Lineage::ending_at(last)), last);
            self.log.set_previous_last(previous_last);
        } else {
            self.log.truncate(last);
            master.iter().for_each(|master| self.log.adopt(master));
        }
    }

    pub(crate) fn set_authorship(&mut self, authorship: Authorship) {
        self.log.set_authorship(authorship);
    }

    pub(crate) fn set_ensemble_id(&mut self, id: NonZeroU64) {
        self.log.set_ensemble_id(id);
    }

    /// Called when the tree differs from a digest that Oxkeeper has computed. Returns whether this has just shown that
    /// the files may be the last copy of another ensemble's data.
    pub(crate) fn record_divergence(&mut self, divergence: &Divergence) -> bool {
        self.mark_suspect();
        // A tree that has matched before was the ensemble's, and has been corrupted since.
        let is_refuted = self.provenance == Provenance::Presumed && divergence.last_match.is_none();
        if is_refuted {
            self.provenance = Provenance::Refuted;
        }
        is_refuted
    }

    /// Returns whether the files must be kept permanently when a snapshot from any leader replaces them.
    pub(crate) fn has_foreign_tree(&self) -> bool {
        self.provenance == Provenance::Refuted
    }

    /// See [`HistoryState::mark_suspect`].
    pub(crate) fn mark_suspect(&mut self) {
        self.state.mark_suspect();
    }

    /// See [`HistoryState::mark_unloadable`].
    pub(crate) fn mark_unloadable(&mut self) {
        self.state.mark_unloadable();
    }

    /// See [`HistoryState::reloaded`].
    pub(crate) fn reloaded(&mut self, source: TreeSource, promises: &DurableState) {
        self.state.reloaded(source, promises);
    }

    /// Called when the member has adopted a leader's history. Returns a warning if that history lacks transactions
    /// which the member once had.
    pub(crate) fn trust(&mut self) -> Option<LastCopyWarning> {
        // The start of an epoch is not a transaction, so only an empty history is known to fall short of it.
        let is_lost = |zxid: &Zxid| match zxid.counter() {
            0 => self.lineage().last() == Zxid::ZERO,
            _ => self.lineage().contains(*zxid) == Some(false),
        };
        let lost = self.log.previous_last().filter(is_lost);
        self.state = HistoryState::Trusted;
        self.readable = None;
        self.log.confirm();
        self.committed.epoch_adopted();
        self.voters.history_adopted();
        lost.map(LastCopyWarning::Incomplete)
    }
}

/// Elections, and the reports of other members.
impl HistoryGuard {
    pub(crate) fn role_ended(&mut self) {
        if let Some(survey) = self.state.survey() {
            survey.restart();
        }
    }

    /// See [`HistoryState::election_begins`].
    pub(crate) fn election_begins(&mut self, promises: &DurableState, trust_at: Instant) {
        self.state.election_begins(promises, trust_at);
    }

    /// Records the epoch of any member, because an observer's also shows that the ensemble is not new.
    pub(crate) fn record_epoch(&mut self, note: &Notification) {
        if let Some((survey, theirs)) = self.state.survey().zip(note.history.as_ref()) {
            survey.record_epoch(theirs.epoch);
        }
    }

    /// Records a voter's notification. Returns whether it is the first since the voter connected.
    pub(crate) fn record_vote(
        &mut self,
        from: ServerId,
        note: &Notification,
        promises: &DurableState,
    ) -> bool {
        self.committed.record_notification(from, note);
        if let Some(survey) = self.state.survey() {
            survey.record_notification(from, note, self.me, *promises.last_zxid.get());
        }
        self.voters.record_notification(from, note, self.me)
    }

    pub(crate) fn peer_lost(&mut self, peer: ServerId) {
        if let Some(survey) = self.state.survey() {
            survey.peer_lost(peer);
        }
        self.voters.peer_lost(peer);
    }

    /// See [`VoterHistories::review`].
    pub(crate) fn review_voters(
        &mut self,
        promises: &DurableState,
        quorums: &Quorums,
        must_keep_commits: impl Fn(u32) -> bool,
        now: Instant,
    ) {
        let own = self.summary(promises);
        self.voters.review(self.me, &self.log, own, quorums, must_keep_commits, now);
    }

    /// Lets a member without data decide whether it may vote. Returns a warning about the outcome, if there is one.
    pub(crate) fn update_survey(&mut self, quorums: &Quorums, now: Instant) -> Option<LastCopyWarning> {
        let votes_for_any_data = self.empty_vote == EmptyVote::ForAnyData
            && matches!(&self.state, HistoryState::Empty(survey) if survey.has_candidate(quorums));
        let is_wait_waived = self.lineage().is_wait_waived() || votes_for_any_data;
        let warning = self.state.survey()?.decide(self.me, quorums, is_wait_waived, now)?;
        Rule::BestCopyElected.mark_if(matches!(warning, LastCopyWarning::BestCopy(_)));
        Some(warning)
    }

    pub(crate) fn set_conflict(&mut self, conflict: Option<Conflict>) {
        self.voters.set_conflict(conflict);
    }

    /// Continues a refusal that was recorded before the start.
    pub(crate) fn resume_refusal(&mut self, refusal: Conflict) {
        Rule::RefusalResumed.mark();
        // The bound's own file is not synced, and may have lost the commits on which the refusal rests.
        self.committed = CommittedBound::new(refusal.local.committed, self.lineage());
        self.voters.set_conflict(Some(refusal));
    }
}

//! Protects a learner's data from a leader that may lack committed transactions.
//!
//! The learner checks the leader's history: by its lineage if it sends one, and otherwise by the zxid rules of
//! `last_copy/committed.rs`. It refuses a leader that lacks a change which it knows to be committed. Weaker
//! evidence, such as `lineage/evidence.rs` finds, decides only what becomes of its [files](super::old_files).

use super::old_files::OldFiles;
use crate::lineage::{
    Comparison, Conflict, ConflictKind, HistorySummary, Lineage, LineageTracker, Readability, Relation,
};
use crate::member::context::MemberContext;
use crate::member::io::MemberOutput;
use crate::member::last_copy::{
    EpochWait, HistoryState, LastCopyWarning, LeaderRefusal, LeaderVerdict, SyncOffer,
};
use crate::member::role_end::RoleEnd;
use crate::member::second_site::position;
use crate::member::timing::EMPTY_LEADER_GRACE;
use crate::replica::DiskOp;
use crate::types::{Instant, Rule, ServerId, Zxid, mutant};
use std::time::Duration;

/// The contents of LEADERINFO, and its sender.
pub(super) struct EpochOffer {
    pub leader: ServerId,
    pub epoch: u32,
    /// Whether the packet came from a relaying follower, which may lag behind the leader and this member.
    pub is_relayed: bool,
    pub history: Option<HistorySummary>,
}

/// What LEADERINFO has shown about the leader's history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LeaderCheck {
    /// The leader has every committed transaction, and the two histories differ at most in uncommitted ones.
    Passed,
    /// The local history has branched from the leader's without changing a znode, and needs a snapshot.
    GivesWay,
    /// An operator has given up the committed transactions that the leader lacks.
    Overruled,
    /// The decision is left to [`check_offer`].
    Inconclusive,
}

/// Why a member does not follow a leader.
enum Objection {
    /// The leader is not established, so a refusal could take a vote that the ensemble still needs.
    PassedOver,
    Refused,
}

/// The local history, or what can be read of it, and the leader that offers to replace it.
struct Encounter<'a> {
    offer: &'a EpochOffer,
    log: &'a LineageTracker,
    own: &'a HistorySummary,
    readability: Readability,
    /// The leader's last zxid at its election. It is known once the leader is established.
    elected_with: Option<Zxid>,
}

impl Encounter<'_> {
    fn comparison(&self) -> Option<Comparison<'_>> {
        Some(Comparison { log: self.log, own: self.own, theirs: self.offer.history.as_ref()? })
    }

    /// Returns whether the sender is a relay that may simply not have received this member's latest transactions.
    fn may_relay_lag(&self, theirs: &HistorySummary) -> bool {
        self.offer.is_relayed && theirs.rank() < self.own.rank() && !self.own.lineage.has_standalone_tail()
    }

    /// Returns how far a leader without a lineage can have the local history. Everything that it has logged since its
    /// election is in its own epoch, so this is known if the local history ends before that epoch.
    fn reach(&self) -> Option<Zxid> {
        self.elected_with.filter(|_| self.own.lineage.last().epoch() < self.offer.epoch)
    }

    fn compare(&self) -> Result<LeaderCheck, Objection> {
        let Some(comparison) = self.comparison() else { return Ok(LeaderCheck::Inconclusive) };
        let Comparison { log, own, theirs } = comparison;
        let relation = comparison.relation(true);
        // A deposed leader lags too.
        let may_lag = self.offer.epoch < own.epoch || self.may_relay_lag(theirs);
        match theirs.has_commits_of(own) {
            _ if log.contradicts(theirs) || relation == Relation::GivesWay => {}
            Some(false) if !may_lag => {}
            Some(true) => return Ok(LeaderCheck::Passed),
            Some(false) | None => return Ok(LeaderCheck::Inconclusive),
        }
        let is_established = self.elected_with.is_some();
        let gives_way = match relation {
            Relation::GivesWay | Relation::Interchangeable => true,
            // Only a quorum can decide that committed sessions at the end of the same history are dropped.
            Relation::Compatible => is_established && !comparison.has_own_changes(),
            Relation::Prevails | Relation::Conflicts => false,
        };
        if gives_way {
            return Ok(LeaderCheck::GivesWay);
        }
        if !is_established {
            return Err(Objection::PassedOver);
        }
        // An operator's choice counts only once a quorum has accepted it. A single member that was restored by
        // mistake, or that has the files of another restored ensemble, can therefore replace nothing.
        if theirs.lineage.is_chosen_after(own.epoch) {
            Ok(LeaderCheck::Overruled)
        } else {
            Err(Objection::Refused)
        }
    }

    /// Decides what becomes of the files if this member follows the leader.
    fn old_files(&self, check: LeaderCheck) -> OldFiles {
        let Some(comparison) = self.comparison() else {
            return if self.shows_missing_data_by_zxids() { OldFiles::Kept } else { OldFiles::Continued };
        };
        if check == LeaderCheck::Overruled {
            OldFiles::Copied
        } else if self.may_relay_lag(comparison.theirs) || self.is_about_to_hand_over(&comparison) {
            OldFiles::Continued
        } else if comparison.shows_missing_data(self.readability) {
            // A restore gives up later data on purpose, which is nothing to report.
            if comparison.theirs.lineage.is_chosen_after(self.own.epoch) {
                OldFiles::Copied
            } else {
                OldFiles::Kept
            }
        } else if comparison.needs_snapshot() {
            OldFiles::Replaced
        } else {
            OldFiles::Continued
        }
    }

    /// Returns whether the leader doubts its tree, and this member is a successor that can repair it. Such a leader hands
    /// over before its first proposal, so fetching its snapshot would replace the right tree with the wrong one.
    fn is_about_to_hand_over(&self, comparison: &Comparison<'_>) -> bool {
        let Comparison { log, own, theirs } = *comparison;
        theirs.is_tree_in_doubt
            && !own.is_tree_in_doubt
            && !self.offer.is_relayed
            && self.readability == Readability::Whole
            && theirs.lineage.contains(own.lineage.last()) == Some(true)
            && !log.contradicts(theirs)
    }

    /// Like [`Comparison::shows_missing_data`], for a leader without a lineage.
    fn shows_missing_data_by_zxids(&self) -> bool {
        let is_partial = self.readability == Readability::Partial;
        let has_data =
            !self.own.lineage.has_never_changed() || (is_partial && self.own.lineage.last() > Zxid::ZERO);
        self.reach().is_some_and(|reach| {
            Some(reach) < self.log.committed_change()
                || (is_partial && reach < self.own.committed)
                || (has_data && reach == Zxid::ZERO)
        })
    }

    /// Returns for how long a leader with an outdated epoch must lead before this member reports it.
    ///
    /// The usual period lets a deposed leader step down. One that a quorum still supports is not deposed. If it has
    /// never changed a znode either, its voters have lost their data, and an operator should learn that before
    /// emptying this member too. A ZooKeeper leader shows only whether it was elected without any transaction.
    fn grace_period(&self, cx: &MemberContext) -> Duration {
        let is_empty = match &self.offer.history {
            Some(theirs) => self.elected_with.is_some() && theirs.lineage.has_never_changed(),
            None => self.elected_with == Some(Zxid::ZERO),
        };
        let is_urgent = is_empty
            && !self.own.lineage.has_never_changed()
            && cx.history.voters().is_elected(self.offer.leader, &cx.membership.quorums());
        if is_urgent { EMPTY_LEADER_GRACE.min(cx.timing.init_timeout) } else { cx.timing.init_timeout }
    }
}

/// Checks a leader before this member accepts its epoch.
pub(super) fn check_epoch(
    offer: &EpochOffer,
    cx: &mut MemberContext,
    now: Instant,
) -> Result<(LeaderCheck, OldFiles), RoleEnd> {
    let EpochOffer { leader, epoch, is_relayed, .. } = *offer;
    let elected_with = cx.history.committed().elected_with(leader, epoch);
    if let Some((files, own)) = cx.history.damaged_files(&cx.promises) {
        let readability = files.readability;
        check_damaged_files(
            &Encounter { offer, log: &files.log, own: &own, readability, elected_with },
            cx,
            now,
        )?;
        return Ok((LeaderCheck::Inconclusive, OldFiles::Continued));
    }
    let own = cx.summary();
    let readability = Readability::Whole;
    let encounter = Encounter { offer, log: cx.history.log(), own: &own, readability, elected_with };
    let patience = encounter.grace_period(cx);
    let verdict = encounter.compare().map(|check| (check, encounter.old_files(check)));
    // The ZAB learner also rejects an outdated epoch, but only this check reports that data is at stake.
    if !is_relayed
        && let Some(refusal) =
            cx.history.committed_mut().check_epoch(leader, epoch, position(&cx.promises), patience, now)
    {
        return Err(refuse(refusal, own, offer.history.clone().unwrap_or_default(), cx));
    }
    // A site promotion may discard committed writes on purpose, so the leader of a new generation is always
    // accepted. `preserve_before_promotion` saves a copy of the old history.
    if cx.second_site.unadopted_generation(&cx.promises).is_some() || mutant::on("lacking-leader-followed") {
        return Ok((LeaderCheck::Overruled, OldFiles::Continued));
    }
    // Without a lineage, a digest mismatch does not show which of the two trees is wrong. If it is the
    // leader's, the other members notice that too, and it never becomes established.
    let has_diverged =
        cx.replica.divergence().is_some() || matches!(cx.history.state(), HistoryState::Diverged);
    if has_diverged && offer.history.is_none() && !is_relayed && elected_with.is_none() {
        return Err(RoleEnd::LeaderPassedOver(leader));
    }
    let verdict = verdict.map_err(|objection| object(objection, offer, &own, cx))?;
    report_epoch_wait(offer, own, patience, cx, now);
    Ok(verdict)
}

/// Checks a leader against what can be read of damaged files. Accepting the epoch moves them aside, so the whole
/// decision is made here, and not when the leader has shown how it synchronizes.
fn check_damaged_files(
    encounter: &Encounter<'_>,
    cx: &mut MemberContext,
    now: Instant,
) -> Result<(), RoleEnd> {
    let Encounter { offer, own, .. } = *encounter;
    if cx.second_site.is_promoted_between(own.epoch, offer.epoch) || mutant::on("damaged-files-uncompared") {
        return Ok(());
    }
    let check = encounter.compare().map_err(|objection| object(objection, offer, own, cx))?;
    let protected = own.committed.min(own.lineage.last_change());
    if offer.history.is_none() && encounter.reach().is_some_and(|reach| reach < protected) {
        return Err(object(Objection::Refused, offer, own, cx));
    }
    // With intact files, `acceptedEpoch` would keep this member from following.
    let is_outdated = !offer.is_relayed && offer.epoch < own.epoch;
    if is_outdated {
        let patience = encounter.grace_period(cx);
        if !cx.history.committed_mut().poll_grace_period(offer.epoch, patience, now) {
            return Err(RoleEnd::LeaderPassedOver(offer.leader));
        }
        if encounter.comparison().map_or(!own.lineage.has_never_changed(), |both| both.has_own_changes()) {
            return Err(object(Objection::Refused, offer, own, cx));
        }
    }
    // A history that was refused does not acquire the missing data by growing past its zxids.
    let was_refused = check == LeaderCheck::Inconclusive && cx.history.voters().refusal().is_some();
    if was_refused || encounter.old_files(check) == OldFiles::Kept {
        // A candidate that lacks commits is no evidence of a loss, because ZAB will not let it become established.
        if offer.history.is_some() && encounter.elected_with.is_none() {
            return Err(RoleEnd::LeaderPassedOver(offer.leader));
        }
        cx.outbox.disk(DiskOp::KeepFiles);
    }
    Ok(())
}

/// Reports a leader that this member has been unable to follow for the grace period only because of `acceptedEpoch`.
///
/// This is not a refusal, and the member keeps its vote: a failed election can leave the same epochs, and the next
/// election then ends the wait. The record for `oxkeeper resolve` has the accepted epoch in place of the current one,
/// so it does not match the files, and a restart does not resume it as a refusal either.
fn report_epoch_wait(
    offer: &EpochOffer,
    own: HistorySummary,
    patience: Duration,
    cx: &mut MemberContext,
    now: Instant,
) {
    let EpochOffer { leader, epoch, .. } = *offer;
    let accepted = *cx.promises.accepted_epoch.get();
    if offer.is_relayed
        || !(own.epoch..accepted).contains(&epoch)
        || !cx.history.committed_mut().poll_grace_period(epoch, patience, now)
    {
        return;
    }
    let wait = Some(EpochWait { leader, epoch, accepted });
    if cx.history.replace_epoch_wait(wait) != wait && cx.history.voters().conflict().is_none() {
        cx.outbox.disk(DiskOp::SaveConflict(Some(Box::new(Conflict {
            kind: ConflictKind::RefusedLeader,
            server: leader,
            local: HistorySummary { epoch: accepted, doubt: None, ..own },
            other: HistorySummary { epoch, ..offer.history.clone().unwrap_or_default() },
        }))));
    }
}

/// Decides by zxids alone whether this member may synchronize with the leader described by `offer`.
pub(super) fn check_offer(offer: SyncOffer, cx: &mut MemberContext, now: Instant) -> Result<(), RoleEnd> {
    let SyncOffer { epoch, ends_at, .. } = offer;
    let refused = cx.history.voters().refusal().map(|conflict| conflict.other.epoch);
    match cx.history.committed().check_offer(
        offer,
        position(&cx.promises),
        cx.history.lineage().last_change(),
        refused,
    ) {
        LeaderVerdict::Follow => Ok(()),
        // The leader may still catch up or step down, so it gets a grace period. Until that expires, the
        // member disconnects and tries again, without logging an error or making a copy.
        LeaderVerdict::Retry(refusal)
            if !cx.history.committed_mut().poll_grace_period(epoch, cx.timing.init_timeout, now) =>
        {
            Err(RoleEnd::Refused(refusal))
        }
        LeaderVerdict::Retry(refusal) | LeaderVerdict::Refuse(refusal) => {
            let lineage = Lineage::ending_at(ends_at.unwrap_or_default().max(Zxid::ZERO));
            Err(refuse(refusal, cx.summary(), HistorySummary { lineage, ..HistorySummary::default() }, cx))
        }
    }
}

fn object(objection: Objection, offer: &EpochOffer, own: &HistorySummary, cx: &mut MemberContext) -> RoleEnd {
    let EpochOffer { leader, epoch, .. } = *offer;
    // Files without a record of commits are protected as a whole.
    let committed = if own.committed > Zxid::ZERO { own.committed } else { own.lineage.last() };
    match objection {
        Objection::PassedOver => RoleEnd::LeaderPassedOver(leader),
        Objection::Refused => {
            let theirs = offer.history.clone().unwrap_or_default();
            refuse(LeaderRefusal { leader, epoch, committed }, own.clone(), theirs, cx)
        }
    }
}

fn refuse(
    refusal: LeaderRefusal,
    own: HistorySummary,
    theirs: HistorySummary,
    cx: &mut MemberContext,
) -> RoleEnd {
    // The member finds the same leader again once per tick, and reports it only the first time.
    if cx.history.voters().refusal().is_none_or(|known| known.other.epoch != refusal.epoch) {
        Rule::LeaderRefused.mark();
        cx.outbox.push(MemberOutput::Warning(LastCopyWarning::Refused(refusal)));
        cx.record_conflict(Some(Conflict {
            kind: ConflictKind::RefusedLeader,
            server: refusal.leader,
            local: own,
            other: HistorySummary { epoch: refusal.epoch, ..theirs },
        }));
        cx.copy_history_after_refusal();
    }
    RoleEnd::Refused(refusal)
}

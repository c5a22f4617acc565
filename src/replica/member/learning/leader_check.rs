//! Protects a learner's data from a leader that may lack committed transactions.
//!
//! The protection has two parts. First the learner checks the leader's history: by its lineage if it sends
//! one, and otherwise by the zxid rules of `last_copy/committed.rs`.
//! Then, before the disk truncates or replaces the local history, the learner saves what will be removed.
//!
//! The disk executes operations in order, so a copy is always finished before the operation that removes the
//! original starts.

use crate::lineage::{Comparison, Conflict, ConflictKind, HistorySummary, Lineage, Relation};
use crate::replica::DiskOp;
use crate::replica::member::context::MemberContext;
use crate::replica::member::io::MemberOutput;
use crate::replica::member::last_copy::{
    HistoryState, LastCopyWarning, LeaderRefusal, LeaderVerdict, SyncOffer,
};
use crate::replica::member::role_end::RoleEnd;
use crate::replica::member::second_site::position;
use crate::types::{Instant, LinkId, Rule, ServerId, Zxid, mutant};
use crate::zab::CommitWindow;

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

/// Checks a leader before this member accepts its epoch.
pub(super) fn check_epoch(
    offer: EpochOffer,
    cx: &mut MemberContext,
    now: Instant,
) -> Result<LeaderCheck, RoleEnd> {
    let EpochOffer { leader, epoch, .. } = offer;
    // The ZAB learner also rejects an outdated epoch, but only this check reports that data is at stake.
    if !offer.is_relayed
        && let Some(refusal) = cx.history.committed_mut().check_epoch(
            leader,
            epoch,
            position(&cx.promises),
            cx.timing.init_timeout,
            now,
        )
    {
        return Err(refuse(refusal, offer.history.unwrap_or_default(), cx));
    }
    // A site promotion may discard committed writes on purpose, so the leader of a new generation is always
    // accepted. `preserve_before_promotion` saves a copy of the old history.
    if cx.second_site.unadopted_generation(&cx.promises).is_some() || mutant::on("lacking-leader-followed") {
        return Ok(LeaderCheck::Overruled);
    }
    let Some(theirs) = offer.history else {
        // Without a lineage, a digest mismatch does not show which of the two trees is wrong. If it is the
        // leader's, the other members notice that too, and it never becomes established.
        let has_diverged =
            cx.node.divergence().is_some() || matches!(cx.history.state(), HistoryState::Diverged);
        if has_diverged && !offer.is_relayed && !cx.history.committed().is_established(leader, epoch) {
            return Err(RoleEnd::LeaderPassedOver(leader));
        }
        return Ok(LeaderCheck::Inconclusive);
    };
    compare_histories(leader, epoch, offer.is_relayed, theirs, cx)
}

fn compare_histories(
    leader: ServerId,
    epoch: u32,
    is_relayed: bool,
    theirs: HistorySummary,
    cx: &mut MemberContext,
) -> Result<LeaderCheck, RoleEnd> {
    let own = cx.summary();
    let comparison = Comparison { log: cx.history.log(), own: &own, theirs: &theirs };
    let relation = comparison.relation(true);
    // A deposed leader or a relay may simply not have received this member's latest transactions.
    let may_lag =
        epoch < own.epoch || (is_relayed && theirs.rank() < own.rank() && !own.lineage.has_standalone_tail());
    match theirs.has_commits_of(&own) {
        _ if cx.history.log().contradicts(&theirs) || relation == Relation::GivesWay => {}
        Some(false) if !may_lag => {}
        Some(true) => return Ok(LeaderCheck::Passed),
        Some(false) | None => return Ok(LeaderCheck::Inconclusive),
    }
    let is_established = cx.history.committed().is_established(leader, epoch);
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
        return Err(RoleEnd::LeaderPassedOver(leader));
    }
    // An operator's choice counts only once a quorum has accepted it. A single member that was restored by
    // mistake, or that has the files of another restored ensemble, can therefore replace nothing.
    if theirs.lineage.is_chosen_after(own.epoch) {
        cx.outbox.disk(DiskOp::Copy(own.lineage.last()));
        return Ok(LeaderCheck::Overruled);
    }
    Err(refuse(LeaderRefusal { leader, epoch, committed: own.committed }, theirs, cx))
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
            Err(refuse(refusal, HistorySummary { lineage, ..HistorySummary::default() }, cx))
        }
    }
}

fn refuse(refusal: LeaderRefusal, theirs: HistorySummary, cx: &mut MemberContext) -> RoleEnd {
    // The member finds the same leader again once per tick, and reports it only the first time.
    if cx.history.voters().refusal().is_none_or(|known| known.other.epoch != refusal.epoch) {
        Rule::LeaderRefused.mark();
        cx.outbox.push(MemberOutput::Warning(LastCopyWarning::Refused(refusal)));
        cx.record_conflict(Some(Conflict {
            kind: ConflictKind::RefusedLeader,
            server: refusal.leader,
            local: cx.summary(),
            other: HistorySummary { epoch: refusal.epoch, ..theirs },
        }));
        // ZooKeeper and earlier releases do not know about the refusal, and would overwrite the files.
        cx.outbox.disk(DiskOp::CopyIfPossible(*cx.promises.last_zxid.get()));
    }
    RoleEnd::Refused(refusal)
}

/// Asks the disk to save the transactions after `to` and then to remove them from the log. `recent` holds the
/// last transactions of the log.
pub(super) fn truncate_log(to: Zxid, recent: &CommitWindow, cx: &mut MemberContext) {
    if !preserve_before_promotion(cx) {
        save_tail(to, recent, cx);
    }
    cx.history.committed_mut().log_truncated(to);
    cx.outbox.disk(DiskOp::Truncate(to));
}

/// Asks the disk to replace all data with the snapshot received on `link`. The disk sets the old files aside,
/// but may delete them later, so data that may exist nowhere else is also copied.
pub(super) fn install_snapshot(link: LinkId, recent: &CommitWindow, cx: &mut MemberContext) {
    if !preserve_before_promotion(cx) {
        let committed = cx.history.committed().upto();
        let was_standalone =
            *cx.promises.current_epoch.get() == 0 || cx.history.lineage().has_standalone_tail();
        if committed > Zxid::ZERO && was_standalone {
            cx.outbox.disk(DiskOp::Copy(*cx.promises.last_zxid.get()));
        } else {
            save_tail(committed, recent, cx);
        }
    }
    cx.history.committed_mut().snapshot_installed();
    cx.outbox.disk(DiskOp::Install { link });
}

/// Copies the whole history if it belongs to an earlier generation, and returns whether it did so. The
/// promoted site may lack any number of writes that were acknowledged to clients.
fn preserve_before_promotion(cx: &mut MemberContext) -> bool {
    let has_data = *cx.promises.last_zxid.get() > Zxid::ZERO;
    let Some(generation) = cx.second_site.unadopted_generation(&cx.promises).filter(|_| has_data) else {
        return false;
    };
    cx.outbox.disk(DiskOp::Preserve(generation));
    true
}

/// Asks the disk to save those transactions in `recent` that come after the zxid `after`.
fn save_tail(after: Zxid, recent: &CommitWindow, cx: &mut MemberContext) {
    let tail: Vec<_> = recent.after(after).cloned().collect();
    if !tail.is_empty() {
        cx.outbox.disk(DiskOp::SaveTail(tail));
    }
}

//! Protects a learner's data from a leader that may lack committed transactions.
//!
//! The protection has two parts. Before synchronization starts, the learner checks the leader's history,
//! using the rules in [`CommittedBound`](crate::replica::member::last_copy::CommittedBound). Before the disk
//! truncates or replaces the local history, the learner saves a copy of the data that will be removed.
//!
//! The disk executes operations in order, so a copy is always finished before the operation that removes the
//! original starts.

use crate::peer::HistoryPosition;
use crate::replica::DiskOp;
use crate::replica::member::context::MemberContext;
use crate::replica::member::io::MemberOutput;
use crate::replica::member::last_copy::{LastCopyWarning, LeaderRefusal, LeaderVerdict, SyncOffer};
use crate::types::{Instant, LinkId, ServerId, Zxid};
use crate::zab::CommitWindow;
use std::time::Duration;

/// Decides whether this member may synchronize with the leader described by `offer`.
pub(super) fn check_offer(
    offer: SyncOffer,
    cx: &mut MemberContext,
    now: Instant,
) -> Result<(), LeaderRefusal> {
    // A site promotion may discard committed writes on purpose, so the leader of a new generation is always
    // accepted. `preserve_before_promotion` saves a copy of the old history.
    if cx.second_site.unadopted_generation(&cx.promises).is_some() {
        return Ok(());
    }
    match cx.committed.check_offer(offer, position(cx)) {
        LeaderVerdict::Follow => Ok(()),
        LeaderVerdict::Restored => {
            // The restore was the operator's decision, so the member follows the leader. However, the member
            // has only inferred the restore from the epochs and may be wrong, so it first copies its data.
            cx.outbox.disk(DiskOp::Copy(*cx.promises.last_zxid.get()));
            Ok(())
        }
        // The leader may still catch up, so it gets a grace period. Until that expires, the member
        // disconnects and tries again, without logging an error or making a copy.
        LeaderVerdict::Retry(refusal)
            if !cx.committed.poll_grace_period(offer.epoch, grace_period(cx), now) =>
        {
            Err(refusal)
        }
        LeaderVerdict::Retry(refusal) | LeaderVerdict::Refuse(refusal) => refuse(refusal, cx),
    }
}

/// Checks the epoch in the leader's LEADERINFO packet. The ZAB learner also rejects an outdated epoch, but
/// only this check warns the operator that the ensemble has lost data.
pub(super) fn check_epoch(
    leader: ServerId,
    epoch: u32,
    cx: &mut MemberContext,
    now: Instant,
) -> Result<(), LeaderRefusal> {
    match cx.committed.check_epoch(leader, epoch, position(cx), grace_period(cx), now) {
        Some(refusal) => refuse(refusal, cx),
        None => Ok(()),
    }
}

fn position(cx: &MemberContext) -> HistoryPosition {
    HistoryPosition { epoch: *cx.promises.current_epoch.get(), last: *cx.promises.last_zxid.get() }
}

/// Returns how long a leader may appear to lack transactions before this is reported.
fn grace_period(cx: &MemberContext) -> Duration {
    cx.config.tick * cx.config.init_limit
}

fn refuse(refusal: LeaderRefusal, cx: &mut MemberContext) -> Result<(), LeaderRefusal> {
    // The member finds the same leader again once per tick, so only the first refusal logs an error and makes
    // a copy.
    if cx.committed.record_refusal(refusal) {
        cx.outbox.push(MemberOutput::Warning(LastCopyWarning::Refused(refusal)));
        // The refusal is kept only in memory. After a restart, the member may no longer be able to detect
        // that the leader's history is unrelated, and would then overwrite its own history. The copy
        // preserves the data in that case.
        cx.outbox.disk(DiskOp::Copy(*cx.promises.last_zxid.get()));
    }
    Err(refusal)
}

/// Asks the disk to save the transactions after `to` and then to remove them from the log. `recent` holds the
/// last transactions of the log.
pub(super) fn truncate_log(to: Zxid, recent: &CommitWindow, cx: &mut MemberContext) {
    if !preserve_before_promotion(cx) {
        save_tail(to, recent, cx);
    }
    cx.committed.log_truncated(to);
    cx.outbox.disk(DiskOp::Truncate(to));
}

/// Asks the disk to replace all data with the snapshot received on `link`, after saving any data that may
/// exist nowhere else. `epoch` is the leader's epoch.
pub(super) fn install_snapshot(link: LinkId, epoch: u32, recent: &CommitWindow, cx: &mut MemberContext) {
    if !preserve_before_promotion(cx) {
        let committed = cx.committed.upto();
        if committed > Zxid::ZERO && *cx.promises.current_epoch.get() == 0 {
            // A standalone server wrote this data. There is no way to tell whether the ensemble's history
            // includes it, so all of it is copied.
            cx.outbox.disk(DiskOp::Copy(*cx.promises.last_zxid.get()));
        } else {
            // If the leader is at most one epoch ahead, `check_offer` has shown that the snapshot contains
            // the committed transactions. If it is two or more epochs ahead, a restored or unrelated history
            // is indistinguishable from one that has simply advanced, so a copy is made as a precaution.
            let own = position(cx);
            if cx.config.record_commits && committed > Zxid::ZERO && epoch.saturating_sub(own.epoch) >= 2 {
                cx.outbox.disk(DiskOp::CopyIfPossible(own.last));
            }
            save_tail(committed, recent, cx);
        }
    }
    cx.committed.snapshot_installed();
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

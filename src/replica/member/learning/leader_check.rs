//! The two points at which a learner protects its data from a leader: before it accepts the leader's history, and before
//! the disk replaces its own. [`Committed`](crate::replica::member::last_copy::Committed) has the rules.

use crate::peer::Position;
use crate::replica::DiskOp;
use crate::replica::member::context::Context;
use crate::replica::member::io::MemberOutput;
use crate::replica::member::last_copy::{Judgement, Offer, Refusal, Warning};
use crate::types::{Instant, LinkId, ServerId, Zxid};
use crate::zab::Window;
use std::time::Duration;

/// Decides whether this member may synchronize with the leader that makes `offer`.
pub(super) fn check_offer(offer: Offer, cx: &mut Context, now: Instant) -> Result<(), Refusal> {
    // A promotion gives up writes on purpose. The functions below keep the copy.
    if cx.second_site.unadopted_generation(&cx.promises).is_some() {
        return Ok(());
    }
    match cx.committed.judge(offer, position(cx)) {
        Judgement::Follow => Ok(()),
        Judgement::Restored => {
            cx.outbox.disk(DiskOp::Copy(*cx.promises.last.get()));
            Ok(())
        }
        Judgement::Retry(refusal) if !cx.committed.has_doubted(offer.epoch, patience(cx), now) => {
            Err(refusal)
        }
        Judgement::Retry(refusal) | Judgement::Refuse(refusal) => refuse(refusal, cx),
    }
}

/// Checks the epoch in the leader's LEADERINFO. The protocol rejects an outdated one too, but only this tells the operator
/// that the ensemble has lost data.
pub(super) fn check_epoch(
    leader: ServerId,
    epoch: u32,
    cx: &mut Context,
    now: Instant,
) -> Result<(), Refusal> {
    match cx.committed.judge_epoch(leader, epoch, position(cx), patience(cx), now) {
        Some(refusal) => refuse(refusal, cx),
        None => Ok(()),
    }
}

fn position(cx: &Context) -> Position {
    Position { epoch: *cx.promises.current.get(), last: *cx.promises.last.get() }
}

/// How long a leader may seem to lack transactions before that is reported.
fn patience(cx: &Context) -> Duration {
    cx.config.tick * cx.config.init_limit
}

fn refuse(refusal: Refusal, cx: &mut Context) -> Result<(), Refusal> {
    // The member meets the same leader again after every tick. One error and one copy are enough.
    if cx.committed.refuse(refusal) {
        cx.outbox.push(MemberOutput::Warning(Warning::Refused(refusal)));
        // The refusal is not stored. After a restart the other history may no longer be recognizable as foreign.
        cx.outbox.disk(DiskOp::Copy(*cx.promises.last.get()));
    }
    Err(refusal)
}

/// Has the disk remove the transactions after `to`, and saves them first. `recent` is the end of the log.
pub(super) fn truncate_log(to: Zxid, recent: &Window, cx: &mut Context) {
    if !preserve_before_promotion(cx) {
        save_tail(to, recent, cx);
    }
    cx.committed.log_truncated(to);
    cx.outbox.disk(DiskOp::Truncate(to));
}

/// Has the disk replace all data with the snapshot from `link`, whose leader has `epoch`, and first saves what may exist nowhere else.
pub(super) fn install_snapshot(link: LinkId, epoch: u32, recent: &Window, cx: &mut Context) {
    if !preserve_before_promotion(cx) {
        let committed = cx.committed.upto();
        if committed > Zxid::ZERO && *cx.promises.current.get() == 0 {
            // A standalone server wrote this data. Nothing shows whether the ensemble grew out of it, so all of it is kept.
            cx.outbox.disk(DiskOp::Copy(*cx.promises.last.get()));
        } else {
            // After one election `check_offer` proves that the snapshot has the committed transactions. After two or
            // more, a restored or foreign history can look just like one that has moved on.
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

/// Copies the whole history if it belongs to an earlier generation, and returns whether it did. The promoted site may
/// lack any number of writes that were acknowledged to clients.
fn preserve_before_promotion(cx: &mut Context) -> bool {
    let has_data = *cx.promises.last.get() > Zxid::ZERO;
    let Some(generation) = cx.second_site.unadopted_generation(&cx.promises).filter(|_| has_data) else {
        return false;
    };
    cx.outbox.disk(DiskOp::Preserve(generation));
    true
}

fn save_tail(after: Zxid, recent: &Window, cx: &mut Context) {
    let tail: Vec<_> = recent.after(after).cloned().collect();
    if !tail.is_empty() {
        cx.outbox.disk(DiskOp::KeepTail(tail));
    }
}

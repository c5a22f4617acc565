//! The two points at which a learner protects its data from a leader: before it accepts the leader's history, and before
//! the disk replaces its own. [`Committed`](crate::replica::member::last_copy::Committed) has the rules.

use crate::replica::DiskOp;
use crate::replica::member::context::Context;
use crate::replica::member::io::MemberOutput;
use crate::replica::member::last_copy::{Judgement, Offer, Refusal, Warning};
use crate::types::{Instant, LinkId, ServerId, Zxid};
use crate::zab::Window;

/// Decides whether this member may synchronize with the leader that makes `offer`.
pub(super) fn check_offer(offer: Offer, cx: &mut Context) -> Result<(), Refusal> {
    // A promotion gives up writes on purpose. The functions below keep the copy.
    if cx.second_site.unadopted_generation(&cx.promises).is_some() {
        return Ok(());
    }
    match cx.committed.judge(offer, *cx.promises.current.get()) {
        Judgement::Follow => Ok(()),
        Judgement::Restored => {
            cx.outbox.disk(DiskOp::Copy(*cx.promises.last.get()));
            Ok(())
        }
        Judgement::Refuse(refusal) => refuse(refusal, cx),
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
    let patience = cx.config.tick * cx.config.init_limit;
    match cx.committed.judge_epoch(leader, epoch, patience, now) {
        Some(refusal) => refuse(refusal, cx),
        None => Ok(()),
    }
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

/// Has the disk replace all data with the snapshot from `link`, and first saves what may exist nowhere else.
pub(super) fn install_snapshot(link: LinkId, recent: &Window, cx: &mut Context) {
    if !preserve_before_promotion(cx) {
        let committed = cx.committed.upto();
        if committed > Zxid::ZERO && *cx.promises.current.get() == 0 {
            // A standalone server wrote this data. Nothing shows whether the ensemble grew out of it, so all of it is kept.
            cx.outbox.disk(DiskOp::Copy(*cx.promises.last.get()));
        } else {
            // The leader has passed `check_offer`, so its snapshot contains the committed transactions.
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
    if recent.end() > after {
        cx.outbox.disk(DiskOp::KeepTail(recent.after(after).cloned().collect()));
    }
}

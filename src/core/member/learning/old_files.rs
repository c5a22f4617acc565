//! Saves what a truncation or a snapshot is about to remove.
//!
//! The disk executes operations in order, so a copy is always finished before the operation that removes the
//! original starts.

use crate::member::context::MemberContext;
use crate::replica::DiskOp;
use crate::types::{LinkId, Zxid};
use crate::zab::CommitWindow;

/// What becomes of a learner's files. In all cases but the first, the learner asks for a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum OldFiles {
    /// The leader chooses between DIFF, TRUNC and SNAP.
    Continued,
    /// The files are set aside like any that a snapshot replaces, and may be deleted later.
    Replaced,
    /// An operator has given up data in them, so they are also copied.
    Copied,
    /// There is evidence that the leader lacks data in them. They are kept for good, and reported.
    Kept,
}

/// Asks the disk to save the transactions after `to` and then to remove them from the log. `recent` holds the
/// last transactions of the log.
pub(super) fn truncate_log(to: Zxid, files: OldFiles, recent: &CommitWindow, cx: &mut MemberContext) {
    if !preserve_before_promotion(cx) {
        // A ZooKeeper leader shows only now that it lacks the snapshot, and may need this member for its quorum, in
        // which a request for a snapshot would not count. `recent` does not reach back before the snapshot.
        if files != OldFiles::Continued || to < cx.history.log().snapshot() {
            cx.outbox.disk(DiskOp::CopyHistory(*cx.promises.last_zxid.get()));
        } else {
            save_tail(to, recent, cx);
        }
    }
    cx.history.committed_mut().log_truncated(to);
    cx.outbox.disk(DiskOp::Truncate(to));
}

/// Asks the disk to replace all data with the snapshot received on `link`. The disk sets the old files aside,
/// but may delete them later, so data that may exist nowhere else is also copied or kept.
pub(super) fn install_snapshot(link: LinkId, files: OldFiles, recent: &CommitWindow, cx: &mut MemberContext) {
    if !preserve_before_promotion(cx) {
        let last = *cx.promises.last_zxid.get();
        let committed = cx.history.committed().upto();
        let was_standalone =
            *cx.promises.current_epoch.get() == 0 || cx.history.lineage().has_standalone_tail();
        if files == OldFiles::Kept || cx.history.has_foreign_tree() {
            cx.outbox.disk(DiskOp::KeepFiles);
        } else if files == OldFiles::Copied || (committed > Zxid::ZERO && was_standalone) {
            cx.outbox.disk(DiskOp::CopyOrKeepFiles(last));
        } else {
            save_tail(committed, recent, cx);
        }
    }
    cx.history.committed_mut().installation_begins();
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

//! Detects a disk that has stopped completing operations.
//!
//! The disk completes operations in order. It is considered stalled when no operation has completed within
//! the stall timeout, although the oldest pending operation is of a kind that is normally quick. Loading or
//! copying a database can take minutes on a healthy disk, so the timer does not run during those operations.

use crate::replica::{DiskDone, DiskOp};
use crate::types::{Instant, Zxid};
use crate::zab::SilenceTimer;
use std::collections::VecDeque;
use std::time::Duration;

/// The estimated memory overhead of a queued transaction, in bytes, in addition to its encoded size.
const APPEND_OVERHEAD: usize = 256;

/// A disk operation that has been submitted and has not completed yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum PendingDiskOp {
    Append {
        zxid: Zxid,
        bytes: usize,
    },
    /// A write of `acceptedEpoch` or `currentEpoch`.
    Epoch,
    /// A write of the automatic session secret.
    Secret,
    Settle,
    /// An operation whose duration depends on the size of the database.
    Long,
}

/// Tracks the pending disk operations, and how long the disk has made no progress on them.
#[derive(Debug)]
pub(super) struct DiskWatchdog {
    stall_timeout: Duration,
    /// The pending operations, oldest first.
    pending: VecDeque<PendingDiskOp>,
    /// The memory used by the pending appends, in bytes.
    backlog: usize,
    /// Measures the time since the last completion, or since the disk was given work after being idle.
    timer: SilenceTimer,
    /// The current time, as last passed to `set_time`.
    now: Instant,
    was_last_write_slow: bool,
    /// Whether the disk has reported a failure. A failed disk completes no further operations, so none are
    /// tracked.
    has_failed: bool,
}

impl DiskWatchdog {
    pub(crate) fn new(patience: Duration, now: Instant) -> DiskWatchdog {
        DiskWatchdog {
            stall_timeout: patience,
            pending: VecDeque::new(),
            backlog: 0,
            timer: SilenceTimer::new(now),
            now,
            was_last_write_slow: false,
            has_failed: false,
        }
    }

    /// Sets the time at which subsequent operations are considered to be submitted.
    pub(crate) fn set_time(&mut self, now: Instant) {
        self.now = now;
    }

    pub(crate) fn record_submitted(&mut self, op: &DiskOp) {
        let pending = match op {
            _ if self.has_failed => return,
            DiskOp::Append(proposal) => {
                let bytes = proposal.bytes.len() + APPEND_OVERHEAD;
                self.backlog += bytes;
                PendingDiskOp::Append { zxid: proposal.zxid, bytes }
            }
            DiskOp::SetAcceptedEpoch(_) | DiskOp::SetCurrentEpoch(_) => PendingDiskOp::Epoch,
            DiskOp::StoreSecret(_) => PendingDiskOp::Secret,
            DiskOp::Settle => PendingDiskOp::Settle,
            DiskOp::Truncate(_)
            | DiskOp::Install { .. }
            | DiskOp::Preserve(_)
            | DiskOp::KeepFiles
            | DiskOp::CopyOrKeepFiles(_)
            | DiskOp::CopyHistory(_)
            | DiskOp::SaveTail(_)
            | DiskOp::SaveDivergence(_) => PendingDiskOp::Long,
            // `Find` runs on another thread, and the others have no completion, so none of them shows whether
            // the disk queue is making progress.
            DiskOp::SaveLineage(_) | DiskOp::SaveConflict(_) | DiskOp::Committed(_) | DiskOp::Find { .. } => {
                return;
            }
        };
        // The time during which the disk was idle must not count towards a stall.
        if self.pending.is_empty() {
            self.timer = SilenceTimer::new(self.now);
        }
        self.pending.push_back(pending);
    }

    pub(crate) fn record_completed(&mut self, done: &DiskDone, now: Instant) {
        // This must be evaluated before the timer is reset below. Only writes that were synced say something
        // about the speed of the disk.
        if matches!(
            done,
            DiskDone::AcceptedEpochSet(_)
                | DiskDone::CurrentEpochSet(_)
                | DiskDone::Logged { durable: Some(_), .. }
        ) {
            self.was_last_write_slow = self.is_stalled();
        }
        match done {
            // A log search runs on another thread, and a measurement writes nothing, so neither may reset the timer.
            DiskDone::Found { .. } | DiskDone::SpaceChanged(_) => return,
            // The operation is still pending.
            DiskDone::FilesNotKept(_) => return,
            DiskDone::Logged { durable, .. } => {
                // One group commit completes every append up to the durable zxid.
                let upto = durable.map(|durable| *durable.get());
                let is_logged = |op: &&PendingDiskOp| matches!(op, PendingDiskOp::Append { zxid, .. } if Some(*zxid) <= upto);
                self.remove(self.pending.iter().take_while(is_logged).count());
            }
            DiskDone::AcceptedEpochSet(_) | DiskDone::CurrentEpochSet(_) => {
                self.remove_through(PendingDiskOp::Epoch)
            }
            // `Settle` makes the disk drop earlier operations that were waiting for disk space, so they are
            // removed too.
            DiskDone::Settled { .. } => self.remove_through(PendingDiskOp::Settle),
            DiskDone::Reloaded { .. }
            | DiskDone::NotTruncated(_)
            | DiskDone::Preserved(_)
            | DiskDone::FilesKept(_)
            | DiskDone::FilesCopiedOrKept(_)
            | DiskDone::HistoryCopied(_)
            | DiskDone::TailSaved(_)
            | DiskDone::DivergenceSaved(_) => self.remove_oldest(PendingDiskOp::Long),
            DiskDone::SecretStored(_) => self.remove_oldest(PendingDiskOp::Secret),
            DiskDone::Failed(_) => {
                self.has_failed = true;
                self.remove(self.pending.len());
            }
        }
        self.timer = SilenceTimer::new(now);
    }

    fn remove_oldest(&mut self, answered: PendingDiskOp) {
        if let Some(at) = self.pending.iter().position(|op| *op == answered) {
            self.pending.remove(at);
        }
    }

    /// Removes the oldest pending operation of the given kind, and all operations before it.
    fn remove_through(&mut self, answered: PendingDiskOp) {
        self.remove(self.pending.iter().position(|op| *op == answered).map_or(0, |at| at + 1));
    }

    fn remove(&mut self, count: usize) {
        for op in self.pending.drain(..count) {
            if let PendingDiskOp::Append { bytes, .. } = op {
                self.backlog -= bytes;
            }
        }
    }

    /// Returns when `timeout` must be called next, or `None` if the disk is idle or busy with a long
    /// operation.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.pending
            .front()
            .filter(|op| **op != PendingDiskOp::Long)
            .map(|_| self.timer.due(self.stall_timeout))
    }

    pub(crate) fn timeout(&mut self, now: Instant) {
        if self.poll_timeout().is_some() {
            self.timer.check(self.stall_timeout, now);
        }
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.has_stalled_for(1)
    }

    /// Returns whether the disk has made no progress for the stall timeout multiplied by `times`.
    pub(crate) fn has_stalled_for(&self, times: u32) -> bool {
        self.timer.has_lasted(times)
    }

    /// Returns whether the most recent write completed only after the disk was considered stalled. If so, the
    /// disk is slow rather than frozen.
    pub(crate) fn was_last_write_slow(&self) -> bool {
        self.was_last_write_slow
    }

    /// Returns the memory used by the transactions that are waiting for the disk, in bytes.
    pub(crate) fn backlog(&self) -> usize {
        self.backlog
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Durable, Synced};
    use crate::replica::StorageState;
    use crate::types::session_secret::{AutomaticSecret, SecretKey};
    use crate::zab::Proposal;

    fn watch() -> DiskWatchdog {
        DiskWatchdog::new(Duration::from_secs(1), Instant::default())
    }

    fn durable<T>(value: T) -> Durable<T> {
        Durable::new(value, &Synced::by_disk())
    }

    fn append(counter: u32) -> DiskOp {
        DiskOp::Append(Proposal { zxid: Zxid::new(1, counter), bytes: vec![0; 44].into() })
    }

    fn logged(counter: u32) -> DiskDone {
        let durable = Some(durable(Zxid::new(1, counter)));
        DiskDone::Logged {
            durable,
            state: StorageState::Good,
            snapshot_due: false,
            written: (1, 44),
            waiting: 0,
        }
    }

    /// Fires all timeouts that are due up to `ms`, and returns that time.
    fn run_until(watch: &mut DiskWatchdog, ms: u64) -> Instant {
        let end = Instant::from_millis(ms);
        while let Some(due) = watch.poll_timeout().filter(|due| *due <= end) {
            watch.timeout(due);
        }
        watch.set_time(end);
        end
    }

    #[test]
    fn a_stall_begins_after_the_timeout_and_ends_with_any_completion() {
        let mut watch = watch();
        run_until(&mut watch, 5000);
        (1..=3).for_each(|counter| watch.record_submitted(&append(counter)));
        run_until(&mut watch, 5999);
        assert!(!watch.is_stalled(), "the idle time does not count");
        let now = run_until(&mut watch, 6000);
        assert!(watch.is_stalled());
        watch.record_completed(&logged(2), now);
        assert!(!watch.is_stalled() && watch.was_last_write_slow());
        assert_eq!(watch.backlog(), 300);
        watch.record_completed(&logged(3), now);
        assert!(!watch.was_last_write_slow());
        assert_eq!(watch.poll_timeout(), None);
    }

    #[test]
    fn a_long_operation_is_no_stall() {
        let mut watch = watch();
        watch.record_submitted(&DiskOp::Truncate(Zxid::ZERO));
        watch.record_submitted(&DiskOp::SetCurrentEpoch(2));
        let now = run_until(&mut watch, 600_000);
        assert!(!watch.is_stalled());
        watch.record_completed(&DiskDone::NotTruncated(String::new()), now);
        run_until(&mut watch, 601_000);
        assert!(watch.is_stalled());
    }

    #[test]
    fn a_pending_write_of_the_secret_is_a_stall() {
        let mut watch = watch();
        let secret = AutomaticSecret::held(SecretKey([7; 32]));
        watch.record_submitted(&DiskOp::StoreSecret(Box::new(secret)));
        let now = run_until(&mut watch, 1000);
        assert!(watch.is_stalled());
        watch.record_completed(&DiskDone::SecretStored(Ok(Box::new(durable(secret)))), now);
        assert!(!watch.is_stalled());
        assert_eq!(watch.poll_timeout(), None);
    }

    #[test]
    fn operations_that_are_never_answered_are_not_awaited() {
        let mut watch = watch();
        for op in [append(1), DiskOp::SetCurrentEpoch(2), DiskOp::Settle, DiskOp::Committed(Zxid::ZERO)] {
            watch.record_submitted(&op);
        }
        watch.record_completed(&DiskDone::Settled { last: durable(Zxid::ZERO) }, Instant::default());
        assert_eq!((watch.poll_timeout(), watch.backlog()), (None, 0));
        watch.record_completed(&DiskDone::Failed(String::new()), Instant::default());
        watch.record_submitted(&DiskOp::Settle);
        assert_eq!(watch.poll_timeout(), None);
    }
}

//! The disk thread, which executes the core loop's disk operations.
//!
//! The thread takes all queued operations at once, so the transactions that arrived during one sync share the
//! next write and sync (group commit). About once a second it also checks the free space and updates the
//! durable marks, which record how much of each log segment has been synced (see `storage::mark`).
//!
//! # Invariants
//!
//! * Operations are executed in the order in which they were produced. The core thread writes the log itself
//!   only when nothing that it queued is still unwritten.
//! * A received snapshot is staged before the operation that installs it is executed.
//! * A group that is too large for one write is split, and the result of each write is sent to the core loop
//!   before the next write begins, and before any housekeeping.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::executor::Submit;
use super::log_activity::{LogActivity, log_notice};
use super::message::CoreMessage;
use super::queue::{Queue, TakeOutcome};
use super::slow_syncs::SlowSyncs;
use super::snapshot_service::RestoreError;
use super::snapshots::LogService;
use crate::config::settings;
use crate::disk::Disk;
use crate::disk_worker::{MemberWorker, StagedSnapshot};
use crate::limits::LOG_BATCH_BYTES;
use crate::metrics::Metrics;
use crate::os::clock;
use crate::replica::{DiskDone, DiskOp, RecoveredDatabase};
use crate::storage::StorageError;
use crate::storage::log::format::FRAME;
use crate::types::{Instant, LinkId};

/// Idle time after which the disk thread brings the log's durable marks up to date and checks the free disk
/// space, in milliseconds.
const LOG_IDLE_MS: u64 = 1000;

/// A message to the disk thread.
pub(crate) enum DiskWork<D: Disk> {
    /// Execute an operation that was queued at the given time.
    Op(DiskOp, Instant),
    /// Keep a snapshot that was received over a link, until the core loop asks to install it.
    Stage(LinkId, Box<StagedSnapshot<D>>),
    /// An incoming snapshot could not be written.
    NotReceived(StorageError),
    /// Remove old snapshots and logs.
    Purge,
    /// Bring the durable marks up to date and exit.
    Finish,
}

/// The storage of a running server. It is shared because the core thread of a standalone server may also
/// write to it.
pub(crate) struct DiskService<D: Disk> {
    /// Work for the disk thread.
    pub inbox: Queue<DiskWork<D>>,
    worker: Mutex<MemberWorker<D>>,
    activity: LogActivity,
}

impl<D: Disk> DiskService<D> {
    /// Wraps `worker`, which owns the storage that was recovered at startup.
    pub(crate) fn new(
        worker: MemberWorker<D>,
        metrics: Arc<Metrics>,
        settings: settings::StorageSettings,
        slow_syncs: Arc<SlowSyncs>,
    ) -> DiskService<D> {
        let activity = LogActivity::new(metrics, settings, slow_syncs);
        DiskService { inbox: Queue::default(), worker: Mutex::new(worker), activity }
    }

    /// Executes appends on the calling thread, leaving `ops` empty.
    ///
    /// Returns `None` and does nothing if the disk is in use, if the appends need more than one write, or if
    /// `flushDelay` is set.
    pub(crate) fn append_now(&self, ops: &mut Vec<DiskOp>) -> Option<Vec<DiskDone>> {
        if self.activity.settings.flush_delay > 0 || ops_in_first_write(ops) < ops.len() {
            return None;
        }
        let mut worker = self.worker.try_lock()?;
        Some(self.activity.measure(ops.len(), &[], || worker.handle(ops)))
    }

    /// Replaces the stored database with a staged snapshot, on the calling thread. No transaction may be in
    /// flight.
    ///
    /// # Errors
    ///
    /// Returns the reason for the failure, which is fatal: nothing can be made durable afterwards.
    pub(crate) fn install(&self, staged: StagedSnapshot<D>) -> Result<Box<RecoveredDatabase>, RestoreError> {
        // A standalone server has no links, so any id will do to match the staged snapshot with the
        // operation.
        let link = LinkId(0);
        let mut worker = self.worker.lock();
        worker.stage(link, staged);
        match self.activity.maintain(|| worker.handle(&mut vec![DiskOp::Install { link }])).pop() {
            Some(DiskDone::Reloaded { recovered, .. }) => Ok(recovered),
            Some(DiskDone::Failed(why)) => Err(RestoreError::Install(why)),
            other => Err(RestoreError::Install(format!(
                "bug: unexpected result from installing a snapshot: {other:?}"
            ))),
        }
    }
}

impl<D: Disk> LogService for DiskService<D> {
    fn is_busy(&self) -> bool {
        self.activity.is_busy()
    }

    fn purge(&self) {
        self.inbox.push(DiskWork::Purge);
    }

    fn finish(&self) {
        self.inbox.push(DiskWork::Finish);
    }
}

/// The state of the disk thread.
pub(crate) struct DiskThread<D: Disk> {
    pub disk: Arc<DiskService<D>>,
    /// Delivers results to the core loop, and runs the loop on this thread if it is idle.
    pub core: Arc<dyn Submit>,
    /// The core loop's inbox. Pushing to it wakes the core thread and never runs the loop on this thread.
    pub inbox: Arc<Queue<CoreMessage>>,
}

impl<D: Disk> DiskThread<D> {
    /// Runs until `DiskWork::Finish` is received.
    pub(crate) fn run(self) {
        let idle = Duration::from_millis(LOG_IDLE_MS);
        let mut work = Vec::new();
        let mut ops = Vec::new();
        let mut since = Vec::new();
        let mut checked = clock::mono();
        let mut flushed = Instant::default();
        let disk = &*self.disk;
        loop {
            let taken = disk.inbox.take(&mut work, Some(idle));
            let mut ends = self.collect_ops(&mut work, &mut ops, &mut since) || taken == TakeOutcome::Closed;
            // With `flushDelay`, wait for more transactions to join the group. `since` has one entry per
            // append, so it is shorter than `ops` as soon as there is any other kind of operation. Such
            // operations must not be delayed.
            while !ends
                && ops.len() == since.len()
                && let Some(wait) = disk.activity.group_commit_delay(ops.len(), flushed)
                && disk.inbox.take(&mut work, Some(wait)) == TakeOutcome::Items
            {
                ends = self.collect_ops(&mut work, &mut ops, &mut since);
            }
            if !ops.is_empty() {
                let answers = self.execute(&mut ops, &mut since);
                flushed = clock::mono();
                self.deliver_results(answers);
            }
            // About once a second, update the durable marks, check the free space, and retry any operations
            // that are waiting for space.
            if clock::mono().since(checked) >= idle {
                checked = clock::mono();
                self.deliver_results(disk.activity.maintain(|| {
                    let mut worker = disk.worker.lock();
                    worker.refresh();
                    worker.check_space()
                }));
                self.log_deletions();
            }
            if ends {
                self.log_deletions();
                disk.worker.lock().refresh();
                return self.settle(MemberWorker::settle);
            }
            if taken == TakeOutcome::Empty {
                self.settle(MemberWorker::settle_in_background);
            }
        }
    }

    /// Executes `ops` in as many writes as needed. `since` holds the time at which each append was queued.
    ///
    /// Returns the results of the last write. Those of earlier writes are sent to the core loop immediately.
    fn execute(&self, ops: &mut Vec<DiskOp>, since: &mut Vec<Instant>) -> Vec<DiskDone> {
        loop {
            let mut rest = ops.split_off(ops_in_first_write(ops));
            let appends = ops.iter().filter(|op| matches!(op, DiskOp::Append(_))).count();
            let mut worker = self.disk.worker.lock();
            let answers = self.disk.activity.measure(appends, &since[..appends], || worker.handle(ops));
            since.drain(..appends);
            if rest.is_empty() {
                return answers;
            }
            ops.append(&mut rest);
            self.inbox.push(CoreMessage::Disk(answers));
        }
    }

    /// Delivers results to the core loop. If the disk has no more work, this thread may run the loop itself,
    /// which saves waking the core thread.
    fn deliver_results(&self, answers: Vec<DiskDone>) {
        if answers.is_empty() {
            return;
        }
        let message = CoreMessage::Disk(answers);
        if self.disk.inbox.is_empty() {
            self.core.submit(message);
        } else {
            self.inbox.push(message);
        }
    }

    /// Moves the operations in `work` to `ops` and handles all other items immediately. Returns `true` if the
    /// thread was asked to finish.
    fn collect_ops(
        &self,
        work: &mut Vec<DiskWork<D>>,
        ops: &mut Vec<DiskOp>,
        since: &mut Vec<Instant>,
    ) -> bool {
        let mut ends = false;
        for item in work.drain(..) {
            match item {
                DiskWork::Op(op, at) => {
                    since.extend(matches!(op, DiskOp::Append(_)).then_some(at));
                    ops.push(op);
                }
                DiskWork::Stage(link, staged) => self.disk.worker.lock().stage(link, *staged),
                // The periodic check reports a failure to the core loop within a second.
                DiskWork::NotReceived(e) => self.disk.worker.lock().snapshot_write_failed(e),
                DiskWork::Purge => self.purge(),
                DiskWork::Finish => ends = true,
            }
        }
        ends
    }

    /// Brings the durable marks up to date with `settle`. A server that has written nothing leaves them alone.
    fn settle(&self, settle: fn(&mut MemberWorker<D>)) {
        if self.disk.activity.has_written() {
            self.disk.activity.maintain(|| settle(&mut self.disk.worker.lock()));
        }
    }

    fn log_deletions(&self) {
        let deletions = self.disk.worker.lock().take_deletions();
        deletions.iter().for_each(log_notice);
    }

    fn purge(&self) {
        let keep = self.disk.activity.settings.snap_retain_count as usize;
        LogActivity::log_purge(self.disk.activity.maintain(|| self.disk.worker.lock().purge(keep)));
    }
}

/// Returns how many of the leading operations fit into one write of the log. The first operation always
/// counts, however large it is.
fn ops_in_first_write(ops: &[DiskOp]) -> usize {
    let mut bytes = 0;
    let too_many = ops.iter().position(|op| {
        if let DiskOp::Append(proposal) = op {
            bytes += proposal.bytes.len() + FRAME;
        }
        bytes > LOG_BATCH_BYTES
    });
    too_many.map_or(ops.len(), |at| at.max(1))
}

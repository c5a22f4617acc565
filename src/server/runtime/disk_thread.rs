//! The disk of a running server, and the thread that carries out what the core wants of it.
//!
//! # Invariants
//!
//! * Operations are carried out in the order in which they were made: the core does so itself
//!   only while nothing that it handed over is unwritten.
//! * What is staged is there before the operation that installs it.
//! * A step writes the log once. The core hears of it before the next write begins.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::executor::Submit;
use super::log_activity::LogActivity;
use super::message::CoreMessage;
use super::queue::{Queue, Taken};
use super::snapshots::LogService;
use crate::config::settings;
use crate::disk::Disk;
use crate::driver::{MemberWorker, Staged};
use crate::limits::{LOG_BATCH_BYTES, LOG_IDLE_MS};
use crate::metrics::Metrics;
use crate::os::clock;
use crate::replica::{DiskDone, DiskOp, Recovered};
use crate::storage::StorageError;
use crate::storage::log::format::FRAME;
use crate::types::{Instant, LinkId};

/// What the disk thread is told.
pub enum DiskWork<D: Disk> {
    /// Carry this out, which was handed over then.
    Op(DiskOp, Instant),
    /// Keep a snapshot that a link brought until it is to be installed.
    Stage(LinkId, Box<Staged<D>>),
    /// A snapshot that was coming could not be written.
    NotReceived(StorageError),
    /// Remove old snapshots and logs.
    Purge,
    /// Settle and end.
    Finish,
}

/// The disk of a running server.
pub struct DiskService<D: Disk> {
    /// What waits for the thread.
    pub inbox: Queue<DiskWork<D>>,
    worker: Mutex<MemberWorker<D>>,
    activity: LogActivity,
}

impl<D: Disk> DiskService<D> {
    /// Goes on with what a start found.
    pub fn new(
        worker: MemberWorker<D>,
        metrics: Arc<Metrics>,
        settings: settings::Storage,
    ) -> DiskService<D> {
        let activity = LogActivity::new(metrics, settings);
        DiskService { inbox: Queue::default(), worker: Mutex::new(worker), activity }
    }

    /// Carries out appends on the calling thread; `ops` is empty afterwards. `None`, and nothing is done, if the
    /// disk is in use, if they are more than one write, or if the operator wants batches to wait for company.
    pub fn append_now(&self, ops: &mut Vec<DiskOp>) -> Option<Vec<DiskDone>> {
        if self.activity.settings.flush_delay > 0 || one_write(ops) < ops.len() {
            return None;
        }
        let mut worker = self.worker.try_lock()?;
        Some(self.activity.measure(ops.len(), &[], || worker.handle(ops)))
    }

    /// Puts a snapshot in place of everything, on the calling thread; nothing is under way.
    ///
    /// # Errors
    ///
    /// Why not: then nothing is promised any more.
    pub fn install(&self, staged: Staged<D>) -> Result<Box<Recovered>, String> {
        let link = LinkId(0);
        let mut worker = self.worker.lock();
        worker.stage(link, staged);
        match self.activity.maintain(|| worker.handle(&mut vec![DiskOp::Install { link }])).pop() {
            Some(DiskDone::Reloaded { recovered, .. }) => Ok(recovered),
            Some(DiskDone::Failed(why)) => Err(why),
            other => Err(format!("bug: a snapshot was to be installed, and the disk says {other:?}")),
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

/// What the disk thread works with.
pub struct DiskThread<D: Disk> {
    pub disk: Arc<DiskService<D>>,
    /// The way back to the core, which may run on this thread.
    pub core: Arc<dyn Submit>,
    /// The way back to the core thread.
    pub inbox: Arc<Queue<CoreMessage>>,
}

impl<D: Disk> DiskThread<D> {
    /// Works until it is told to finish.
    pub fn run(self) {
        let idle = Duration::from_millis(LOG_IDLE_MS);
        let (mut work, mut ops, mut since) = (Vec::new(), Vec::new(), Vec::new());
        let (mut checked, mut flushed) = (clock::mono(), Instant::default());
        let disk = &*self.disk;
        loop {
            let taken = disk.inbox.take(&mut work, Some(idle));
            let mut ends = self.sort(&mut work, &mut ops, &mut since) || taken == Taken::Closed;
            // Transactions wait for company, where the operator wants that; everything else is urgent.
            while !ends
                && ops.len() == since.len()
                && let Some(wait) = disk.activity.group_commit_delay(ops.len(), flushed)
                && disk.inbox.take(&mut work, Some(wait)) == Taken::Some
            {
                ends = self.sort(&mut work, &mut ops, &mut since);
            }
            let mut answers = Vec::new();
            if !ops.is_empty() {
                answers = self.carry_out(&mut ops, &mut since);
                flushed = clock::mono();
            }
            // About once a second: how much room is left, and whether what waits for it fits now.
            if clock::mono().since(checked) >= idle {
                checked = clock::mono();
                answers.extend(disk.activity.maintain(|| {
                    let mut worker = disk.worker.lock();
                    worker.refresh();
                    worker.check()
                }));
            }
            self.answer(answers);
            if ends {
                disk.worker.lock().refresh();
            }
            if ends || taken == Taken::Nothing {
                self.settle();
            }
            if ends {
                return;
            }
        }
    }

    /// Carries out `ops`, whose appends were handed over at `since`; the answers of the last step.
    fn carry_out(&self, ops: &mut Vec<DiskOp>, since: &mut Vec<Instant>) -> Vec<DiskDone> {
        loop {
            let mut rest = ops.split_off(one_write(ops));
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

    /// The core hears of it on this thread, unless more waits for the disk.
    fn answer(&self, answers: Vec<DiskDone>) {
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

    /// Sorts what came; true when it is the end.
    fn sort(&self, work: &mut Vec<DiskWork<D>>, ops: &mut Vec<DiskOp>, since: &mut Vec<Instant>) -> bool {
        let mut ends = false;
        for item in work.drain(..) {
            match item {
                DiskWork::Op(op, at) => {
                    since.extend(matches!(op, DiskOp::Append(_)).then_some(at));
                    ops.push(op);
                }
                DiskWork::Stage(link, staged) => self.disk.worker.lock().stage(link, *staged),
                // The next look at the disk, within a second, tells the core.
                DiskWork::NotReceived(e) => self.disk.worker.lock().not_received(e),
                DiskWork::Purge => self.purge(),
                DiskWork::Finish => ends = true,
            }
        }
        ends
    }

    /// The log is at rest: its durable marks become exact.
    fn settle(&self) {
        if self.disk.activity.take_unsettled() {
            self.disk.activity.maintain(|| self.disk.worker.lock().settle());
        }
    }

    fn purge(&self) {
        let keep = self.disk.activity.settings.snap_retain_count as usize;
        LogActivity::purged(self.disk.activity.maintain(|| self.disk.worker.lock().purge(keep)));
    }
}

/// How many operations from the front need no more than one write of the log; the first one in any case.
fn one_write(ops: &[DiskOp]) -> usize {
    let mut bytes = 0;
    let too_many = ops.iter().position(|op| {
        if let DiskOp::Append(proposal) = op {
            bytes += proposal.bytes.len() + FRAME;
        }
        bytes > LOG_BATCH_BYTES
    });
    too_many.map_or(ops.len(), |at| at.max(1))
}

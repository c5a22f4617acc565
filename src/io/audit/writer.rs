//! The thread that writes the queued records to the audit files, and reports which replies may be sent.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::{error, info, warn};

use super::chain::ChainLink;
use super::files::AuditFiles;
use super::layout::Layout;
use super::progress::ProgressFile;
use super::queue::{AuditQueue, RecordBatch};
use crate::error::Code;
use crate::metrics::Metrics;
use crate::os::clock;
use crate::types::Zxid;
use crate::types::audit_event::{AuditSubject, Decision, Operation};

/// Interval between two attempts to write to an audit file after a failure, in milliseconds.
const AUDIT_RETRY_MS: u64 = 500;

/// Minimum time from one batch to the next while records are frequent, unless a reply is waiting or `audit.required` is
/// set.
///
/// A writer that keeps up would otherwise be woken for each record, which costs several times as much as the record
/// itself. The core sends its replies after a batch of commits, so their records are written together.
const BATCH_INTERVAL: Duration = Duration::from_millis(2);

/// Minimum time between two updates of the head file and the progress file, so that the batches in between take only
/// one system call.
const BOOKKEEPING_INTERVAL: Duration = Duration::from_millis(20);

/// Interval at which a writer without records follows the transactions of other members' clients.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// Receives progress reports from the audit log.
pub(crate) trait TrailListener: Send + Sync {
    /// Reports that nothing has to wait any longer for the records up to the sequence number `upto`. With
    /// `audit.required` they are durable. Otherwise they are written, unless the disk has failed or stalled.
    fn on_released(&self, upto: u64);
    /// Reports that the audit files have become writable (`true`) or unwritable (`false`). The server may
    /// only serve clients while they are writable. This is called only with `audit.required`.
    fn on_writable_changed(&self, may: bool);
}

/// What the writer thread works with.
pub(super) struct WriterParts {
    pub queue: Arc<AuditQueue>,
    pub files: AuditFiles,
    pub progress: ProgressFile,
    pub layout: Layout,
    pub required: bool,
    /// `audit.minRetentionHours`.
    pub retention: Duration,
    pub metrics: Arc<Metrics>,
    pub notices: Arc<dyn TrailListener>,
}

/// The state of the writer thread.
pub(super) struct AuditWriter {
    queue: Arc<AuditQueue>,
    files: AuditFiles,
    progress: ProgressFile,
    layout: Layout,
    required: bool,
    retention: Duration,
    metrics: Arc<Metrics>,
    notices: Arc<dyn TrailListener>,
    /// Whether the last attempt to write failed. This flag ensures that each failure and each recovery is
    /// reported only once.
    failing: bool,
    /// Whether a sync has failed. The content of the file on disk is then unknown, and a later successful
    /// sync would not prove that the earlier data was stored. The flag is never cleared, because only a
    /// restart reads the file again.
    sync_failed: bool,
    /// When a batch next checks that the current file still exists.
    next_check: Instant,
    /// The link that was last stored in the head file.
    head: ChainLink,
}

impl AuditWriter {
    pub(super) fn new(parts: WriterParts) -> AuditWriter {
        let WriterParts { queue, files, progress, layout, required, retention, metrics, notices } = parts;
        AuditWriter {
            head: files.last_link(),
            next_check: Instant::now(),
            failing: false,
            sync_failed: false,
            queue,
            files,
            progress,
            layout,
            required,
            retention,
            metrics,
            notices,
        }
    }

    /// Writes batches until the queue is closed.
    pub(super) fn run(&mut self) {
        // With `audit.required`, the syncs form the batches.
        let interval = if self.required { Duration::ZERO } else { BATCH_INTERVAL };
        let mut earliest = Instant::now();
        let mut latest = earliest + IDLE_INTERVAL;
        let mut next_bookkeeping = earliest;
        let mut previous_records = earliest;
        loop {
            let mut batch = self.queue.take(earliest, latest);
            let now = Instant::now();
            if batch.lost > 0 {
                batch.records.push_back(self.lost_record(batch.lost));
            }
            let has_records = !batch.records.is_empty();
            // After an isolated record, the timer that ends the interval would only be one more wake-up.
            if has_records && now < std::mem::replace(&mut previous_records, now) + 2 * interval {
                earliest = now + interval;
            }
            if has_records || batch.closed {
                self.write(&mut batch);
            }
            // Without a progress file, a crash would leave no trace, so the first one does not wait.
            let is_due = now >= next_bookkeeping || batch.closed || !self.progress.exists();
            if is_due {
                self.do_bookkeeping(batch.complete_up_to);
                next_bookkeeping = now + BOOKKEEPING_INTERVAL;
            }
            latest = if has_records || !is_due { next_bookkeeping } else { now + IDLE_INTERVAL };
            self.queue.finish_batch();
            if !(self.required && self.failing) {
                self.notices.on_released(batch.last_sequence);
            }
            self.check_retention();
            if batch.closed {
                return self.close(batch.complete_up_to);
            }
        }
    }

    /// Brings the head file and the progress file up to date.
    fn do_bookkeeping(&mut self, complete_up_to: Option<Zxid>) {
        if self.failing {
            return;
        }
        let last = self.files.last_link();
        if std::mem::replace(&mut self.head, last) != last {
            self.files.update_head_file();
        }
        if let Some(zxid) = complete_up_to {
            // An outdated progress file only widens the gap that is reported after a crash.
            let _ = self.progress.store(last.number, zxid);
        }
    }

    fn close(&self, complete_up_to: Option<Zxid>) {
        match self.files.sync() {
            Err(e) => error!(
                "disk: the final sync of the audit log failed, so its last records may not be on disk: {e}"
            ),
            // A server that has never served has not reported its predecessor's gap either.
            Ok(()) if self.failing || complete_up_to.is_none() => {}
            Ok(()) => {
                if let Err(e) = self.progress.remove() {
                    warn!("disk: cannot mark the audit log as closed: {e}; the next start will report a gap");
                }
            }
        }
        info!("closed the audit log; it ends with the chain value {}", self.files.last_link());
    }

    /// Raises the problem `audit_dropped_early` for one retention period if rotation has deleted young records.
    fn check_retention(&mut self) {
        let Some(age) = self.files.take_deleted_age().filter(|age| *age < self.retention) else { return };
        let now = clock::wall_ms().unsigned_abs() / 1000;
        let until = &self.metrics.own.audit_dropped_early_until_seconds;
        if until.get() <= now {
            warn!(
                age_seconds = age.as_secs(),
                "rotation deleted audit records that were younger than audit.minRetentionHours; raise \
                 audit.file.maxCount, or set audit.whenFlooded=throttle"
            );
        }
        until.set(now + self.retention.as_secs());
    }

    /// Builds the `auditLost` record for `count` records that the queue dropped.
    fn lost_record(&self, count: u64) -> String {
        let count = count.to_string();
        let now = clock::wall_ms();
        let lost = Decision::new(AuditSubject::default(), Operation::AuditLost, Code::SystemError, now);
        self.layout.line(&Decision { extra: &[("count", &count), ("why", "full")], ..lost })
    }

    /// Writes a batch. With `audit.required`, it retries until the write succeeds or the server stops.
    /// Without that setting, or after a failed sync, it counts the unwritten records as lost.
    fn write(&mut self, batch: &mut RecordBatch) {
        loop {
            match self.try_write(&mut batch.records) {
                Ok(()) => return self.on_write_success(),
                Err(e) => self.on_write_failure(&e),
            }
            if !self.required || self.sync_failed {
                return self.give_up(batch);
            }
            if batch.closed || self.queue.pause(Duration::from_millis(AUDIT_RETRY_MS)) {
                // The server is stopping. The replies that were waiting for these records were never sent.
                return self.give_up(batch);
            }
        }
    }

    /// Counts the unwritten records of a batch as lost.
    fn give_up(&mut self, batch: &mut RecordBatch) {
        // The last record stands for those that the queue has dropped, which the metric already includes.
        if batch.lost > 0 && batch.records.pop_back().is_some() {
            self.files.record_loss(batch.lost);
        }
        self.files.record_loss(batch.records.len() as u64);
        self.metrics.own.audit_lost.add(batch.records.len() as u64);
    }

    /// Appends `records` to the files, and syncs them if `audit.required` is set.
    fn try_write(&mut self, records: &mut VecDeque<String>) -> std::io::Result<()> {
        if self.sync_failed {
            return Err(std::io::Error::other("an earlier sync of the audit file failed"));
        }
        let now = Instant::now();
        if self.required || now >= self.next_check {
            self.next_check = now + BOOKKEEPING_INTERVAL;
            self.files.append(records)?;
            self.head = self.files.last_link();
        } else {
            self.files.write_records(records)?;
        }
        if !self.required {
            return Ok(());
        }
        let synced = self.files.sync();
        self.sync_failed = synced.is_err();
        synced
    }

    /// Handles a failed write. Only the first of several consecutive failures is reported.
    fn on_write_failure(&mut self, why: &std::io::Error) {
        if std::mem::replace(&mut self.failing, true) {
            return;
        }
        self.metrics.own.audit_unwritable.set(1);
        self.queue.set_unwritable(true);
        if self.required {
            let remedy = if self.sync_failed {
                "check the disk, then restart the server"
            } else {
                "free up disk space, or make sure that its directory exists and is writable"
            };
            error!(
                "disk: cannot write the audit log: {why}; because audit.required=true, the server does \
                 not serve clients until this is fixed: {remedy}"
            );
            self.notices.on_writable_changed(false);
        } else {
            error!(
                "disk: cannot write the audit log: {why}; audit records are dropped and counted until \
                 this is fixed: check the disk that holds audit.file"
            );
        }
    }

    /// Handles a successful write, and reports the recovery if the previous attempt had failed.
    fn on_write_success(&mut self) {
        if !std::mem::take(&mut self.failing) {
            return;
        }
        self.metrics.own.audit_unwritable.set(0);
        self.queue.set_unwritable(false);
        info!("the audit log is writable again");
        if self.required {
            self.notices.on_writable_changed(true);
        }
    }
}

//! The audit log of a running server. It turns decisions into records, and owns the thread that writes them
//! to the audit files.
//!
//! What happens when the files cannot be written depends on `audit.required`:
//!
//! * Without it, the records are counted as lost, the files show the gap, and the server continues to serve requests.
//! * With it, a reply must wait until its record is durable. The caller gets a sequence number for each
//!   record, and the writer thread reports up to which number the records have been synced. If a write fails,
//!   the writer tells the server to stop serving, keeps the records and retries until it succeeds. After a
//!   failed sync, the server must be restarted.
//!
//! # Invariants
//!
//! * Each audited decision produces exactly one record.
//! * Only the writer thread writes to the audit files. Other threads only add records to its queue.
//! * The listener is notified once when the files become unwritable, and once when they are writable again.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::{error, info, warn};

use super::files::{AuditFiles, CHAIN_FIELD_BYTES, FilesConfig};
use super::layout::{Layout, is_error};
use super::queue::{AuditBacklog, AuditQueue, RecordBatch, WhenFull};
use super::shorten::bounded;
use super::throttle::{AuditThrottle, payer};
use crate::config::settings;
use crate::disk::is_full;
use crate::error::Code;
use crate::metrics::Metrics;
use crate::os::clock;
use crate::os::log::AUDIT_TARGET;
use crate::types::audit_event::{AuditSubject, Decision, Operation};

/// Interval between two attempts to write to an audit file after a failure, in milliseconds.
const AUDIT_RETRY_MS: u64 = 500;

/// Minimum time from one batch to the next, unless `audit.required` is set.
///
/// A writer that keeps up would otherwise be woken for each record, and would write it and the head file with two
/// system calls. That costs several times as much as the record itself. A record that follows a pause is still
/// written immediately.
const BATCH_INTERVAL: Duration = Duration::from_millis(2);

/// Receives progress reports from the writer thread. It is only called with `audit.required`.
pub(crate) trait TrailListener: Send + Sync {
    /// Reports that all records up to the sequence number `upto` are durable.
    fn on_durable(&self, upto: u64);
    /// Reports that the audit files have become writable (`true`) or unwritable (`false`). The server may
    /// only serve clients while they are writable.
    fn on_writable_changed(&self, may: bool);
}

/// The audit log of a running server.
pub(crate) struct Trail {
    layout: Layout,
    /// The user name recorded for actions that the server takes by itself: the server's operating system
    /// account or its principal.
    account: String,
    metrics: Arc<Metrics>,
    /// `None` if records go to the server's main log.
    files: Option<WriterHandle>,
    throttle: Option<AuditThrottle>,
}

/// The handle to the writer thread, used when `audit.file` is set.
struct WriterHandle {
    path: PathBuf,
    queue: Arc<AuditQueue>,
    required: bool,
    /// A channel that carries no messages and is disconnected when the writer thread exits. Unlike a
    /// `JoinHandle`, it can be waited on with a timeout.
    thread_exited: Mutex<Receiver<()>>,
}

impl Trail {
    /// Opens the audit log, and starts the writer thread if `audit.file` is set. `account` is recorded as the
    /// user of the server's own actions.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be opened or the thread cannot be started. For a file, the message gives the
    /// path and a remedy.
    pub(crate) fn start(
        audit: &settings::AuditSettings,
        account: String,
        metrics: Arc<Metrics>,
        notices: Arc<dyn TrailListener>,
    ) -> Result<Trail, String> {
        let layout = Layout::from_name(&audit.layout).unwrap_or_default();
        let retention = Duration::from_secs(u64::from(audit.min_retention_hours) * 3600);
        let mut throttle = None;
        let files = match &audit.file {
            None => None,
            Some(path) => {
                let config = FilesConfig {
                    path: path.clone(),
                    layout,
                    max_bytes: u64::from(audit.file_max_size_mb) << 20,
                    keep: audit.file_max_count.saturating_sub(1),
                };
                // The current file does not count, because it is empty when the oldest one is deleted.
                let capacity = config.max_bytes * u64::from(config.keep);
                throttle = audit.throttle_floods.then(|| AuditThrottle::new(capacity, retention));
                let when_full = if audit.drop_when_full { WhenFull::Drop } else { WhenFull::Block };
                Some(WriterHandle::start(config, when_full, audit.required, retention, &metrics, notices)?)
            }
        };
        Ok(Trail { layout, account, metrics, files, throttle })
    }

    /// Returns the path of the current audit file, or `None` if records go to the server's main log.
    pub(crate) fn file(&self) -> Option<&Path> {
        self.files.as_ref().map(|files| files.path.as_path())
    }

    pub(crate) fn throttle(&self) -> Option<&AuditThrottle> {
        self.throttle.as_ref()
    }

    pub(crate) fn backlog(&self) -> AuditBacklog {
        self.files.as_ref().map_or(AuditBacklog::Normal, |files| files.queue.backlog())
    }

    /// See [`AuditQueue::wait_until_drained`].
    pub(crate) fn wait_until_drained(&self, patience: Duration) -> bool {
        self.files.as_ref().is_none_or(|files| files.queue.wait_until_drained(patience))
    }

    /// Blocks while the only space left in the queue is reserved for the core. Call this before recording a
    /// handshake, because a client needs no session to cause such a record.
    pub(crate) fn wait_for_unreserved_space(&self) {
        if let Some(files) = &self.files {
            files.queue.wait_for_unreserved_space();
        }
    }

    /// Records a decision if it is one that is audited.
    ///
    /// With `audit.required`, returns the record's sequence number, and the caller must hold back the reply
    /// until that record is durable. Otherwise returns `None`.
    pub(crate) fn record(&self, decision: &Decision<'_>) -> Option<u64> {
        if !decision.is_audited() {
            return None;
        }
        let mut decision = *decision;
        if decision.who.user.is_none() && decision.who.address.is_none() {
            decision.who.user = Some(&self.account);
        }
        let Some(files) = &self.files else {
            self.metrics.own.audit_records.inc();
            let event = bounded(&decision, |decision| self.layout.event(decision));
            match is_error(&decision) {
                true => error!(target: AUDIT_TARGET, "{event}"),
                false => info!(target: AUDIT_TARGET, "{event}"),
            }
            return None;
        };
        let line = bounded(&decision, |decision| self.layout.line(decision));
        if let (Some(throttle), Some(address)) = (&self.throttle, decision.who.address) {
            let client = payer(decision.who.identities, address);
            throttle.charge_record(&client, line.len() + CHAIN_FIELD_BYTES, clock::mono());
        }
        // A write cannot start until its `writeRequest` record is durable, and later requests queue up after
        // that write. Dropping the record would block them all.
        let is_awaited = decision.operation == Operation::WriteRequest;
        let sequence = if is_awaited { files.queue.push_awaited(line) } else { files.queue.push(line) };
        match sequence {
            Some(_) => self.metrics.own.audit_records.inc(),
            None => self.metrics.own.audit_lost.inc(),
        }
        // A dropped record never becomes durable. The sequence number `u64::MAX` is never reached, so the
        // reply is never sent.
        files.required.then(|| sequence.unwrap_or(u64::MAX))
    }

    /// Records an action of the server itself. `decided` can add details to the decision before it is
    /// recorded.
    pub(crate) fn record_server_action(&self, operation: Operation, decided: impl FnOnce(&mut Decision<'_>)) {
        let mut decision = Decision::new(AuditSubject::default(), operation, Code::Ok, clock::wall_ms());
        decided(&mut decision);
        self.record(&decision);
    }

    /// Closes the queue, and waits for at most `patience` until the writer thread has written the remaining
    /// records.
    pub(crate) fn stop(&self, patience: Duration) {
        let Some(files) = &self.files else { return };
        files.queue.close();
        if files.thread_exited.lock().recv_timeout(patience) == Err(RecvTimeoutError::Timeout) {
            error!(
                file = %files.path.display(),
                "disk: the audit log was not written completely before the server stopped, so its last records \
                 may be lost: check the disk that holds audit.file"
            );
        }
    }
}

impl WriterHandle {
    /// Opens the audit files and starts the writer thread.
    fn start(
        config: FilesConfig,
        when_full: WhenFull,
        required: bool,
        retention: Duration,
        metrics: &Arc<Metrics>,
        notices: Arc<dyn TrailListener>,
    ) -> Result<WriterHandle, String> {
        let path = config.path.clone();
        let layout = config.layout;
        let opened = if required { AuditFiles::open(config) } else { AuditFiles::open_even_if_full(config) };
        let files = opened.map_err(|e| {
            let remedy = if is_full(&e) {
                "free up space on that disk, because audit.required=true"
            } else {
                "create the directory and make the server's user its owner, or correct audit.file"
            };
            format!("config: cannot open audit.file: {e}; {remedy}")
        })?;
        info!(file = %path.display(), "opened the audit log; it continues from the chain value {}", files.last_link());
        let queue = Arc::new(AuditQueue::new(when_full));
        let (alive, over) = channel::<()>();
        let mut writer = AuditWriter {
            queue: Arc::clone(&queue),
            files,
            layout,
            required,
            retention,
            metrics: Arc::clone(metrics),
            notices,
            failing: false,
            sync_failed: false,
        };
        let run = move || {
            let _alive = alive;
            writer.run();
        };
        let spawned = std::thread::Builder::new().name("audit".to_owned()).spawn(run);
        spawned.map_err(|e| format!("cannot start the audit writer thread: {e}"))?;
        Ok(WriterHandle { path, queue, required, thread_exited: Mutex::new(over) })
    }
}

/// The state of the writer thread.
struct AuditWriter {
    queue: Arc<AuditQueue>,
    files: AuditFiles,
    layout: Layout,
    required: bool,
    /// `audit.minRetentionHours`.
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
}

impl AuditWriter {
    fn run(&mut self) {
        // With `audit.required`, clients wait for their records, and the syncs form the batches.
        let interval = if self.required { Duration::ZERO } else { BATCH_INTERVAL };
        let mut earliest = Instant::now();
        loop {
            let mut batch = self.queue.take(earliest);
            earliest = Instant::now() + interval;
            if batch.lost > 0 {
                batch.records.push_back(self.lost_record(batch.lost));
            }
            self.write(&mut batch);
            self.check_retention();
            if batch.closed {
                if let Err(e) = self.files.sync() {
                    error!(
                        "disk: the final sync of the audit log failed, so its last records may not be \
                         on disk: {e}"
                    );
                }
                info!("closed the audit log; it ends with the chain value {}", self.files.last_link());
                return;
            }
        }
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
                Ok(()) => {
                    self.on_write_success();
                    if self.required {
                        self.notices.on_durable(batch.last_sequence);
                    }
                    return;
                }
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
        self.files.append(records)?;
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

#[cfg(test)]
#[path = "trail_tests.rs"]
mod tests;

//! The audit log of a running server. It turns decisions into records, and owns the threads that write them
//! to the audit files.
//!
//! A reply waits for its record. The caller gets a sequence number for each record, and the listener learns up to which
//! number the records are released. When that happens depends on `audit.required`:
//!
//! * Without it, a record is released once the kernel has it, so that it survives the end of the process. If the disk
//!   stalls, a second thread releases all records, and no reply waits until the writer has caught up. If a write fails,
//!   the records are counted as lost, the files show the gap, and the server continues to serve requests.
//! * With it, a record is released once it is synced. If a write fails, the writer tells the server to stop serving,
//!   keeps the records and retries until it succeeds. After a failed sync, the server must be restarted.
//!
//! # Invariants
//!
//! * Each audited decision produces exactly one record.
//! * Only the writer thread writes to the audit files. Other threads only add records to its queue.
//! * The listener is notified once when the files become unwritable, and once when they are writable again.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Once};
use std::time::Duration;

use parking_lot::Mutex;
use tracing::{error, info, warn};

use super::files::{AuditFiles, CHAIN_FIELD_BYTES, FilesConfig};
use super::layout::{Layout, is_error};
use super::progress::ProgressFile;
use super::queue::{AuditBacklog, AuditQueue, WhenFull};
use super::scan::ZxidGap;
use super::shorten::bounded;
use super::throttle::{AuditThrottle, payer};
use super::writer::{AuditWriter, TrailListener, WriterParts};
use crate::config::settings;
use crate::disk::is_full;
use crate::error::Code;
use crate::metrics::Metrics;
use crate::os::clock;
use crate::os::log::AUDIT_TARGET;
use crate::types::Zxid;
use crate::types::audit_event::{AuditSubject, Decision, Operation};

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
    /// The zxid after which records may be missing, if the previous server did not close the files.
    gap_after: Option<Zxid>,
    first_service: Once,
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
    /// Returns the record's sequence number if the caller must hold back the reply until that record is released.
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
        if files.required {
            // A dropped record never becomes durable. The sequence number `u64::MAX` is never reached, so the
            // reply is never sent.
            return Some(sequence.unwrap_or(u64::MAX));
        }
        sequence.filter(|_| !self.is_stalled())
    }

    /// See [`AuditQueue::hurry`].
    pub(crate) fn hurry(&self) {
        self.files.iter().for_each(|files| files.queue.hurry());
    }

    /// See [`AuditQueue::is_stalled`].
    pub(crate) fn is_stalled(&self) -> bool {
        self.files.as_ref().is_some_and(|files| files.queue.is_stalled())
    }

    /// Returns the sequence number of the latest record.
    pub(crate) fn last_sequence(&self) -> u64 {
        self.files.as_ref().map_or(0, |files| files.queue.last_sequence())
    }

    /// Notes that all decisions about the transactions up to `zxid` have been recorded.
    pub(crate) fn recorded_up_to(&self, zxid: Zxid) {
        self.files.iter().for_each(|files| files.queue.set_progress(zxid));
    }

    /// Notes that the server serves, with a history that ends at `last`. The first call records the gap that the
    /// previous server may have left, because only now is its end known.
    pub(crate) fn serves_after(&self, last: Zxid) {
        let Some(files) = &self.files else { return };
        files.first_service.call_once(|| {
            if let Some(after) = files.gap_after {
                let gap = ZxidGap { after, up_to: Some(last) };
                warn!(file = %files.path.display(), "the previous server did not close the audit log; {gap}");
                let extra = [("after_zxid", after.to_string()), ("last_zxid", last.to_string())];
                let extra = extra.each_ref().map(|(key, zxid)| (*key, zxid.as_str()));
                let record =
                    Decision::new(AuditSubject::default(), Operation::AuditGap, Code::Ok, clock::wall_ms());
                self.record(&Decision { extra: &extra, ..record });
            }
            files.queue.begin_progress(last);
        });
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
    /// Opens the audit files and starts the threads.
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
        let opened = if required { AuditFiles::open(config) } else { AuditFiles::open_optional(config) };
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
        let (progress, gap_after) = ProgressFile::open(&path, files.last_link().number);
        let mut writer = AuditWriter::new(WriterParts {
            queue: Arc::clone(&queue),
            files,
            progress,
            layout,
            required,
            retention,
            metrics: Arc::clone(metrics),
            notices: Arc::clone(&notices),
        });
        spawn("audit", move || {
            let _alive = alive;
            writer.run();
        })?;
        if !required {
            let queue = Arc::clone(&queue);
            spawn("audit-stall", move || {
                while let Some(sequence) = queue.wait_for_stall() {
                    notices.on_released(sequence);
                }
            })?;
        }
        let first_service = Once::new();
        Ok(WriterHandle { path, queue, required, gap_after, first_service, thread_exited: Mutex::new(over) })
    }
}

fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> Result<(), String> {
    let spawned = std::thread::Builder::new().name(name.to_owned()).spawn(run);
    spawned.map(drop).map_err(|e| format!("cannot start the thread {name}: {e}"))
}

#[cfg(test)]
#[path = "trail_tests.rs"]
mod tests;

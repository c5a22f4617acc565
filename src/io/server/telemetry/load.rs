//! Builds this server's [`LoadReport`] from its recent traffic, its connections and its watches.
//!
//! A report visits every connection, so it is built only on demand, on a blocking thread.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::monitor::ServerMonitor;
use super::traffic::with_client_names;
use crate::auth::Providers;
use crate::error::Code;
use crate::limits::{TOP_REPORTED, TOP_TEXT};
use crate::metrics::top::truncate;
use crate::os::clock;
use crate::replica::{Conn, Shared};
use crate::server::auth::roles::AdminRoles;
use crate::types::Instant;
use crate::types::load::{Load, LoadReport};
use crate::types::random::SplitMix64;
use crate::watch::Watches;

/// Maximum number of records in each watch table that a load report examines. This measures a subtree that has
/// 1% of the watches to within a few percent.
const TOP_WATCH_SAMPLES: u32 = 65_536;

/// Number of connections or watches that a load report looks up before it releases the watch tables.
const TOP_LOOKUPS_AT_ONCE: usize = 512;

/// How long a load report waits for its first reader, which may be slow on an overloaded server, in milliseconds.
const TOP_REPORT_KEPT_MS: u64 = 10_000;

/// How long further readers get the same load report, in milliseconds. This limits the work that they cause.
const TOP_REPORT_REUSED_MS: u64 = 1000;

pub(crate) fn load_report(monitor: &ServerMonitor) -> LoadReport {
    let mut report = monitor.metrics().traffic.report(clock::mono());
    if let Some(shared) = monitor.state().shared() {
        add_connections(monitor, shared, &mut report);
        add_watched_paths(shared, &mut report);
    }
    for table in report.tables_mut() {
        table.retain_highest(usize::from(TOP_REPORTED));
    }
    report
}

fn add_connections(monitor: &ServerMonitor, shared: &Shared, report: &mut LoadReport) {
    // Unlike the replica's table of connections, the registries are not locked to deliver watch events.
    let entries = monitor.state().listeners().registries().map(|registry| registry.all());
    let budget = monitor.admission().output_budget();
    for batch in entries.iter().flat_map(|entries| entries.chunks(TOP_LOOKUPS_AT_ONCE)) {
        let counts: Vec<usize> =
            shared.with_watches(|watches| batch.iter().map(|entry| watches.count_of(entry.id)).collect());
        for (entry, watches) in batch.iter().zip(counts) {
            let conn = &entry.client;
            let load = Load {
                watches: watches as u64,
                connections: 1,
                pending_requests: u64::from(conn.in_flight()),
                // Output that the server holds back is queued, but not charged to the budget.
                unsent_bytes: budget.backlog_of(conn.id).max(conn.outgoing_len()) as u64,
                ..Load::default()
            };
            with_client_names(conn, |principal, address| {
                report.record_client(truncate(principal, TOP_TEXT), address, &load);
            });
        }
    }
}

/// Divides the watch records into at most [`TOP_WATCH_SAMPLES`] ranges, and examines a random record in each.
fn add_watched_paths(shared: &Shared, report: &mut LoadReport) {
    let end = shared.with_watches(Watches::records_end);
    let stride = end.div_ceil(TOP_WATCH_SAMPLES).max(1);
    let load = Load { watches: u64::from(stride), ..Load::default() };
    let mut random = SplitMix64::new(clock::mono().0);
    let numbers: Vec<u32> = (0..end)
        .step_by(stride as usize)
        .map(|first| first + random.below(u64::from(stride)) as u32)
        .collect();
    for batch in numbers.chunks(TOP_LOOKUPS_AT_ONCE) {
        let paths: Vec<String> = shared.with_watches(|watches| {
            let paths = batch.iter().flat_map(|number| watches.paths_at(*number)).flatten();
            paths.map(|path| truncate(path, TOP_TEXT).to_owned()).collect()
        });
        paths.iter().for_each(|path| report.record_path(path, &load));
    }
}

enum ReportState {
    Absent,
    Building,
    Ready { json: Arc<[u8]>, expires: Instant },
}

/// Answers requests for the report on the client port. A read cannot wait, so the first request only starts
/// the work, and the client asks again.
pub(crate) struct LoadReporter {
    /// Weak, because the roles refer to the replica, whose observer owns this reporter.
    roles: Weak<AdminRoles>,
    state: Mutex<ReportState>,
    requested: Notify,
}

impl LoadReporter {
    pub(crate) fn new(roles: &Arc<AdminRoles>) -> LoadReporter {
        LoadReporter {
            roles: Arc::downgrade(roles),
            state: Mutex::new(ReportState::Absent),
            requested: Notify::new(),
        }
    }

    /// Builds the requested reports, one at a time, until its task is aborted.
    pub(crate) async fn run(self: Arc<Self>, monitor: Arc<ServerMonitor>) {
        loop {
            self.requested.notified().await;
            let monitor = Arc::clone(&monitor);
            let built = tokio::task::spawn_blocking(move || serde_json::to_vec(&load_report(&monitor))).await;
            let expires = clock::mono() + Duration::from_millis(TOP_REPORT_KEPT_MS);
            *self.state.lock() = match built {
                Ok(Ok(json)) => ReportState::Ready { json: json.into(), expires },
                _ => ReportState::Absent,
            };
        }
    }

    /// Returns the report in JSON, or `None` if it is not ready yet.
    pub(super) fn answer(&self, conn: &Conn, providers: &Providers) -> Result<Option<Arc<[u8]>>, Code> {
        if self.roles.upgrade().and_then(|roles| roles.role_of_connection(conn, providers)).is_none() {
            return Err(Code::NoAuth);
        }
        let now = clock::mono();
        let mut state = self.state.lock();
        match &mut *state {
            ReportState::Ready { json, expires } if now < *expires => {
                *expires = (*expires).min(now + Duration::from_millis(TOP_REPORT_REUSED_MS));
                return Ok(Some(Arc::clone(json)));
            }
            ReportState::Building => {}
            _ => self.requested.notify_one(),
        }
        *state = ReportState::Building;
        Ok(None)
    }
}

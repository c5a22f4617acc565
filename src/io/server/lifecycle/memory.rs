//! The memory thread. It measures the use of memory and [divides](MemoryDivision) the limit accordingly, frees memory
//! when the process is about to exceed the limit, and reports when it runs short.

use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use parking_lot::RwLockWriteGuard;
use tracing::{info, warn};

use super::start::Starting;
use crate::metrics::Metrics;
use crate::net::OutputBudget;
use crate::os::clock;
use crate::os::memory::{MemoryLimit, MemoryLimits, MemoryMeter};
use crate::replica::{ConnPhase, MemoryGuard, Shared};
use crate::server::runtime::state::ServerState;
use crate::server::telemetry::ended_sessions::identity_of;
use crate::server::telemetry::problems::is_memory_low;
use crate::types::capacity::{DataCapacity, MemoryDivision, MemoryUse};
use crate::types::{Frequency, IntervalLimiter};

/// Interval at which the use of memory is measured, in milliseconds.
const MEASUREMENT_MS: u64 = 100;

/// The longer interval that applies while at least [`AMPLE_BYTES`] of the limit are unused. The measurements would
/// otherwise be a sixth of an idle member's CPU time.
const RELAXED_MEASUREMENT_MS: u64 = 500;

/// More memory than the server can fill in [`RELAXED_MEASUREMENT_MS`].
const AMPLE_BYTES: u64 = 4 << 30;

/// Interval between two reports. The memory limit is read again for each report.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Minimum interval between two warnings of the same kind about memory, in milliseconds.
const MEMORY_WARNING_MS: u64 = 60_000;

const WARNINGS: Frequency = Frequency::once_every_ms(MEMORY_WARNING_MS);
const REMEDY: &str = "find large subtrees with oxkeeper du and delete znodes, or add memory";

pub(crate) struct MemoryMonitor {
    guard: Arc<MemoryGuard>,
    output: Arc<OutputBudget>,
    metrics: Arc<Metrics>,
    limits: MemoryLimits,
    limit: MemoryLimit,
    meter: MemoryMeter,
    /// The capacity for znodes that was logged last.
    announced: Option<DataCapacity>,
    was_tree_released: bool,
    low_warnings: IntervalLimiter,
    refusal_warnings: IntervalLimiter,
    watch_warnings: IntervalLimiter,
}

impl MemoryMonitor {
    /// Divides the memory, and starts a thread that runs until the server has stopped.
    pub(crate) fn spawn(starting: &Starting) -> io::Result<()> {
        let mut limits = MemoryLimits::discover();
        let mut monitor = MemoryMonitor {
            guard: Arc::clone(&starting.replica.memory),
            output: Arc::clone(starting.admission.output_budget()),
            metrics: Arc::clone(&starting.metrics),
            limit: limits.smallest(),
            limits,
            meter: MemoryMeter::default(),
            announced: None,
            was_tree_released: false,
            low_warnings: IntervalLimiter::default(),
            refusal_warnings: IntervalLimiter::default(),
            watch_warnings: IntervalLimiter::default(),
        };
        // Without its thread, the allocator returns freed pages only while the server is busy. The thread cannot
        // start with the process, because `use_krb5_conf` must run before any second thread exists.
        if let Err(e) = tikv_jemalloc_ctl::background_thread::write(true) {
            warn!(
                "cannot start the allocator's thread, so an idle server keeps the memory that it frees: {e}"
            );
        }
        monitor.guard.configure(starting.settings.safety.data_capacity);
        monitor.guard.update(&MemoryDivision::of_limit(monitor.limit.bytes));
        monitor.report_limit();
        let state = Arc::clone(&starting.state);
        thread::Builder::new().name("memory".to_owned()).spawn(move || monitor.run(&state)).map(drop)
    }

    fn run(mut self, state: &ServerState) {
        let mut unused = 0;
        let mut next_report = clock::mono() + REPORT_INTERVAL;
        while !state.is_stopped() {
            let pause = if unused >= AMPLE_BYTES { RELAXED_MEASUREMENT_MS } else { MEASUREMENT_MS };
            thread::sleep(Duration::from_millis(pause));
            let shared = state.shared();
            let used = self.measure(shared.map(|shared| &**shared));
            unused = self.limit.bytes.saturating_sub(used.process);
            let division = MemoryDivision::new(self.limit.bytes, used);
            self.guard.update(&division);
            self.output.set_allowance(division.output);
            let Some(shared) = shared else { continue };
            if division.is_critical {
                abandon_snapshots(shared, division.minimum);
            }
            free_snapshot_leftovers(shared);
            self.report_released_tree(shared.is_tree_released());
            self.close_excess_watchers(shared, &division);
            if clock::mono() >= next_report {
                next_report = clock::mono() + REPORT_INTERVAL;
                self.limit = self.limits.smallest();
                unused = self.limit.bytes.saturating_sub(used.process);
                self.report_limit();
                self.report(used.tree);
                self.report_watches(used);
                self.forget_deleted_namespaces(shared);
            }
        }
    }

    fn measure(&mut self, shared: Option<&Shared>) -> MemoryUse {
        let tree = shared.map_or(0, |shared| shared.store().tree.footprint());
        let watches = shared.map_or(0, |shared| shared.with_watches(|watches| watches.bytes()));
        let process = self.meter.measure(self.limit.bytes);
        // Until it is loaded, the process consists mostly of the tree.
        let tree = if shared.is_some() { tree } else { process };
        MemoryUse { tree, watches, output: self.output.used() as u64, process }
    }

    fn close_excess_watchers(&self, shared: &Shared, division: &MemoryDivision) {
        let excess =
            shared.with_watches(|watches| self.guard.watches.excess_watchers(watches, division.minimum / 4));
        for conn in excess.into_iter().filter_map(|id| shared.connection(id)) {
            if conn.phase() == ConnPhase::Established {
                warn!(
                    peer = %conn.peer,
                    session = %conn.session_id(),
                    principal = identity_of(&conn),
                    watches = shared.with_watches(|watches| watches.count_of(conn.id)),
                    "closing the connection with the most watches, because memory is short: restart that client, or \
                     add memory"
                );
                conn.set_close_cause("it had the most watches when memory was short");
                conn.close_after_flush();
                conn.wake();
            }
        }
    }

    fn report_released_tree(&mut self, is_released: bool) {
        match (std::mem::replace(&mut self.was_tree_released, is_released), is_released) {
            (false, true) => {
                info!("the tree was freed in order to rebuild it, because two trees do not fit into memory")
            }
            (true, false) => info!("the tree is in memory again"),
            _ => {}
        }
    }

    fn report_limit(&mut self) {
        let max_bytes = |capacity: DataCapacity| (capacity != DataCapacity::UNLIMITED).then_some(capacity.0);
        self.metrics.own.memory_limit_bytes.set(self.limit.bytes);
        self.metrics.own.memory_data_max_bytes.set(max_bytes(self.guard.own()).unwrap_or(0));
        let capacity = self.guard.configured().unwrap_or(MemoryDivision::of_limit(self.limit.bytes).data);
        if self.announced.replace(capacity) != Some(capacity) {
            let max_data_mib = max_bytes(capacity).map(|bytes| bytes >> 20);
            info!(
                limit_mib = self.limit.bytes >> 20,
                max_data_mib, "memory is limited by {}", self.limit.source
            );
        }
    }

    fn report(&self, used: u64) {
        let own = &self.metrics.own;
        let capacity = self.guard.own();
        let is_low = is_memory_low(used, capacity);
        let refused = self.guard.take_refusals();
        let data_mib = used >> 20;
        if is_low && self.low_warnings.allow(WARNINGS, clock::mono()) {
            warn!(
                data_mib,
                max_data_mib = capacity.0 >> 20,
                "the memory for znodes is nearly full: {REMEDY}"
            );
        }
        if refused > 0 && self.refusal_warnings.allow(WARNINGS, clock::mono()) {
            warn!(data_mib, "writes that add data are being refused for lack of memory: {REMEDY}");
        }
        own.memory_data_bytes.set(used);
        own.memory_low.set(is_low.into());
        own.memory_refused_writes.add(refused);
    }

    fn report_watches(&self, used: MemoryUse) {
        let refused = self.guard.watches.take_refusals();
        if refused > 0 && self.watch_warnings.allow(WARNINGS, clock::mono()) {
            warn!(
                "watches are being refused for lack of memory: find the client with the most watches in the \
                 console and restart it, or add memory"
            );
        }
        let own = &self.metrics.own;
        own.memory_refused_watches.add(refused);
        own.memory_watch_bytes.set(used.watches);
        own.memory_watch_max_bytes
            .set(Some(self.guard.watches.limit()).filter(|bytes| *bytes < u64::MAX).unwrap_or(0));
        own.memory_output_bytes.set(used.output);
    }

    fn forget_deleted_namespaces(&self, shared: &Shared) {
        let exists = |namespace: &str| shared.store().tree.find(&format!("/{namespace}")).is_some();
        self.metrics.read_per_namespace.make_room(exists);
        self.metrics.write_per_namespace.make_room(exists);
        self.metrics.quota_exceeded_error_per_namespace.make_room(exists);
    }
}

/// Abandons the snapshots that retain more than `bytes`. Nothing is lost, because the log has every transaction.
fn abandon_snapshots(shared: &Shared, bytes: u64) {
    let abandoned = shared.store_mut().tree.abandon_snapshots(bytes);
    if !abandoned.is_empty() {
        warn!(
            "a snapshot was cancelled, because it is slower than the writes and memory is short: check the speed \
             of dataDir and of the network to members that synchronize, or add memory"
        );
    }
}

/// Frees the znodes that were deleted during a snapshot. Transactions do that too, but there may be none.
fn free_snapshot_leftovers(shared: &Shared) {
    while shared.store().tree.has_snapshot_leftovers() {
        let mut store = shared.store_mut();
        store.tree.clean_up_snapshots();
        RwLockWriteGuard::unlock_fair(store);
    }
}

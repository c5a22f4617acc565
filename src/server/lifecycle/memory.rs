//! The memory thread. It keeps the capacity for znodes in line with the memory limit, reports when it runs
//! short, and frees what deleted znodes leave behind, even if the server is idle.

use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use parking_lot::RwLockWriteGuard;
use tracing::{info, warn};

use crate::config::Settings;
use crate::metrics::Metrics;
use crate::os::clock;
use crate::os::memory::MemoryLimits;
use crate::replica::{MemoryGuard, Shared};
use crate::server::state::ServerState;
use crate::types::capacity::DataCapacity;
use crate::types::{Frequency, IntervalLimiter};

/// Share of the capacity for znodes from which the server warns. The packaged alert has the same threshold.
const MEMORY_WARNING_PERCENT: u64 = 80;

/// Interval at which the memory limit and the use of memory are read, in milliseconds.
const MEMORY_CHECK_MS: u64 = 2000;

/// Minimum interval between two warnings of the same kind about memory, in milliseconds.
const MEMORY_WARNING_MS: u64 = 60_000;

const WARNINGS: Frequency = Frequency::once_every_ms(MEMORY_WARNING_MS);
const REMEDY: &str = "find large subtrees with oxkeeper du and delete znodes, or add memory";

pub(crate) struct MemoryMonitor {
    guard: Arc<MemoryGuard>,
    metrics: Arc<Metrics>,
    limits: MemoryLimits,
    low_warnings: IntervalLimiter,
    refusal_warnings: IntervalLimiter,
    watch_warnings: IntervalLimiter,
}

impl MemoryMonitor {
    /// Sets the capacity, and starts a thread that runs until the server has stopped.
    pub(crate) fn spawn(
        settings: &Settings,
        guard: &Arc<MemoryGuard>,
        state: &Arc<ServerState>,
        metrics: &Arc<Metrics>,
    ) -> io::Result<()> {
        let mut monitor = MemoryMonitor {
            guard: Arc::clone(guard),
            metrics: Arc::clone(metrics),
            limits: MemoryLimits::discover(),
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
        guard.configure(settings.safety.data_capacity);
        monitor.update_capacity();
        let state = Arc::clone(state);
        thread::Builder::new().name("memory".to_owned()).spawn(move || monitor.run(&state)).map(drop)
    }

    fn run(mut self, state: &ServerState) {
        while !state.is_stopped() {
            thread::sleep(Duration::from_millis(MEMORY_CHECK_MS));
            self.update_capacity();
            if let Some(shared) = state.shared() {
                let used = shared.store().tree.footprint();
                self.report(used);
                self.report_watches();
                self.forget_deleted_namespaces(shared);
                free_snapshot_leftovers(shared);
            }
        }
    }

    fn update_capacity(&mut self) {
        let before = self.guard.own();
        let limit = self.limits.smallest();
        self.guard.set_memory_limit(limit.bytes);
        let capacity = self.guard.own();
        let max_bytes = (capacity != DataCapacity::UNLIMITED).then_some(capacity.0);
        self.metrics.own.memory_limit_bytes.set(limit.bytes);
        self.metrics.own.memory_data_max_bytes.set(max_bytes.unwrap_or(0));
        if capacity != before {
            let max_data_mib = max_bytes.map(|bytes| bytes >> 20);
            info!(limit_mib = limit.bytes >> 20, max_data_mib, "memory is limited by {}", limit.source);
        }
    }

    fn report(&self, used: u64) {
        let own = &self.metrics.own;
        let capacity = self.guard.own();
        let is_low = used > capacity.percent(MEMORY_WARNING_PERCENT);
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

    fn report_watches(&self) {
        let refused = self.guard.watches.take_refusals();
        if refused > 0 && self.watch_warnings.allow(WARNINGS, clock::mono()) {
            warn!(
                "watches are being refused for lack of memory: find the client with the most watches in the \
                 console and restart it, or add memory"
            );
        }
        self.metrics.own.memory_refused_watches.add(refused);
    }

    fn forget_deleted_namespaces(&self, shared: &Shared) {
        let exists = |namespace: &str| shared.store().tree.find(&format!("/{namespace}")).is_some();
        self.metrics.read_per_namespace.make_room(exists);
        self.metrics.write_per_namespace.make_room(exists);
        self.metrics.quota_exceeded_error_per_namespace.make_room(exists);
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

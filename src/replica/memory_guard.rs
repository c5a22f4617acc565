//! The capacity for znodes, which the I/O layer measures and admission enforces (see `admit/memory.rs`).

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

use super::watch_budget::WatchBudget;
use crate::types::capacity::DataCapacity;

/// The capacities can change while the server runs. They are unlimited until they are set.
#[derive(Debug)]
pub struct MemoryGuard {
    /// `memory.maxDataMb`, if it is set.
    configured: Mutex<Option<DataCapacity>>,
    own: AtomicU64,
    of_quorum: AtomicU64,
    refusals: AtomicU64,
    pub(crate) watches: WatchBudget,
}

impl Default for MemoryGuard {
    fn default() -> MemoryGuard {
        let unlimited = || AtomicU64::new(DataCapacity::UNLIMITED.0);
        MemoryGuard {
            configured: Mutex::default(),
            own: unlimited(),
            of_quorum: unlimited(),
            refusals: AtomicU64::new(0),
            watches: WatchBudget::unlimited(),
        }
    }
}

impl MemoryGuard {
    /// Returns the capacity of this server.
    pub(crate) fn own(&self) -> DataCapacity {
        DataCapacity(self.own.load(Relaxed))
    }

    /// Takes effect with the next call of [`MemoryGuard::set_memory_limit`].
    pub(crate) fn configure(&self, capacity: Option<DataCapacity>) {
        *self.configured.lock() = capacity;
    }

    pub(crate) fn set_memory_limit(&self, bytes: u64) {
        let capacity = self.configured.lock().unwrap_or(DataCapacity::within(bytes));
        self.own.store(capacity.0, Relaxed);
        self.watches.set_memory_limit(if capacity == DataCapacity::UNLIMITED { u64::MAX } else { bytes });
    }

    /// Returns the capacity that a quorum has. It is current only while this server leads.
    pub(super) fn of_quorum(&self) -> DataCapacity {
        DataCapacity(self.of_quorum.load(Relaxed))
    }

    pub(super) fn set_of_quorum(&self, capacity: DataCapacity) {
        self.of_quorum.store(capacity.0, Relaxed);
    }

    pub(super) fn count_refusal(&self) {
        self.refusals.fetch_add(1, Relaxed);
    }

    /// Returns the number of writes that have been refused since the last call.
    pub(crate) fn take_refusals(&self) -> u64 {
        self.refusals.swap(0, Relaxed)
    }
}

//! The limits that follow from the memory budget. The I/O layer measures the memory and updates them, and the replica
//! enforces them (see `admit/memory.rs` and [`WatchBudget`]).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

use super::watch_budget::WatchBudget;
use crate::config::settings::MultiReadLimits;
use crate::types::capacity::{DataCapacity, MemoryDivision};

/// The pre-images of one snapshot may take the spare memory divided by this value, because a server can write one
/// snapshot and send others at the same time.
const IMAGE_DIVISOR: u64 = 4;

/// While memory is critically short, the backlog of a slow disk is limited to its usual size divided by this value.
const CRITICAL_BACKLOG_DIVISOR: usize = 4;

/// The limits change while the server runs. Everything is unlimited until they are set.
#[derive(Debug)]
pub struct MemoryGuard {
    /// `memory.maxDataMb`, if it is set.
    configured: Mutex<Option<DataCapacity>>,
    own: AtomicU64,
    of_quorum: AtomicU64,
    spare: AtomicU64,
    image_limit: AtomicU64,
    is_critical: AtomicBool,
    refusals: AtomicU64,
    pub watches: WatchBudget,
    /// Bounds the memory of one reply. Unlike the other limits, this one is fixed at the start.
    pub(super) multi_read: MultiReadLimits,
}

impl Default for MemoryGuard {
    fn default() -> MemoryGuard {
        let unlimited = || AtomicU64::new(u64::MAX);
        MemoryGuard {
            configured: Mutex::default(),
            own: unlimited(),
            of_quorum: unlimited(),
            spare: unlimited(),
            image_limit: unlimited(),
            is_critical: AtomicBool::new(false),
            refusals: AtomicU64::new(0),
            watches: WatchBudget::unlimited(),
            multi_read: MultiReadLimits::default(),
        }
    }
}

impl MemoryGuard {
    pub(super) fn new(multi_read: MultiReadLimits) -> MemoryGuard {
        MemoryGuard { multi_read, ..MemoryGuard::default() }
    }

    /// Returns this server's capacity for znodes.
    pub fn own(&self) -> DataCapacity {
        DataCapacity(self.own.load(Relaxed))
    }

    /// Takes effect with the next call of [`MemoryGuard::update`].
    pub fn configure(&self, capacity: Option<DataCapacity>) {
        *self.configured.lock() = capacity;
    }

    pub fn configured(&self) -> Option<DataCapacity> {
        *self.configured.lock()
    }

    pub fn update(&self, division: &MemoryDivision) {
        let capacity = self.configured().unwrap_or(division.data);
        self.own.store(capacity.0, Relaxed);
        if capacity == DataCapacity::UNLIMITED {
            self.watches.set_limits(u64::MAX, u64::MAX);
        } else {
            self.watches.set_limits(division.watches, division.restored_watches);
        }
        self.spare.store(division.spare, Relaxed);
        self.image_limit.store(division.spare.max(division.minimum) / IMAGE_DIVISOR, Relaxed);
        self.is_critical.store(division.is_critical, Relaxed);
    }

    /// Makes the replica keep as little as possible, as if its tree filled the budget. Nothing is refused. The
    /// simulator uses this, because it has no memory to measure.
    pub fn assume_no_spare_memory(&self) {
        self.spare.store(0, Relaxed);
        self.image_limit.store(0, Relaxed);
    }

    /// Returns the part of the budget that is not in use, in bytes.
    pub fn spare(&self) -> u64 {
        self.spare.load(Relaxed)
    }

    /// Returns the size of a snapshot's pre-images above which it writes them early, in bytes.
    pub(super) fn image_limit(&self) -> u64 {
        self.image_limit.load(Relaxed)
    }

    /// Returns how many bytes of transactions may wait for the disk, if `usual` is the limit with enough memory.
    pub(crate) fn backlog_limit(&self, usual: usize) -> usize {
        if self.is_critical.load(Relaxed) { usual / CRITICAL_BACKLOG_DIVISOR } else { usual }
    }

    /// Returns the capacity that a quorum has. It is current only while this server leads.
    pub(super) fn of_quorum(&self) -> DataCapacity {
        DataCapacity(self.of_quorum.load(Relaxed))
    }

    pub(crate) fn set_of_quorum(&self, capacity: DataCapacity) {
        self.of_quorum.store(capacity.0, Relaxed);
    }

    pub(super) fn count_refusal(&self) {
        self.refusals.fetch_add(1, Relaxed);
    }

    /// Returns the number of writes that have been refused since the last call.
    pub fn take_refusals(&self) -> u64 {
        self.refusals.swap(0, Relaxed)
    }
}

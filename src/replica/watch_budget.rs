//! Limits the memory of all watches. The connections that hold the most are refused first, and those with
//! few watches never.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::types::ConnId;
use crate::watch::Watches;

/// Watches may take the memory limit divided by this value.
const WATCH_SHARE: u64 = 4;

/// A connection with more than this share of the budget for watches is refused first.
const HEAVY_WATCHER_PERCENT: u64 = 10;

/// Share of the budget for watches from which other connections are refused too.
const ALL_WATCHERS_PERCENT: u64 = 125;

/// Share of the budget for watches up to which reconnecting clients may restore theirs.
const RESTORED_WATCHES_PERCENT: u64 = 150;

/// Memory for watches that a connection may always use, in bytes, so that elections keep working.
const GUARANTEED_WATCH_BYTES: u64 = 16 << 10;

#[derive(Debug)]
pub(crate) struct WatchBudget {
    bytes: AtomicU64,
    refusals: AtomicU64,
}

impl WatchBudget {
    pub(super) fn unlimited() -> WatchBudget {
        WatchBudget { bytes: AtomicU64::new(u64::MAX), refusals: AtomicU64::new(0) }
    }

    pub(super) fn set_memory_limit(&self, bytes: u64) {
        self.bytes.store(bytes / WATCH_SHARE, Relaxed);
    }

    /// Returns whether the connection may set another watch.
    #[inline]
    pub(super) fn admits_new(&self, watches: &Watches, conn: ConnId) -> bool {
        if watches.bytes() <= self.bytes.load(Relaxed) {
            return true;
        }
        let is_far_over = watches.bytes() > self.percent(ALL_WATCHERS_PERCENT);
        self.admits(watches.bytes_of(conn), if is_far_over { 0 } else { self.percent(HEAVY_WATCHER_PERCENT) })
    }

    /// Returns whether the connection may restore further watches.
    pub(super) fn admits_restored(&self, watches: &Watches, conn: ConnId) -> bool {
        watches.bytes() <= self.percent(RESTORED_WATCHES_PERCENT) || self.admits(watches.bytes_of(conn), 0)
    }

    /// Returns the number of requests that have been refused since the last call.
    pub(crate) fn take_refusals(&self) -> u64 {
        self.refusals.swap(0, Relaxed)
    }

    fn admits(&self, held: u64, allowed: u64) -> bool {
        let fits = held <= allowed.max(GUARANTEED_WATCH_BYTES);
        self.refusals.fetch_add(u64::from(!fits), Relaxed);
        fits
    }

    fn percent(&self, percent: u64) -> u64 {
        (self.bytes.load(Relaxed) / 100).saturating_mul(percent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::WatchKind;

    #[test]
    fn heavy_watchers_are_refused_first_and_restoring_last() {
        let budget = WatchBudget::unlimited();
        budget.set_memory_limit(WATCH_SHARE * 1_000_000);
        let mut watches = Watches::new();
        let [heavy, medium, light] = [1, 2, 3].map(ConnId);
        let mut add = |conn, bytes| {
            watches.add(conn, &"/".repeat(bytes), WatchKind::Data);
            (
                [heavy, medium, light].map(|conn| budget.admits_new(&watches, conn)),
                budget.admits_restored(&watches, heavy),
            )
        };
        assert_eq!(add(heavy, 990_000), ([true, true, true], true));
        assert_eq!(add(medium, 50_000), ([false, true, true], true));
        assert_eq!(add(heavy, 250_000), ([false, false, true], true));
        assert_eq!(add(heavy, 300_000), ([false, false, true], false));
        watches.remove_connection(heavy);
        watches.sweep(usize::MAX);
        assert_eq!(watches.bytes(), watches.bytes_of(medium));
    }
}

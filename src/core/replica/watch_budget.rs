//! Limits the memory of all watches. The connections that hold the most are refused first, and those with
//! few watches never.

use std::cmp::Reverse;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::types::ConnId;
use crate::watch::Watches;

/// A connection with more than this share of the memory for watches is refused first.
const HEAVY_WATCHER_PERCENT: u64 = 10;

/// Share of the memory for watches from which such connections are refused. The rest remains for the others, and
/// for the growth of the tree.
const HEAVY_WATCHERS_REFUSED_PERCENT: u64 = 80;

/// Memory for watches that a connection may always use, in bytes, so that elections keep working.
const GUARANTEED_WATCH_BYTES: u64 = 16 << 10;

#[derive(Debug)]
pub struct WatchBudget {
    bytes: AtomicU64,
    restored_bytes: AtomicU64,
    refusals: AtomicU64,
}

impl WatchBudget {
    pub(super) fn unlimited() -> WatchBudget {
        WatchBudget {
            bytes: AtomicU64::new(u64::MAX),
            restored_bytes: AtomicU64::new(u64::MAX),
            refusals: AtomicU64::new(0),
        }
    }

    pub(super) fn set_limits(&self, bytes: u64, restored_bytes: u64) {
        self.bytes.store(bytes, Relaxed);
        self.restored_bytes.store(restored_bytes, Relaxed);
    }

    /// Returns the memory that watches may take, in bytes.
    pub fn limit(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// Returns the memory up to which reconnecting clients may restore their watches, in bytes.
    pub fn restored_limit(&self) -> u64 {
        self.restored_bytes.load(Relaxed)
    }

    /// Returns whether the connection may set another watch.
    #[inline]
    pub(super) fn admits_new(&self, watches: &Watches, conn: ConnId) -> bool {
        if watches.bytes() <= self.percent(HEAVY_WATCHERS_REFUSED_PERCENT) {
            return true;
        }
        let is_full = watches.bytes() > self.limit();
        self.admits(watches.bytes_of(conn), if is_full { 0 } else { self.percent(HEAVY_WATCHER_PERCENT) })
    }

    /// Returns whether the connection may restore further watches.
    pub(super) fn admits_restored(&self, watches: &Watches, conn: ConnId) -> bool {
        watches.bytes() <= self.restored_limit() || self.admits(watches.bytes_of(conn), 0)
    }

    /// Returns the connections that have to be closed because the tree has grown into the room of their watches.
    /// `tolerance` is the number of bytes by which the watches may exceed the limit for restored ones.
    pub fn excess_watchers(&self, watches: &Watches, tolerance: u64) -> Vec<ConnId> {
        let mut excess = watches.bytes().saturating_sub(self.restored_limit().saturating_add(tolerance));
        // The watches of connections that are already closed still count until they have been swept.
        if excess == 0 || watches.needs_sweep() {
            return Vec::new();
        }
        let mut holders: Vec<_> =
            watches.holders().filter(|(_, held)| *held > GUARANTEED_WATCH_BYTES).collect();
        holders.sort_unstable_by_key(|(conn, held)| (Reverse(*held), *conn));
        let mut closing = Vec::new();
        for (conn, held) in holders {
            closing.push(conn);
            excess = excess.saturating_sub(held);
            if excess == 0 {
                break;
            }
        }
        closing
    }

    /// Returns the number of requests that have been refused since the last call.
    pub fn take_refusals(&self) -> u64 {
        self.refusals.swap(0, Relaxed)
    }

    fn admits(&self, held: u64, allowed: u64) -> bool {
        let fits = held <= allowed.max(GUARANTEED_WATCH_BYTES);
        self.refusals.fetch_add(u64::from(!fits), Relaxed);
        fits
    }

    fn percent(&self, percent: u64) -> u64 {
        (self.limit() / 100).saturating_mul(percent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::WatchKind;

    #[test]
    fn heavy_watchers_are_refused_first_and_restoring_last() {
        let budget = WatchBudget::unlimited();
        budget.set_limits(1_250_000, 1_500_000);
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
        assert_eq!(budget.excess_watchers(&watches, 100_000), []);
        assert_eq!(budget.excess_watchers(&watches, 0), [heavy]);
        budget.set_limits(0, 0);
        assert_eq!(budget.excess_watchers(&watches, 0), [heavy, medium]);
        watches.remove_connection(heavy);
        watches.sweep(usize::MAX);
        assert_eq!(watches.bytes(), watches.bytes_of(medium));
    }
}

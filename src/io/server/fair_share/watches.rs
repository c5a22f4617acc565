//! Enforces the limit on the number of watches of one connection.
//!
//! If a read follows a write on the same connection, it sets its watch only after that write has been
//! committed. Checking only the watch tables would therefore let a pipeline of such reads exceed any limit,
//! so requests in flight are counted as well.
//!
//! A request in flight may fail or repeat an existing watch, however, so the count that includes these
//! requests is only an upper bound and never causes a refusal. A request that might not fit waits until the
//! earlier requests have been answered, and is then checked against the watch tables.

use std::collections::HashSet;

/// The multiple of its `watches` limit that a connection may reach through `setWatches`. Beyond it, the
/// connection is closed.
///
/// The protocol cannot tell a client that a restored watch was refused, so this leaves a margin for watches
/// that were set under an earlier, higher limit.
const RESTORED_WATCHES_FACTOR: u64 = 2;

/// The entries that a request may add to the watch tables. A persistent watch counts twice, because it has an
/// entry in both the data table and the child table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewWatches {
    /// A read with the watch flag, or addWatch. Requests for the same watch have the same `key`.
    Set { entries: u64, key: u64 },
    /// A setWatches request, with the number of entries that it restores.
    Restored(u64),
}

/// Whether a request's watches are within the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fit {
    /// The watches fit, even if all requests in flight set their watches too.
    Yes,
    /// The watches fit only if some of the requests in flight do not add a watch.
    Undecided,
    /// The watches do not fit, even without counting the requests in flight.
    No,
}

/// The current state of a connection's watches, as seen by the replica.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WatchUsage {
    /// Whether all earlier requests were answered before `registered` was read.
    pub is_idle: bool,
    /// The number of entries that the connection has in the watch tables.
    pub registered: u64,
}

/// An upper bound on the watches that a connection's requests in flight will add.
#[derive(Debug, Default)]
pub(crate) struct PendingWatches {
    entries: u64,
    /// The keys of the watches that are counted in `entries`. Setting one of these watches again adds
    /// nothing.
    keys: HashSet<u64>,
}

impl PendingWatches {
    /// Checks whether the watches of a request fit within `limit`.
    pub(crate) fn fit(&mut self, new: NewWatches, usage: WatchUsage, limit: u64) -> Fit {
        // With no request in flight, every pending watch has either reached the tables or failed.
        if usage.is_idle {
            *self = PendingWatches::default();
        }
        if matches!(new, NewWatches::Set { key, .. } if self.keys.contains(&key)) {
            return Fit::Yes;
        }
        let fits_beside = |held: u64| match new {
            NewWatches::Set { entries, .. } => held + entries <= limit,
            NewWatches::Restored(entries) => held + entries <= limit.saturating_mul(RESTORED_WATCHES_FACTOR),
        };
        if fits_beside(usage.registered + self.entries) {
            Fit::Yes
        } else if fits_beside(usage.registered) {
            Fit::Undecided
        } else {
            Fit::No
        }
    }

    /// Counts a request that will be passed to the replica.
    pub(crate) fn add(&mut self, new: NewWatches) {
        match new {
            NewWatches::Set { key, .. } if !self.keys.insert(key) => {}
            NewWatches::Set { entries, .. } | NewWatches::Restored(entries) => self.entries += entries,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_in_flight_delay_a_watch_and_only_registered_watches_refuse_it() {
        let one = |key| NewWatches::Set { entries: 1, key };
        let busy = |registered| WatchUsage { is_idle: false, registered };
        let mut pending = PendingWatches::default();
        for key in [1, 1, 1, 2, 1, 2] {
            assert_eq!(pending.fit(one(key), busy(1), 3), Fit::Yes);
            pending.add(one(key));
        }
        assert_eq!(pending.fit(one(3), busy(1), 3), Fit::Undecided);
        assert_eq!(pending.fit(one(3), busy(3), 3), Fit::No);
        let idle = WatchUsage { is_idle: true, registered: 2 };
        assert_eq!(pending.fit(one(3), idle, 3), Fit::Yes);
        assert_eq!(pending.fit(NewWatches::Set { entries: 2, key: 4 }, idle, 3), Fit::No);
    }
}

//! The limit on the watches of one connection.
//!
//! A read that follows a write of its connection sets its watch only after that write is committed. The watch table
//! alone would therefore let a pipeline of such reads pass any limit. Requests in flight are counted as well, but they
//! may fail or repeat a watch, so they are no reason to refuse: a request that might not fit waits until the earlier
//! ones are answered, and is then judged by the table.

use std::collections::HashSet;

use crate::limits::RESTORED_WATCHES_FACTOR;

/// The entries that a request may add to the watch tables. A persistent watch has one in each of the two tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NewWatches {
    /// A read with the watch flag, or addWatch. Requests for the same watch have the same `key`.
    Set { entries: u64, key: u64 },
    /// setWatches.
    Restored(u64),
}

/// Whether a request's watches are within the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fit {
    /// They are, whatever becomes of the requests in flight.
    Yes,
    /// That depends on the requests in flight.
    Undecided,
    /// They are not.
    No,
}

/// What the node knows about the watches of a connection.
#[derive(Debug, Clone, Copy)]
pub struct WatchUsage {
    /// Whether all earlier requests were answered before `registered` was read.
    pub is_idle: bool,
    /// Entries in the watch tables.
    pub registered: u64,
}

/// An upper bound on the watches that a connection's requests in flight will add.
#[derive(Debug, Default)]
pub struct PendingWatches {
    entries: u64,
    /// The watches that `entries` includes. Setting one of them again adds nothing.
    keys: HashSet<u64>,
}

impl PendingWatches {
    /// Judges a request against `limit`.
    pub fn fit(&mut self, new: NewWatches, usage: WatchUsage, limit: u64) -> Fit {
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

    /// Counts a request that will be passed to the node.
    pub fn add(&mut self, new: NewWatches) {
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

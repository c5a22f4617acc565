//! Tracks slow requests: it keeps the details of the most recent ones, and counts all of them by operation
//! and stage.
//!
//! Requests that finish within the threshold never reach this module, so its lock is not on the fast path.
//!
//! # Invariants
//!
//! * The number of entries and the length of each string in them are bounded.
//! * An entry never contains znode data.

use std::collections::VecDeque;
use std::net::SocketAddr;

use parking_lot::Mutex;

use super::sets::CounterSet;
use super::top::truncate;
use crate::limits::SLOW_TEXT;

/// Number of recent slow operations that are kept for the operator to inspect. The oldest is dropped first.
const SLOW_KEPT: usize = 64;

/// The name of the counter, which has the labels `operation` and `stage`.
pub(crate) const NAME: &str = "oxkeeper_slow_operations";

/// A request that took longer than `slow.operations.thresholdMs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SlowOperation {
    /// When the request was answered, in milliseconds since the Unix epoch.
    pub at_ms: i64,
    pub session: i64,
    /// The client's address.
    pub peer: SocketAddr,
    /// The client's principal, if it has authenticated with SASL.
    pub principal: Option<String>,
    /// The name of the operation.
    pub operation: &'static str,
    /// The path in the request. It is truncated to `SLOW_TEXT` bytes when the entry is stored.
    pub path: String,
    /// The time from receiving the request to replying, in milliseconds.
    pub took_ms: u64,
    /// The processing stage that took the most time.
    pub stage: &'static str,
}

/// The most recent slow requests and the counts of all slow requests.
#[derive(Default)]
pub struct SlowOperations {
    recent: Mutex<VecDeque<SlowOperation>>,
    counts: CounterSet,
}

/// The separator between the operation and the stage in the keys of `counts`.
const BETWEEN: char = ' ';

impl SlowOperations {
    /// Counts a slow request and stores its details. The oldest entry is dropped if the list is full.
    pub(crate) fn add(&self, mut slow: SlowOperation) {
        self.counts.add(&format!("{}{BETWEEN}{}", slow.operation, slow.stage), 1);
        slow.path = truncate(&slow.path, SLOW_TEXT).to_owned();
        slow.principal = slow.principal.map(|who| truncate(&who, SLOW_TEXT).to_owned());
        let mut kept = self.recent.lock();
        if kept.len() >= SLOW_KEPT {
            kept.pop_front();
        }
        kept.push_back(slow);
    }

    /// Returns the most recent slow requests, oldest first.
    #[cfg(test)]
    pub(crate) fn recent(&self) -> Vec<SlowOperation> {
        self.recent.lock().iter().cloned().collect()
    }

    /// Returns the number of slow requests for each combination of operation and stage.
    pub(crate) fn counts(&self) -> Vec<(String, String, u64)> {
        let counts = self.counts.all().into_iter().map(|(key, count)| {
            let (operation, stage) = key.split_once(BETWEEN).unwrap_or((&key, ""));
            (operation.to_owned(), stage.to_owned(), count.get())
        });
        counts.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_entries_are_kept_but_all_are_counted() {
        let slow = SlowOperations::default();
        for n in 0..SLOW_KEPT as u64 + 5 {
            slow.add(SlowOperation {
                at_ms: 1,
                session: 7,
                peer: SocketAddr::from(([127, 0, 0, 1], 1)),
                principal: Some("é".repeat(SLOW_TEXT)),
                operation: "set_data",
                path: "/x".repeat(SLOW_TEXT),
                took_ms: n,
                stage: "fsync",
            });
        }
        let kept = slow.recent();
        assert_eq!((kept.len(), kept[0].took_ms), (SLOW_KEPT, 5));
        assert!(kept.iter().all(|s| s.path.len() <= SLOW_TEXT));
        assert!(kept.iter().all(|s| s.principal.as_ref().is_some_and(|p| p.len() <= SLOW_TEXT)));
        assert_eq!(slow.counts(), [("set_data".to_owned(), "fsync".to_owned(), SLOW_KEPT as u64 + 5)]);
    }
}

//! Decides when to take a snapshot, like ZooKeeper's `SyncRequestProcessor.shouldSnapshot`.
//!
//! A snapshot is due after `snapCount` transactions or `snapSizeLimitInKb` of log, whichever comes first.
//! Each time, both limits are reduced to a random value between half and all of the configured one, so that
//! the members of an ensemble do not all take their snapshots at the same time.

use crate::config::settings;
use crate::types::random::SplitMix64;

/// Counts the transactions and bytes that were logged since the last snapshot.
#[derive(Clone, Debug)]
pub struct SnapshotPolicy {
    count_limit: u64,
    size_limit: Option<u64>,
    random: SplitMix64,
    count: u64,
    bytes: u64,
    /// The randomized number of transactions at which the next snapshot is due.
    count_due: u64,
    /// The randomized number of bytes at which the next snapshot is due.
    size_due: u64,
}

impl SnapshotPolicy {
    /// Creates a policy from the `snapCount` and `snapSizeLimitInKb` settings, and a seed for randomizing
    /// them.
    pub fn new(s: &settings::StorageSettings, seed: u64) -> SnapshotPolicy {
        let mut policy = SnapshotPolicy {
            count_limit: u64::from(s.snap_count).max(2),
            size_limit: s.snap_size_limit,
            random: SplitMix64::new(seed),
            count: 0,
            bytes: 0,
            count_due: 0,
            size_due: 0,
        };
        policy.restart();
        policy
    }

    /// Counts newly logged transactions and bytes. Returns true if a snapshot is due, in which case counting
    /// starts again from zero.
    pub(crate) fn record_logged(&mut self, transactions: u64, bytes: u64) -> bool {
        self.count += transactions;
        self.bytes += bytes;
        let due = self.count >= self.count_due || (self.size_limit.is_some() && self.bytes >= self.size_due);
        if due {
            self.restart();
        }
        due
    }

    fn restart(&mut self) {
        (self.count, self.bytes) = (0, 0);
        let half = self.count_limit / 2;
        self.count_due = half + self.random.below(half.max(1)) + 1;
        let half = self.size_limit.unwrap_or(0) / 2;
        self.size_due = half + self.random.below(half.max(1)) + 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_due_between_half_and_all_of_the_limit() {
        let s = settings::StorageSettings {
            snap_count: 1000,
            snap_size_limit: Some(1 << 20),
            ..Default::default()
        };
        for seed in 0..200 {
            let mut p = SnapshotPolicy::new(&s, seed);
            let first = (1u64..).find(|_| p.record_logged(1, 1)).unwrap();
            assert!((500..=1001).contains(&first), "seed {seed}: {first}");
            let mut p = SnapshotPolicy::new(&s, seed);
            let first = (1u64..).find(|_| p.record_logged(0, 4096)).unwrap() * 4096;
            assert!(((1 << 19)..=(1 << 20) + 8192).contains(&first), "seed {seed}: {first}");
        }
    }
}

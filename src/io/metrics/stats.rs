//! The statistics that `srvr` and `stat` print, modeled on ZooKeeper's `ServerStats` and `BufferStats`.
//!
//! As in ZooKeeper, `srst` resets the packet counts, the latencies, and the sizes of replies and proposals.
//! The other counts are never reset.

use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;

use super::kinds::{Counter, Detail, SUMMARY_CELLS, Summary};
use super::slots::Pool;

/// Tracks the last, the smallest and the largest size of a kind of message. All three are -1 until a size is
/// recorded.
#[derive(Debug)]
pub struct BufferStats {
    last: AtomicI64,
    min: AtomicI64,
    max: AtomicI64,
}

/// The value that ZooKeeper prints if no size has been recorded.
const NONE: i64 = -1;

impl Default for BufferStats {
    fn default() -> Self {
        Self { last: AtomicI64::new(NONE), min: AtomicI64::new(NONE), max: AtomicI64::new(NONE) }
    }
}

impl BufferStats {
    /// Records the size of one message.
    ///
    /// A value is written only if it changes, so that threads that record equal sizes do not contend for the
    /// cache line.
    #[inline]
    pub(crate) fn record(&self, size: usize) {
        let size = i64::try_from(size).unwrap_or(i64::MAX);
        if self.last.load(Relaxed) != size {
            self.last.store(size, Relaxed);
        }
        let min = self.min.load(Relaxed);
        if min == NONE || size < min {
            self.lower(size);
        }
        if size > self.max.load(Relaxed) {
            self.max.fetch_max(size, Relaxed);
        }
    }

    /// Lowers the minimum to `size`. `fetch_min` cannot be used, because the placeholder -1 is less than
    /// every size.
    #[cold]
    fn lower(&self, size: i64) {
        let lower = |now| (now == NONE || size < now).then_some(size);
        let _ = self.min.try_update(Relaxed, Relaxed, lower);
    }

    /// Returns the current sizes.
    pub(crate) fn read(&self) -> BufferSizes {
        BufferSizes {
            last: self.last.load(Relaxed),
            min: self.min.load(Relaxed),
            max: self.max.load(Relaxed),
        }
    }

    /// Resets all three sizes to -1.
    pub(crate) fn reset(&self) {
        for size in [&self.last, &self.min, &self.max] {
            size.store(NONE, Relaxed);
        }
    }
}

/// The values of a [`BufferStats`], in bytes. Each is -1 if no size has been recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BufferSizes {
    /// The most recent size.
    pub last: i64,
    /// The smallest size.
    pub min: i64,
    /// The largest size.
    pub max: i64,
}

impl std::fmt::Display for BufferSizes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}/{}", self.last, self.min, self.max)
    }
}

/// The statistics that are reported by `srvr`, `stat` and some of the gauges.
pub struct ServerStats {
    /// Number of frames and four-letter words received from clients.
    pub packets_received: Counter,
    /// Number of replies and watch events sent to clients.
    pub packets_sent: Counter,
    /// The time from receiving a read or write request to replying, in milliseconds.
    pub request_latency: Summary,
    /// The sizes of replies to clients.
    pub client_responses: BufferStats,
    /// The sizes of the proposals that this server made as leader (ZooKeeper's `proposalStats`).
    pub proposals: BufferStats,
    /// Number of log syncs that took longer than `fsync.warningthresholdms`.
    pub fsync_threshold_exceeded: LifetimeCounter,
    /// Number of failed TLS handshakes with clients.
    pub auth_failed: LifetimeCounter,
    /// Number of plaintext connections from remote addresses to a server that has TLS configured.
    pub non_mtls_remote_connections: LifetimeCounter,
    /// Number of plaintext connections from loopback addresses to a server that has TLS configured.
    pub non_mtls_local_connections: LifetimeCounter,
    pool: Arc<Pool>,
}

/// A counter for rare events that `srst` does not reset.
#[derive(Debug, Default)]
pub struct LifetimeCounter(AtomicI64);

impl LifetimeCounter {
    /// Increments the counter by one.
    pub(crate) fn inc(&self) {
        self.0.fetch_add(1, Relaxed);
    }

    /// Returns the count since the server started.
    pub(crate) fn get(&self) -> i64 {
        self.0.load(Relaxed)
    }
}

impl Default for ServerStats {
    fn default() -> Self {
        let pool = Arc::new(Pool::new(2 + SUMMARY_CELLS, 0));
        Self {
            packets_received: Counter::in_pool(&pool),
            packets_sent: Counter::in_pool(&pool),
            request_latency: Summary::in_pool(&pool, Detail::Basic, false),
            client_responses: BufferStats::default(),
            proposals: BufferStats::default(),
            fsync_threshold_exceeded: LifetimeCounter::default(),
            auth_failed: LifetimeCounter::default(),
            non_mtls_remote_connections: LifetimeCounter::default(),
            non_mtls_local_connections: LifetimeCounter::default(),
            pool,
        }
    }
}

impl ServerStats {
    /// Resets the packet counts, the latencies, and the sizes of replies and proposals, for `srst`.
    pub(crate) fn reset(&self) {
        self.pool.reset();
        self.client_responses.reset();
        self.proposals.reset();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffer_sizes_start_at_minus_one_and_reset_there() {
        let stats = BufferStats::default();
        assert_eq!(stats.read().to_string(), "-1/-1/-1");
        for size in [40, 12, 99, 30] {
            stats.record(size);
        }
        assert_eq!(stats.read().to_string(), "30/12/99");
        stats.record(0);
        assert_eq!(stats.read().to_string(), "0/0/99");
        stats.reset();
        assert_eq!(stats.read().to_string(), "-1/-1/-1");
    }

    #[test]
    fn a_reset_keeps_lifelong_counts() {
        let stats = ServerStats::default();
        stats.packets_sent.inc();
        stats.auth_failed.inc();
        stats.client_responses.record(5);
        stats.reset();
        assert_eq!(stats.packets_sent.get(), 0);
        assert_eq!(stats.client_responses.read().last, -1);
        assert_eq!(stats.auth_failed.get(), 1);
    }
}

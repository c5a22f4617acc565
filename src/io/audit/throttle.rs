//! Keeps one client from filling the audit files within `audit.minRetentionHours` (`audit.whenFlooded=throttle`).
//!
//! Each client has a leaky bucket of bytes that drains by half of the files' capacity per retention period. Its
//! requests wait while the bucket holds more than a quarter of the capacity, and no write may raise it above three
//! eighths. A client thus gets at most seven eighths of the files in one period.
//!
//! Records appear only after a request has run, which is too late to stop a pipeline of multis. Writes are
//! therefore charged in advance, by an estimate. An estimate misses some records, such as those of denied reads,
//! so the real bytes are counted separately, and the higher level applies.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tracing::warn;

use crate::types::{Id, Instant};

/// The interval at which empty buckets are discarded, and at which a throttled client is logged.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the identity that a client's records are charged to. Digest names do not count, because a client can
/// make them up.
pub(crate) fn payer(identities: &[Id], address: IpAddr) -> Id {
    let verified =
        ["sasl", "x509"].into_iter().find_map(|scheme| identities.iter().find(|id| id.scheme == scheme));
    verified.cloned().unwrap_or_else(|| Id::new("ip", address.to_string().as_str()))
}

#[derive(Default)]
struct Bucket {
    estimated: f64,
    recorded: f64,
    updated: Instant,
    is_logged: bool,
}

impl Bucket {
    fn drain(&mut self, bytes_per_second: f64, now: Instant) {
        let now = now.max(self.updated);
        let drained = bytes_per_second * now.since(self.updated).as_secs_f64();
        self.estimated = (self.estimated - drained).max(0.0);
        self.recorded = (self.recorded - drained).max(0.0);
        self.updated = now;
    }

    fn level(&self) -> f64 {
        self.estimated.max(self.recorded)
    }

    fn log(&mut self, client: &Id) {
        if !std::mem::replace(&mut self.is_logged, true) {
            warn!(
                client = ?client.to_string(),
                "throttling a client that floods the audit log; if its load is legitimate, raise \
                 audit.file.maxCount"
            );
        }
    }
}

#[derive(Default)]
struct Buckets {
    by_client: HashMap<Id, Bucket>,
    next_sweep: Instant,
}

pub(crate) struct AuditThrottle {
    capacity: f64,
    bytes_per_second: f64,
    buckets: Mutex<Buckets>,
}

impl AuditThrottle {
    pub(super) fn new(capacity_bytes: u64, retention: Duration) -> AuditThrottle {
        assert!(capacity_bytes > 0 && !retention.is_zero());
        let capacity = capacity_bytes as f64;
        let bytes_per_second = capacity / 2.0 / retention.as_secs_f64();
        AuditThrottle { capacity, bytes_per_second, buckets: Mutex::default() }
    }

    fn with_bucket<R>(&self, client: &Id, now: Instant, action: impl FnOnce(&mut Bucket) -> R) -> R {
        let mut buckets = self.buckets.lock();
        if now >= buckets.next_sweep {
            buckets.next_sweep = now + SWEEP_INTERVAL;
            buckets.by_client.retain(|_, bucket| {
                bucket.drain(self.bytes_per_second, now);
                bucket.is_logged = false;
                bucket.level() > 0.0
            });
        }
        let bucket = buckets.by_client.entry(client.clone()).or_default();
        bucket.drain(self.bytes_per_second, now);
        action(bucket)
    }

    /// Returns how long the client's next request has to wait, if at all.
    pub(crate) fn wait(&self, client: &Id, now: Instant) -> Option<Duration> {
        self.with_bucket(client, now, |bucket| {
            let excess = bucket.level() - self.capacity / 4.0;
            (excess > 0.0).then(|| {
                bucket.log(client);
                Duration::from_secs_f64(excess / self.bytes_per_second)
            })
        })
    }

    /// Returns whether the client stays within its hard limit with `bytes` more, and logs the client otherwise.
    pub(crate) fn check_room(&self, client: &Id, bytes: u64, now: Instant) -> bool {
        self.with_bucket(client, now, |bucket| {
            let fits = bucket.level() + bytes as f64 <= self.capacity * 3.0 / 8.0;
            if !fits {
                bucket.log(client);
            }
            fits
        })
    }

    pub(crate) fn charge_estimate(&self, client: &Id, bytes: u64, now: Instant) {
        self.with_bucket(client, now, |bucket| bucket.estimated += bytes as f64);
    }

    /// The level is capped, so that a client recovers within one retention period whatever it has done.
    pub(super) fn charge_record(&self, client: &Id, bytes: usize, now: Instant) {
        self.with_bucket(client, now, |bucket| {
            bucket.recorded = (bucket.recorded + bytes as f64).min(self.capacity / 2.0);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_stays_within_the_files_and_does_not_delay_a_steady_client() {
        let throttle = AuditThrottle::new(800_000, Duration::from_secs(1000));
        let [flood, steady] = ["alice", "hbase"].map(|name| Id::new("sasl", name));
        let mut written = 0;
        for second in 0..1000 {
            let now = Instant::from_millis(second * 1000);
            if throttle.wait(&flood, now).is_none() {
                assert!(
                    throttle.check_room(&flood, 50_000, now) && !throttle.check_room(&flood, 300_001, now)
                );
                throttle.charge_estimate(&flood, 50_000, now);
                written += 50_000;
            }
            assert_eq!(throttle.wait(&steady, now), None);
            throttle.charge_estimate(&steady, 400, now);
            throttle.charge_record(&steady, 400, now);
        }
        assert!((550_000..=700_000).contains(&written), "{written}");
    }

    #[test]
    fn unforeseen_records_count_and_are_forgotten() {
        let throttle = AuditThrottle::new(800_000, Duration::from_secs(1000));
        let client = |name: &str| payer(&[Id::new("digest", name)], IpAddr::from([127, 0, 0, 1]));
        throttle.charge_record(&client("a:x"), 1 << 30, Instant::default());
        assert_eq!(throttle.wait(&client("b:x"), Instant::default()), Some(Duration::from_secs(500)));
        assert_eq!(throttle.wait(&Id::new("sasl", "c"), Instant::from_millis(1_000_000)), None);
        assert_eq!(throttle.buckets.lock().by_client.len(), 1);
    }
}

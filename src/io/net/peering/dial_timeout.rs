//! The timeout for one stage of an outgoing handshake, which adapts to how long each member takes.
//!
//! A short timeout replaces a connection that broke silently during its handshake. But a member can also be slow
//! every time: ZooKeeper looks up the peer's host name within each TLS handshake, and waits for every name server
//! that is down. A fixed short timeout would never connect to such a member, although other ZooKeeper servers do.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::limits::PEER_HANDSHAKE_MS;

/// Keeps the timeout for each host at twice the duration of the previous attempt, within a range.
#[derive(Debug)]
pub(super) struct DialTimeout {
    shortest: Duration,
    longest: Duration,
    /// The hosts whose timeout is above `shortest`.
    slow_hosts: Mutex<HashMap<String, Duration>>,
}

/// The stage did not complete within this time.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TimedOut(pub Duration);

impl Default for DialTimeout {
    fn default() -> DialTimeout {
        DialTimeout::up_to(Duration::ZERO)
    }
}

impl DialTimeout {
    pub(super) fn up_to(longest: Duration) -> DialTimeout {
        let shortest = Duration::from_millis(PEER_HANDSHAKE_MS);
        DialTimeout { shortest, longest: longest.max(shortest), slow_hosts: Mutex::default() }
    }

    pub(super) fn longest(&self) -> Duration {
        self.longest
    }

    pub(super) async fn run<T>(&self, host: &str, stage: impl Future<Output = T>) -> Result<T, TimedOut> {
        let limit = self.limit(host);
        let started = Instant::now();
        let outcome = timeout(limit, stage).await;
        self.record(host, started.elapsed());
        outcome.map_err(|_| TimedOut(limit))
    }

    fn limit(&self, host: &str) -> Duration {
        self.slow_hosts.lock().get(host).copied().unwrap_or(self.shortest)
    }

    fn record(&self, host: &str, duration: Duration) {
        let next = (duration * 2).min(self.longest);
        let mut slow_hosts = self.slow_hosts.lock();
        if next > self.shortest {
            slow_hosts.insert(host.to_owned(), next);
        } else {
            slow_hosts.remove(host);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeout_follows_the_previous_attempt_at_the_same_host() {
        let timeouts = DialTimeout::up_to(Duration::from_secs(60));
        for (took, expected) in [(10, 20), (20, 40), (40, 60), (60, 60), (12, 24), (1, 10)] {
            timeouts.record("slow", Duration::from_secs(took));
            assert_eq!(timeouts.limit("slow").as_secs(), expected);
            assert_eq!(timeouts.limit("other").as_secs(), 10);
        }
        assert!(timeouts.slow_hosts.lock().is_empty());
    }

    #[tokio::test]
    async fn a_stage_that_times_out_gets_longer_the_next_time() {
        let shortest = Duration::from_millis(5);
        let timeouts = DialTimeout { shortest, longest: shortest * 2, slow_hosts: Mutex::default() };
        for expected in [shortest, shortest * 2, shortest * 2] {
            assert_eq!(timeouts.run("slow", std::future::pending::<()>()).await, Err(TimedOut(expected)));
        }
    }
}

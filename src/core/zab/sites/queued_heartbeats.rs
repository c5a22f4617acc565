//! Recognizes heartbeats from releases up to 0.2.0 that were queued while this process was not running.
//!
//! The kernel keeps receiving for a process that is stopped or swapped out. These releases echo no stamps, so
//! after a long stall their queued heartbeats would look like proof that no promotion has happened.
//!
//! A backlog can be told apart by its rate: it is read much faster than a member sends. After a stall, each
//! sender is therefore distrusted until its heartbeats have slowed down.

use super::HEARTBEAT_TIMEOUT;
use crate::limits::{ELECTION_NOTES_PER_SECOND, HEARTBEAT_MS};
use crate::types::{Instant, ServerId};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the distrust lasts without further heartbeats.
const DISTRUST: Duration = Duration::from_secs(1);

/// A member runs at least once per heartbeat interval, so a gap of this length means that it was interrupted.
const INTERRUPTION: Duration = Duration::from_millis(2 * HEARTBEAT_MS);

/// How much each heartbeat extends the distrust of its sender, in milliseconds. A backlog must extend it
/// faster than time passes, and regular heartbeats more slowly.
const EXTENSION_MS: u64 = 50;
const _: () = assert!(1000 / ELECTION_NOTES_PER_SECOND < EXTENSION_MS && EXTENSION_MS < HEARTBEAT_MS);

#[derive(Debug, Default)]
pub(super) struct QueuedHeartbeats {
    last_run: Option<Instant>,
    /// For each sender that may have a backlog, the time from which its heartbeats count as current.
    distrusted: BTreeMap<ServerId, Instant>,
}

impl QueuedHeartbeats {
    /// Records that the process is running. If it has stalled since the last call, distrusts all `senders`.
    pub(super) fn running(&mut self, senders: impl Iterator<Item = ServerId>, now: Instant) {
        let gap = now.since(self.last_run.replace(now).unwrap_or(now));
        if gap >= HEARTBEAT_TIMEOUT {
            self.distrusted = senders.map(|sender| (sender, now + DISTRUST)).collect();
        } else if gap >= INTERRUPTION {
            // The distrust expires when heartbeats slow down. This pause was the reader's and not the sender's, so
            // it must not count toward that.
            self.distrusted.values_mut().for_each(|until| *until = *until + gap);
        }
        self.distrusted.retain(|_, until| now < *until);
    }

    /// Counts a heartbeat, and returns whether it may have been queued during a stall.
    pub(super) fn count(&mut self, from: ServerId, now: Instant) -> bool {
        let Some(until) = self.distrusted.get_mut(&from) else { return false };
        *until = (*until + Duration::from_millis(EXTENSION_MS)).min(now + DISTRUST);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Receives one heartbeat after each of the `gaps`, in milliseconds. Returns how many are distrusted.
    fn distrusted(gaps: &[&[u64]]) -> usize {
        let (mut backlog, mut now, sender) = (QueuedHeartbeats::default(), Instant::default(), ServerId(1));
        backlog.running([sender].into_iter(), now);
        let receive = |gap: &u64| {
            now = now + Duration::from_millis(*gap);
            backlog.running([sender].into_iter(), now);
            backlog.count(sender, now)
        };
        gaps.concat().into_iter().filter(receive).count()
    }

    #[test]
    fn a_short_stall_causes_no_distrust() {
        assert_eq!(distrusted(&[&[2999], &[0; 12], &[HEARTBEAT_MS; 100]]), 0);
    }

    #[test]
    fn a_long_backlog_is_distrusted_to_its_end_although_reading_is_interrupted() {
        for gap in (100..4000).step_by(100) {
            assert_eq!(distrusted(&[&[600_000], &[10; 1000], &[gap; 2], &[10; 1000]]), 2003, "{gap} ms");
        }
    }

    #[test]
    fn trust_returns_with_the_fifth_regular_heartbeat_after_any_backlog() {
        for queued in [0, 12, 2000] {
            assert_eq!(distrusted(&[&[600_000], &vec![10; queued], &[HEARTBEAT_MS; 100]]), 1 + queued + 4);
        }
    }
}

//! Postpones the syncs of marks and checkpoints while those of the log are slow.
//!
//! A device performs one flush at a time. If a flush takes seconds, an append that queues behind a background sync
//! and the file system's journal can miss `syncLimit`, which ends the quorum. No acknowledgement depends on a
//! background sync, so it can wait.

use std::time::Duration;

use parking_lot::Mutex;

use crate::os::clock;
use crate::types::Instant;

/// The duration from which an append counts as slow.
const SLOW: Duration = Duration::from_secs(1);

/// The longest delay of a background sync. After a power failure, the marks and the checkpoint can be that much older.
const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// The time until which the disk counts as slow, if the latest append was.
#[derive(Debug, Default)]
pub(crate) struct SlowSyncs(Mutex<Option<Instant>>);

impl SlowSyncs {
    /// After a slow append, the disk stays slow until the next one has shown otherwise.
    pub(crate) fn begin_append(&self) {
        if let Some(until) = &mut *self.0.lock() {
            *until = clock::mono() + LONGEST_DELAY;
        }
    }

    /// One slow append must not delay the marks of an idle log for long, so it counts for twice its duration.
    pub(crate) fn end_append(&self, begun: Instant, took: Duration) {
        *self.0.lock() = (took >= SLOW).then(|| begun + took + 2 * took);
    }

    /// Blocks until a background sync that was requested at `requested` may begin.
    pub(crate) fn wait(&self, requested: Instant) {
        while let Some(delay) = self.delay(requested, clock::mono()) {
            // A fast append ends the delay early.
            std::thread::sleep(delay.min(SLOW));
        }
    }

    fn delay(&self, requested: Instant, now: Instant) -> Option<Duration> {
        let slow_until = (*self.0.lock())?;
        Some(slow_until.min(requested + LONGEST_DELAY).since(now)).filter(|delay| !delay.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_background_sync_waits_only_while_appends_are_slow_and_at_most_30_seconds() {
        let at = |second: u64| Instant::from_millis(second * 1000);
        let syncs = SlowSyncs::default();
        let delay = |requested, now| syncs.delay(at(requested), at(now)).map(|delay| delay.as_secs());
        assert_eq!(delay(0, 0), None);
        syncs.end_append(at(0), 3 * SLOW);
        assert_eq!((delay(4, 4), delay(4, 9)), (Some(5), None));
        syncs.end_append(at(27), 3 * SLOW);
        assert_eq!((delay(4, 31), delay(4, 34)), (Some(3), None));
        syncs.end_append(at(31), SLOW / 2);
        assert_eq!(delay(30, 32), None);
        syncs.begin_append();
        assert_eq!(delay(30, 32), None);

        let start = clock::mono();
        syncs.end_append(start, SLOW);
        syncs.begin_append();
        assert_eq!(syncs.delay(start, start + 10 * SLOW), Some(20 * SLOW));
    }
}

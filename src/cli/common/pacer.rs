//! Limits the rate of a command's bulk writes, so that other clients keep their usual latency.
//!
//! Another client's write waits for at most one of the command's multis, so the size of a batch matters as
//! much as the average rate. Time that was lost to a slow ensemble is never made up with a burst.

use crate::os::clock;
use crate::types::Instant;
use std::time::Duration;

/// Maximum number of operations in one multi when a subtree is restored.
const RESTORE_BATCH_OPS: usize = 200;

/// Number of batches into which one second of bulk writes is divided. Smaller batches delay other clients
/// less, but each costs a sync of the log.
const BULK_BATCHES_PER_SECOND: usize = 100;

/// A batch holds at most as many operations as the rate allows in this time, however slow the ensemble is.
const LONGEST_BATCH: Duration = Duration::from_millis(100);

/// Spaces batches of operations evenly.
pub(crate) struct Pacer {
    per_second: u32,
    previous_start: Instant,
    /// The time that the previous batch takes at the allowed rate.
    previous_cost: Duration,
    /// How long the caller took for its last finished batch.
    busy: Duration,
    /// The most time at the allowed rate for which a batch may hold operations.
    longest_batch: Duration,
}

impl Pacer {
    /// Creates a pacer for `per_second` operations per second. Zero means no limit.
    pub(crate) fn new(per_second: u32) -> Pacer {
        Pacer {
            per_second,
            previous_start: clock::mono(),
            previous_cost: Duration::ZERO,
            busy: Duration::ZERO,
            longest_batch: LONGEST_BATCH,
        }
    }

    /// Returns the number of operations to put into one multi.
    pub(crate) fn batch_len(&self) -> usize {
        match self.per_second {
            0 => RESTORE_BATCH_OPS,
            rate => (rate as usize / BULK_BATCHES_PER_SECOND).clamp(1, RESTORE_BATCH_OPS),
        }
    }

    /// Like [`Pacer::batch_len`], but large enough to reach the rate if each batch waits for a slow disk. Other clients
    /// then wait for the sync, and hardly notice the size of the multi.
    pub(crate) fn batch_len_for_full_rate(&self) -> usize {
        let operations = (self.busy.min(self.longest_batch) * self.per_second).as_secs() as usize;
        operations.clamp(self.batch_len(), RESTORE_BATCH_OPS)
    }

    /// Keeps all further batches at [`Pacer::batch_len`].
    pub(crate) fn stop_growing(&mut self) {
        self.longest_batch = Duration::ZERO;
    }

    /// Sleeps until a batch of `operations` may be sent.
    pub(crate) fn wait(&mut self, operations: usize) {
        let elapsed = clock::mono().since(self.previous_start);
        if !self.previous_cost.is_zero() {
            self.busy = elapsed;
        }
        std::thread::sleep(self.previous_cost.saturating_sub(elapsed));
        self.previous_start = clock::mono();
        self.previous_cost =
            Duration::from_secs(operations as u64).checked_div(self.per_second).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_batches_grow_until_they_reach_the_rate() {
        for (rate, busy_ms, len) in
            [(2000, 3, 20), (2000, 35, 70), (2000, 5000, 200), (20, 5000, 2), (0, 35, 200)]
        {
            let pacer = Pacer { busy: Duration::from_millis(busy_ms), ..Pacer::new(rate) };
            assert_eq!(pacer.batch_len_for_full_rate(), len, "{rate} per second, {busy_ms} ms");
        }
    }

    #[test]
    fn the_rate_determines_the_size_and_the_spacing_of_batches() {
        for (rate, len, millis) in [(0, RESTORE_BATCH_OPS, 0), (1, 1, 1000), (5000, 50, 10)] {
            let mut pacer = Pacer::new(rate);
            pacer.wait(len);
            assert_eq!((pacer.batch_len(), pacer.previous_cost), (len, Duration::from_millis(millis)));
        }
    }
}

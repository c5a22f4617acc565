//! The times at which a request reached each stage of processing, for latency metrics.
//!
//! All times come from the same monotonic clock. `Instant(0)` means that a stage was not reached. If a later
//! stage has an earlier timestamp, the duration between the two is zero rather than negative.

use super::Instant;

/// The stage timestamps of one request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StageTimes {
    /// When the last byte of the request was read (ZooKeeper's `Request.createTime`).
    pub received: Instant,
    /// When the request was turned into a transaction, or refused.
    pub admitted: Instant,
    /// When the transaction became durable on this server.
    pub logged: Instant,
    /// When the transaction was committed.
    pub committed: Instant,
    /// When the transaction was applied to the tree.
    pub applied: Instant,
    /// When the reply was added to the connection's output buffer.
    pub replied: Instant,
}

impl StageTimes {
    /// Returns the timestamps of a request that was received at `now`.
    #[cfg(test)]
    pub(crate) fn received_at(now: Instant) -> Self {
        Self { received: now, ..Self::default() }
    }

    /// Returns the nanoseconds from `from` to `to`, or `None` if either stage was not reached.
    pub fn between(from: Instant, to: Instant) -> Option<u64> {
        (from.0 != 0 && to.0 != 0).then(|| to.0.saturating_sub(from.0))
    }

    /// Returns the nanoseconds from receipt to reply, which is what ZooKeeper reports as request latency.
    pub fn latency(&self) -> Option<u64> {
        Self::between(self.received, self.replied)
    }

    /// Returns the nanoseconds from receipt to admission.
    pub fn queued(&self) -> Option<u64> {
        Self::between(self.received, self.admitted)
    }

    /// Returns the nanoseconds from admission until the transaction was durable.
    pub fn syncing(&self) -> Option<u64> {
        Self::between(self.admitted, self.logged)
    }

    /// Returns the nanoseconds from the commit until the transaction was applied.
    pub fn applying(&self) -> Option<u64> {
        Self::between(self.committed, self.applied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stage_that_was_not_reached_has_no_duration() {
        let read = StageTimes { received: Instant(10), replied: Instant(25), ..StageTimes::default() };
        assert_eq!(read.latency(), Some(15));
        assert_eq!(read.queued(), None);
        assert_eq!(read.syncing(), None);
        assert_eq!(read.applying(), None);
        assert_eq!(StageTimes::received_at(Instant(10)).latency(), None);
    }

    #[test]
    fn a_clock_that_stood_still_gives_zero() {
        let write = StageTimes {
            received: Instant(10),
            admitted: Instant(9),
            logged: Instant(30),
            committed: Instant(30),
            applied: Instant(31),
            replied: Instant(40),
        };
        assert_eq!(write.queued(), Some(0));
        assert_eq!(write.syncing(), Some(21));
        assert_eq!(write.applying(), Some(1));
    }
}

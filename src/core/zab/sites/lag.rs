//! Measures how far a member of the standby site lags behind the leader.
//!
//! Each heartbeat of the leader carries the last zxid of its log. Once the local log has reached that zxid,
//! the local copy is complete up to the time at which that heartbeat arrived.
//!
//! # Invariants
//!
//! * All times are taken from the local monotonic clock.
//! * Dropping a sample can make the lag look larger, but never smaller.

use crate::peer_proto::ReplicationLag;
use crate::types::{Instant, Zxid};
use std::collections::VecDeque;

/// Maximum number of samples of the leader's position that a lagging member keeps to compute its lag. When
/// this limit is reached, every second sample is dropped.
const LAG_SAMPLES: usize = 1024;

#[derive(Debug)]
pub(super) struct LagTracker {
    /// The leader's zxids that the local log has not reached yet, each with the time at which it was
    /// reported. The zxids and the times are both in ascending order.
    samples: VecDeque<(Zxid, Instant)>,
    /// The last zxid of the local log.
    own: Zxid,
    /// The local copy is complete up to this time.
    complete: Option<Instant>,
    begun: Instant,
}

impl LagTracker {
    pub(crate) fn new(now: Instant) -> LagTracker {
        LagTracker { samples: VecDeque::new(), own: Zxid::ZERO, complete: None, begun: now }
    }

    pub(crate) fn leader_is_at(&mut self, last: Zxid, now: Instant) {
        // The zxid can go backwards, because a new leader may lack transactions that its predecessor had only
        // proposed.
        self.samples.truncate(self.samples.partition_point(|(zxid, _)| *zxid < last));
        // Keep every second sample, so that memory stays bounded during a long outage.
        if self.samples.len() >= LAG_SAMPLES {
            self.samples = self.samples.iter().copied().step_by(2).collect();
        }
        self.samples.push_back((last, now));
    }

    pub(crate) fn own_log_is_at(&mut self, last: Zxid) {
        self.own = last;
        let reached = self.samples.partition_point(|(zxid, _)| *zxid <= last);
        self.complete = self.samples.drain(..reached).next_back().map(|(_, at)| at).or(self.complete);
    }

    /// When the last heartbeat of a leader arrived.
    pub(crate) fn last_contact(&self) -> Option<Instant> {
        self.samples.back().map(|(_, at)| *at).or(self.complete)
    }

    /// The lag at the time of the leader's last heartbeat, or `None` if the local copy was never known to be
    /// complete.
    pub(crate) fn at_last_contact(&self) -> Option<ReplicationLag> {
        self.complete.and(self.last_contact()).map(|contact| self.at(contact))
    }

    /// The lag at `now`. The lag in milliseconds keeps growing while no leader is reachable. Only
    /// transactions of the leader's epoch are counted.
    pub(crate) fn at(&self, now: Instant) -> ReplicationLag {
        let millis = now.since(self.complete.unwrap_or(self.begun)).as_millis();
        let transactions = self.samples.back().map_or(0, |(leader, _)| {
            let own = if leader.epoch() == self.own.epoch() { self.own.counter() } else { 0 };
            leader.counter().saturating_sub(own)
        });
        ReplicationLag { millis: u32::try_from(millis).unwrap_or(u32::MAX), transactions }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn second(n: u32) -> Instant {
        Instant::from_millis(n as u64 * 1000)
    }

    #[test]
    fn the_lag_is_the_age_of_the_newest_position_that_was_reached() {
        let mut lag = LagTracker::new(second(0));
        (1..=5).for_each(|n| lag.leader_is_at(Zxid::new(1, 10 * n), second(n)));
        assert_eq!(lag.at_last_contact(), None);
        lag.own_log_is_at(Zxid::new(1, 25));
        assert_eq!(lag.at_last_contact(), Some(ReplicationLag { millis: 3000, transactions: 25 }));
        lag.leader_is_at(Zxid::new(1, 25), second(6));
        lag.own_log_is_at(Zxid::new(1, 25));
        assert_eq!(lag.at_last_contact(), Some(ReplicationLag::default()), "the rest was never committed");
        assert_eq!(lag.at(second(66)).millis, 60_000);
    }

    #[test]
    fn a_long_outage_takes_bounded_memory() {
        let mut lag = LagTracker::new(second(0));
        (1..=100_000).for_each(|n| lag.leader_is_at(Zxid::new(1, n), second(n)));
        lag.own_log_is_at(Zxid::new(1, 50_000));
        assert!(lag.samples.len() <= LAG_SAMPLES);
        assert!(lag.at_last_contact().is_some_and(|lag| lag.millis >= 50_000_000));
    }
}

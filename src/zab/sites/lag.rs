//! How far a member of the standby site is behind the leader.
//!
//! The leader's heartbeats say where its log ends. Once the own log has reached such a position, the own copy is
//! complete up to the moment at which that heartbeat came.
//!
//! # Invariants
//!
//! * All times are of the own monotonic clock.
//! * A sample that is dropped makes the lag look greater, never less.

use crate::limits::LAG_SAMPLES;
use crate::peer::Lag;
use crate::types::{Instant, Zxid};
use std::collections::VecDeque;

#[derive(Debug)]
pub(super) struct LagTracker {
    /// Positions of the leader that the own log has not reached, and when they were told. Both ascend.
    samples: VecDeque<(Zxid, Instant)>,
    own: Zxid,
    /// The copy is complete up to this moment.
    complete: Option<Instant>,
    begun: Instant,
}

impl LagTracker {
    pub fn new(now: Instant) -> LagTracker {
        LagTracker { samples: VecDeque::new(), own: Zxid::ZERO, complete: None, begun: now }
    }

    pub fn leader_is_at(&mut self, last: Zxid, now: Instant) {
        // A new leader may lack what the one before had only proposed.
        self.samples.truncate(self.samples.partition_point(|(zxid, _)| *zxid < last));
        if self.samples.len() >= LAG_SAMPLES {
            self.samples = self.samples.iter().copied().step_by(2).collect();
        }
        self.samples.push_back((last, now));
    }

    pub fn own_log_is_at(&mut self, last: Zxid) {
        self.own = last;
        let reached = self.samples.partition_point(|(zxid, _)| *zxid <= last);
        self.complete = self.samples.drain(..reached).next_back().map(|(_, at)| at).or(self.complete);
    }

    /// When a leader was heard last.
    pub fn last_contact(&self) -> Option<Instant> {
        self.samples.back().map(|(_, at)| *at).or(self.complete)
    }

    /// `None` if the copy was never known to be complete.
    pub fn at_last_contact(&self) -> Option<Lag> {
        self.complete.and(self.last_contact()).map(|contact| self.at(contact))
    }

    /// The time grows while no leader is heard. Transactions of epochs before the leader's are not counted.
    pub fn at(&self, now: Instant) -> Lag {
        let millis = now.since(self.complete.unwrap_or(self.begun)).as_millis();
        let transactions = self.samples.back().map_or(0, |(leader, _)| {
            let own = if leader.epoch() == self.own.epoch() { self.own.counter() } else { 0 };
            leader.counter().saturating_sub(own)
        });
        Lag { millis: u32::try_from(millis).unwrap_or(u32::MAX), transactions }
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
        assert_eq!(lag.at_last_contact(), Some(Lag { millis: 3000, transactions: 25 }));
        lag.leader_is_at(Zxid::new(1, 25), second(6));
        lag.own_log_is_at(Zxid::new(1, 25));
        assert_eq!(lag.at_last_contact(), Some(Lag::default()), "the rest was never committed");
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

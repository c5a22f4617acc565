//! Measures how far a learner's tree lags behind the commits that it has received.
//!
//! A learner acknowledges a proposal when it is logged, so nothing in the protocol slows the leader down for
//! a learner that applies too slowly. [`crate::replica::machine`] acts on the measurement.

use crate::replica::config::ReplicaConfig;
use crate::types::{Instant, Zxid, mutant};
use std::collections::VecDeque;
use std::time::Duration;

/// The longest gap between two steps that counts fully as lag, in milliseconds. A learner with a backlog
/// never sleeps, so a longer gap is a pause of its process.
const LAG_GAP_MS: u64 = 500;

/// The discriminants are the values of the metric `oxkeeper_lagging`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LagLevel {
    #[default]
    InSync = 0,
    /// The learner serves its clients, but does not count as synchronized.
    Lagging = 1,
    /// The learner serves no clients.
    Stale = 2,
}

/// A learner's committed transactions that are not applied yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ApplyLag {
    pub level: LagLevel,
    /// How long the oldest of them has waited.
    pub age: Duration,
    /// Their approximate size in memory.
    pub bytes: usize,
}

/// A commit that could not be applied at once.
#[derive(Debug)]
struct WaitingCommit {
    upto: Zxid,
    /// The value of [`LagMeter::running`] at its arrival.
    arrived: Duration,
    /// The size of the proposals that arrived between the previous commit and this one.
    bytes: usize,
}

#[derive(Debug, Default)]
pub(crate) struct LagMeter {
    lag: ApplyLag,
    /// Oldest first. This is empty on a learner that keeps up, and never longer than the pipeline.
    waiting: VecDeque<WaitingCommit>,
    /// The size of the proposals since the last commit.
    proposed: usize,
    /// A clock that leaves out pauses of the process, after which a small backlog is gone in a moment.
    running: Duration,
    last_update: Instant,
}

impl LagMeter {
    #[inline]
    pub(crate) fn get(&self) -> ApplyLag {
        self.lag
    }

    #[inline]
    pub(crate) fn record_proposal(&mut self, bytes: usize) {
        self.proposed += bytes;
    }

    /// Records a commit, after the step that it has triggered.
    #[inline]
    pub(crate) fn record_commit(&mut self, upto: Zxid, applied: Zxid, now: Instant) {
        let bytes = std::mem::take(&mut self.proposed);
        if upto > applied {
            self.advance_clock(now);
            self.lag.bytes += bytes;
            self.waiting.push_back(WaitingCommit { upto, arrived: self.running, bytes });
        }
    }

    /// Updates the lag for a tree that has reached `applied`.
    #[inline]
    pub(crate) fn update(&mut self, applied: Zxid, config: &ReplicaConfig, now: Instant) {
        if self.waiting.is_empty() {
            return;
        }
        self.advance_clock(now);
        let done = self.waiting.partition_point(|commit| commit.upto <= applied);
        let bytes = self.lag.bytes - self.waiting.drain(..done).map(|commit| commit.bytes).sum::<usize>();
        let age = self.waiting.front().map_or(Duration::ZERO, |oldest| self.running - oldest.arrived);
        let level = match self.lag.level {
            _ if age >= config.max_lag || bytes > 2 * config.apply_backlog => LagLevel::Stale,
            // The way back needs a much smaller lag, so that the level does not flap.
            _ if age < config.max_lag / 10 && bytes < config.apply_backlog / 2 => LagLevel::InSync,
            LagLevel::InSync if age >= config.max_lag / 2 => LagLevel::Lagging,
            unchanged => unchanged,
        };
        self.lag = ApplyLag { level, age, bytes };
    }

    fn advance_clock(&mut self, now: Instant) {
        let gap = now.since(self.last_update);
        self.last_update = self.last_update.max(now);
        self.running +=
            if mutant::on("own-pause-is-lag") { gap } else { gap.min(Duration::from_millis(LAG_GAP_MS)) };
    }
}

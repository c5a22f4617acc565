//! Histograms of the time that requests spend in each processing stage.
//!
//! | stage | starts when | ends when |
//! |---|---|---|
//! | `queue` | the request is read from the socket | the core loop takes it |
//! | `admit` | the core loop starts on its batch | its transaction has been created |
//! | `fsync` | its batch starts to be appended to the log | the batch is durable |
//! | `quorum` | it is durable on the leader | a quorum has acknowledged it |
//! | `apply` | the core loop starts to apply commits | its change is visible and its reply is queued |
//! | `reply` | its reply is queued | the core loop has written the reply to the socket |
//!
//! To keep the overhead low, the clock is read once per batch and stage, and the time of each request is
//! derived from that of its batch. ZooKeeper has no such metric. It appears only in a Prometheus scrape, not
//! in `mntr`.

use std::sync::Arc;
use std::time::Duration;

use super::kinds::{Detail, SUMMARY_CELLS, Summary};
use super::slots::Pool;

/// The name of the metric, which has the label `stage`.
pub(crate) const NAME: &str = "oxkeeper_stage_seconds";

/// The upper bounds of the exported buckets, in microseconds. They double from 32 µs up to about 8.4 s.
pub(crate) const BOUNDS: [u64; 19] = {
    let mut bounds = [32; 19];
    let mut at = 1;
    while at < bounds.len() {
        bounds[at] = bounds[at - 1] * 2;
        at += 1;
    }
    bounds
};

/// The histogram of one stage.
pub struct Stage {
    /// The recorded durations, in microseconds.
    pub summary: Summary,
}

impl Stage {
    /// Records that each of `requests` requests spent `took` in this stage.
    #[inline]
    pub(crate) fn record_many(&self, took: Duration, requests: usize) {
        self.summary.record_many(i64::try_from(took.as_micros()).unwrap_or(i64::MAX), requests);
    }

    /// Records that a batch of `requests` requests spent `took` in this stage in total. Each request is
    /// recorded with an equal share.
    #[inline]
    pub(crate) fn record_share(&self, took: Duration, requests: usize) {
        let share = u32::try_from(requests.max(1)).unwrap_or(u32::MAX);
        self.record_many(took / share, requests);
    }

    /// Records that one request spent `nanos` nanoseconds in this stage.
    #[inline]
    #[cfg(test)]
    pub(crate) fn record_ns(&self, nanos: u64) {
        self.record_many(Duration::from_nanos(nanos), 1);
    }
}

macro_rules! stages {
    ($($name:ident $is:literal;)*) => {
        /// The histograms of all stages.
        pub struct Stages {
            $(#[doc = $is] pub $name: Stage,)*
        }

        impl Default for Stages {
            fn default() -> Self {
                let stages = [$(stringify!($name)),*].len();
                let pool = Arc::new(Pool::new(stages * SUMMARY_CELLS, stages));
                Self { $($name: Stage { summary: Summary::in_pool(&pool, Detail::Advanced, true) },)* }
            }
        }

        impl Stages {
            /// Returns each stage with its name, in processing order.
            pub fn all(&self) -> Vec<(&'static str, &Stage)> {
                vec![$((stringify!($name), &self.$name),)*]
            }
        }
    };
}

stages! {
    queue "Time from reading a request until the core loop takes it.";
    admit "Time that the core loop needs to turn a request into a transaction.";
    fsync "Time from the start of the log append until the transaction is durable.";
    quorum "Time from being durable on the leader until a quorum has acknowledged the transaction.";
    apply "Time to apply a committed transaction and queue its reply.";
    reply "Time to write a queued reply to the socket, if the core loop writes it.";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stages_are_recorded_in_microseconds_and_shared_by_a_batch() {
        let stages = Stages::default();
        stages.queue.record_ns(48_000);
        stages.queue.record_share(Duration::from_micros(3000), 3);
        stages.queue.record_share(Duration::from_micros(3000), 0);
        let reading = stages.queue.summary.read();
        assert_eq!((reading.count, reading.sum, reading.max), (4, 3048, 1000));
        assert_eq!(reading.cumulative_counts(&BOUNDS)[..7], [0, 1, 1, 1, 1, 4, 4]);
        assert_eq!(stages.reply.summary.read().count, 0);
        assert_eq!(BOUNDS[18], 8_388_608);
    }
}

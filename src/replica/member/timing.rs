//! The durations with which a member detects failures, and the order in which they must expire.
//!
//! The detectors answer different questions, so each has a duration of its own:
//!
//! | duration | default | question |
//! |---|---|---|
//! | ping interval | 100 ms | How often does a leader ask its learners for a sign of life? |
//! | keep-alive | 250 ms | When does a link answer in place of a core loop that is busy? |
//! | shortest lease | 500 ms | For how long after a confirmed contact may a member always answer its clients? |
//! | silence limit | 1 s | When does a member ask the other voters whether its peer has failed? |
//! | disk stall | 1 s | When does a disk that completes nothing count as stalled? |
//! | `initLimit` | 10 ticks | For how long does a member wait for a peer that has to load or send its data? |

use crate::config::Settings;
use crate::limits::{DISK_STALL_TIMEOUT_MS, KEEP_ALIVE_TICK_MS, PING_INTERVAL_MS, SHORTEST_LEASE_MS};
use crate::zab::{MISSED_PINGS, peer_limit};
use std::time::Duration;

/// The lowest silence limit with the usual ping interval, whatever `peerSilenceMs` is.
const SHORTEST_SILENCE_MS: u64 = MISSED_PINGS as u64 * PING_INTERVAL_MS;

// A healthy member sends no keep-alives, and a busy one sends the first before its peer suspects it.
const _: () = assert!(PING_INTERVAL_MS < KEEP_ALIVE_TICK_MS && 2 * KEEP_ALIVE_TICK_MS < SHORTEST_SILENCE_MS);
// Pings that are merely late do not make a member hold back its replies.
const _: () = assert!(SHORTEST_SILENCE_MS < SHORTEST_LEASE_MS);

/// The durations that follow from a member's configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Timing {
    /// The time between two rounds of pings while this member leads.
    pub ping_interval: Duration,
    /// The silence limit that applies unless a leader has reported its own ping interval. If it is `None`, only
    /// ZooKeeper's timeouts apply.
    pub silence_limit: Option<Duration>,
    /// `initLimit` ticks.
    pub init_timeout: Duration,
    /// The time between two pings of a ZooKeeper leader, and between two session reports of any learner.
    pub half_tick: Duration,
}

impl Timing {
    /// `ping_interval` and `peer_silence` are the configured values, which are adjusted to fit the tick.
    pub(super) fn new(
        tick: Duration,
        init_limit: u32,
        ping_interval: Duration,
        peer_silence: Option<Duration>,
    ) -> Timing {
        let half_tick = tick / 2;
        // ZooKeeper's learners expect at least two pings per tick.
        let ping_interval = ping_interval.min(half_tick);
        let silence_limit = peer_silence.map(|silence| peer_limit(silence, ping_interval));
        let timing = Timing { ping_interval, silence_limit, init_timeout: tick * init_limit, half_tick };
        timing.assert_order();
        timing
    }

    /// The derivation must establish this order for any settings, so that no configuration can fail here.
    fn assert_order(&self) {
        assert!(self.ping_interval <= self.half_tick, "{self:?}: pings are rarer than ZooKeeper's");
        if let Some(limit) = self.silence_limit {
            assert!(self.ping_interval * MISSED_PINGS <= limit, "{self:?}: a late ping counts as silence");
        }
    }
}

/// Returns how long a disk may complete nothing before it counts as stalled.
pub(super) fn disk_stall_timeout(settings: &Settings) -> Duration {
    let silence = u64::from(settings.quorum.peer_silence.unwrap_or(0));
    // `flushDelay` delays writes even on a healthy disk.
    Duration::from_millis(silence.max(DISK_STALL_TIMEOUT_MS))
        + Duration::from_millis(settings.storage.flush_delay)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn timing(tick_ms: u32, silence_ms: Option<u32>) -> Timing {
        let millis = |ms: u32| Duration::from_millis(ms.into());
        Timing::new(millis(tick_ms), 10, Duration::from_millis(PING_INTERVAL_MS), silence_ms.map(millis))
    }

    #[test]
    fn short_ticks_shorten_the_pings_and_the_pings_bound_the_silence() {
        let millis = |timing: Timing| {
            let Timing { ping_interval, silence_limit, .. } = timing;
            [ping_interval, silence_limit.unwrap_or_default()].map(|d| d.as_millis())
        };
        assert_eq!(millis(timing(2000, Some(1000))), [100, 1000]);
        assert_eq!(millis(timing(2000, Some(1))), [100, 400]);
        assert_eq!(millis(timing(100, Some(1))), [50, 200]);
        assert_eq!(millis(timing(2000, None)), [100, 0]);
    }

    proptest! {
        #[test]
        fn the_order_holds_for_any_settings(tick_bits in 0..31u32, silence_bits in 0..31u32, odd in 0..2u32) {
            let silence = (1 << silence_bits) + odd;
            let limit = timing((1 << tick_bits) + odd, Some(silence)).silence_limit;
            prop_assert!(limit >= Some(Duration::from_millis(silence.into())));
        }
    }
}

//! The durations for which a member waits, and the order in which they must expire. The timers that measure them
//! are listed in `machine/timers.rs`. The ZAB state machines derive their own limits from the tick and the silence limit.
//!
//! The failure detectors answer different questions, so each has a duration of its own:
//!
//! | duration | default | question |
//! |---|---|---|
//! | ping interval | 100 ms | How often does a leader ask its learners for a sign of life? |
//! | keep-alive | 250 ms | When does a link answer in place of a core loop that is busy? |
//! | shortest lease | 500 ms | For how long after a confirmed contact may a member always answer its clients? |
//! | silence limit | 1 s | When does a member ask the other voters whether its peer has failed? |
//! | disk stall | 1 s | When does a disk that completes nothing count as stalled? |
//! | `initLimit` | 10 ticks | For how long does a member wait for a peer that has to load or send its data? |

use super::config::MemberConfig;
use crate::limits::{HEARTBEAT_MS, KEEP_ALIVE_TICK_MS, PING_INTERVAL_MS, SHORTEST_LEASE_MS};
use crate::zab::{MISSED_PINGS, peer_limit};
use std::time::Duration;

/// The minimum time without a leader before read-only mode starts. ZooKeeper uses the same value.
const READ_ONLY_AFTER: Duration = Duration::from_secs(2);

/// How long an election that could succeed waits for a running voter to connect, or to stand for election.
pub(super) const ARRIVAL_WAIT: Duration = Duration::from_secs(3);

/// How long a member with data waits before it reports an established leader that has none. This leaves time for
/// delayed notifications, and is shorter than an operator needs to draw a wrong conclusion.
pub(super) const EMPTY_LEADER_GRACE: Duration = Duration::from_secs(3);

/// Interval at which a member records its highest committed zxid on disk. After a restart,
/// only transactions up to the recorded zxid are protected against truncation by a leader that lacks them.
pub(super) const COMMIT_RECORD_INTERVAL: Duration = Duration::from_millis(500);

/// Interval at which a leader computes the capacity of its quorum.
pub(super) const CAPACITY_UPDATE_INTERVAL: Duration = Duration::from_millis(100);

/// How long a learner's snapshot may be postponed while the new leader keeps its clients connected.
///
/// A snapshot needs the whole history in the tree. A replica that has kept its clients through the election
/// applies the end of its log only once the leader is established, so the snapshot has to wait. If the leader
/// is not established within this time, it may be unable to reach a quorum without the learner that is
/// waiting for the snapshot. The replica then closes its client connections and applies the log.
pub(super) const SNAPSHOT_WAIT: Duration = Duration::from_millis(500);

/// If a leader keeps a connection open for this long and then closes it without having sent a
/// packet, the learner does not dial that leader again. Such a leader was not merely late; it has resigned or
/// lost the election.
pub(super) const LEADER_RESIGNED_AFTER: Duration = Duration::from_millis(500);

/// Half of the delay before the second attempt to connect to a leader. The delay doubles
/// with each attempt, up to `leaderConnectDelayDuringRetryMs`. It starts short because a leader learns of its
/// election at most a few messages after its followers.
pub(super) const REDIAL_BASE_DELAY: Duration = Duration::from_millis(2);

/// The multiple of the disk stall timeout after which a disk no longer counts as merely slow. A leader then steps
/// down if a learner needs its log, and any member stops counting on taking part in an election.
pub(super) const LONG_DISK_STALL_FACTOR: u32 = 5;

pub(super) const HEARTBEAT: Duration = Duration::from_millis(HEARTBEAT_MS);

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
    /// For how long a learner tries to connect to its master.
    pub connect_timeout: Duration,
    /// For how long a member must be without a working leader before it enters read-only mode.
    pub read_only_delay: Duration,
    /// The head start that a leader which has failed gives to the other members in the next election.
    pub failed_term_pause: Duration,
}

impl Timing {
    pub(super) fn new(config: &MemberConfig) -> Timing {
        let tick = config.tick;
        let half_tick = tick / 2;
        // ZooKeeper's learners expect at least two pings per tick.
        let ping_interval = config.ping_interval.min(half_tick);
        let connect_limit = if config.connect_limit == 0 { config.init_limit } else { config.connect_limit };
        let timing = Timing {
            ping_interval,
            silence_limit: config.peer_silence.map(|silence| peer_limit(silence, ping_interval)),
            init_timeout: tick * config.init_limit,
            half_tick,
            connect_timeout: tick * connect_limit,
            read_only_delay: READ_ONLY_AFTER.max(tick),
            failed_term_pause: 2 * config.finalize_wait,
        };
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

/// Returns for how long a ZooKeeper learner can serve clients after the last packet from its leader.
pub(super) fn stranded_timeout(config: &MemberConfig) -> Duration {
    // A ZooKeeper learner closes its link before its client connections, and closing a TLS socket waits for the
    // read timeout a second time. The extra tick covers a leader that has lost its quorum and is still
    // running, because it checks `syncLimit` only once per tick.
    let timeouts = if config.has_quorum_tls { 2 } else { 1 };
    config.tick * config.sync_limit * timeouts + config.tick
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;
    use crate::types::ServerId;
    use proptest::prelude::*;

    fn timing(tick_ms: u32, silence_ms: Option<u32>) -> Timing {
        let millis = |ms: u32| Duration::from_millis(ms.into());
        let defaults = MemberConfig::from_settings(&Settings::default(), ServerId(1), u64::MAX, 0);
        Timing::new(&MemberConfig { tick: millis(tick_ms), peer_silence: silence_ms.map(millis), ..defaults })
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

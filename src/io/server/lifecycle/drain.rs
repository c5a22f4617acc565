//! Closes the client connections of a stopping member gradually.
//!
//! Every disconnected client connects to another member, completes the handshake, authenticates and sets its
//! watches again. If thousands do so at the same moment, they delay each other and the clients that are
//! already there. A request that is in flight when its connection is closed has an unknown outcome, so a busy
//! connection is given a moment to become idle.

use std::time::Duration;

use crate::limits::{DRAIN_INTERVAL_MS, DRAIN_MIN_CONNECTIONS, DRAIN_STEP_MS};
use crate::net::KillReason;
use crate::os::clock;
use crate::replica::{Conn, ConnPhase, Connectivity};
use crate::server::admission::AdmissionControl;
use crate::server::runtime::state::ServerState;

/// How long a stopping member waits for a connection to have no requests in flight before closing it anyway,
/// in milliseconds. A client that pipelines its requests may never become idle.
const DRAIN_BUSY_MS: u64 = 250;

/// Returns whether the member has enough clients to make draining useful, and other members can take them
/// over.
pub(super) fn is_worthwhile(state: &ServerState) -> bool {
    let Some(status) = state.ensemble_status() else { return false };
    let connectivity = state.serving().map(|serving| serving.shared.connectivity());
    let has_quorum = connectivity == Some(Connectivity::Normal) && status.role().leader.is_some();
    has_quorum
        && status.ensemble().voters() > 1
        && state.listeners().connection_count() >= DRAIN_MIN_CONNECTIONS
}

/// Closes the connections that have a session, within `limit`.
pub(super) fn close_connections(state: &ServerState, admission: &AdmissionControl, limit: Duration) {
    let [plain, secure] = state.listeners().registries();
    let mut connections = plain.all();
    connections.extend(secure.all());
    connections.retain(|entry| entry.client.phase() != ConnPhase::Fresh);
    let mut schedule = Schedule::new(connections, limit);
    let begun = clock::mono();
    loop {
        let elapsed = clock::mono().since(begun);
        let is_busy = |conn: &Conn| admission.is_busy(conn) || conn.outgoing_len() > 0;
        for entry in schedule.take_due(elapsed, |entry| is_busy(&entry.client)) {
            entry.waker().kill(KillReason::Shutdown);
        }
        if schedule.is_finished() {
            return;
        }
        std::thread::sleep(Duration::from_millis(DRAIN_STEP_MS));
    }
}

/// Decides when each connection is closed. Times are measured from the start of the drain.
struct Schedule<C> {
    /// Connections whose scheduled time has not come yet, with that time. The latest comes first.
    scheduled: Vec<(Duration, C)>,
    /// Connections that have been busy ever since their scheduled time.
    busy: Vec<(Duration, C)>,
    /// How long after its scheduled time a connection is closed even if it is still busy.
    grace_period: Duration,
}

impl<C> Schedule<C> {
    fn new(connections: Vec<C>, limit: Duration) -> Self {
        let patience = Duration::from_millis(DRAIN_BUSY_MS).min(limit / 2);
        let count = u32::try_from(connections.len()).unwrap_or(u32::MAX).max(1);
        // Shorten the interval if necessary, so that even the last connection's grace period ends within
        // `limit`.
        let interval = Duration::from_millis(DRAIN_INTERVAL_MS).min((limit - patience) / count);
        let turns = (0..count).rev().map(|position| interval * position);
        Schedule { scheduled: turns.zip(connections).collect(), busy: Vec::new(), grace_period: patience }
    }

    /// Removes and returns the connections that are to be closed now.
    fn take_due(&mut self, elapsed: Duration, is_busy: impl Fn(&C) -> bool) -> Vec<C> {
        let not_yet = self.scheduled.partition_point(|(turn, _)| *turn > elapsed);
        self.busy.extend(self.scheduled.drain(not_yet..));
        let patience = self.grace_period;
        let due = self.busy.extract_if(.., |(turn, conn)| elapsed >= *turn + patience || !is_busy(conn));
        due.map(|(_, conn)| conn).collect()
    }

    fn is_finished(&self) -> bool {
        self.scheduled.is_empty() && self.busy.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The millisecond in which each of `count` connections is closed, in ascending order.
    fn closing_times(count: usize, limit_ms: u64, is_busy: impl Fn(u64) -> bool) -> Vec<u64> {
        let mut schedule = Schedule::new(vec![(); count], Duration::from_millis(limit_ms));
        let mut times = Vec::new();
        for now in 0..=limit_ms {
            let due = schedule.take_due(Duration::from_millis(now), |()| is_busy(now));
            times.extend(due.iter().map(|()| now));
        }
        assert!(schedule.is_finished(), "connections are left after {limit_ms} ms");
        assert_eq!(times.len(), count);
        times
    }

    #[test]
    fn the_period_grows_with_the_number_of_connections() {
        let expected: Vec<u64> = (0..100).map(|position| position * DRAIN_INTERVAL_MS).collect();
        assert_eq!(closing_times(100, 5000, |_| false), expected);
    }

    #[test]
    fn many_connections_are_spread_evenly_over_the_limit() {
        let times = closing_times(100_000, 5000, |_| false);
        let largest_batch = times.chunk_by(|a, b| a == b).map(<[u64]>::len).max();
        assert_eq!(largest_batch, Some(22));
    }

    #[test]
    fn a_busy_connection_is_closed_as_soon_as_it_is_idle() {
        assert_eq!(closing_times(1, 5000, |now| now < 40), [40]);
    }

    #[test]
    fn connections_that_are_never_idle_are_closed_within_the_limit() {
        assert_eq!(closing_times(1, 5000, |_| true), [DRAIN_BUSY_MS]);
        for limit_ms in [0, 1, 100, 5000] {
            closing_times(0, limit_ms, |_| true);
            closing_times(10_000, limit_ms, |_| true);
        }
    }
}

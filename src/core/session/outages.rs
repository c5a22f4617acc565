//! Records when a leader was cut off from its quorum, so that this time does not count against sessions.
//!
//! No member serves global sessions during such an *outage*, so a client's silence means nothing then. Stopping
//! the clock for every outage would let a flapping link keep a dead client's locks almost indefinitely, however.
//! ZooKeeper does not stop its clock, and closes a session as soon as the timeout has elapsed and it can commit.
//! A timeout therefore starts at that moment at the latest. A live client does not reach this limit, because its
//! attempts to reconnect count as activity even if they are refused.

use crate::types::{Instant, Rule, mutant};
use std::collections::VecDeque;
use std::ops::Range;

/// The number of past outages that are kept. Each lasts for at least `peerSilenceMs`, and the check of each
/// overdue session visits all of them.
const OUTAGES_KEPT: usize = 128;

#[derive(Debug, Default)]
pub(crate) struct Outages {
    /// The outages that have ended, oldest first. They do not overlap.
    past: VecDeque<Range<Instant>>,
    /// The start of the outage that is in progress.
    current: Option<Instant>,
}

impl Outages {
    pub(crate) fn begin(&mut self, since: Instant) {
        // A delayed confirmation can end an outage, although it refers to a time within that outage.
        self.current = Some(self.past.back().map_or(since, |previous| since.max(previous.end)));
    }

    pub(crate) fn end(&mut self, now: Instant) {
        self.past.extend(self.current.take().map(|since| since..now));
        if self.past.len() > OUTAGES_KEPT {
            self.past.pop_front();
        }
    }

    /// Returns the time at which the timeout of a global session starts, if its last known activity was at `heard`.
    /// ZooKeeper would expire it at `deadline`. Only the time before `until` is considered.
    pub(super) fn timeout_start(&self, heard: Instant, deadline: Instant, until: Instant) -> Instant {
        if mutant::on("outage-counts-against-sessions") {
            return heard;
        }
        let mut start = heard;
        let mut closed_by_zookeeper = deadline;
        for outage in self.past.iter().cloned().chain(self.current.map(|since| since..until)) {
            start = start + outage.end.min(until).since(outage.start.max(heard));
            if outage.contains(&deadline) {
                closed_by_zookeeper = outage.end;
            }
        }
        Rule::ExtensionOfSessionLimited.mark_if(start > closed_by_zookeeper);
        if mutant::on("flapping-keeps-sessions") { start } else { start.min(closed_by_zookeeper) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::from_millis(seconds * 1000)
    }

    /// Returns when the timeout starts for a session that was last active at 100 s, and has a timeout of 10 s.
    fn start(periods: &[(u64, u64)]) -> Instant {
        let mut outages = Outages::default();
        for &(from, to) in periods {
            outages.begin(at(from));
            outages.end(at(to));
        }
        outages.timeout_start(at(100), at(110), at(1000))
    }

    #[test]
    fn the_clock_stops_for_the_outages_since_the_last_activity() {
        assert_eq!(start(&[(50, 90)]), at(100));
        assert_eq!(start(&[(90, 102), (105, 108)]), at(105));
        assert_eq!(start(&[(103, 160)]), at(157));
        assert_eq!(start(&[(103, 106), (104, 160)]), at(157));
    }

    #[test]
    fn a_flapping_link_delays_the_expiry_by_at_most_one_timeout() {
        mutant::assert_detects(&["flapping-keeps-sessions"], || {
            let flaps: Vec<_> = (100..200).step_by(7).map(|from| (from, from + 6)).collect();
            assert_eq!(start(&flaps), at(113));
            // The leader can commit between two outages even if its confirmed time stays within the first.
            assert_eq!(start(&[(105, 112), (111, 120), (119, 160)]), at(112));
        });
    }
}

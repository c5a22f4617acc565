//! Rate-limits the log lines about failed authentication. Each combination of peer address and reason is
//! logged at most once per second.
//!
//! # Invariants
//!
//! * Each line reports how many failures were suppressed before it, so the log still accounts for every
//!   failure.
//! * The table holds at most [`REFUSAL_SOURCES`] entries. It is cleared when it is full, after which the next
//!   failure of any peer is logged again.

use std::collections::HashMap;
use std::net::IpAddr;

use parking_lot::Mutex;

use crate::auth::reason::Reason;
use crate::limits::{REFUSAL_SOURCES, REPEATED_LOG_LINES};
use crate::types::{Instant, IntervalLimiter};

/// Minimum interval between two log lines about the same refusal reason for the same address, in
/// milliseconds. Refusals in between are only counted.
const REFUSAL_LINE_MS: u128 = 1000;

/// The time of the last log line for one peer and reason, and the number of failures that were suppressed
/// since then.
#[derive(Debug, Clone, Copy)]
struct LastLogged {
    at: Instant,
    suppressed: u64,
}

/// Decides which authentication failures are logged.
#[derive(Default)]
pub(crate) struct RefusalLog {
    lines: Mutex<HashMap<(IpAddr, Reason), LastLogged>>,
    /// The limit on the lines of all peers combined.
    all: IntervalLimiter,
}

impl RefusalLog {
    /// Registers a failure and decides whether to log it. Returns the number of suppressed failures to report
    /// in the line, or `None` if this failure is suppressed as well.
    pub(crate) fn admit(&self, peer: IpAddr, reason: Reason, now: Instant) -> Option<u64> {
        let mut lines = self.lines.lock();
        let mut suppressed = 0;
        if let Some(line) = lines.get_mut(&(peer, reason)) {
            if now.since(line.at).as_millis() < REFUSAL_LINE_MS {
                line.suppressed += 1;
                return None;
            }
            suppressed = line.suppressed;
        }
        let others = self.all.allow_and_count(REPEATED_LOG_LINES, now)?;
        if lines.len() >= REFUSAL_SOURCES {
            // Report the counts of the discarded entries in this line, so that they are not lost.
            suppressed += lines.values().map(|line| line.suppressed).sum::<u64>();
            lines.clear();
        }
        lines.insert((peer, reason), LastLogged { at: now, suppressed: 0 });
        Some(suppressed + others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(n: u32) -> IpAddr {
        IpAddr::from(n.to_be_bytes())
    }

    #[test]
    fn the_same_refusal_of_the_same_peer_is_logged_once_a_second_with_a_count() {
        let log = RefusalLog::default();
        let at = Instant::from_millis;
        let skew = |ms| log.admit(host(1), Reason::KrbSkew, at(ms));
        assert_eq!([skew(900), skew(950), skew(1010), skew(1899)], [Some(0), None, None, None]);
        assert_eq!(log.admit(host(1), Reason::KrbReplay, at(1000)), Some(0), "another refusal");
        assert_eq!(log.admit(host(2), Reason::KrbSkew, at(1000)), Some(0), "another peer");
        assert_eq!([skew(1900), skew(1901), skew(3000)], [Some(3), None, Some(1)]);
    }

    #[test]
    fn the_table_is_bounded() {
        let log = RefusalLog::default();
        for n in 0..2 * REFUSAL_SOURCES as u32 {
            let now = Instant::from_millis(u64::from(n) * 1000);
            assert_eq!(log.admit(host(n), Reason::KrbSkew, now), Some(0));
        }
        assert!(log.lines.lock().len() <= REFUSAL_SOURCES);
    }
}

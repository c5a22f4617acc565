//! Tracks how current each learner's session reports are, so that the leader can distinguish a silent client
//! from a silent learner.
//!
//! Only the leader expires global sessions, and it learns of a client's activity from the learner that the
//! client is connected to. An idle client pings every `T/3`, where `T` is its session timeout. When a learner
//! is cut off from the leader, the leader's latest information about such a client can already be `T/3` old,
//! and the learner keeps answering the client for a short while. Expiring the session `T` after the last
//! reported activity would be too early, because the client could still consider its session valid.
//!
//! A session therefore expires `T` after its last known activity only if the reports of every learner cover
//! the first `T/2` of that time. A live client is never silent for that long, and in a healthy ensemble these
//! reports arrive long before `T` has passed. If a learner's report is missing, the timeout starts at that
//! learner's last reply instead. The leader does not know for certain which member a client is connected to,
//! so this rule applies to all global sessions.

use crate::limits::LEADER_LINKS;
use crate::types::{Instant, Rule, ServerId, mutant};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The maximum length of `LearnerReports::interrupted`. The list can be short because an interruption matters
/// for only one session timeout, and it should be short because every expiry check scans it.
const INTERRUPTIONS_KEPT: usize = 16;

/// What one reply from a learner shows about its sessions. Both times are on the leader's clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LearnerReport {
    /// The learner has reported every session that was active before this time. `None` if the learner has
    /// just joined.
    pub complete_until: Option<Instant>,
    /// The learner sent the reply no later than this time.
    pub answered: Instant,
}

/// The latest report of each learner, including the learners that are no longer connected.
#[derive(Debug, Default)]
pub(crate) struct LearnerReports {
    learners: BTreeMap<ServerId, LearnerReport>,
    /// The last reports that learners made before they rejoined, oldest first. A learner that has restarted
    /// never reports the activity that it saw just before the restart, so its later reports do not fill that
    /// gap.
    interrupted: VecDeque<LearnerReport>,
}

impl LearnerReports {
    pub(crate) fn record(&mut self, learner: ServerId, report: LearnerReport) {
        let known = self.learners.entry(learner).or_insert(report);
        // Keep the last report of a learner that is joining again, because it marks the start of a gap.
        let has_rejoined = report.complete_until.is_none() && known.complete_until.is_some();
        if has_rejoined && !mutant::on("rejoin-closes-report-gap") {
            if self.interrupted.len() == INTERRUPTIONS_KEPT {
                self.interrupted.pop_front();
            }
            self.interrupted.push_back(std::mem::replace(known, report));
        }
        // Both times only move forward, even if a reply was delayed.
        known.complete_until = known.complete_until.max(report.complete_until);
        known.answered = known.answered.max(report.answered);
        // Disconnected learners stay in the map, so its size is limited by evicting the one that has been
        // silent longest.
        if self.learners.len() > LEADER_LINKS
            && let Some((&oldest, _)) = self.learners.iter().min_by_key(|(_, report)| report.answered)
        {
            self.learners.remove(&oldest);
        }
    }

    /// Returns the time at which the timeout of a global session starts, if its last known activity was at
    /// `heard`.
    pub(crate) fn timeout_start(&self, heard: Instant, timeout: Duration) -> Instant {
        // A report that is complete up to this time would have included the session if its client were alive.
        let conclusive_at = heard + timeout / 2;
        // `None` is less than any `Some`, so the report of a learner that has just joined counts as missing.
        let missing = self
            .learners
            .values()
            .chain(&self.interrupted)
            .filter(|report| report.complete_until < Some(conclusive_at));
        // A learner that was lost before `heard` has no effect, because the start is never earlier than
        // `heard`.
        let start = missing.map(|report| report.answered).fold(heard, Instant::max);
        Rule::SilentLearnerExtendsSession.mark_if(start > heard);
        // Limit the delay to one timeout, so that a learner that keeps rejoining without ever reporting
        // cannot keep sessions alive indefinitely.
        start.min(heard + timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(6);

    fn at(ms: u64) -> Instant {
        Instant::from_millis(ms)
    }

    /// Returns when the timeout starts for a session that was last active at 10 s, given these reports.
    fn start(reports: &[(i64, Option<u64>, u64)]) -> u64 {
        let mut all = LearnerReports::default();
        for &(learner, complete_until, answered) in reports {
            let report = LearnerReport { complete_until: complete_until.map(at), answered: at(answered) };
            all.record(ServerId(learner), report);
        }
        all.timeout_start(at(10_000), TIMEOUT).millis()
    }

    #[test]
    fn learners_that_report_delay_nothing() {
        assert_eq!(start(&[]), 10_000);
        assert_eq!(start(&[(1, Some(15_900), 15_901), (2, Some(13_000), 14_001)]), 10_000);
    }

    #[test]
    fn the_timeout_starts_at_the_last_answer_of_a_learner_that_fell_silent() {
        assert_eq!(start(&[(1, Some(15_900), 15_901), (2, Some(11_900), 12_000)]), 12_000);
        assert_eq!(start(&[(1, Some(12_900), 13_000), (2, Some(11_900), 12_000)]), 13_000);
    }

    #[test]
    fn a_learner_that_was_lost_before_the_session_was_heard_does_not_count() {
        assert_eq!(start(&[(1, Some(8_900), 9_000)]), 10_000);
    }

    #[test]
    fn a_late_answer_to_an_old_ping_proves_no_silence() {
        assert_eq!(start(&[(1, Some(11_000), 15_000)]), 15_000);
    }

    #[test]
    fn after_a_learner_has_returned_the_timeout_starts_at_its_last_answer_before_that() {
        crate::types::mutant::assert_detects(&["rejoin-closes-report-gap"], || {
            let lost = (1, Some(11_900), 12_000);
            assert_eq!(start(&[lost, (1, None, 15_000)]), 15_000);
            assert_eq!(start(&[lost, (1, None, 15_000), (1, Some(15_001), 15_002)]), 12_000);
        });
    }

    #[test]
    fn the_delay_is_at_most_one_timeout() {
        assert_eq!(start(&[(1, None, 500_000)]), 16_000);
    }
}

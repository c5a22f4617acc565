//! How far a leader has heard from each learner, which decides whether a session that seems silent really is.
//!
//! An idle client pings every third of its timeout `T`. When a learner is cut off, the leader's last news of such a client
//! can be `T/3` old already, while the learner goes on answering the client for a moment. Expiring the session `T` after
//! that news would be too early: its client could still trust it.
//!
//! So a session expires on time only if every learner has reported on the `T/2` that followed its last sign of life. A
//! living client cannot be quiet for that long, and in a healthy ensemble these reports have arrived long before `T` is
//! over. Otherwise the session gets a full timeout from the last answer of the learner whose report is missing. The
//! leader does not know for certain where a client is connected, so this applies to all sessions.

use crate::limits::LEADER_LINKS;
use crate::types::{Instant, ServerId, mutant};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// An interruption matters for one session timeout, and every check of a session looks at all that are kept.
const INTERRUPTIONS_KEPT: usize = 16;

/// A learner's answer to its leader, in times of the leader's clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Report {
    /// The learner has named every session that it heard from before this time. `None` if the learner has just joined.
    pub complete_until: Option<Instant>,
    /// The learner answered no later than this.
    pub answered: Instant,
}

/// The latest times of each learner, including those whose link is lost.
#[derive(Debug, Default)]
pub struct Reports {
    learners: BTreeMap<ServerId, Report>,
    /// The last reports of learners that have joined again since, oldest first. A learner that has restarted never reports
    /// what it heard just before, so its later reports do not close that gap.
    interrupted: VecDeque<Report>,
}

impl Reports {
    pub fn record(&mut self, learner: ServerId, report: Report) {
        let known = self.learners.entry(learner).or_insert(report);
        let has_rejoined = report.complete_until.is_none() && known.complete_until.is_some();
        if has_rejoined && !mutant::on("rejoin-closes-report-gap") {
            if self.interrupted.len() == INTERRUPTIONS_KEPT {
                self.interrupted.pop_front();
            }
            self.interrupted.push_back(std::mem::replace(known, report));
        }
        known.complete_until = known.complete_until.max(report.complete_until);
        known.answered = known.answered.max(report.answered);
        if self.learners.len() > LEADER_LINKS
            && let Some((&oldest, _)) = self.learners.iter().min_by_key(|(_, report)| report.answered)
        {
            self.learners.remove(&oldest);
        }
    }

    /// The time from which the timeout of a global session counts, if the leader last heard of it at `heard`.
    pub fn timeout_start(&self, heard: Instant, timeout: Duration) -> Instant {
        let proves_silence = Some(heard + timeout / 2);
        let missing = self
            .learners
            .values()
            .chain(&self.interrupted)
            .filter(|report| report.complete_until < proves_silence);
        let start = missing.map(|report| report.answered).fold(heard, Instant::max);
        // A learner that keeps joining without ever reporting must not keep sessions alive.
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

    /// When the timeout of a session that was heard at 10 s starts, after these reports.
    fn start(reports: &[(i64, Option<u64>, u64)]) -> u64 {
        let mut all = Reports::default();
        for &(learner, complete_until, answered) in reports {
            let report = Report { complete_until: complete_until.map(at), answered: at(answered) };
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
        let lost = (1, Some(11_900), 12_000);
        assert_eq!(start(&[lost, (1, None, 15_000)]), 15_000);
        assert_eq!(start(&[lost, (1, None, 15_000), (1, Some(15_001), 15_002)]), 12_000);
    }

    #[test]
    fn the_delay_is_at_most_one_timeout() {
        assert_eq!(start(&[(1, None, 500_000)]), 16_000);
    }
}

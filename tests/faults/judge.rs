//! Decides whether Oxkeeper has met the goals of a scenario and has been as available as ZooKeeper.

use std::fmt;

use crate::cases::Case;
use crate::fault::Millis;
use crate::outcome::Outcome;
use crate::scenarios::Goal;

/// By how much Oxkeeper's outage may exceed ZooKeeper's.
const OUTAGE_MARGIN: Millis = 1000;

/// The cases in which Oxkeeper may be worse than ZooKeeper.
pub const EXCEPTIONS: &[Exception] = &[
    Exception {
        cases: &[
            "blip-forgotten-connections.5",
            "blip-dns-silent+packet-loss.3",
            "blip-election-ports-blocked+blip-slow-disks.5",
            "blip-kdc-silent+resume-slow-disks.5",
            "blip-slow-disks+blip-3s.5",
        ],
        figures: &[Figure::Outage, Figure::Disconnects],
        reason: "TCP retransmits about 1.5, 3.2 and 6.6 s after the first lost packet, so an outage that \
                 just covers one of these times lasts until the next. Oxkeeper's frequent pings start that \
                 clock earlier than ZooKeeper's traffic does. A member that is still cut off after two \
                 thirds of a session timeout loses that client, whereas ZooKeeper keeps answering reads.",
    },
    Exception {
        cases: &[
            "resume-slow-disks.5",
            "resume-slow-disks+blip-election-ports-blocked.5",
            "crash+resume-slow-disks.5",
        ],
        figures: &[Figure::Outage],
        reason: "Oxkeeper logs the move of a resumed session. If that record reaches an idle disk first, \
                 the next writes wait for one more sync, which takes 2.2 s here.",
    },
];

/// An accepted difference from ZooKeeper. It cannot excuse a missed goal.
pub struct Exception {
    /// Selectors of cases, as in `OXKEEPER_FAULTS`.
    pub cases: &'static [&'static str],
    pub figures: &'static [Figure],
    pub reason: &'static str,
}

impl Exception {
    pub fn covers(&self, case: &Case, problem: Problem) -> bool {
        matches!(problem, Problem::Worse(figure) if self.figures.contains(&figure))
            && self.cases.iter().any(|selector| case.matches(selector))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Figure {
    Outage,
    Disconnects,
    Expired,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Problem {
    NoResult,
    NoRecovery,
    MemberExited,
    Missed(Goal),
    Worse(Figure),
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::NoResult => f.write_str("no result"),
            Problem::NoRecovery => f.write_str("no recovery"),
            Problem::MemberExited => f.write_str("a member exited"),
            Problem::Missed(goal) => write!(f, "missed \"{goal}\""),
            Problem::Worse(Figure::Outage) => f.write_str("longer outage"),
            Problem::Worse(Figure::Disconnects) => f.write_str("more disconnects"),
            Problem::Worse(Figure::Expired) => f.write_str("more expired sessions"),
        }
    }
}

pub fn problems(goals: &[Goal], ours: Option<&Outcome>, theirs: Option<&Outcome>) -> Vec<Problem> {
    let Some(ours) = ours else { return vec![Problem::NoResult] };
    let mut checks =
        vec![(ours.has_recovered, Problem::NoRecovery), (ours.exited == 0, Problem::MemberExited)];
    checks.extend(goals.iter().map(|&goal| (is_met(goal, ours), Problem::Missed(goal))));
    match theirs {
        Some(theirs) => checks.extend([
            (ours.outage <= theirs.outage + OUTAGE_MARGIN, Problem::Worse(Figure::Outage)),
            (ours.disconnects <= theirs.disconnects, Problem::Worse(Figure::Disconnects)),
            (ours.expired <= theirs.expired, Problem::Worse(Figure::Expired)),
        ]),
        None => checks.push((false, Problem::NoResult)),
    }
    checks.into_iter().filter(|(has_passed, _)| !has_passed).map(|(_, problem)| problem).collect()
}

fn is_met(goal: Goal, outcome: &Outcome) -> bool {
    match goal {
        Goal::OutageUnder(limit) => outcome.outage < limit,
        Goal::ResumeUnder(limit) => outcome.expired == 0 && outcome.resume.is_some_and(|time| time < limit),
        Goal::NoDisconnect => outcome.disconnects == 0,
        Goal::NoElection => outcome.elections == 0,
        Goal::NoSnapshot => outcome.snapshots == 0,
    }
}

mod tests {
    use super::*;
    use crate::scenarios::Scenario;

    fn outage(outage: Millis) -> Outcome {
        Outcome { outage, has_recovered: true, ..Outcome::default() }
    }

    #[test]
    fn only_the_outage_has_a_margin() {
        assert_eq!(problems(&[], Some(&outage(3000)), Some(&outage(2000))), []);
        let worse = Outcome { disconnects: 1, expired: 1, ..outage(3001) };
        let expected = [Figure::Outage, Figure::Disconnects, Figure::Expired].map(Problem::Worse);
        assert_eq!(problems(&[], Some(&worse), Some(&outage(2000))), expected);
    }

    #[test]
    fn goals_apply_even_if_zookeeper_is_no_better() {
        let goals = [
            Goal::OutageUnder(1000),
            Goal::ResumeUnder(1000),
            Goal::NoDisconnect,
            Goal::NoElection,
            Goal::NoSnapshot,
        ];
        let bad = Outcome { disconnects: 1, elections: 1, snapshots: 1, ..outage(1000) };
        assert_eq!(problems(&goals, Some(&bad), Some(&bad)), goals.map(Problem::Missed));
        assert_eq!(problems(&goals, Some(&Outcome { resume: Some(999), ..outage(999) }), Some(&bad)), []);
    }

    #[test]
    fn missing_results_and_broken_ensembles_fail() {
        assert_eq!(problems(&[], None, Some(&outage(0))), [Problem::NoResult]);
        assert_eq!(problems(&[], Some(&outage(0)), None), [Problem::NoResult]);
        let broken = Outcome { exited: 1, ..Outcome::default() };
        assert_eq!(problems(&[], Some(&broken), Some(&broken)), [Problem::NoRecovery, Problem::MemberExited]);
    }

    #[test]
    fn an_exception_covers_only_its_cases_and_figures() {
        let exception = Exception { cases: &["star"], figures: &[Figure::Disconnects], reason: "" };
        let case = |name| Case { scenario: Scenario::new(name, &[]), members: 3 };
        assert!(exception.covers(&case("star"), Problem::Worse(Figure::Disconnects)));
        assert!(!exception.covers(&case("star+crash"), Problem::Worse(Figure::Disconnects)));
        assert!(!exception.covers(&case("star"), Problem::Worse(Figure::Outage)));
        assert!(!exception.covers(&case("star"), Problem::Missed(Goal::NoDisconnect)));
    }
}

//! Decides whether the tested ensemble has met the goals of a case and has done as well as its controls.

use std::collections::BTreeMap;
use std::fmt;

use crate::cases::Case;
use crate::exceptions::EXCEPTIONS;
use crate::outcome::Outcome;
use crate::release::Variant;
use crate::scenarios::Goal;
use crate::setup::DEAD_CLIENT_TIMEOUT;

pub type Outcomes = BTreeMap<Variant, Outcome>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Figure {
    WriteOutage,
    ReadOutage,
    ReadOnlyOutage,
    Disconnects,
    Expired,
    TwoHolders,
    LockRelease,
}

impl Figure {
    pub const ALL: [Figure; 7] = [
        Figure::WriteOutage,
        Figure::ReadOutage,
        Figure::ReadOnlyOutage,
        Figure::Disconnects,
        Figure::Expired,
        Figure::TwoHolders,
        Figure::LockRelease,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Figure::WriteOutage => "Write outage",
            Figure::ReadOutage => "Read outage",
            Figure::ReadOnlyOutage => "Read-only outage",
            Figure::Disconnects => "Disconnects",
            Figure::Expired => "Expired sessions",
            Figure::TwoHolders => "Two holders",
            Figure::LockRelease => "Lock release",
        }
    }

    /// Returns a count, or a time in milliseconds.
    pub fn of(self, outcome: &Outcome) -> i64 {
        match self {
            Figure::WriteOutage => outcome.outage,
            Figure::ReadOutage => outcome.read_outage,
            Figure::ReadOnlyOutage => outcome.read_only_outage,
            Figure::Disconnects => outcome.disconnects as i64,
            Figure::Expired => outcome.expired as i64,
            Figure::TwoHolders => outcome.two_holders,
            Figure::LockRelease => outcome.lock_release,
        }
    }

    fn is_judged(self, case: &Case, control: Variant) -> bool {
        match self {
            Figure::Disconnects => case.scenario.compares_disconnects,
            // A release that expires live sessions too early also frees a dead client's lock early.
            Figure::LockRelease => control == Variant::ZooKeeper,
            _ => true,
        }
    }

    /// Returns the highest value that counts as no worse than `theirs`.
    fn limit(self, case: &Case, theirs: i64) -> i64 {
        match self {
            Figure::Disconnects | Figure::Expired => theirs,
            Figure::LockRelease => theirs + DEAD_CLIENT_TIMEOUT,
            // The clients sample both ends of a period. A long period also depends on the phase of the ticks.
            _ => theirs + (2 * case.scenario.setup.interval).max(theirs / 15),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Problem {
    NoResult(Variant),
    NoRecovery,
    MemberExited,
    Missed(Goal),
    Worse(Figure, Variant),
    /// Worse than a control, but within the ceiling of the exception with this index.
    Excepted(Figure, usize),
}

impl Problem {
    pub fn needs_confirmation(self) -> bool {
        matches!(self, Problem::NoRecovery | Problem::Missed(_) | Problem::Worse(..))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |figure: &Figure| figure.name().to_lowercase();
        match self {
            Problem::NoResult(variant) => write!(f, "no result for `{}`", variant.name()),
            Problem::NoRecovery => f.write_str("no recovery"),
            Problem::MemberExited => f.write_str("a member exited"),
            Problem::Missed(goal) => write!(f, "missed \"{goal}\""),
            Problem::Worse(figure, control) => write!(f, "{} above `{}`", name(figure), control.name()),
            Problem::Excepted(figure, index) => write!(f, "{} (exception {})", name(figure), index + 1),
        }
    }
}

/// Returns whether any outcome of the control could make the case fail.
pub fn needs_control(case: &Case, ours: &Outcome, control: Variant) -> bool {
    let best = Outcome { lock_release: DEAD_CLIENT_TIMEOUT, ..Outcome::default() };
    !worse_figures(case, ours, control, &best).is_empty()
}

pub fn problems(case: &Case, outcomes: &Outcomes) -> Vec<Problem> {
    let Some(ours) = outcomes.get(&Variant::Tested) else { return vec![Problem::NoResult(Variant::Tested)] };
    let mut problems = Vec::new();
    problems.extend((!ours.has_recovered).then_some(Problem::NoRecovery));
    problems.extend((ours.exited > 0).then_some(Problem::MemberExited));
    problems
        .extend(case.scenario.goals.iter().copied().filter(|goal| !is_met(*goal, ours)).map(Problem::Missed));
    for control in Variant::CONTROLS {
        let Some(theirs) = outcomes.get(&control) else {
            problems.extend(needs_control(case, ours, control).then_some(Problem::NoResult(control)));
            continue;
        };
        for figure in worse_figures(case, ours, control, theirs) {
            problems.push(match exception(case, figure, control, outcomes) {
                Some(index) => Problem::Excepted(figure, index),
                None => Problem::Worse(figure, control),
            });
        }
    }
    problems
}

fn worse_figures(case: &Case, ours: &Outcome, control: Variant, theirs: &Outcome) -> Vec<Figure> {
    let judged = Figure::ALL.into_iter().filter(|figure| figure.is_judged(case, control));
    judged.filter(|figure| figure.of(ours) > figure.limit(case, figure.of(theirs))).collect()
}

fn exception(case: &Case, figure: Figure, control: Variant, outcomes: &Outcomes) -> Option<usize> {
    let ours = figure.of(&outcomes[&Variant::Tested]);
    EXCEPTIONS.iter().position(|exception| {
        let is_under_ceiling = |basis| ours <= figure.limit(case, (exception.ceiling)(case, figure, basis));
        exception.controls.contains(&control)
            && exception.figures.contains(&figure)
            && (exception.applies)(case)
            && outcomes.get(&exception.basis).is_some_and(is_under_ceiling)
    })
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
    use crate::cases;

    fn outage(outage: i64) -> Outcome {
        Outcome { outage, has_recovered: true, ..Outcome::default() }
    }

    /// Judges the outcomes of the tested ensemble, ZooKeeper and the previous release, in this order.
    fn judge(name: &str, outcomes: &[&Outcome]) -> Vec<Problem> {
        let outcomes = Variant::ALL.into_iter().zip(outcomes.iter().copied().cloned()).collect();
        problems(&cases::select(name).unwrap()[0], &outcomes)
    }

    #[test]
    fn each_figure_is_compared_with_its_margin() {
        let exceeding = |excess: usize| {
            let time = 1000 + excess as i64;
            Outcome {
                read_outage: time,
                read_only_outage: time,
                two_holders: time,
                lock_release: DEAD_CLIENT_TIMEOUT,
                disconnects: excess,
                expired: excess,
                ..outage(time)
            }
        };
        assert_eq!(judge("packet-loss", &[&exceeding(0), &outage(0), &outage(0)]), []);
        let late = Outcome { lock_release: DEAD_CLIENT_TIMEOUT + 1, ..outage(0) };
        assert_eq!(judge("packet-loss", &[&late, &outage(0)]), [Problem::Excepted(Figure::LockRelease, 5)]);
        let worse = Outcome { lock_release: DEAD_CLIENT_TIMEOUT + 2001, ..exceeding(1) };
        let all = |control| Figure::ALL.map(|figure| Problem::Worse(figure, control));
        assert_eq!(judge("packet-loss", &[&worse, &outage(0), &worse]), all(Variant::ZooKeeper));
        assert_eq!(judge("packet-loss", &[&worse, &worse, &outage(0)]), all(Variant::Previous)[..6]);
    }

    #[test]
    fn goals_apply_even_if_the_controls_are_no_better() {
        let bad = Outcome { disconnects: 1, elections: 1, snapshots: 1, ..outage(1000) };
        for case in cases::select("crash,blip-3s,leader-cut-2s,resume-slow-disks").unwrap() {
            let missed: Vec<_> = case.scenario.goals.iter().copied().map(Problem::Missed).collect();
            assert_eq!(judge(&case.name(), &[&bad; 3]), missed);
            assert_eq!(judge(&case.name(), &[&Outcome { resume: Some(999), ..outage(999) }, &bad, &bad]), []);
        }
    }

    #[test]
    fn broken_ensembles_and_missing_results_that_matter_fail() {
        assert_eq!(judge("star", &[]), [Problem::NoResult(Variant::Tested)]);
        assert_eq!(judge("star", &[&outage(1000)]), []);
        assert_eq!(judge("star", &[&outage(1001)]), Variant::CONTROLS.map(Problem::NoResult));
        let broken = Outcome { exited: 1, ..Outcome::default() };
        assert_eq!(judge("star", &[&broken; 3]), [Problem::NoRecovery, Problem::MemberExited]);
    }

    #[test]
    fn an_exception_covers_only_its_cases_up_to_its_ceiling() {
        let reads = |read_outage| Outcome { read_outage, ..outage(3000) };
        let worse = |control| [Problem::Worse(Figure::ReadOutage, control)];
        let accepted = [&reads(4000), &reads(0), &reads(4000)];
        assert_eq!(judge("blip-3s", &accepted), [Problem::Excepted(Figure::ReadOutage, 2)]);
        assert_eq!(judge("crash-during-promotion", &accepted), worse(Variant::ZooKeeper));
        assert_eq!(judge("zookeeper-leader-power-loss", &accepted), worse(Variant::ZooKeeper));
        assert_eq!(judge("blip-3s", &[&reads(4001), &reads(0), &reads(4001)]), worse(Variant::ZooKeeper));
        assert_eq!(judge("blip-3s", &[&reads(4000), &reads(4000), &reads(0)]), worse(Variant::Previous));
    }
}

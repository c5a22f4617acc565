//! Formats the stored results and their verdicts as a Markdown table.

use std::fmt;

use crate::cases::Case;
use crate::fault::Millis;
use crate::judge::{self, EXCEPTIONS, Problem};
use crate::outcome::Outcome;
use crate::scenarios::Goal;
use crate::store::{self, Server};

const HEADER: &str = "Each cell shows Oxkeeper / ZooKeeper 3.9.6.

| Scenario | Members | Write outage (s) | Read outage (s) | Failed requests | Disconnects | Expired sessions \
| Elections | Goal | Result |
|---|---|---|---|---|---|---|---|---|---|";

pub struct Report<'a> {
    rows: Vec<Row<'a>>,
}

impl<'a> Report<'a> {
    pub fn load(cases: &'a [Case]) -> Self {
        Report { rows: cases.iter().map(Row::load).collect() }
    }

    /// Returns the names of the cases with a problem that no exception covers.
    pub fn failures(&self) -> Vec<String> {
        let has_failed = |row: &&Row| row.problems.iter().any(|problem| row.exception(*problem).is_none());
        self.rows.iter().filter(has_failed).map(|row| row.case.name()).collect()
    }
}

impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}")?;
        for row in &self.rows {
            writeln!(f, "| {} |", row.cells().join(" | "))?;
        }
        for (number, exception) in (1..).zip(EXCEPTIONS) {
            writeln!(f, "\nException {number}: {}", exception.reason)?;
        }
        Ok(())
    }
}

struct Row<'a> {
    case: &'a Case,
    outcomes: [Option<Outcome>; 2],
    problems: Vec<Problem>,
}

impl<'a> Row<'a> {
    fn load(case: &'a Case) -> Self {
        let ours = store::load(case, Server::Oxkeeper);
        let theirs = store::load(case, Server::ZooKeeper);
        let problems = judge::problems(&case.scenario.goals, ours.as_ref(), theirs.as_ref());
        Row { case, outcomes: [ours, theirs], problems }
    }

    fn exception(&self, problem: Problem) -> Option<usize> {
        EXCEPTIONS.iter().position(|exception| exception.covers(self.case, problem))
    }

    fn cells(&self) -> Vec<String> {
        vec![
            format!("`{}`", self.case.scenario.name),
            self.case.members.to_string(),
            self.both(|outcome| seconds(outcome.outage)),
            self.both(|outcome| seconds(outcome.read_outage)),
            self.both(|outcome| outcome.failed.to_string()),
            self.both(|outcome| outcome.disconnects.to_string()),
            self.both(|outcome| outcome.expired.to_string()),
            self.both(|outcome| outcome.elections.to_string()),
            self.goals(),
            self.verdict(),
        ]
    }

    fn both(&self, figure: impl Fn(&Outcome) -> String) -> String {
        self.outcomes.each_ref().map(|outcome| outcome.as_ref().map_or("-".to_owned(), &figure)).join(" / ")
    }

    fn goals(&self) -> String {
        let describe = |goal: &Goal| match goal {
            Goal::ResumeUnder(_) => {
                format!("{goal} ({})", self.both(|outcome| outcome.resume.map_or("-".to_owned(), seconds)))
            }
            _ => goal.to_string(),
        };
        self.case.scenario.goals.iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    fn verdict(&self) -> String {
        if self.problems.is_empty() {
            return "ok".to_owned();
        }
        let describe = |problem: &Problem| match self.exception(*problem) {
            Some(index) => format!("{problem} (exception {})", index + 1),
            None => format!("**{problem}**"),
        };
        self.problems.iter().map(describe).collect::<Vec<_>>().join(", ")
    }
}

fn seconds(time: Millis) -> String {
    format!("{:.1}", time as f64 / 1000.0)
}

//! Records each verdict beside what really happened.
//!
//! A wrong verdict fails the test only at its end, so that one run counts all of them, also for another
//! release in `OXKEEPER_TEST_BINARY`.

use std::collections::BTreeSet;
use std::fmt;

use parking_lot::Mutex;

/// What a command told the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Yes,
    No,
    /// The command said that it could not know.
    NotChecked,
}

impl Verdict {
    pub fn of(is_approved: bool) -> Verdict {
        if is_approved { Verdict::Yes } else { Verdict::No }
    }
}

/// The result of the action that judges a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The state is healthy, so a "no" is a false alarm.
    Worked,
    /// The state has a real fault that the action did not run into, so the command may warn about it.
    WorkedDespiteFault,
    Failed,
}

impl Outcome {
    pub fn of(has_worked: bool) -> Outcome {
        if has_worked { Outcome::Worked } else { Outcome::Failed }
    }
}

struct Row {
    state: String,
    command: String,
    verdict: Verdict,
    outcome: Outcome,
    evidence: String,
}

impl Row {
    fn is_wrong(&self) -> bool {
        matches!(
            (self.verdict, self.outcome),
            (Verdict::Yes, Outcome::Failed) | (Verdict::No, Outcome::Worked)
        )
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match self.verdict {
            Verdict::Yes => "yes",
            Verdict::No => "no",
            Verdict::NotChecked => "not checked",
        };
        let outcome = match self.outcome {
            Outcome::Worked => "worked",
            Outcome::WorkedDespiteFault => "worked despite the fault",
            Outcome::Failed => "failed",
        };
        let mark = if self.is_wrong() { "WRONG" } else { "" };
        write!(f, "| {} | {} | {verdict} | {outcome} | {mark} |", self.state, self.command)
    }
}

/// The rows of one test. Several threads can add to it.
#[derive(Default)]
pub struct Table {
    rows: Mutex<Vec<Row>>,
}

impl Table {
    /// Adds a row. `evidence`, such as the command's output, is printed if the verdict is wrong.
    pub fn record(&self, state: &str, command: &str, verdict: Verdict, outcome: Outcome, evidence: &str) {
        let [state, command, evidence] = [state, command, evidence].map(str::to_owned);
        self.rows.lock().push(Row { state, command, verdict, outcome, evidence });
    }

    /// Prints the table and its counts.
    ///
    /// # Panics
    /// Panics if a verdict was wrong.
    pub fn finish(self, title: &str) {
        let mut rows = self.rows.into_inner();
        rows.sort_by(|a, b| a.state.cmp(&b.state));
        let lines: Vec<_> = rows.iter().map(Row::to_string).collect();
        let states: BTreeSet<_> = rows.iter().map(|row| &row.state).collect();
        let unchecked = rows.iter().filter(|row| row.verdict == Verdict::NotChecked).count();
        let wrong: Vec<_> =
            rows.iter().filter(|row| row.is_wrong()).map(|row| format!("{row}\n{}", row.evidence)).collect();
        println!(
            "\n| State | Command | Verdict | Action | |\n|---|---|---|---|---|\n{}\n\n\
             {title}: {} states, {} verdicts, {unchecked} not checked, {} wrong",
            lines.join("\n"),
            states.len(),
            rows.len(),
            wrong.len()
        );
        assert!(wrong.is_empty(), "wrong verdicts:\n{}", wrong.join("\n"));
    }
}

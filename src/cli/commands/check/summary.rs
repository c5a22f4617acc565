//! The text of `oxkeeper check --against`: the verdict, then what needs action, then what could not be checked.

use std::io::{self, Write};

use super::ensemble::{ComparisonOutcome, EnsembleComparison};
use super::readiness::{Readiness, Urgency};
use crate::config::{Findings, Severity};

/// The results that make up the verdict.
pub(super) struct Summary<'a> {
    /// Whether a server would start.
    pub starts: bool,
    /// Whether the other members would refuse its certificate.
    pub is_refused: bool,
    pub findings: &'a Findings,
    pub against: &'a EnsembleComparison,
    pub readiness: &'a Readiness,
}

impl Summary<'_> {
    pub(super) fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        let verdict = match (self.starts, !self.is_refused && self.against.agrees() && self.readiness.ready) {
            (true, true) => "this configuration fits the running ensemble",
            (true, false) => "this configuration does NOT fit the running ensemble",
            (false, _) => "a server CANNOT start with this configuration",
        };
        writeln!(out, "{verdict} ({})", self.against.describe_servers())?;
        self.print_findings(out, Severity::Error, "error")?;
        self.print_comparison(out, ComparisonOutcome::Differs)?;
        self.print_actions(out, Urgency::Required, "ACTION ")?;
        self.print_findings(out, Severity::Warning, "warning")?;
        self.print_actions(out, Urgency::Advised, "advice ")?;
        self.print_comparison(out, ComparisonOutcome::Note)?;
        self.print_comparison(out, ComparisonOutcome::Unchecked)?;
        self.readiness.unchecked.iter().try_for_each(|what| writeln!(out, "not checked: {what}"))
    }

    fn print_findings(&self, out: &mut dyn Write, severity: Severity, label: &str) -> io::Result<()> {
        let mut findings = self.findings.iter().filter(|finding| finding.severity == severity);
        findings.try_for_each(|finding| writeln!(out, "{label}: {finding}"))
    }

    fn print_comparison(&self, out: &mut dyn Write, outcome: ComparisonOutcome) -> io::Result<()> {
        let mut lines = self.against.lines.iter().filter(|line| line.weight == outcome);
        lines.try_for_each(|line| writeln!(out, "{line}"))
    }

    fn print_actions(&self, out: &mut dyn Write, urgency: Urgency, label: &str) -> io::Result<()> {
        for action in self.readiness.actions.iter().filter(|action| action.urgency == urgency) {
            let colon = if action.add.is_empty() { "" } else { ":" };
            writeln!(out, "{label} {}; {}{colon}", action.problem, action.remedy)?;
            action.add.iter().try_for_each(|line| writeln!(out, "            {line}"))?;
        }
        Ok(())
    }
}

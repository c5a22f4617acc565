//! The result of a doctor command: the problems found, most severe first, followed by the facts that were
//! observed.
//!
//! # Invariants
//!
//! * A report never contains a secret. Keys are identified only by version number and type, and passwords
//!   never appear.
//! * Control characters are replaced in the text output, because it can include text from remote peers.

use std::cmp::Reverse;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::codes::{Doc, FindingCode};
use crate::common::exit::ExitStatus;
use crate::config::Severity;
use crate::host::service::Assessment;
use crate::host::service::inspection::{Defect, DefectKind};

/// One problem that a check found.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Finding {
    /// An error means that something already fails. A warning means that it may fail later, or that security
    /// is weakened.
    pub severity: Severity,
    /// The stable code that identifies the kind of problem.
    pub code: &'static str,
    /// A description of this particular case, including the names and values involved.
    pub what: String,
    /// A one-sentence explanation of this kind of problem.
    pub cause: &'static str,
    /// The remedy, where possible as a command or setting to copy.
    #[serde(rename = "cure")] // The released name of the JSON field.
    pub remedy: String,
    /// Whether a request to the KDC has failed without an answer from it.
    #[serde(skip)]
    pub is_unanswered: bool,
}

/// What a key from a keytab has been seen to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyProof {
    Login,
    Decryption,
}

impl Finding {
    /// Creates a finding for a problem that already causes failures.
    pub(crate) fn error(code: impl Into<FindingCode>, what: impl Into<String>) -> Finding {
        Finding::new(Severity::Error, code.into(), what.into())
    }

    /// Creates a finding for a problem that may cause failures later, or that weakens security.
    pub(crate) fn warning(code: impl Into<FindingCode>, what: impl Into<String>) -> Finding {
        Finding::new(Severity::Warning, code.into(), what.into())
    }

    /// Creates a finding for a request that has failed without an answer from the KDC.
    pub(super) fn unanswered(what: String) -> Finding {
        let finding = Finding::warning(Doc::NotChecked, what).with_remedy("oxkeeper doctor kerberos");
        Finding { is_unanswered: true, ..finding }
    }

    fn new(severity: Severity, code: FindingCode, what: String) -> Finding {
        let remedy = code.remedy().to_owned();
        Finding { severity, code: code.name(), what, cause: code.cause(), remedy, is_unanswered: false }
    }

    /// Replaces the code's default remedy with one that is specific to this case.
    pub(crate) fn with_remedy(mut self, remedy: impl Into<String>) -> Finding {
        self.remedy = remedy.into();
        self
    }
}

/// An observation that is reported whether or not there is a problem.
#[derive(Clone, Debug, Serialize)]
struct Fact {
    name: String,
    value: String,
}

/// The findings and facts that a doctor command has collected.
#[derive(Debug, Default, Serialize)]
pub(crate) struct DoctorReport {
    findings: Vec<Finding>,
    facts: Vec<Fact>,
    /// Lines for the operator to copy verbatim, such as commands or a JAAS section.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    paste: Vec<String>,
    /// The names of the facts that describe a check that was left out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    skipped: Vec<String>,
    /// The files whose permissions were judged for the service, which the caller's own view must not contradict.
    #[serde(skip)]
    assessed: Vec<PathBuf>,
    #[serde(skip)]
    proofs: Vec<KeyProof>,
}

impl DoctorReport {
    /// Adds a problem.
    pub(crate) fn add_finding(&mut self, finding: Finding) {
        self.findings.push(finding);
    }

    pub(super) fn add_findings(&mut self, findings: impl IntoIterator<Item = Finding>) {
        self.findings.extend(findings);
    }

    pub(super) fn findings(&self) -> &[Finding] {
        &self.findings
    }

    pub(super) fn add_proof(&mut self, proof: KeyProof) {
        self.proofs.push(proof);
    }

    pub(super) fn has_proof(&self, proof: KeyProof) -> bool {
        self.proofs.contains(&proof)
    }

    /// Adds what `oxkeeper check` finds about the service's files.
    pub(super) fn add_assessment(&mut self, assessment: &Assessment) {
        self.add_fact("checked as", &assessment.checked_as);
        let secrets = assessment.loaded.settings.iter().flat_map(|settings| &settings.secret_files);
        self.assessed.extend(secrets.map(|file| file.path.clone()));
        for Defect { kind, severity, path, what, remedy } in &assessment.defects {
            let about_path = |code: Doc| {
                Finding::new(*severity, code.into(), format!("{}: {what}", path.display()))
                    .with_remedy(remedy)
            };
            self.add_finding(match kind {
                DefectKind::Startup(_) => Finding::error(Doc::Config, what),
                DefectKind::Access => about_path(Doc::FileAccess),
                DefectKind::Exposure => about_path(Doc::FileOpen),
                DefectKind::OtherFile => about_path(Doc::OtherConfig),
                DefectKind::NotChecked => about_path(Doc::NotChecked),
            });
        }
    }

    pub(super) fn is_assessed(&self, file: &Path) -> bool {
        self.assessed.iter().any(|assessed| assessed == file)
    }

    /// Records a check that this program cannot make, after which the report does not say "healthy".
    pub(super) fn add_skipped(&mut self, name: impl Into<String>, why: impl Into<String>) {
        let name = name.into();
        self.skipped.push(name.clone());
        self.add_fact(name, why);
    }

    /// Records that a part of the input was not checked, which counts as a problem.
    pub(super) fn add_incomplete(&mut self, name: &str, why: String) {
        self.add_finding(Finding::warning(Doc::NotChecked, format!("{name}: {why}")));
        self.add_skipped(name, why);
    }

    /// Adds an observation.
    pub(crate) fn add_fact(&mut self, name: impl Into<String>, value: impl Into<String>) {
        self.facts.push(Fact { name: name.into(), value: value.into() });
    }

    /// Returns at most the first `limit` of `items`, and adds a finding if any were left out. `what` names the
    /// items, in the plural.
    pub(crate) fn limit_items<'a, T>(&mut self, items: &'a [T], limit: usize, what: &str) -> &'a [T] {
        let (kept, skipped) = items.split_at(limit.min(items.len()));
        if !skipped.is_empty() {
            let value = format!("{}; only the first {limit} were checked", skipped.len());
            self.add_incomplete(&format!("{what} not checked"), value);
        }
        kept
    }

    /// Adds a line for the operator to copy. These lines are printed at the end of the report.
    pub(crate) fn add_snippet(&mut self, line: impl Into<String>) {
        self.paste.push(line.into());
    }

    /// Returns whether no problem has been found so far.
    pub(crate) fn is_healthy(&self) -> bool {
        self.findings.is_empty()
    }

    /// Prints the report and returns the exit status: 0 if no problem was found, and 1 otherwise.
    pub(crate) fn finish(mut self, json: bool) -> ExitStatus {
        // A specific diagnosis comes before the failed start that it explains.
        self.findings.sort_by_key(|f| (Reverse(f.severity), f.code == Doc::Config.text().0));
        let out = &mut crate::common::output::stdout();
        let written = match json {
            true => serde_json::to_writer_pretty(&mut *out, &self)
                .map_err(io::Error::from)
                .and_then(|()| writeln!(out)),
            false => self.print(out),
        };
        crate::common::output::report_write_error("doctor", written.and_then(|()| out.flush()));
        ExitStatus::success_if(self.is_healthy())
    }

    fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        let width = self.findings.iter().map(|f| f.code.len()).max().unwrap_or(0);
        for finding in &self.findings {
            let severity = match finding.severity {
                Severity::Error => "error",
                Severity::Warning => "warning",
                Severity::Note => "note",
            };
            writeln!(
                out,
                "{severity:<7}  {:<width$}  {}",
                finding.code,
                replace_control_chars(&finding.what)
            )?;
            writeln!(out, "         cause:  {}", finding.cause)?;
            writeln!(out, "         remedy: {}", replace_control_chars(&finding.remedy))?;
        }
        if self.is_healthy() {
            let partly = "no problem found, but not everything was checked";
            writeln!(out, "{}", if self.skipped.is_empty() { "healthy" } else { partly })?;
        }
        let width = self.facts.iter().map(|f| f.name.chars().count()).max().unwrap_or(0);
        for fact in &self.facts {
            writeln!(
                out,
                "{:<width$}  {}",
                replace_control_chars(&fact.name),
                replace_control_chars(&fact.value)
            )?;
        }
        self.paste.iter().try_for_each(|line| writeln!(out, "{}", replace_control_chars(line)))
    }
}

/// Replaces each control character with `?`.
fn replace_control_chars(text: &str) -> String {
    text.chars().map(|c| if crate::types::text::is_control(c) { '?' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::reason::Reason;

    #[test]
    fn the_worst_comes_first_and_columns_are_aligned() {
        let mut report = DoctorReport::default();
        report.add_finding(Finding::warning(Doc::UdpLost, "KDC\u{1b}[2J"));
        report.add_finding(Finding::error(Reason::KrbSkew, "412 s").with_remedy("chronyc makestep"));
        report.add_fact("a", "1");
        report.add_fact("long name", "2");
        report.findings.sort_by_key(|f| Reverse(f.severity));
        let mut out = Vec::new();
        report.print(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.starts_with("error    KRB_SKEW      412 s\n"), "{text}");
        assert!(
            text.contains("         remedy: chronyc makestep\nwarning  DOC_UDP_LOST  KDC?[2J\n"),
            "{text}"
        );
        assert!(text.ends_with("a          1\nlong name  2\n"), "{text}");
        assert_eq!(serde_json::to_value(&report).unwrap()["findings"][0]["code"], "KRB_SKEW");
    }

    #[test]
    fn items_beyond_a_limit_are_counted() {
        let mut report = DoctorReport::default();
        assert_eq!(report.limit_items(&[1, 2], 2, "servers"), [1, 2]);
        assert!(report.facts.is_empty());
        assert_eq!(report.limit_items(&[1, 2, 3], 2, "servers"), [1, 2]);
        assert_eq!(report.facts[0].name, "servers not checked");
        assert_eq!(report.facts[0].value, "1; only the first 2 were checked");
        assert!(!report.is_healthy());
    }
}

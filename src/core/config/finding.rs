//! Errors, warnings and notes about a configuration, collectively called findings.
//!
//! An error prevents the server from starting, and the process exits with status 2. Warnings and
//! notes are only reported.
//!
//! # Invariants
//!
//! * A finding never contains the value of a secret.

use std::fmt;

use serde::Serialize;

/// How serious a finding is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// For information only.
    Note,
    /// Probably a mistake, but the server still starts.
    Warning,
    /// The server does not start.
    Error,
}

/// One error, warning or note, with its location and a suggested remedy. It is displayed as
/// `source:line: key: message (remedy)`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub severity: Severity,
    /// Where the setting came from: a file name, `command line` or the name of an environment variable.
    pub source: String,
    /// Line number in the file, starting at 1.
    pub line: Option<usize>,
    /// The key concerned, if any.
    pub key: Option<String>,
    /// What is wrong.
    pub message: String,
    /// The suggested remedy. May be empty.
    #[serde(rename = "cure")] // Earlier releases use this name in JSON, so it is kept for compatibility.
    pub remedy: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source)?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        if let Some(key) = &self.key {
            write!(f, ": {key}")?;
        }
        write!(f, ": {}", self.message)?;
        if !self.remedy.is_empty() {
            write!(f, " ({})", self.remedy)?;
        }
        Ok(())
    }
}

/// The location of a piece of configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ConfigLocation {
    /// A file name, `command line` or the name of an environment variable.
    pub source: String,
    /// Line number in the file, starting at 1.
    pub line: Option<usize>,
}

impl ConfigLocation {
    /// Refers to one line of a file.
    pub(crate) fn line(source: &str, line: usize) -> Self {
        ConfigLocation { source: source.to_owned(), line: Some(line) }
    }

    /// Refers to the configuration in general, for example because a key is not set anywhere.
    pub(crate) fn unspecified() -> Self {
        ConfigLocation::whole("configuration")
    }

    /// Refers to a whole source, without a line number.
    pub fn whole(source: &str) -> Self {
        ConfigLocation { source: source.to_owned(), line: None }
    }
}

impl fmt::Display for ConfigLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}", self.source),
            None => f.write_str(&self.source),
        }
    }
}

/// All findings from loading one configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(transparent)]
pub struct Findings(pub Vec<Finding>);

impl Findings {
    /// Adds a finding. Pass an empty `key` if the finding does not concern a particular key.
    pub fn add(
        &mut self,
        severity: Severity,
        location: &ConfigLocation,
        key: &str,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.0.push(Finding {
            severity,
            source: location.source.clone(),
            line: location.line,
            key: (!key.is_empty()).then(|| clip(key)),
            message: message.into(),
            remedy: remedy.into(),
        });
    }

    pub fn error(
        &mut self,
        at: &ConfigLocation,
        key: &str,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.add(Severity::Error, at, key, what, remedy);
    }

    pub fn warn(
        &mut self,
        at: &ConfigLocation,
        key: &str,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.add(Severity::Warning, at, key, what, remedy);
    }

    pub fn note(
        &mut self,
        at: &ConfigLocation,
        key: &str,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.add(Severity::Note, at, key, what, remedy);
    }

    /// Returns whether any finding prevents the server from starting.
    pub fn has_errors(&self) -> bool {
        self.0.iter().any(|f| f.severity == Severity::Error)
    }

    pub fn errors(&self) -> impl Iterator<Item = &Finding> {
        self.0.iter().filter(|f| f.severity == Severity::Error)
    }

    /// Iterates over all findings, of any severity.
    pub fn iter(&self) -> impl Iterator<Item = &Finding> {
        self.0.iter()
    }
}

/// Truncates user-supplied text to 100 characters and replaces control characters with `?`. This keeps a
/// message on one readable line, whatever the file contains.
pub fn clip(text: &str) -> String {
    const KEEP: usize = 100;
    let mut out: String = text.chars().take(KEEP).map(|c| if c.is_control() { '?' } else { c }).collect();
    if text.chars().nth(KEEP).is_some() {
        out.push_str("...");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_displays_location_key_message_and_remedy() {
        let mut all = Findings::default();
        all.warn(&ConfigLocation::whole("JVMFLAGS"), "", "odd", "");
        assert!(!all.has_errors());
        all.error(&ConfigLocation::line("zoo.cfg", 3), "tickTime", "not a number", "write 2000");
        assert!(all.has_errors());
        let text: Vec<String> = all.iter().map(ToString::to_string).collect();
        assert_eq!(text, ["JVMFLAGS: odd", "zoo.cfg:3: tickTime: not a number (write 2000)"]);
    }

    #[test]
    fn foreign_text_is_clipped_to_one_line() {
        assert_eq!(clip("a\nb"), "a?b");
        assert_eq!(clip(&"x".repeat(200)).len(), 103);
    }
}

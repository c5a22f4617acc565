//! The result of a readiness check.

use serde::Serialize;

use crate::commands::check::names::ADMIN_SERVER;
use crate::config::keys::Key;
use crate::config::properties::escape;
use crate::config::shell::SKIPPED_COMMAND;
use crate::config::{Findings, Settings, Severity};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(in crate::commands::check) enum Urgency {
    /// Something that works today would stop working. The check fails.
    Required,
    /// Whether anything would stop working depends on clients or scripts that the check cannot see.
    Advised,
}

/// Something that the operator has to do, or to decide, before the migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(in crate::commands::check) struct Action {
    /// The kind of the action, which scripts can rely on.
    pub id: &'static str,
    pub urgency: Urgency,
    pub problem: String,
    pub remedy: String,
    /// Lines to append to zoo.cfg. ZooKeeper still starts with them.
    pub add: Vec<String>,
}

impl Action {
    /// Adds a line for zoo.cfg, escaped for the properties format.
    pub(super) fn line(&mut self, key: &str, value: &str) -> &mut Action {
        self.add.push(format!("{}={}", escape(key, " =:"), escape(value, "")));
        self
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(in crate::commands::check) struct Readiness {
    /// Whether no action is required.
    pub ready: bool,
    /// The required actions come first.
    pub actions: Vec<Action>,
    /// What could not be checked, and why.
    pub unchecked: Vec<String>,
    /// Whether the flags were compared with those of the running process.
    #[serde(skip)]
    pub has_compared_flags: bool,
}

impl Default for Readiness {
    fn default() -> Readiness {
        Readiness { ready: true, actions: Vec::new(), unchecked: Vec::new(), has_compared_flags: false }
    }
}

impl Readiness {
    pub(super) fn add(
        &mut self,
        id: &'static str,
        urgency: Urgency,
        problem: impl Into<String>,
        remedy: impl Into<String>,
    ) -> &mut Action {
        self.ready &= urgency != Urgency::Required;
        let index = self.actions.partition_point(|action| action.urgency <= urgency);
        let action = Action { id, urgency, problem: problem.into(), remedy: remedy.into(), add: Vec::new() };
        self.actions.insert(index, action);
        &mut self.actions[index]
    }

    /// Turns the warnings that this report has answered or repeated into notes.
    pub(in crate::commands::check) fn downgrade_covered(&self, findings: &mut Findings) {
        let has_admin_advice = self.actions.iter().any(|action| action.id == "admin-access");
        for finding in findings.0.iter_mut().filter(|finding| finding.severity == Severity::Warning) {
            if (self.has_compared_flags && finding.message == SKIPPED_COMMAND)
                || (has_admin_advice && finding.source == ADMIN_SERVER)
            {
                finding.severity = Severity::Note;
            }
        }
    }

    pub(super) fn skip(&mut self, what: impl Into<String>) {
        self.unchecked.push(what.into());
    }
}

/// Returns whether the operator has set `key`, to whatever value.
pub(super) fn is_set(settings: &Settings, key: &Key) -> bool {
    settings.configured_properties.contains_key(key.property)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::properties::parse_properties;

    #[test]
    fn a_line_is_read_back_with_the_same_value() {
        let value = "RULE:[1:$1@$0](.*@A\\.B)s/@.*//\n/数据😀";
        let mut report = Readiness::default();
        report.add("id", Urgency::Advised, "", "").line("key", value);
        assert!(report.ready);
        let line = &report.actions[0].add[0];
        assert!(line.is_ascii(), "{line}");
        assert_eq!(parse_properties(line.as_bytes()).unwrap()[0].value, value);
        report.add("first", Urgency::Required, "", "");
        assert!(!report.ready && report.actions[0].id == "first");
    }
}

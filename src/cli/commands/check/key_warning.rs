//! Attaches a warning to the line that sets a key.

use crate::config::report::{KeyReport, KeyVerdict};
use crate::config::{ConfigLocation, LoadedConfig};

/// Adds a warning at the line that sets `key`, and withdraws the verdict that this line works.
pub(super) fn warn_about_key(loaded: &mut LoadedConfig, key: &str, what: String, remedy: impl Into<String>) {
    let mut in_effect =
        loaded.keys.iter_mut().filter(|k| !matches!(k.verdict, KeyVerdict::Overridden { .. }));
    let location = match in_effect.rfind(|report| bare_key(report) == key) {
        Some(report) => {
            report.verdict = KeyVerdict::Wrong { why: "see the warning below".to_owned() };
            ConfigLocation { source: report.source.clone(), line: report.line }
        }
        None => ConfigLocation::whole("configuration"),
    };
    loaded.findings.warn(&location, key, what, remedy);
}

pub(super) fn bare_key(report: &KeyReport) -> &str {
    report.key.strip_prefix("zookeeper.").unwrap_or(&report.key)
}

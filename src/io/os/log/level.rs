//! Converts the configured log level into `tracing` filter directives.
//!
//! `tracing` interprets any word that it does not recognize as a module name, and then logs only that module.
//! A level such as `WARNING` would therefore silence the server. To prevent that, the text is validated here
//! before anything is passed to `tracing`.
//!
//! # Invariants
//!
//! * Every input produces a filter with a default level, and that level is `off` only if the input asks for
//!   it.

use std::fmt;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{Directive, LevelFilter};

use crate::config::finding::clip;

/// The level names used by log4j, logback, syslog and `java.util.logging`, and the numeric levels of
/// `tracing`.
const NAMES: [(LevelFilter, &[&str]); 6] = [
    (LevelFilter::OFF, &["off", "none", "0"]),
    (
        LevelFilter::ERROR,
        &["error", "err", "fatal", "severe", "crit", "critical", "alert", "emerg", "emergency", "panic", "1"],
    ),
    (LevelFilter::WARN, &["warn", "warning", "2"]),
    (LevelFilter::INFO, &["info", "informational", "notice", "config", "3"]),
    (LevelFilter::DEBUG, &["debug", "fine", "4"]),
    (LevelFilter::TRACE, &["trace", "all", "finer", "finest", "5"]),
];

/// The appender names in ZooKeeper's logging configuration, which are ignored. log4j lists them after the
/// level, as in `INFO,CONSOLE`.
const APPENDERS: [&str; 3] = ["console", "rollingfile", "tracefile"];

/// The crate name, with which the log target of every module starts.
const CRATE: &str = env!("CARGO_CRATE_NAME");

/// The target of the audit records that go to the server's log.
pub(crate) const AUDIT_TARGET: &str = "audit";

/// A part of a log level that was not understood. The server logs it and continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LevelWarning {
    /// The word is not the name of a level.
    UnknownLevel { word: String, used: LevelFilter },
    /// The left side of a `target=level` pair is not a module of the server.
    UnknownTarget(String),
}

impl fmt::Display for LevelWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LevelWarning::UnknownLevel { word, used } => write!(
                f,
                "{:?} is not a log level, so {used} is used; valid levels are error, warn, info, debug \
                 and trace",
                clip(word)
            ),
            LevelWarning::UnknownTarget(target) => write!(
                f,
                "the log level for {:?} is ignored because the server has no such module; use the form \
                 {CRATE}::kerberos=debug",
                clip(target)
            ),
        }
    }
}

/// A default log level, and levels for individual modules.
#[derive(Debug, Clone)]
pub struct LogLevel {
    default: LevelFilter,
    targets: Vec<Directive>,
    warnings: Vec<LevelWarning>,
}

impl LogLevel {
    /// Parses a comma-separated list of a level and `target=level` pairs. If the list has no level, the
    /// default is `info`.
    pub fn parse(text: &str) -> Self {
        let mut level = LogLevel { default: LevelFilter::INFO, targets: Vec::new(), warnings: Vec::new() };
        let mut unknown = Vec::new();
        // Values from properties files and container environment variables may still include quotes or a
        // trailing comment.
        let text = text.split_once('#').map_or(text, |(before, _)| before);
        for part in text.split(',').map(trim).filter(|part| !part.is_empty()) {
            // The `=` in a span filter such as `target[span{field=value}]` does not introduce a level.
            if let Some((target, word)) = part.rsplit_once('=').filter(|_| !part.ends_with(']')) {
                level.add_target(trim(target), trim(word));
            } else if let Some(named) = by_name(part) {
                level.default = named;
            } else if is_target(part) {
                // As in `tracing`, a target without a level enables all of its events.
                level.add_target(part, "trace");
            } else if !APPENDERS.iter().any(|name| name.eq_ignore_ascii_case(part)) {
                unknown.push(part.to_owned());
            }
        }
        let used = level.default;
        level.warnings.extend(unknown.into_iter().map(|word| LevelWarning::UnknownLevel { word, used }));
        level
    }

    /// Returns warnings about the parts of the text that were not understood.
    pub(crate) fn warnings(&self) -> &[LevelWarning] {
        &self.warnings
    }

    pub(super) fn filter(&self) -> EnvFilter {
        let default = EnvFilter::default().add_directive(self.default.into());
        // As in ZooKeeper, the general level does not apply to audit records. A later directive replaces this one.
        let audit = format!("{AUDIT_TARGET}=info").parse().ok().filter(|_| self.default < LevelFilter::INFO);
        audit.into_iter().chain(self.targets.iter().cloned()).fold(default, EnvFilter::add_directive)
    }

    fn add_target(&mut self, target: &str, word: &str) {
        let named = by_name(word);
        let used = named.unwrap_or(LevelFilter::INFO);
        let Some(directive) = format!("{target}={used}").parse().ok().filter(|_| is_target(target)) else {
            self.warnings.push(LevelWarning::UnknownTarget(target.to_owned()));
            return;
        };
        self.targets.push(directive);
        if named.is_none() {
            self.warnings.push(LevelWarning::UnknownLevel { word: word.to_owned(), used });
        }
    }
}

fn trim(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || c == '"' || c == '\'')
}

fn by_name(word: &str) -> Option<LevelFilter> {
    let word = word.to_ascii_lowercase();
    // Also accept the names from `syslog.h`, such as `LOG_WARNING`.
    let word = word.strip_prefix("log_").unwrap_or(&word);
    NAMES.iter().find(|(_, names)| names.contains(&word)).map(|(level, _)| *level)
}

/// Returns whether `text` names one of the server's modules, a span or the audit records.
fn is_target(text: &str) -> bool {
    text.starts_with(CRATE) || text.starts_with('[') || text == AUDIT_TARGET
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str) -> (String, usize) {
        let level = LogLevel::parse(text);
        (level.filter().to_string().replace("audit=info,", ""), level.warnings().len())
    }

    #[test]
    fn only_their_own_level_suppresses_audit_records() {
        let filter = |text| LogLevel::parse(text).filter().to_string();
        assert_eq!(filter("WARN,CONSOLE"), "audit=info,warn");
        assert_eq!(filter("off"), "audit=info,off");
        assert_eq!(filter("warn,audit=error"), "audit=error,warn");
    }

    #[test]
    fn the_names_of_log4j_logback_and_syslog_are_levels() {
        for (level, texts) in [
            ("off", &["OFF", "0"][..]),
            ("error", &["ERROR", "FATAL", "emerg", "alert", "crit", "err", "SEVERE"]),
            ("warn", &["WARN", "warning", "LOG_WARNING", "\"warn\"", " warn # for now", "WARN, CONSOLE"]),
            ("info", &["Info", "notice", "", " ", ",", "INFO,ROLLINGFILE"]),
            ("debug", &["DEBUG", "FINE", "'debug'", "4"]),
            ("trace", &["TRACE", "ALL", "finest"]),
        ] {
            for text in texts {
                assert_eq!(read(text), (level.to_owned(), 0), "{text:?}");
            }
        }
    }

    #[test]
    fn any_other_word_is_reported_and_means_info() {
        for text in ["verbose", "inf0", "9", "debug info", "level=debug", "org.apache.zookeeper=OFF", "="] {
            assert_eq!(read(text), ("info".to_owned(), 1), "{text:?}");
        }
        let warning = LogLevel::parse("loud,debug").warnings()[0].to_string();
        assert!(warning.starts_with("\"loud\" is not a log level, so debug is used"), "{warning}");
    }

    #[test]
    fn a_level_for_one_module_does_not_silence_the_others() {
        assert_eq!(read("oxkeeper::zab=FINE"), ("oxkeeper::zab=debug,info".to_owned(), 0));
        assert_eq!(read("oxkeeper::zab"), ("oxkeeper::zab=trace,info".to_owned(), 0));
        assert_eq!(read("fatal, oxkeeper::zab = all"), ("oxkeeper::zab=trace,error".to_owned(), 0));
        assert_eq!(read("warn,oxkeeper::zab=loud"), ("oxkeeper::zab=info,warn".to_owned(), 1));
    }

    proptest! {
        #[test]
        fn no_text_switches_the_log_off_by_accident(text in "[a-e\\[\\]{}=,: \"]{0,30}|oxkeeper[a-e\\[\\]{}=,:]{0,20}") {
            let level = LogLevel::parse(&text);
            prop_assert_ne!(level.default, LevelFilter::OFF);
            prop_assert!(level.filter().max_level_hint().is_none_or(|most| most >= LevelFilter::INFO));
        }
    }
}

//! Describes a configuration for a report or a plan, and registers its secrets with the redactor.
//!
//! This is stricter than `oxkeeper check`, whose output stays on the host. A typing error can turn a password
//! into an unknown key, an invalid value or the tail of another value, so all of those are withheld.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::redactor::{MASK, Redactor, read_text, secret_values};
use crate::config::LoadedConfig;
use crate::config::finding::{Finding, clip};
use crate::config::jaas::{Jaas, LoginModule};
use crate::config::keys::{self, ConfigValueKind, Key};
use crate::config::properties::parse_properties;
use crate::config::report::{KeyReport, KeyVerdict};
use crate::config::sources::SettingName;
use crate::config::values::{self, ValueCheck};

/// The JAAS options whose values are shown, in lower case.
const PUBLIC_OPTIONS: [&str; 14] = [
    "principal",
    "keytab",
    "usekeytab",
    "storekey",
    "useticketcache",
    "ticketcache",
    "isinitiator",
    "credstype",
    "useccache",
    "usedefaultccache",
    "donotprompt",
    "refreshkrb5config",
    "debug",
    "username",
];

/// Registers the secrets in the files of `loaded`. Returns the keys whose values span several lines.
pub(crate) fn learn_files(
    loaded: &LoadedConfig,
    locate: impl Fn(&Path) -> PathBuf,
    redactor: &mut Redactor,
) -> BTreeSet<String> {
    let files: BTreeSet<&str> =
        loaded.keys.iter().filter(|key| key.line.is_some()).map(|key| key.source.as_str()).collect();
    let mut continued = BTreeSet::new();
    for file in files {
        let file = locate(Path::new(file));
        redactor.learn_config_file(&file);
        let entries = parse_properties(read_text(&file).as_bytes()).unwrap_or_default();
        continued
            .extend(entries.into_iter().filter(|entry| entry.last_line > entry.line).map(|entry| entry.key));
    }
    continued
}

pub(crate) fn describe(loaded: &LoadedConfig, checked_as: &str, redactor: &mut Redactor) -> String {
    let continued = learn_files(loaded, Path::to_owned, redactor);
    let mut lines = vec![format!("Checked as {checked_as}.\n\nSettings:")];
    for setting in &loaded.keys {
        let line = setting.line.map(|line| format!(":{line}")).unwrap_or_default();
        let text = match shown_part(setting, continued.contains(&setting.key), redactor) {
            ShownPart::UnknownKey => format!("{MASK}={MASK}"),
            ShownPart::Whole(key) => format!("{}={}", setting.key, key.masked(setting.written().reveal())),
            ShownPart::Beginning(head) => format!("{}={head}{MASK}", setting.key),
        };
        lines.push(format!("{}{line}: {text}{}", setting.source, describe_verdict(&setting.verdict)));
    }
    if let Some(jaas) = &loaded.jaas {
        lines.push("\nJAAS:".to_owned());
        lines.extend(describe_jaas(jaas, redactor));
    }
    lines.push("\nFindings:".to_owned());
    lines.extend(loaded.findings.iter().map(describe_finding));
    lines.join("\n")
}

fn table_entry(name: &str) -> Option<&'static Key> {
    SettingName::Key(name.to_owned()).resolve().map(|(key, ..)| key).or_else(|| keys::by_property(name))
}

/// How much of a setting's value may be shown.
pub(crate) enum ShownPart {
    UnknownKey,
    /// All of it, apart from the hashes that [`Key::masked`] removes.
    Whole(&'static Key),
    /// Only this text, which may be empty.
    Beginning(String),
}

/// Decides how much of a value may be shown, and registers the rest with the redactor.
pub(crate) fn shown_part(setting: &KeyReport, is_continued: bool, redactor: &mut Redactor) -> ShownPart {
    let value = setting.written().reveal();
    if setting.is_secret && value.parse::<bool>().is_err() {
        redactor.learn(value);
    }
    let Some(key) = table_entry(&setting.key) else {
        // Properties of the JVM name directories that also appear in paths that the reader needs.
        if !Path::new(value).exists() {
            redactor.suspect(value);
        }
        return ShownPart::UnknownKey;
    };
    if key.kind == ConfigValueKind::Secret {
        redactor.suspect(value);
        redactor.suspect(value.rsplit(':').next().unwrap_or_default());
        return ShownPart::Beginning(String::new());
    }
    learn_named_file(key, Path::new(value), redactor);
    let head = before_comment(value);
    // A stray backslash appends the next line to a value. Only name rules commonly span lines.
    let is_shown = (!is_continued || head.starts_with("RULE:")) && is_plausible(key, head, &setting.verdict);
    let shown = if is_shown { head } else { "" };
    let withheld = &value[shown.len()..];
    if !withheld.is_empty() {
        // Messages quote a value whole, clipped, or one item at a time.
        redactor.learn(withheld);
        redactor.suspect(clip(value).strip_prefix(shown).unwrap_or_default());
        withheld.split([' ', '\t', '#', ',', ':', ';', '=']).for_each(|item| redactor.suspect(item));
    }
    for identity in value.split(',').filter(|item| item.to_ascii_lowercase().contains("digest:")) {
        redactor.suspect(identity.splitn(3, ':').nth(2).unwrap_or_default());
    }
    if withheld.is_empty() {
        ShownPart::Whole(key)
    } else {
        ShownPart::Beginning(key.masked(shown).into_owned())
    }
}

/// Returns `value` up to a `#`, or up to white space that does not separate the items of a list.
fn before_comment(value: &str) -> &str {
    let separates_items = |at: usize| {
        value[..at].trim_end().ends_with(',')
            || [",", "RULE:", "DEFAULT"].iter().any(|item| value[at..].trim_start().starts_with(*item))
    };
    let end = value.char_indices().find(|&(at, c)| c == '#' || (c.is_whitespace() && !separates_items(at)));
    end.map_or(value, |(at, _)| &value[..at])
}

/// Returns whether `value` is evidently meant for `key`, even if it is invalid.
fn is_plausible(key: &Key, value: &str, verdict: &KeyVerdict) -> bool {
    let is_number = value.trim_end_matches(['m', 's', 'h', 'k', 'K', 'M', 'G', 'B']).parse::<i64>().is_ok();
    match key.kind {
        _ if !secret_values(value).is_empty() => false,
        ConfigValueKind::Path => Path::new(value).exists() || (value.contains('/') && !holds_passwords(key)),
        ConfigValueKind::Int { .. }
        | ConfigValueKind::Bool
        | ConfigValueKind::Text
        | ConfigValueKind::List
            if is_number =>
        {
            true
        }
        ConfigValueKind::Class { .. } if value.matches('.').count() >= 2 => true,
        ConfigValueKind::Member => value.split(':').skip(1).any(|port| port.parse::<u16>().is_ok()),
        ConfigValueKind::Text | ConfigValueKind::List => !matches!(verdict, KeyVerdict::Wrong { .. }),
        _ => matches!(values::check(key, value), ValueCheck::Valid(_)),
    }
}

fn holds_passwords(key: &Key) -> bool {
    key.id().ends_with("passwordPath") || key.id() == keys::SESSION_SECRET_FILE.id()
}

/// Registers the secrets in the file that `key` names. This does not depend on a valid configuration.
fn learn_named_file(key: &Key, path: &Path, redactor: &mut Redactor) {
    if key.id() == keys::JAAS_CONFIG.id() {
        redactor.learn_config_file(path);
    } else if holds_passwords(key) {
        // Among session secrets, `zookeeper` is a keyword.
        let is_keyword =
            |line: &str| key.id() == keys::SESSION_SECRET_FILE.id() && matches!(line, "zookeeper" | "#");
        read_text(path).lines().filter(|line| !is_keyword(line.trim())).for_each(|line| redactor.learn(line));
    } else if key.id().ends_with("keyStore.location") {
        let text = read_text(path);
        let body = text.split("PRIVATE KEY-----").nth(1).unwrap_or_default();
        body.lines().for_each(|line| redactor.suspect(line));
    }
}

fn describe_verdict(verdict: &KeyVerdict) -> String {
    match verdict {
        KeyVerdict::Works => String::new(),
        KeyVerdict::NoMeaning { .. } | KeyVerdict::Later { .. } => "  (no effect)".to_owned(),
        KeyVerdict::Refused { .. } | KeyVerdict::Wrong { .. } => "  (rejected)".to_owned(),
        KeyVerdict::Unknown { .. } => "  (unknown)".to_owned(),
        KeyVerdict::Overridden { by } => format!("  (overridden by {by})"),
    }
}

fn describe_jaas(jaas: &Jaas, redactor: &mut Redactor) -> Vec<String> {
    let mut lines = Vec::new();
    for section in &jaas.sections {
        for module in &section.modules {
            lines.push(format!("{}: {} {:?}", section.name, module.class, module.flag));
            lines.extend(
                shown_options(module, redactor).iter().map(|(name, value)| format!("    {name}={value}")),
            );
        }
    }
    lines
}

/// Returns the name and the value of each option as they may be shown, and registers the others with the redactor.
pub(crate) fn shown_options<'a>(module: &'a LoginModule, redactor: &mut Redactor) -> Vec<(&'a str, &'a str)> {
    for (_, password) in module.digest_users().chain(module.digest_login()) {
        redactor.learn(password.reveal());
    }
    let mut shown = Vec::new();
    for (name, value) in &module.options {
        if PUBLIC_OPTIONS.contains(&name.to_ascii_lowercase().as_str()) {
            shown.push((name.as_str(), before_comment(value.reveal())));
        } else {
            redactor.suspect(value.reveal());
            // The rest of an unquoted password can be read as the name of another option.
            let is_known = name.starts_with("user_") || name.eq_ignore_ascii_case("password");
            shown.push((if is_known { name.as_str() } else { MASK }, MASK));
        }
    }
    shown
}

fn describe_finding(finding: &Finding) -> String {
    let mut shown = finding.clone();
    shown.key = shown.key.filter(|name| table_entry(name).is_some());
    // The JAAS parser quotes an undefined `${property}`, which may be a part of a password.
    if let Some((before, _)) = finding.message.split_once("${") {
        shown.message = format!("{before}${{{MASK}}}");
    }
    format!("{:?}: {shown}", finding.severity)
}

//! The configuration loader.
//!
//! [`load`] collects settings from all sources, picks the one that takes precedence for each key, and
//! validates its value. It then reads the files that the settings refer to (the dynamic configuration, `myid`
//! and the JAAS file) and checks the rules that involve several keys. It continues after an error, so that
//! the operator sees all problems at once.
//!
//! # Invariants
//!
//! * The result contains settings if and only if no finding is an error.
//! * If a key is set more than once, one setting takes effect and the others are reported as overridden.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::limits::CONFIG_MAX_BYTES;

use super::finding::{ConfigLocation, Findings, clip};
use super::jaas::decode_jaas;
use super::jaas::{Jaas, parse_jaas};
use super::java_paths;
use super::java_values;
use super::keys::{self, ConfigValueKind, Key, PREFIX};
use super::myid::parse_myid;
use super::parsed_values::ParsedValues;
use super::properties::PropertyEntry;
use super::quorum::{self, Ensemble, version_of_file_name};
use super::report::{KeyReport, KeyVerdict};
use super::rules;
use super::secret::Secret;
use super::secret_files;
use super::settings::Settings;
use super::sources::{
    CollectedSettings, ConfigFileReader, IgnoredFlag, Invocation, LoadRequest, PropertiesFile, RawSetting,
    SettingName, read_properties,
};
use super::suggest;
use super::tls_rules;
use super::value_lints;
use super::values::{ConfigValue, ValueCheck, default_of};

/// Names that guides and start scripts put into many configurations, each with the reason why it has no effect.
const CUSTOMARY: [(&str, &str); 4] = [
    ("jaasLoginRenew", "ZooKeeper does not read it either"),
    ("requireClientAuthScheme", "ZooKeeper does not read it either; see sessionRequireClientSASLAuth"),
    ("zookeeper.root.logger", "it configures ZooKeeper's logging library"),
    ("zookeeper.log.threshold", "it configures ZooKeeper's logging library"),
];

/// The result of loading a configuration.
#[derive(Debug, Default)]
pub struct LoadedConfig {
    /// The settings, or `None` if any finding is an error.
    pub settings: Option<Settings>,
    /// What could be read of the settings, if `settings` is `None`. They can only serve to explain the errors.
    pub rejected_settings: Option<Box<Settings>>,
    pub garbled_directories: Vec<java_paths::GarbledDirectory>,
    /// All errors, warnings and notes.
    pub findings: Findings,
    /// A report on how each setting was treated.
    pub keys: Vec<KeyReport>,
    /// JVM flags that have no effect in Oxkeeper.
    pub ignored_flags: Vec<IgnoredFlag>,
    /// The Java agents and JMX options about which `findings` has a warning.
    pub lost_monitoring: BTreeSet<String>,
    /// The log level from `ZOO_LOG4J_PROP`, if that variable is set.
    pub log_level: Option<String>,
    /// The parsed JAAS file, if one is configured and could be parsed.
    pub jaas: Option<Arc<Jaas>>,
    /// The data directory and the transaction log directory. These are available even if the configuration
    /// has errors.
    pub directories: Option<(PathBuf, PathBuf)>,
}

/// The maximum number of unknown keys for which a spelling suggestion is computed. This bounds the work if
/// the file is not a zoo.cfg at all.
const MAX_SUGGESTIONS: usize = 100;

/// Loads and validates a configuration. This never fails; problems are reported as findings in the result.
pub fn load(request: &LoadRequest, files: &dyn ConfigFileReader) -> LoadedConfig {
    let mut loader = ConfigLoader {
        files,
        out: LoadedConfig::default(),
        given: ParsedValues::default(),
        unknown: BTreeMap::new(),
        configured_properties: BTreeMap::new(),
    };
    let mut collected = CollectedSettings::gather(request, files, &mut loader.out.findings);
    loader.out.lost_monitoring = std::mem::take(&mut collected.lost_monitoring);
    if matches!(request.invocation, Invocation::File(_)) && collected.raws.is_empty() {
        // No settings could be read. Further findings, such as a missing `dataDir`, would only distract from
        // the real error.
        if loader.out.findings.has_errors() {
            return loader.out;
        }
    }
    loader.out.ignored_flags = std::mem::take(&mut collected.ignored);
    loader.out.log_level = collected.log_level.take();
    loader.apply_all(&collected.raws);
    let mut settings = Settings::read(&loader.given);
    settings.unknown_properties = std::mem::take(&mut loader.unknown);
    settings.configured_properties = std::mem::take(&mut loader.configured_properties);
    let directories = java_paths::resolve(&loader.given, &mut settings, files, &mut loader.out.findings);
    loader.out.directories = directories.known;
    loader.out.garbled_directories = directories.garbled;
    // The rules below need the member list and this server's id.
    loader.load_members(request, &collected.raws, &mut settings);
    loader.load_my_id(&mut settings);
    rules::check_all(&loader.given, &mut settings, &mut loader.out.findings);
    // This must run after `check_all`, because it downgrades some of the errors from those rules to warnings.
    tls_rules::downgrade_unused_errors(&settings, &mut loader.out.findings, &mut loader.out.keys);
    loader.load_jaas(&collected, &mut settings);
    settings.secret_files = secret_files::collect(&loader.out.keys, loader.out.jaas.as_deref(), &settings);
    loader.mark_invalid();
    super::grammar::check(&collected.raws, &settings, &mut loader.out.keys, &mut loader.out.findings);
    if loader.out.findings.has_errors() {
        loader.out.rejected_settings = Some(Box::new(settings));
    } else {
        loader.out.settings = Some(settings);
    }
    loader.out
}

struct ConfigLoader<'a> {
    files: &'a dyn ConfigFileReader,
    out: LoadedConfig,
    /// The validated values of the settings that take effect.
    given: ParsedValues,
    /// Unknown keys and their values, by system property name.
    unknown: BTreeMap<String, Secret>,
    /// Known keys and their values with secrets masked, by system property name.
    configured_properties: BTreeMap<String, String>,
}

/// A setting together with its entry in the key table.
struct KnownSetting<'a> {
    raw: &'a RawSetting,
    key: &'static Key,
    /// Whether the setting uses an unprefixed property that applies only if the `zookeeper.` form is not set.
    fallback: bool,
}

impl ConfigLoader<'_> {
    /// Groups the settings by key, and validates the one that takes precedence in each group. `raws` must be
    /// ordered from lowest to highest precedence.
    fn apply_all(&mut self, raws: &[RawSetting]) {
        let mut by_id: BTreeMap<String, Vec<KnownSetting>> = BTreeMap::new();
        for raw in raws {
            match raw.name.resolve() {
                Some((key, id, fallback)) => {
                    by_id.entry(id).or_default().push(KnownSetting { raw, key, fallback });
                }
                None => self.unknown_key(raw),
            }
        }
        for (id, mut all) in by_id {
            // Move fallback properties to the front. The sort is stable, so the last element is the regular
            // setting with the highest precedence, if there is one.
            all.sort_by_key(|k| !k.fallback);
            let Some(winner) = all.pop() else { continue };
            for loser in &all {
                self.report_overridden(loser, &winner);
            }
            self.apply(id, &winner);
        }
        // The settings were processed by key, but the operator expects them in file order.
        self.out.keys.sort_by(|a, b| (&a.source, a.line).cmp(&(&b.source, b.line)));
        self.out.findings.0.sort_by(|a, b| (&a.source, a.line).cmp(&(&b.source, b.line)));
    }

    fn report_overridden(&mut self, loser: &KnownSetting, winner: &KnownSetting) {
        let raw = loser.raw;
        let by = &winner.raw.location;
        let name = raw.name.text();
        // With positional arguments, `maxClientCnxns=0` is added implicitly. The operator did not write that
        // setting, so it is not reported as overridden.
        if raw.location == *by && raw.location.line.is_none() && matches!(raw.name, SettingName::Key(_)) {
            return;
        }
        if raw.text != winner.raw.text {
            let what = format!("this setting is overridden by {by}");
            // A conflict within one source is probably a mistake. Overriding from another source is usually
            // intended.
            if raw.location.source == by.source {
                self.out.findings.warn(&raw.location, name, what, "remove one of the two");
            } else {
                self.out.findings.note(&raw.location, name, what, "");
            }
        }
        let verdict = KeyVerdict::Overridden { by: by.to_string() };
        self.out.keys.push(KeyReport::new(name, &raw.text, &raw.location, Some(loser.key), verdict));
    }

    /// Validates the setting that takes precedence for a key, and stores it unless it is invalid.
    fn apply(&mut self, id: String, known: &KnownSetting) {
        let KnownSetting { raw, key, .. } = known;
        let name = raw.name.text();
        let location = &raw.location;
        let findings = &mut self.out.findings;
        if key.kind == ConfigValueKind::Path && raw.lost_backslash {
            let remedy = "separate directories with /, or write \\\\ for a literal backslash";
            findings.warn(
                location,
                name,
                "a backslash in the path was read as an escape character and removed",
                remedy,
            );
        }
        // Quotes or a trailing comment in an invalid value are probably what makes it invalid, so the remedy
        // for that mistake replaces the generic one.
        // The text of Oxkeeper's own keys has a grammar, whose check is stricter.
        let has_grammar = key.is_oxkeeper_only && key.kind == ConfigValueKind::Text;
        let habit = value_lints::lint(key.kind, &raw.text).filter(|_| !has_grammar);
        let with_habit = |remedy: String| habit.map_or(remedy, |(why, remedy)| format!("{why}: {remedy}"));
        let value = match java_values::interpret(key, &raw.text) {
            ValueCheck::Valid(value) => {
                if let Some((what, remedy)) = habit {
                    findings.warn(location, name, what, remedy);
                }
                Some(value)
            }
            ValueCheck::Adjusted(value, what, remedy) => {
                findings.warn(location, name, what, with_habit(remedy));
                Some(value)
            }
            ValueCheck::Unset(what, remedy) => {
                findings.warn(location, name, what, with_habit(remedy));
                None
            }
            ValueCheck::Invalid(what, remedy) => {
                findings.error(location, name, what.as_str(), with_habit(remedy));
                self.out.keys.push(self.key_report(known, KeyVerdict::Wrong { why: what }));
                return;
            }
        };
        self.record(id, known, value);
    }

    /// Records a setting and reports how it is treated. `value` is `None` if the setting is ignored and the
    /// default applies.
    fn record(&mut self, id: String, known: &KnownSetting, value: Option<ConfigValue>) {
        let KnownSetting { raw, key, .. } = known;
        let name = raw.name.text();
        let location = &raw.location;
        if !key.is_environment() {
            let property = if key.property.is_empty() || key.property.contains('<') {
                format!("{PREFIX}{id}")
            } else {
                key.property.to_owned()
            };
            self.configured_properties.insert(property, key.masked(&raw.text).into_owned());
        }
        let default = default_of(key).unwrap_or(ConfigValue::Text(String::new()));
        let is_default = raw.text == key.default || value.as_ref().is_none_or(|value| *value == default);
        let verdict = KeyVerdict::of(key.status, is_default);
        if let KeyVerdict::Refused { why } = &verdict {
            let what = format!("refused: {why}");
            self.out.findings.error(location, name, what, "remove this setting");
        }
        let mut line = self.key_report(known, verdict);
        let used = match &value {
            Some(value) => value.to_string(),
            None => key.default.strip_prefix("= ").unwrap_or(key.default).to_owned(),
        };
        if key.kind != ConfigValueKind::Secret && !used.eq_ignore_ascii_case(&raw.text) {
            line.used = Some(clip(&key.masked(&used)));
        }
        self.out.keys.push(line);
        if let Some(value) = value {
            self.given.insert(id, value, location.clone());
        }
    }

    fn key_report(&self, known: &KnownSetting, verdict: KeyVerdict) -> KeyReport {
        let raw = known.raw;
        KeyReport::new(raw.name.text(), &raw.text, &raw.location, Some(known.key), verdict)
    }

    /// Marks a setting as invalid in its report if a later check, such as a rule that involves several keys,
    /// raised an error for it.
    fn mark_invalid(&mut self) {
        for error in self.out.findings.errors() {
            let named = |k: &&mut KeyReport| {
                k.source == error.source && k.line == error.line && Some(&k.key) == error.key.as_ref()
            };
            let settled =
                |k: &KeyReport| matches!(k.verdict, KeyVerdict::Wrong { .. } | KeyVerdict::Refused { .. });
            if let Some(report) = self.out.keys.iter_mut().find(named).filter(|k| !settled(k)) {
                report.verdict = KeyVerdict::Wrong { why: error.message.clone() };
            }
        }
    }

    /// Handles a setting that is not in the key table. It is kept as a property, and causes one warning
    /// unless it appears to be meant for the JVM.
    fn unknown_key(&mut self, raw: &RawSetting) {
        let name = raw.name.text();
        if let Some((_, why)) = CUSTOMARY.iter().find(|(customary, _)| *customary == name) {
            let verdict = KeyVerdict::NoMeaning { why: (*why).to_owned() };
            return self.out.keys.push(KeyReport::new(name, &raw.text, &raw.location, None, verdict));
        }
        let near = if self.unknown.len() < MAX_SUGGESTIONS { suggest::suggestion(&raw.name) } else { None };
        let ours = match &raw.name {
            SettingName::Key(key) => Some(format!("{PREFIX}{key}")),
            SettingName::Property(p) => p.starts_with(PREFIX).then(|| p.clone()),
        };
        // A property without the `zookeeper.` prefix probably belongs to the JVM or a library, unless it
        // looks like a misspelled key.
        let Some(property) = ours.or_else(|| near.as_ref().map(|_| name.to_owned())) else {
            let why = "this property is meant for the JVM or a Java library".to_owned();
            let report = KeyReport::new(name, &raw.text, &raw.location, None, KeyVerdict::NoMeaning { why });
            self.out.keys.push(report);
            return;
        };
        let remedy = match (&near, value_lints::odd_character(name)) {
            (_, Some(odd)) => format!("{odd}: retype the line"),
            (Some(near), None) => format!("did you mean {near}?"),
            (None, None) => "remove it".to_owned(),
        };
        self.out.findings.warn(&raw.location, name, "this key is unknown and has no effect", remedy);
        let verdict = KeyVerdict::Unknown { nearest: near };
        self.out.keys.push(KeyReport::new(name, &raw.text, &raw.location, None, verdict));
        self.unknown.insert(property, Secret::new(raw.text.as_str()));
    }

    /// Reads the ensemble's members from the dynamic configuration file if one is configured, and from
    /// zoo.cfg otherwise.
    fn load_members(&mut self, request: &LoadRequest, raws: &[RawSetting], settings: &mut Settings) {
        let multi = settings.quorum.multi_address_enabled;
        let own = raws
            .iter()
            .filter(|raw| matches!(&raw.name, SettingName::Key(key) if quorum::kind_of(key).is_some()));
        if let Invocation::File(config) = &request.invocation {
            settings.quorum.config_file = Some(config.clone());
        }
        let Some(path) = settings.quorum.dynamic_config_file.clone() else {
            let entries = own.map(|raw| (raw.name.text(), raw.text.as_str(), &raw.location));
            settings.quorum.ensemble = Ensemble::read(entries, multi, &mut self.out.findings);
            return;
        };
        for raw in own.filter(|raw| raw.name.text() != "version") {
            let remedy = format!("move it to {}", path.display());
            let what =
                "this line belongs in the dynamic configuration file, because dynamicConfigFile is set";
            self.out.findings.error(&raw.location, raw.name.text(), what, remedy);
        }
        let Some(PropertiesFile { entries, .. }) = read_properties(&path, self.files, &mut self.out.findings)
        else {
            return;
        };
        settings.quorum.ensemble = self.parse_dynamic_file(&path, &entries, multi);
        settings.quorum.ensemble.version = version_of_file_name(&path.display().to_string()).unwrap_or(0);
        self.load_next_configuration(request, settings, multi);
    }

    /// Parses a dynamic configuration file, which may contain only server, group and weight lines. A
    /// `version` line is not allowed, because the version is part of the file name.
    fn parse_dynamic_file(&mut self, path: &Path, entries: &[PropertyEntry], multi: bool) -> Ensemble {
        let source = path.display().to_string();
        let mut placed = Vec::new();
        for entry in entries {
            let location = ConfigLocation::line(&source, entry.line);
            match quorum::kind_of(&entry.key) {
                Some(quorum::QuorumKeyKind::Version) => {
                    let remedy = "remove the line; the version is taken from the file name";
                    self.out.findings.error(
                        &location,
                        "version",
                        "a dynamic configuration file must not contain a version line",
                        remedy,
                    );
                }
                Some(_) => {
                    if let Some(row) = keys::by_name(&entry.key) {
                        let verdict = KeyVerdict::of(row.status, false);
                        let line = KeyReport::new(&entry.key, &entry.value, &location, Some(row), verdict);
                        self.out.keys.push(line);
                    }
                    placed.push((entry, location));
                }
                None => {
                    let remedy = "keep only server, group and weight lines in this file";
                    self.out.findings.error(
                        &location,
                        &entry.key,
                        "this key is not allowed in a dynamic configuration file",
                        remedy,
                    );
                }
            }
        }
        let entries = placed.iter().map(|(e, location)| (e.key.as_str(), e.value.as_str(), location));
        let ensemble = Ensemble::read(entries, multi, &mut self.out.findings);
        if ensemble.members.is_empty() && !self.out.findings.errors().any(|error| error.source == source) {
            // The file may have been truncated. Without this error, the member would start as a standalone
            // server and diverge from its ensemble.
            let what = "the dynamic configuration file has no server lines";
            let remedy =
                "add the ensemble's server lines, or remove dynamicConfigFile to run a standalone server";
            self.out.findings.error(&ConfigLocation::whole(&source), "", what, remedy);
        }
        ensemble
    }

    /// Reads `<zoo.cfg>.dynamic.next` if it exists. That file holds a configuration that was proposed but not
    /// yet committed when the server stopped.
    fn load_next_configuration(&mut self, request: &LoadRequest, settings: &mut Settings, multi: bool) {
        let Invocation::File(config) = &request.invocation else { return };
        let mut name = config.clone().into_os_string();
        name.push(".dynamic.next");
        let path = PathBuf::from(name);
        if !matches!(self.files.read(&path, CONFIG_MAX_BYTES), Ok(Some(_))) {
            return;
        }
        let Some(PropertiesFile { entries, .. }) = read_properties(&path, self.files, &mut self.out.findings)
        else {
            return;
        };
        let source = path.display().to_string();
        let placed: Vec<_> = entries.iter().map(|e| (e, ConfigLocation::line(&source, e.line))).collect();
        let entries = placed.iter().map(|(e, location)| (e.key.as_str(), e.value.as_str(), location));
        settings.quorum.last_seen = Some(Ensemble::read(entries, multi, &mut self.out.findings));
    }

    /// Reads the server id from the first line of the `myid` file.
    fn load_my_id(&mut self, settings: &mut Settings) {
        if settings.storage.data_dir.as_os_str().is_empty() {
            return;
        }
        let path = settings.storage.data_dir.join("myid");
        let location = ConfigLocation::whole(&path.display().to_string());
        match self.files.read(&path, CONFIG_MAX_BYTES) {
            Ok(None) => {}
            Ok(Some(bytes)) => {
                match parse_myid(&bytes).map_err(|bad| bad.explain()) {
                    Ok(id) => settings.quorum.my_id = Some(id),
                    Err((what, remedy)) if settings.quorum.is_distributed() => {
                        self.out.findings.error(&location, "", what, remedy);
                    }
                    // A standalone server needs no id, so a placeholder `myid` file installed by a package
                    // must not prevent the server from starting.
                    Err((what, remedy)) => self.out.findings.warn(&location, "", what, remedy),
                }
            }
            Err(why) => self.out.findings.error(
                &location,
                "",
                why,
                "check that dataDir is correct and that the server's user can read it",
            ),
        }
    }

    /// Reads and checks the JAAS file, if one is configured.
    fn load_jaas(&mut self, collected: &CollectedSettings, settings: &mut Settings) {
        let key = keys::JAAS_CONFIG;
        let Some(path) = &settings.auth.login_config else { return };
        let named = self.given.location_of(key);
        let findings = &mut self.out.findings;
        let bytes = match self.files.read(path, CONFIG_MAX_BYTES) {
            Ok(Some(bytes)) => bytes,
            Ok(None) => {
                let what = format!("the file {} does not exist", path.display());
                findings.error(&named, key.id(), what, "set this key to the path of the JAAS file");
                return;
            }
            Err(why) => {
                let what = format!("{}: {why}", path.display());
                findings.error(&named, key.id(), what, "make the file readable by the server's user");
                return;
            }
        };
        let source = path.display().to_string();
        let property = |name: &str| collected.property(name).map(str::to_owned);
        let text = match decode_jaas(&bytes) {
            Ok(text) => text,
            Err(bad) => {
                let (what, remedy) = bad.explain();
                findings.error(&ConfigLocation::whole(&source), "", what, remedy);
                return;
            }
        };
        match parse_jaas(&text, &property) {
            Ok(jaas) => {
                for (line, what, remedy) in jaas.syntax_warnings() {
                    findings.warn(&ConfigLocation::line(&source, line), "", what, remedy);
                }
                rules::check_jaas(&jaas, settings, &ConfigLocation::whole(&source), findings);
                settings.jaas = Some(Arc::new(jaas));
                self.out.jaas.clone_from(&settings.jaas);
            }
            Err(bad) => {
                let what = format!("the JAAS file is invalid: expected {}", bad.expected);
                findings.error(
                    &ConfigLocation::line(&source, bad.line),
                    "",
                    what,
                    "correct the JAAS file at this line",
                );
            }
        }
    }
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;

//! Collects raw settings from all configuration sources, in order of precedence.
//!
//! From lowest to highest precedence, the sources are:
//!
//! * zoo.cfg
//! * the shell files next to it: Debian's `environment`, `zookeeper-env.sh` and `java.env`
//! * the environment variables `SERVER_JVMFLAGS` and `JVMFLAGS`
//! * the command line
//!
//! Within one source, a later setting overrides an earlier one, as in Java. This module does no I/O itself;
//! the caller supplies the environment and reads the files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Serialize;

use crate::limits::CONFIG_MAX_BYTES;

use super::credentials;
use super::finding::{ConfigLocation, Findings};
use super::flags::{JvmFlag, parse_flags, parse_property};
use super::keys::{self, ConfigValueKind, Key, PREFIX};
use super::properties::{BadProperties, PropertyEntry, decode_text, parse_properties};
use super::shell::parse_assignments;

/// The loader's access to the file system.
pub trait ConfigFileReader {
    /// Returns the contents of a file, or `None` if it does not exist. If the file is longer than `limit`
    /// bytes, only `limit + 1` bytes are returned, which lets the caller detect that it is too large.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error message if the file cannot be read.
    fn read(&self, path: &Path, limit: usize) -> Result<Option<Vec<u8>>, String>;

    /// Returns whether `path` is a directory.
    fn is_directory(&self, _path: &Path) -> bool {
        false
    }

    /// Returns whether `path` is a directory that is not empty.
    fn has_entries(&self, _path: &Path) -> bool {
        false
    }

    /// Returns whether two paths refer to the same file or directory.
    fn is_same(&self, one: &Path, other: &Path) -> bool {
        one == other
    }
}

/// The two ways to pass a configuration to the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Invocation {
    /// The path of a zoo.cfg file.
    File(PathBuf),
    /// ZooKeeper's positional form: `port dataDir [tickTime [maxClientCnxns]]`.
    Arguments(Vec<String>),
}

/// The input of the loader.
#[derive(Debug, Clone)]
pub struct LoadRequest {
    /// The zoo.cfg path or the positional arguments.
    pub invocation: Invocation,
    /// System properties from the command line, as `name=value` with or without `-D`.
    pub properties: Vec<String>,
    /// The process environment. The loader reads only the variables that it knows, and those that shell files
    /// such as `java.env` refer to.
    pub environment: BTreeMap<String, String>,
}

impl LoadRequest {
    /// Creates a request for a zoo.cfg file, without properties or environment variables.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        LoadRequest {
            invocation: Invocation::File(path.into()),
            properties: Vec::new(),
            environment: BTreeMap::new(),
        }
    }
}

/// The name of a setting, and whether it was written as a key or as a system property.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SettingName {
    /// A key of zoo.cfg.
    Key(String),
    /// A system property.
    Property(String),
}

impl SettingName {
    /// Returns the name as it was written.
    pub(crate) fn text(&self) -> &str {
        match self {
            SettingName::Key(text) | SettingName::Property(text) => text,
        }
    }

    /// Looks the name up in the key table. Returns the table entry, the id under which the value is stored,
    /// and whether the name is a fallback. A fallback is an unprefixed property, such as
    /// `fsync.warningthresholdms`, that applies only if the form with `zookeeper.` is not set.
    pub fn resolve(&self) -> Option<(&'static Key, String, bool)> {
        match self {
            SettingName::Key(name) => {
                // ZooKeeper turns any other zoo.cfg key into the property `zookeeper.<key>`. Oxkeeper
                // additionally accepts properties such as `jute.maxbuffer` in zoo.cfg.
                let prefixed = || keys::by_property(&format!("{PREFIX}{name}"));
                let unprefixed = || keys::by_property(name).filter(|k| k.name.is_empty());
                let key = keys::by_name(name).or_else(prefixed).or_else(unprefixed)?;
                let id = if key.family().is_some() { name } else { key.id() };
                Some((key, id.to_owned(), false))
            }
            SettingName::Property(name) => {
                let key = keys::by_property(name)?;
                let id = match key.family() {
                    Some(_) => name.strip_prefix(PREFIX).unwrap_or(name),
                    None => key.id(),
                };
                let fallback = key.name.is_empty() && keys::by_name(name).is_some();
                Some((key, id.to_owned(), fallback))
            }
        }
    }
}

/// One setting as it was written, before validation.
#[derive(Clone)]
pub(crate) struct RawSetting {
    /// The key or property name.
    pub name: SettingName,
    /// The trimmed value, which may be a secret.
    pub text: String,
    /// Where the setting appears.
    pub location: ConfigLocation,
    /// Whether unescaping removed a backslash from the value, which usually indicates a Windows path.
    pub lost_backslash: bool,
    /// Whether the file is not valid UTF-8, and was therefore read as ISO-8859-1.
    pub is_latin1: bool,
}

/// A JVM flag that has no effect in Oxkeeper.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct IgnoredFlag {
    /// Where the flag appears.
    pub source: String,
    /// The flag, without any value after `=`.
    pub flag: String,
}

/// The settings from all sources, before validation.
#[derive(Default)]
pub(crate) struct CollectedSettings {
    /// The settings, from lowest to highest precedence.
    pub raws: Vec<RawSetting>,
    /// JVM flags that have no effect.
    pub ignored: Vec<IgnoredFlag>,
    /// The directory in which systemd has placed credentials for this process.
    pub credentials: Option<String>,
    /// The log level from `ZOO_LOG4J_PROP`.
    pub log_level: Option<String>,
    /// The monitoring options (Java agents and JMX ports) for which a warning has already been issued.
    /// `zkServer.sh` exports the variables that the shell files assign, so the same option is often seen
    /// twice.
    pub lost_monitoring: BTreeSet<String>,
}

/// The source name that findings use for command-line arguments.
pub const COMMAND_LINE: &str = "command line";

const ENVIRONMENT_FILES: [&str; 2] = ["zookeeper-env.sh", "java.env"];
const AUTOCREATE_DISABLE: &str = "ZOO_DATADIR_AUTOCREATE_DISABLE";
/// The variables that hold JVM flags, in the order in which ZooKeeper's start script passes them to the JVM.
pub const FLAG_VARIABLES: [&str; 2] = ["SERVER_JVMFLAGS", "JVMFLAGS"];
/// The variables that hold JVM flags on Debian. Its service passes `JAVA_OPTS` to the server, and its
/// `zkServer.sh` passes the other two.
const DEBIAN_FLAG_VARIABLES: [&str; 3] = ["JAVA_OPTS", "SERVER_JVMFLAGS", "JVMFLAGS"];
const DEBIAN_CONFIG_DIRECTORY: &str = "/etc/zookeeper/conf";
/// Debian's init script reads this file after `environment`.
const DEBIAN_DEFAULTS: &str = "/etc/default/zookeeper";
/// Variables that every JVM on the host reads. Their properties are not meant for this server in particular,
/// so they are not applied. They are only checked for monitoring options.
const JVM_VARIABLES: [&str; 3] = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"];
const JMX_PORT_PROPERTY: &str = "com.sun.management.jmxremote.port";
const USE_PROMETHEUS: &str = "for metrics, set metricsProvider.className=\
    org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider and metricsProvider.httpPort in zoo.cfg";

/// A variable's value, and where it was assigned.
#[derive(Clone)]
struct Assigned(String, ConfigLocation);

/// The variables that one or more shell files assign.
type Variables = BTreeMap<String, Assigned>;

impl CollectedSettings {
    /// Collects the settings from all sources. Sources that cannot be read are reported to `findings`.
    pub(crate) fn gather(
        request: &LoadRequest,
        files: &dyn ConfigFileReader,
        findings: &mut Findings,
    ) -> Self {
        let mut all = CollectedSettings::default();
        match &request.invocation {
            Invocation::File(path) => {
                let file = read_properties(path, files, findings).unwrap_or_default();
                for entry in file.entries {
                    all.add_entry(entry, &path.display().to_string(), file.is_latin1);
                }
                let folder = path.parent().unwrap_or(Path::new(""));
                let debian = read_debian_files(folder, request, files, findings);
                all.add_variables(&|name| debian.get(name).cloned(), &DEBIAN_FLAG_VARIABLES, findings);
                for name in ENVIRONMENT_FILES {
                    // Debian's flags were added above. Hide Debian's flag variables from this file, or a
                    // reference such as `$JVMFLAGS` would add the flags a second time.
                    let of_debian = |name: &str| debian.get(name).filter(|_| !FLAG_VARIABLES.contains(&name));
                    let environment = |name: &str| match of_debian(name) {
                        Some(Assigned(text, _)) => Some(text.clone()),
                        None => {
                            request.environment.get(name).cloned().or_else(|| script_variable(name, folder))
                        }
                    };
                    let assigned = read_shell_file(&folder.join(name), &environment, files, findings);
                    all.add_variables(&|name| assigned.get(name).cloned(), &FLAG_VARIABLES, findings);
                }
            }
            Invocation::Arguments(_) => {}
        }
        let variable =
            |name: &str| Some(Assigned(request.environment.get(name)?.clone(), ConfigLocation::whole(name)));
        all.add_variables(&variable, &FLAG_VARIABLES, findings);
        for Assigned(text, location) in JVM_VARIABLES.into_iter().filter_map(variable) {
            for flag in parse_flags(&text) {
                all.check_monitoring(&flag, &location, findings);
            }
        }
        if let Invocation::Arguments(arguments) = &request.invocation {
            all.add_arguments(arguments, findings);
        }
        for text in &request.properties {
            let (name, text) = parse_property(text);
            all.add(SettingName::Property(name), text, ConfigLocation::whole(COMMAND_LINE));
        }
        all.credentials =
            request.environment.get(credentials::VARIABLE).filter(|path| !path.is_empty()).cloned();
        let directory = all.credentials.as_deref();
        for raw in &mut all.raws {
            credentials::expand(&mut raw.text, directory, &raw.location, raw.name.text(), findings);
        }
        all
    }

    /// Looks up `${name}` for the JAAS file. Returns the credentials directory, or the value of the system
    /// property with the highest precedence.
    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        if name == credentials::VARIABLE {
            return self.credentials.as_deref();
        }
        let named = |raw: &&RawSetting| matches!(&raw.name, SettingName::Property(p) if p == name);
        self.raws.iter().rev().find(named).map(|raw| raw.text.as_str())
    }

    fn add(&mut self, name: SettingName, text: String, location: ConfigLocation) {
        self.raws.push(RawSetting { name, text, location, lost_backslash: false, is_latin1: false });
    }

    fn add_entry(&mut self, entry: PropertyEntry, source: &str, is_latin1: bool) {
        self.raws.push(RawSetting {
            name: SettingName::Key(entry.key),
            text: entry.value,
            location: ConfigLocation::line(source, entry.line),
            lost_backslash: entry.lost_backslash,
            is_latin1,
        });
    }

    /// Adds the positional arguments `port dataDir [tickTime [maxClientCnxns]]`.
    fn add_arguments(&mut self, arguments: &[String], findings: &mut Findings) {
        let location = ConfigLocation::whole(COMMAND_LINE);
        if !(2..=4).contains(&arguments.len()) {
            let what = format!("expected 1 to 4 arguments, but got {}", arguments.len());
            let remedy =
                "pass a configuration file, or the arguments port dataDir [tickTime [maxClientCnxns]]";
            findings.error(&location, "", what, remedy);
            return;
        }
        // Without a configuration file, `maxClientCnxns` defaults to unlimited. A fourth argument overrides
        // this below.
        self.add(SettingName::Key(keys::MAX_CLIENT_CNXNS.id().to_owned()), "0".to_owned(), location.clone());
        let positional =
            [keys::CLIENT_PORT.id(), keys::DATA_DIR.id(), keys::TICK_TIME.id(), keys::MAX_CLIENT_CNXNS.id()];
        for (key, text) in positional.iter().zip(arguments) {
            self.add(SettingName::Key((*key).to_owned()), text.trim().to_owned(), location.clone());
        }
    }

    /// Adds the settings that come from shell or environment variables. `with_flags` lists the variables that
    /// hold JVM flags.
    fn add_variables(
        &mut self,
        variable: &dyn Fn(&str) -> Option<Assigned>,
        with_flags: &[&str],
        findings: &mut Findings,
    ) {
        let variable = |name: &str| variable(name).filter(|assigned| !assigned.0.is_empty());
        if let Some(Assigned(_, location)) = variable(AUTOCREATE_DISABLE) {
            let name = SettingName::Property("zookeeper.datadir.autocreate".to_owned());
            self.add(name, "false".to_owned(), location);
        }
        if let Some(Assigned(text, _)) = variable("ZOO_LOG4J_PROP") {
            // The level comes first; the rest are log4j's appenders.
            self.log_level = text.split(',').next().map(str::to_owned);
        }
        if let Some(Assigned(_, location)) = variable("JMXPORT") {
            self.warn_of_lost_monitoring("JMXPORT", &location, findings);
        }
        for Assigned(text, location) in with_flags.iter().filter_map(|name| variable(name)) {
            for flag in parse_flags(&text) {
                self.check_monitoring(&flag, &location, findings);
                match flag {
                    JvmFlag::Property { name, value } => {
                        self.add(SettingName::Property(name), value, location.clone());
                    }
                    JvmFlag::Ignored(flag) => {
                        self.ignored.push(IgnoredFlag { source: location.to_string(), flag });
                    }
                }
            }
        }
    }

    /// Warns about a Java agent or a JMX port. Other JVM flags can be ignored silently, but these usually
    /// feed the site's monitoring.
    fn check_monitoring(&mut self, flag: &JvmFlag, location: &ConfigLocation, findings: &mut Findings) {
        match flag {
            JvmFlag::Ignored(text) if text.starts_with("-javaagent") => {
                self.warn_of_lost_monitoring(text, location, findings);
            }
            JvmFlag::Property { name, .. } if name == JMX_PORT_PROPERTY => {
                self.warn_of_lost_monitoring(&format!("-D{name}"), location, findings);
            }
            _ => {}
        }
    }

    fn warn_of_lost_monitoring(&mut self, option: &str, location: &ConfigLocation, findings: &mut Findings) {
        if self.lost_monitoring.insert(option.to_owned()) {
            let what =
                format!("{option} is ignored because there is no JVM; monitoring that uses it gets no data");
            findings.warn(location, "", what, USE_PROMETHEUS);
        }
    }
}

/// Returns the value that ZooKeeper's `zkEnv.sh` gives a variable before it reads the shell files in `folder`.
fn script_variable(name: &str, folder: &Path) -> Option<String> {
    let folder = Path::new(".").join(folder);
    let path = match name {
        "ZOOCFGDIR" => folder,
        "ZOOKEEPER_PREFIX" => folder.join(".."),
        "ZOOBINDIR" => folder.join("../bin"),
        _ => return None,
    };
    path.into_os_string().into_string().ok()
}

/// Returns the variables from Debian's `environment` file in `folder`. If `folder` is Debian's configuration
/// directory, those from `/etc/default/zookeeper` override them.
fn read_debian_files(
    folder: &Path,
    request: &LoadRequest,
    files: &dyn ConfigFileReader,
    findings: &mut Findings,
) -> Variables {
    let path = folder.join("environment");
    // `environment` is a common name. `/etc/environment` belongs to PAM, and a directory of that name is not
    // Debian's file either.
    if folder == Path::new("/etc") || files.is_directory(&path) {
        return Variables::new();
    }
    let environment = |name: &str| request.environment.get(name).cloned();
    let mut variables = read_shell_file(&path, &environment, files, findings);
    if !variables.is_empty() && files.is_same(folder, Path::new(DEBIAN_CONFIG_DIRECTORY)) {
        let so_far =
            |name: &str| variables.get(name).map(|known| known.0.clone()).or_else(|| environment(name));
        let defaults = read_shell_file(Path::new(DEBIAN_DEFAULTS), &so_far, files, findings);
        variables.extend(defaults);
    }
    variables
}

/// Returns the variables that an optional shell file assigns. Problems are reported to `findings`.
fn read_shell_file(
    path: &Path,
    environment: &dyn Fn(&str) -> Option<String>,
    files: &dyn ConfigFileReader,
    findings: &mut Findings,
) -> Variables {
    let source = path.display().to_string();
    let bytes = match files.read(path, CONFIG_MAX_BYTES) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => return Variables::new(),
        Err(why) => {
            let remedy = "make the file readable by the server's user, or move it elsewhere";
            findings.error(&ConfigLocation::whole(&source), "", why, remedy);
            return Variables::new();
        }
    };
    let mut returns = false;
    let assignments = decode_text(&bytes).and_then(|text| {
        returns = text.contains('\r');
        let text = if returns { text.replace("\r\n", "\n").replace('\r', "\n") } else { text };
        parse_assignments(&text, environment).map_err(|_| BadProperties::ExpandsTooFar)
    });
    if returns {
        let what = "the lines end with carriage returns, which Oxkeeper ignores but a shell would include in \
             the values";
        findings.warn(&ConfigLocation::whole(&source), "", what, "save the file with Unix line endings");
    }
    let assignments = match assignments {
        Ok(assignments) => assignments,
        Err(bad) => {
            let (what, remedy) = bad.explain();
            findings.error(&ConfigLocation::whole(&source), "", what, remedy);
            return Variables::new();
        }
    };
    for (line, why) in &assignments.skipped {
        findings.warn(
            &ConfigLocation::line(&source, *line),
            "",
            *why,
            "if this line configures the server, rewrite it as a plain assignment",
        );
    }
    let located = |(name, (text, line))| (name, Assigned(text, ConfigLocation::line(&source, line)));
    assignments.vars.into_iter().map(located).collect()
}

#[derive(Default)]
pub(crate) struct PropertiesFile {
    pub entries: Vec<PropertyEntry>,
    /// See [`RawSetting::is_latin1`].
    pub is_latin1: bool,
}

/// Reads a required properties file. Problems are reported to `findings`.
pub(crate) fn read_properties(
    path: &Path,
    files: &dyn ConfigFileReader,
    findings: &mut Findings,
) -> Option<PropertiesFile> {
    let location = ConfigLocation::whole(&path.display().to_string());
    let bytes = match files.read(path, CONFIG_MAX_BYTES) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => {
            findings.error(
                &location,
                "",
                "the file does not exist",
                "check the path of the configuration file",
            );
            return None;
        }
        Err(why) => {
            findings.error(&location, "", why, "make the file readable by the server's user");
            return None;
        }
    };
    match parse_properties(&bytes) {
        Ok(mut entries) => {
            for entry in &mut entries {
                remove_joined_secret(entry, &location.source, findings);
            }
            Some(PropertiesFile { entries, is_latin1: std::str::from_utf8(&bytes).is_err() })
        }
        Err(bad) => {
            let (what, remedy) = bad.explain();
            findings.error(&ConfigLocation { line: bad.line(), ..location }, "", what, remedy);
            None
        }
    }
}

/// Removes a secret whose line has become a part of a public value, which messages and `conf` would quote.
fn remove_joined_secret(entry: &mut PropertyEntry, source: &str, findings: &mut Findings) {
    let kind = SettingName::Key(entry.key.clone()).resolve().map(|(key, ..)| &key.kind);
    if matches!(kind, None | Some(ConfigValueKind::Secret)) {
        return;
    }
    let value = entry.value.as_str();
    let name_ends = keys::all()
        .filter(|key| key.kind == ConfigValueKind::Secret)
        .flat_map(|key| value.match_indices(key.name))
        .map(|(at, name)| at + name.len());
    let Some(end) = name_ends.filter(|end| value[*end..].starts_with(['=', ':', ' ', '\t'])).min() else {
        return;
    };
    entry.value.replace_range(end.., "=***");
    let location = ConfigLocation::line(source, entry.line);
    let what = "the value includes the line of a secret, which therefore has no effect";
    let remedy = "put each key on its own line, and remove any backslash from the end of the line before it";
    // Without the secret, a path would name a different file than it does in ZooKeeper.
    if matches!(kind, Some(ConfigValueKind::Path)) {
        findings.error(&location, &entry.key, what, remedy);
    } else {
        findings.warn(&location, &entry.key, what, remedy);
    }
}

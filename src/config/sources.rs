//! Where settings come from, and which of them wins.
//!
//! From weakest to strongest: zoo.cfg, the shell files beside it (Debian's `environment`,
//! `zookeeper-env.sh`, `java.env`), `SERVER_JVMFLAGS` and `JVMFLAGS` of the environment, the
//! command line. Of equals the later wins, as in Java.
//!
//! # Invariants
//!
//! * Files are read by the caller's [`Files`]; nothing here touches the world.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Serialize;

use crate::limits::CONFIG_MAX_BYTES;

use super::credentials;
use super::finding::{Findings, Place};
use super::flags::{Flag, parse_flags, parse_property};
use super::keys::{self, Key, PREFIX};
use super::properties::{BadProperties, Entry, decode_text, parse_properties};
use super::shell::parse_assignments;

/// How the loader reads files.
pub trait Files {
    /// The content of a file of at most `limit` bytes (one more, if it is longer), or
    /// `None` if there is none.
    ///
    /// # Errors
    ///
    /// The system's words for why it cannot be read.
    fn read(&self, path: &Path, limit: usize) -> Result<Option<Vec<u8>>, String>;

    /// Whether `path` is a directory.
    fn is_directory(&self, _path: &Path) -> bool {
        false
    }

    /// Whether two paths lead to the same file or directory.
    fn is_same(&self, one: &Path, other: &Path) -> bool {
        one == other
    }
}

/// What the server is started from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Invocation {
    /// A zoo.cfg.
    File(PathBuf),
    /// Java's other form: `port dataDir [tickTime [maxClientCnxns]]`.
    Arguments(Vec<String>),
}

/// Everything the loader starts from.
#[derive(Debug, Clone)]
pub struct Request {
    /// zoo.cfg or arguments.
    pub invocation: Invocation,
    /// Properties of the command line, `name=value` with or without `-D`.
    pub properties: Vec<String>,
    /// The environment; only variables with a row in the table of keys, and those that
    /// `java.env` mentions, are looked at.
    pub environment: BTreeMap<String, String>,
}

impl Request {
    /// A zoo.cfg and nothing else.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Request {
            invocation: Invocation::File(path.into()),
            properties: Vec::new(),
            environment: BTreeMap::new(),
        }
    }
}

/// How a setting was named.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Name {
    /// A key of zoo.cfg.
    Key(String),
    /// A system property.
    Property(String),
}

impl Name {
    /// The text as it was written.
    pub fn text(&self) -> &str {
        match self {
            Name::Key(text) | Name::Property(text) => text,
        }
    }

    /// The row it belongs to with the id its value goes by, and whether it is only a
    /// fallback for a property with ZooKeeper's prefix.
    pub fn resolve(&self) -> Option<(&'static Key, String, bool)> {
        match self {
            Name::Key(name) => {
                let prefixed = || keys::by_property(&format!("{PREFIX}{name}"));
                let unprefixed = || keys::by_property(name).filter(|k| k.name.is_empty());
                let key = keys::by_name(name).or_else(prefixed).or_else(unprefixed)?;
                let id = if key.family().is_some() { name } else { key.id() };
                Some((key, id.to_owned(), false))
            }
            Name::Property(name) => {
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

/// One setting as somebody wrote it.
#[derive(Clone)]
pub struct Raw {
    /// How it was named.
    pub name: Name,
    /// Its text, trimmed. May be a secret.
    pub text: String,
    /// Where it stands.
    pub place: Place,
    /// See [`Entry::lost_backslash`].
    pub lost_backslash: bool,
}

/// A JVM flag that means nothing here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct IgnoredFlag {
    /// Where it stands.
    pub source: String,
    /// The flag; values behind `=` are left out.
    pub flag: String,
}

/// All settings in the order of their strength, weakest first.
#[derive(Default)]
pub struct Collected {
    /// The settings.
    pub raws: Vec<Raw>,
    /// Flags without meaning.
    pub ignored: Vec<IgnoredFlag>,
    /// Where systemd has put credentials for this process.
    pub credentials: Option<String>,
    /// The level in `ZOO_LOG4J_PROP`.
    pub log_level: Option<String>,
    /// Monitoring options that already have a warning. `zkServer.sh` exports what the shell files assign, so
    /// the same option is often seen twice.
    reported: BTreeSet<String>,
}

/// Source name of command line arguments in findings.
pub const COMMAND_LINE: &str = "command line";

const ENVIRONMENT_FILES: [&str; 2] = ["zookeeper-env.sh", "java.env"];
const AUTOCREATE_DISABLE: &str = "ZOO_DATADIR_AUTOCREATE_DISABLE";
/// In the order in which Java's start script puts them on its command line.
pub const FLAG_VARIABLES: [&str; 2] = ["SERVER_JVMFLAGS", "JVMFLAGS"];
/// Debian's service passes `JAVA_OPTS` to the server, and its `zkServer.sh` the other two.
const DEBIAN_FLAG_VARIABLES: [&str; 3] = ["JAVA_OPTS", "SERVER_JVMFLAGS", "JVMFLAGS"];
const DEBIAN_CONFIG_DIRECTORY: &str = "/etc/zookeeper/conf";
/// Debian's init script reads this file after `environment`.
const DEBIAN_DEFAULTS: &str = "/etc/default/zookeeper";
/// Every JVM on the host reads these, so their properties are not meant for this server in particular.
const JVM_VARIABLES: [&str; 3] = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"];
const JMX_PORT_PROPERTY: &str = "com.sun.management.jmxremote.port";
const USE_PROMETHEUS: &str = "for metrics, set metricsProvider.className=\
    org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider and metricsProvider.httpPort in zoo.cfg";

/// A variable's value, and where it was assigned.
#[derive(Clone)]
struct Assigned(String, Place);

/// The variables that one or more shell files assign.
type Variables = BTreeMap<String, Assigned>;

impl Collected {
    /// Collects from all sources; what cannot be read becomes a finding.
    pub fn gather(request: &Request, files: &dyn Files, findings: &mut Findings) -> Self {
        let mut all = Collected::default();
        match &request.invocation {
            Invocation::File(path) => {
                for entry in read_properties(path, files, findings).unwrap_or_default() {
                    all.add_entry(entry, &path.display().to_string());
                }
                let folder = path.parent().unwrap_or(Path::new(""));
                let debian = read_debian_files(folder, request, files, findings);
                all.add_variables(&|name| debian.get(name).cloned(), &DEBIAN_FLAG_VARIABLES, findings);
                for name in ENVIRONMENT_FILES {
                    // Debian's flags were added above. Expanding them here would add them a second time.
                    let of_debian = |name: &str| debian.get(name).filter(|_| !FLAG_VARIABLES.contains(&name));
                    let environment = |name: &str| match of_debian(name) {
                        Some(Assigned(text, _)) => Some(text.clone()),
                        None => request.environment.get(name).cloned(),
                    };
                    let assigned = read_shell_file(&folder.join(name), &environment, files, findings);
                    all.add_variables(&|name| assigned.get(name).cloned(), &FLAG_VARIABLES, findings);
                }
            }
            Invocation::Arguments(_) => {}
        }
        let variable =
            |name: &str| Some(Assigned(request.environment.get(name)?.clone(), Place::whole(name)));
        all.add_variables(&variable, &FLAG_VARIABLES, findings);
        for Assigned(text, place) in JVM_VARIABLES.into_iter().filter_map(variable) {
            for flag in parse_flags(&text) {
                all.check_monitoring(&flag, &place, findings);
            }
        }
        if let Invocation::Arguments(arguments) = &request.invocation {
            all.add_arguments(arguments, findings);
        }
        for text in &request.properties {
            let (name, text) = parse_property(text);
            all.add(Name::Property(name), text, Place::whole(COMMAND_LINE));
        }
        credentials::resolve(&mut all, request, findings);
        all
    }

    /// The last value of a system property, or the directory of credentials, for `${name}` in other files.
    pub fn property(&self, name: &str) -> Option<&str> {
        if name == credentials::VARIABLE {
            return self.credentials.as_deref();
        }
        let named = |raw: &&Raw| matches!(&raw.name, Name::Property(p) if p == name);
        self.raws.iter().rev().find(named).map(|raw| raw.text.as_str())
    }

    fn add(&mut self, name: Name, text: String, place: Place) {
        self.raws.push(Raw { name, text, place, lost_backslash: false });
    }

    fn add_entry(&mut self, entry: Entry, source: &str) {
        self.raws.push(Raw {
            name: Name::Key(entry.key),
            text: entry.value,
            place: Place::line(source, entry.line),
            lost_backslash: entry.lost_backslash,
        });
    }

    /// `port dataDir [tickTime [maxClientCnxns]]`.
    fn add_arguments(&mut self, arguments: &[String], findings: &mut Findings) {
        let place = Place::whole(COMMAND_LINE);
        if !(2..=4).contains(&arguments.len()) {
            let what = format!("{} arguments where 1 to 4 are expected", arguments.len());
            let cure = "give a configuration file, or: port dataDir [tickTime [maxClientCnxns]]";
            findings.error(&place, "", what, cure);
            return;
        }
        // Without a file there is no limit unless one is given.
        self.add(Name::Key("maxClientCnxns".to_owned()), "0".to_owned(), place.clone());
        for (key, text) in ["clientPort", "dataDir", "tickTime", "maxClientCnxns"].iter().zip(arguments) {
            self.add(Name::Key((*key).to_owned()), text.trim().to_owned(), place.clone());
        }
    }

    /// Takes the variables that carry settings. Those named in `with_flags` hold JVM flags.
    fn add_variables(
        &mut self,
        variable: &dyn Fn(&str) -> Option<Assigned>,
        with_flags: &[&str],
        findings: &mut Findings,
    ) {
        let variable = |name: &str| variable(name).filter(|assigned| !assigned.0.is_empty());
        if let Some(Assigned(_, place)) = variable(AUTOCREATE_DISABLE) {
            let name = Name::Property("zookeeper.datadir.autocreate".to_owned());
            self.add(name, "false".to_owned(), place);
        }
        if let Some(Assigned(text, _)) = variable("ZOO_LOG4J_PROP") {
            // The level comes first; the rest are log4j's appenders.
            self.log_level = text.split(',').next().map(str::to_owned);
        }
        if let Some(Assigned(_, place)) = variable("JMXPORT") {
            self.warn_of_lost_monitoring("JMXPORT", &place, findings);
        }
        for Assigned(text, place) in with_flags.iter().filter_map(|name| variable(name)) {
            for flag in parse_flags(&text) {
                self.check_monitoring(&flag, &place, findings);
                match flag {
                    Flag::Property { name, value } => {
                        self.add(Name::Property(name), value, place.clone());
                    }
                    Flag::Ignored(flag) => {
                        self.ignored.push(IgnoredFlag { source: place.to_string(), flag });
                    }
                }
            }
        }
    }

    /// Most JVM flags can be dropped silently. An agent or a JMX port usually feeds the site's monitoring.
    fn check_monitoring(&mut self, flag: &Flag, place: &Place, findings: &mut Findings) {
        match flag {
            Flag::Ignored(text) if text.starts_with("-javaagent") => {
                self.warn_of_lost_monitoring(text, place, findings);
            }
            Flag::Property { name, .. } if name == JMX_PORT_PROPERTY => {
                self.warn_of_lost_monitoring(&format!("-D{name}"), place, findings);
            }
            _ => {}
        }
    }

    fn warn_of_lost_monitoring(&mut self, option: &str, place: &Place, findings: &mut Findings) {
        if self.reported.insert(option.to_owned()) {
            let what =
                format!("{option} is ignored because there is no JVM; monitoring that uses it gets no data");
            findings.warn(place, "", what, USE_PROMETHEUS);
        }
    }
}

/// The variables of Debian's `environment` in `folder`, and of the defaults file that overrides it.
fn read_debian_files(
    folder: &Path,
    request: &Request,
    files: &dyn Files,
    findings: &mut Findings,
) -> Variables {
    let path = folder.join("environment");
    // The name is a common one: /etc/environment belongs to PAM, and a directory is not Debian's file either.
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

/// The variables that an optional shell file assigns; faults become findings.
fn read_shell_file(
    path: &Path,
    environment: &dyn Fn(&str) -> Option<String>,
    files: &dyn Files,
    findings: &mut Findings,
) -> Variables {
    let source = path.display().to_string();
    let bytes = match files.read(path, CONFIG_MAX_BYTES) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => return Variables::new(),
        Err(why) => {
            let cure = "make it readable or move it away";
            findings.error(&Place::whole(&source), "", why, cure);
            return Variables::new();
        }
    };
    // A script that expands to more is as wrong as one that is longer.
    let too_large = |_| BadProperties::TooLarge(CONFIG_MAX_BYTES + 1);
    let mut returns = false;
    let assignments = decode_text(&bytes).and_then(|text| {
        returns = text.contains('\r');
        let text = if returns { text.replace("\r\n", "\n").replace('\r', "\n") } else { text };
        parse_assignments(&text, environment).map_err(too_large)
    });
    if returns {
        let what =
            "its lines end with carriage returns, which a shell takes into the values; they are left out";
        findings.warn(&Place::whole(&source), "", what, "save it with the line ends of Unix");
    }
    let assignments = match assignments {
        Ok(assignments) => assignments,
        Err(bad) => {
            let (what, cure) = bad.explain();
            findings.error(&Place::whole(&source), "", what, cure);
            return Variables::new();
        }
    };
    for (line, why) in &assignments.skipped {
        findings.warn(&Place::line(&source, *line), "", *why, "settings made there are not seen");
    }
    let located = |(name, (text, line))| (name, Assigned(text, Place::line(&source, line)));
    assignments.vars.into_iter().map(located).collect()
}

/// Reads a properties file that has to be there; faults become findings.
pub fn read_properties(path: &Path, files: &dyn Files, findings: &mut Findings) -> Option<Vec<Entry>> {
    let place = Place::whole(&path.display().to_string());
    let bytes = match files.read(path, CONFIG_MAX_BYTES) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => {
            findings.error(&place, "", "there is no such file", "give the path of a configuration");
            return None;
        }
        Err(why) => {
            findings.error(&place, "", why, "make it readable for the user the server runs as");
            return None;
        }
    };
    match parse_properties(&bytes) {
        Ok(entries) => Some(entries),
        Err(bad) => {
            let (what, cure) = bad.explain();
            findings.error(&Place { line: bad.line(), ..place }, "", what, cure);
            None
        }
    }
}

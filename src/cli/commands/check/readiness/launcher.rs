//! Compares how the running ZooKeeper was started with how Oxkeeper would be.
//!
//! A launcher can pass flags that appear in none of the files that Oxkeeper reads. Kafka's takes them from
//! `KAFKA_OPTS`, and many sites have edited `zkServer.sh`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::action::{Readiness, Urgency};
use super::process::JavaProcess;
use crate::config::keys::{self, ConfigValueKind, Key, KeySupport};
use crate::config::report::{KeyReport, KeyVerdict};
use crate::config::sources::{COMMAND_LINE, SettingName};
use crate::config::{ConfigFileReader, Invocation, LoadRequest, LoadedConfig, Settings, load, values};
use crate::host::configuration::OnDisk;
use crate::host::service::{ServiceResources, user_name};
use crate::host::systemd::host::memory_directive;
use crate::os::memory::LimitSource;

/// Reports the differences. Returns the settings with which the process runs, if they can be determined.
pub(super) fn compare(
    process: &JavaProcess,
    loaded: &LoadedConfig,
    settings: &Settings,
    service: &ServiceResources,
    report: &mut Readiness,
) -> Option<Settings> {
    let config =
        settings.quorum.config_file.as_ref().map(|file| file.display().to_string()).unwrap_or_default();
    let mut keys = loaded.keys.clone();
    if service.has_systemd && service.unit.is_none() {
        // The future unit will not have the variables of the caller's shell.
        keys.retain(|line| !line.source.ends_with("JVMFLAGS"));
    }
    compare_flags(process, &keys, &config, report);
    report.has_compared_flags = true;
    check_heap_limit(process, settings, service, report);
    compare_user(process, service, report);
    check_monitoring(process, loaded, settings, report);
    let theirs = load_as(process);
    if theirs.is_none() {
        report.skip(
            "the settings of the running ZooKeeper: it was not started with a zoo.cfg; see migration.md",
        );
    }
    let directories = theirs.as_ref().and_then(|theirs| theirs.directories.as_ref());
    compare_directories(process, directories, settings, service, report);
    theirs?.settings
}

/// The files of a process, without the shell files next to zoo.cfg. Whatever it took from those is among its flags.
struct ProcessFiles<'a>(&'a JavaProcess);

impl ConfigFileReader for ProcessFiles<'_> {
    fn read(&self, path: &Path, limit: usize) -> Result<Option<Vec<u8>>, String> {
        let is_script =
            ["environment", "zookeeper-env.sh", "java.env"].iter().any(|name| path.ends_with(name));
        if is_script { Ok(None) } else { OnDisk.read(&self.0.own_view(path), limit) }
    }

    fn has_entries(&self, path: &Path) -> bool {
        OnDisk.has_entries(&self.0.own_view(path))
    }
}

fn load_as(process: &JavaProcess) -> Option<LoadedConfig> {
    let has_port = process.arguments.first().is_some_and(|word| word.parse::<u16>().is_ok());
    let invocation = match process.config_file() {
        Some(file) => Invocation::File(file),
        None if has_port => Invocation::Arguments(process.arguments.clone()),
        None => return None,
    };
    let properties =
        process.properties.iter().map(|(name, value)| format!("{name}={}", value.reveal())).collect();
    Some(load(&LoadRequest { invocation, properties, environment: BTreeMap::new() }, &ProcessFiles(process)))
}

/// Returns the entry and the id of a setting that makes a difference to Oxkeeper.
fn resolve(name: &SettingName) -> Option<(&'static Key, String)> {
    let (key, id, _) = name.resolve()?;
    let matters = matches!(key.status, KeySupport::Works | KeySupport::Refused(_));
    (matters && !key.is_oxkeeper_only && !key.is_environment()).then_some((key, id))
}

/// `config` is the source of the keys that are set in zoo.cfg.
fn compare_flags(process: &JavaProcess, keys: &[KeyReport], config: &str, report: &mut Readiness) {
    let mut of_file: BTreeMap<String, &KeyReport> = BTreeMap::new();
    let mut of_flags: BTreeMap<String, (&KeyReport, &Key)> = BTreeMap::new();
    for line in keys {
        if line.source == config {
            of_file.extend(resolve(&SettingName::Key(line.key.clone())).map(|(_, id)| (id, line)));
        } else if !matches!(line.verdict, KeyVerdict::Overridden { .. }) {
            of_flags
                .extend(resolve(&SettingName::Property(line.key.clone())).map(|(key, id)| (id, (line, key))));
        }
    }
    for (name, value) in &process.properties {
        let Some((key, id)) = resolve(&SettingName::Property(name.clone())) else { continue };
        let value = absolute_value(process, key, value.reveal());
        let ours = of_flags.remove(&id).map(|(line, _)| line);
        // A key in zoo.cfg becomes a property with ZooKeeper's prefix, so it has no effect on one without.
        let flag_wins = name == key.property && !name.starts_with("zookeeper.");
        match (of_file.get(&id).filter(|_| !flag_wins || ours.is_none()), ours) {
            (Some(line), None) if flag_wins => {
                if !is_same_value(process, key, &value, line.written().reveal()) {
                    let problem = format!(
                        "ZooKeeper takes -D{name} from its launcher, but Oxkeeper would use {config}"
                    );
                    let remedy = "replace that key with this line";
                    report
                        .add("process-property", Urgency::Required, problem, remedy)
                        .line(&id, &key.masked(&value));
                }
            }
            // Otherwise, a key in zoo.cfg overrides the flag.
            (Some(line), Some(flag)) if !key.name.is_empty() && line.written() != flag.written() => {
                let problem = format!(
                    "ZooKeeper takes {id} from {config}, but Oxkeeper would take it from {}",
                    flag.source
                );
                report.add("process-property", Urgency::Required, problem, "remove that flag");
            }
            (Some(_), _) => {}
            (None, Some(flag)) if !is_same_value(process, key, &value, flag.written().reveal()) => {
                let problem =
                    format!("ZooKeeper runs with another value of -D{name} than {} has", flag.source);
                report.add(
                    "process-property",
                    Urgency::Required,
                    problem,
                    "correct it there, and make paths absolute",
                );
            }
            (None, Some(_)) => {}
            (None, None) if value.eq_ignore_ascii_case(key.default) => {}
            (None, None) => report_lost_flag(name, key, &id, &value, report),
        }
    }
    // The operator has typed the flags of this command, so they are no surprise.
    for (line, key) in of_flags.values().filter(|(line, _)| line.source != COMMAND_LINE) {
        report_gained_flag(line, key, report);
    }
    for line in of_file.values() {
        check_ignored_line(process, line, report);
    }
}

/// Reports a line of zoo.cfg that ZooKeeper would read only as a flag, and does not have as one.
fn check_ignored_line(process: &JavaProcess, line: &KeyReport, report: &mut Readiness) {
    let Some((key, _)) = resolve(&SettingName::Key(line.key.clone())) else { return };
    let is_ignored =
        key.name.is_empty() && line.key == key.property && !process.properties.contains_key(key.property);
    // The report itself asks for a line that names the JDK's krb5.conf.
    if is_ignored && key != keys::KRB5_CONF.entry() {
        report_gained_flag(line, key, report);
    }
}

fn report_gained_flag(line: &KeyReport, key: &Key, report: &mut Readiness) {
    let written = line.written().reveal();
    // ZooKeeper's manual gives the default of jute.maxbuffer as 0xfffff.
    let is_default_number = values::decode(written).is_some_and(|number| number.to_string() == key.default);
    if is_default_number || written.eq_ignore_ascii_case(key.default) {
        return;
    }
    let problem =
        format!("ZooKeeper runs without -D{}, but Oxkeeper would take it from {}", line.key, line.source);
    // Members with different limits cannot read each other's transactions.
    if key == keys::JUTE_MAXBUFFER.entry() {
        let remedy = "remove it there for as long as you might go back, or give every ZooKeeper that flag";
        report.add("process-property", Urgency::Required, problem, remedy);
    } else {
        report.add("process-property", Urgency::Advised, problem, "remove it there, unless you want it");
    }
}

fn check_heap_limit(
    process: &JavaProcess,
    settings: &Settings,
    service: &ServiceResources,
    report: &mut Readiness,
) {
    let Some(option) = process.options.iter().rfind(|option| option.starts_with("-Xmx")) else { return };
    // Without a unit, a limit of this command says nothing about the server's.
    let is_limited = service.unit.is_some() && service.memory.source != LimitSource::Host;
    if !is_limited && settings.safety.data_capacity.is_none() {
        let problem =
            format!("{option} limits ZooKeeper's memory, but Oxkeeper could take most of the host's");
        let remedy = format!(
            "on a shared host, set {}= in the unit or memory.maxDataMb, as sizing.md describes",
            memory_directive()
        );
        report.add("heap-limit", Urgency::Advised, problem, remedy);
    }
}

/// Resolves a relative path against the working directory of the process, which the service will not have.
fn absolute_value(process: &JavaProcess, key: &Key, value: &str) -> String {
    let is_relative =
        key.kind == ConfigValueKind::Path && !value.is_empty() && !value.starts_with(['/', '=']);
    if is_relative && !value.starts_with("file:") {
        process.working_directory.join(value).display().to_string()
    } else {
        value.to_owned()
    }
}

fn is_same_value(process: &JavaProcess, key: &Key, theirs: &str, ours: &str) -> bool {
    let is_path = key.kind == ConfigValueKind::Path;
    theirs == ours || (is_path && process.is_same(Path::new(theirs), Path::new(ours)))
}

fn report_lost_flag(name: &str, key: &Key, id: &str, value: &str, report: &mut Readiness) {
    let is_cosmetic = [keys::TIME_ZONE.entry(), keys::PREFER_IPV4_STACK.entry()].contains(&key);
    let urgency = if is_cosmetic { Urgency::Advised } else { Urgency::Required };
    let problem = format!("ZooKeeper gets -D{name} from its launcher, which Oxkeeper does not run");
    if key.masked(value) == value {
        report.add("process-property", urgency, problem, "add this line").line(id, value);
    } else {
        let remedy =
            format!("set {id} to the same secret value in zoo.cfg, and let only the server read that file");
        report.add("process-property", urgency, problem, remedy);
    }
}

fn compare_user(process: &JavaProcess, service: &ServiceResources, report: &mut Readiness) {
    let theirs = user_name(process.uid);
    match (&service.unit, service.uid.filter(|uid| *uid != process.uid).map(user_name)) {
        (Some(unit), Some(ours)) => {
            let problem = format!(
                "ZooKeeper runs as {theirs}, but {unit} as {ours}, so it may be unable to read the new files"
            );
            report.add(
                "process-user",
                Urgency::Advised,
                problem,
                format!("set User={theirs} until you finish the migration"),
            );
        }
        (None, Some(ours)) => {
            let problem = format!(
                "ZooKeeper runs as {theirs}, but the files were checked for {ours}, who owns the data"
            );
            report.add("process-user", Urgency::Advised, problem, format!("run Oxkeeper as {theirs}"));
        }
        (_, None) => {}
    }
    if service.unit.is_none() && service.has_systemd {
        report.skip(format!(
            "the user, sandbox and memory limit of the service: no unit reads this file yet; install the drop-in \
             zookeeper.conf with User={theirs}"
        ));
    }
}

fn check_monitoring(
    process: &JavaProcess,
    loaded: &LoadedConfig,
    settings: &Settings,
    report: &mut Readiness,
) {
    let agent = process.options.iter().find(|option| option.starts_with("-javaagent")).cloned();
    let port = "com.sun.management.jmxremote.port";
    let Some(option) = agent.or_else(|| process.properties.contains_key(port).then(|| format!("-D{port}")))
    else {
        return;
    };
    // The configuration may name the same agent with arguments.
    let is_reported = loaded.lost_monitoring.iter().any(|reported| reported.starts_with(&option));
    if !is_reported && !settings.metrics.prometheus {
        let problem = format!("ZooKeeper runs with {option}, but monitoring that uses it would get no data");
        report.add("jmx", Urgency::Advised, problem, "use the Prometheus metrics, as metrics.md describes");
    }
}

/// `configured` are the directories in the process's zoo.cfg, which may have been edited since its start.
fn compare_directories(
    process: &JavaProcess,
    configured: Option<&(PathBuf, PathBuf)>,
    settings: &Settings,
    service: &ServiceResources,
    report: &mut Readiness,
) {
    let storage = &settings.storage;
    // The kernel names the open log by its real path, and `version-2` may be a symbolic link.
    let in_use = process.open_log.as_deref().and_then(Path::parent).and_then(|open| {
        let is_ours = process.is_same(open, &storage.data_log_dir.join("version-2"));
        if is_ours { Some(storage.data_log_dir.as_path()) } else { open.parent() }
    });
    let logs = in_use.or(configured.map(|(_, logs)| logs.as_path()));
    let has_one_directory =
        storage.data_dir == storage.data_log_dir && configured.is_none_or(|(data, logs)| data == logs);
    let pairs = [
        (
            "dataDir",
            if has_one_directory { logs } else { configured.map(|(data, _)| data.as_path()) },
            &storage.data_dir,
        ),
        ("dataLogDir", logs.filter(|_| !has_one_directory), &storage.data_log_dir),
    ];
    for (key, theirs, ours) in pairs {
        // Only a unit says where a relative path starts.
        let is_unknown = ours.is_relative() && service.unit.is_none();
        let Some(theirs) = theirs.filter(|theirs| is_unknown || !process.is_same(theirs, ours)) else {
            continue;
        };
        let theirs = process.working_directory.join(theirs);
        let problem = format!(
            "ZooKeeper keeps its data in {}, but Oxkeeper would open {}",
            theirs.display(),
            ours.display()
        );
        let remedy = if theirs.to_str().is_some_and(str::is_ascii) && process.is_same(&theirs, &theirs) {
            format!("if that is the server which you want to replace, set {key} to its directory")
        } else {
            format!(
                "after ZooKeeper has stopped, move the data to a path in ASCII on this host, and set {key}"
            )
        };
        report.add("process-directory", Urgency::Required, problem, remedy);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Secret;

    fn actions(flags: &[(&str, &str)], zoo_cfg: &str, java_env: &str) -> Readiness {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("zoo.cfg");
        std::fs::write(&file, format!("dataDir=/d\nclientPort=1\n{zoo_cfg}")).unwrap();
        std::fs::write(home.path().join("java.env"), format!("JVMFLAGS='{java_env}'")).unwrap();
        let mut process = JavaProcess::default();
        process.working_directory = "/opt/kafka".into();
        process.properties =
            flags.iter().map(|(name, value)| ((*name).to_owned(), Secret::new(*value))).collect();
        let mut report = Readiness::default();
        let loaded = load(&LoadRequest::file(&file), &OnDisk);
        compare_flags(&process, &loaded.keys, &file.display().to_string(), &mut report);
        report
    }

    #[test]
    fn a_lost_flag_becomes_a_line_unless_it_is_a_secret() {
        let flags = [
            ("java.security.auth.login.config", "config/jaas.conf"),
            ("zookeeper.authProvider.1", "a.B"),
            ("zookeeper.ssl.keyStore.password", "hunter2"),
            ("zookeeper.DigestAuthenticationProvider.superDigest", "super:hunter2"),
        ];
        let report = actions(&flags, "", "");
        let lines: Vec<&String> = report.actions.iter().flat_map(|action| &action.add).collect();
        assert_eq!(
            lines,
            ["java.security.auth.login.config=/opt/kafka/config/jaas.conf", "authProvider.1=a.B"]
        );
        assert_eq!(report.actions.len(), 4);
        assert!(!format!("{report:?}").contains("hunter2"));
    }

    #[test]
    fn an_agent_is_reported_unless_the_configuration_has_a_warning_about_it() {
        let mut process = JavaProcess::default();
        process.options = vec!["-javaagent:/a.jar".to_owned()];
        for (flags, expected) in [("", 1), ("-javaagent:/b.jar", 1), ("-javaagent:/a.jar", 0)] {
            let request = LoadRequest {
                invocation: Invocation::Arguments(vec!["2181".to_owned(), "/d".to_owned()]),
                properties: Vec::new(),
                environment: BTreeMap::from([("JVMFLAGS".to_owned(), flags.to_owned())]),
            };
            let mut report = Readiness::default();
            check_monitoring(&process, &load(&request, &OnDisk), &Settings::default(), &mut report);
            assert_eq!(report.actions.len(), expected, "{flags}");
        }
    }

    #[test]
    fn flags_that_change_nothing_are_not_reported() {
        let flags = [
            ("zookeeper.log.dir", "/var/log"),
            ("log4j.configuration", "x"),
            ("zookeeper.forceSync", "yes"),
            ("zookeeper.snapCount", "7"),
            ("jute.maxbuffer", "4000000"),
        ];
        assert_eq!(actions(&flags, "snapCount=9", "-Djute.maxbuffer=4000000"), Readiness::default());
    }

    #[test]
    fn a_flag_that_only_oxkeeper_would_apply_is_reported() {
        assert!(!actions(&[("zookeeper.snapCount", "7")], "snapCount=9", "-Dzookeeper.snapCount=7").ready);
        assert!(!actions(&[("zookeeper.snapCount", "7")], "", "-Dzookeeper.snapCount=8").ready);
        assert_eq!(actions(&[], "", "-Dzookeeper.skipACL=yes").actions.len(), 1);
        assert!(!actions(&[], "jute.maxbuffer=4000000", "").ready);
        assert!(!actions(&[], "", "-Djute.maxbuffer=4000000").ready);
        assert!(actions(&[], "jute.maxbuffer=1048575", "").ready);
        assert!(actions(&[("jute.maxbuffer", "4000000")], "jute.maxbuffer=4000000", "").ready);
    }
}

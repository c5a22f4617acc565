//! `oxkeeper check`: reports, key by key, what a configuration would do on this machine.
//!
//! The command reads zoo.cfg, the `java.env` file next to it, the JVM flags in the environment, the dynamic
//! configuration, the JAAS file, and the key stores and keytabs that these refer to. It also tests whether
//! the ports can be used. With `--against`, it compares the configuration with a running ensemble, and reports
//! what would stop working if Oxkeeper replaced the ZooKeeper on this host.
//!
//! The exit status is 0 if a server would start, 2 if it would not, and 1 if the configuration does not match
//! the running ensemble or the other members would refuse its certificate.
//!
//! # Invariants
//!
//! * The command changes nothing and never prints a secret.

mod addresses;
mod admission;
mod certificates;
mod changes;
pub(super) mod draft;
pub(crate) mod ensemble;
pub(crate) mod garbled;
mod identities;
mod kerberos;
mod key_warning;
mod limits;
mod memory;
mod names;
mod ports;
mod protection;
mod readiness;
mod summary;

use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use crate::common::output;
use crate::config::jaas::{Jaas, LoginModule, LoginModuleKind};
use crate::config::report::{KeyReport, KeyVerdict};
use crate::config::sources::IgnoredFlag;
use crate::config::{ConfigLocation, Findings, LoadedConfig, Settings, Severity};
use crate::disk::Disk as _;
use crate::kerberos::krb5_conf::Krb5Conf;
use crate::kerberos::{keytab_of, name_policy};
use crate::os::disk::RealDisk;
use crate::server::lifecycle::private_tmp;
use crate::storage::space::SpaceThresholds;
use admission::Admission;
pub(crate) use changes::trial;
use ensemble::{AgainstArgs, EnsembleComparison};
use readiness::Readiness;
use summary::Summary;

use crate::common::exit::ExitStatus;
use crate::host::configuration::ConfigArgs;
use crate::host::service::inspection::{Defect, DefectKind};
use crate::host::service::{Assessment, ServiceArgs};
use crate::host::systemd::host::memory_directive;

/// Check a configuration, and compare it with the running ensemble
///
/// Reads zoo.cfg, java.env, JVMFLAGS and SERVER_JVMFLAGS, the dynamic configuration, the JAAS file, key
/// stores and keytabs, and tests whether the ports can be used. Run it as root or as the server's user, either
/// before the server starts or while it is running. Files are judged with the user and the sandbox of the
/// systemd unit that reads the configuration. Run "oxkeeper keys" for a description of each key.
///
/// With --against, it prints the verdict and only what needs action. If ZooKeeper is running, that includes
/// what a migration would change because of its version, its launcher and its data.
///
/// Exits with status 0 if a server would start, and 2 if it would not. Exits with status 1 if the other
/// members would refuse its certificate, or if --against finds that the configuration does not match the
/// running ensemble, or that the migration requires an action.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper check --config /etc/oxkeeper/zoo.cfg
  oxkeeper check --config /etc/oxkeeper/zoo.cfg --against
  oxkeeper check --config /etc/oxkeeper/zoo.cfg --changes-to draft
  oxkeeper check --config new.cfg --against zk1:2281,zk2:2281,zk3:2281 --adding 4")]
#[command(mut_arg("arguments", |arg| arg.required_unless_present(clap::builder::Resettable::<clap::Id>::Reset)))]
pub(crate) struct CheckArgs {
    /// The configuration to check.
    #[command(flatten)]
    pub config: ConfigArgs,
    #[command(flatten)]
    service: ServiceArgs,
    /// The ensemble to compare with.
    #[command(flatten)]
    pub against: AgainstArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
    /// With --against, also print every key and every comparison
    #[arg(long)]
    verbose: bool,
    /// Print only dataDir and dataLogDir, one per line, even if other keys are invalid
    #[arg(long, conflicts_with_all = ["against", "json"])]
    pub directories: bool,
    /// Only test a rolling restart to the new files in DIR, such as DIR/etc/oxkeeper/zoo.cfg; exit with status 1 if
    /// their TLS or SASL settings would split the quorum
    #[arg(long, value_name = "DIR", conflicts_with_all = ["against", "server", "json", "directories"])]
    rolling_to: Option<PathBuf>,
    /// Only test the mapping of clients' names with the new files in DIR; exit with status 1 if clients would lose an id
    /// that an ACL, a policy or superUser names
    #[arg(long, value_name = "DIR", conflicts_with_all = ["against", "server", "json", "directories", "rolling_to"])]
    ids_after: Option<PathBuf>,
    /// Only show the settings that the new files in DIR change; exit with status 1 if they would turn away a client
    /// that is connected to this host's server
    #[arg(long, value_name = "DIR", conflicts_with_all = ["against", "server", "directories", "rolling_to", "ids_after"])]
    changes_to: Option<PathBuf>,
    /// Only test whether this release would refuse a learner that is connected to this host's ZooKeeper or release
    /// 0.7.0; exit with status 1 if so
    #[arg(long, conflicts_with_all = ["against", "server", "json", "directories", "rolling_to", "ids_after", "changes_to"])]
    learners: bool,
    /// With --changes-to, do not list as "not checked" what oxkeeper trial will show after the change
    #[arg(long, requires = "changes_to", conflicts_with_all = ["against", "server", "directories", "rolling_to", "ids_after", "learners"])]
    before_trial: bool,
    /// With --changes-to, the server's process id [default: the server that was started with the configuration]
    #[arg(long, value_name = "PID", requires = "changes_to", value_parser = clap::value_parser!(i32).range(0..))]
    pid: Option<i32>,
}

/// Runs `oxkeeper check` and returns the exit status.
pub(crate) fn run(args: &CheckArgs) -> ExitStatus {
    if let Some(root) = &args.rolling_to {
        return ensemble::rolling::run(&args.service.request(&args.config), root);
    }
    if let Some(root) = &args.ids_after {
        return identities::run(&args.service.request(&args.config), root);
    }
    if let Some(root) = &args.changes_to {
        return changes::run(
            &args.service.request(&args.config),
            root,
            args.pid,
            args.before_trial,
            args.json,
        );
    }
    if args.learners {
        return print_learners(&args.service.assess(&args.config).loaded);
    }
    if args.directories {
        output::warn_if_redundant(
            args.against.is_given(),
            "a server or a planned change",
            "with --directories",
        );
        let loaded = if args.service.has_unit() {
            args.service.assess(&args.config).loaded
        } else {
            args.config.load()
        };
        return print_directories(&loaded);
    }
    let Assessment { mut loaded, defects, checked_as, resources } = args.service.assess(&args.config);
    // Settings with errors are still needed to connect to the ensemble, and the cause may be a flag that only
    // ZooKeeper's launcher has.
    let settings = loaded.settings.clone().or_else(|| loaded.rejected_settings.as_deref().cloned());
    let connection = args.against.connection(settings.clone(), &args.config.property);
    // Relative paths start at the service's directory in the configuration, but at the caller's in options.
    let directory = resources.enter_directory();
    examine(&mut loaded, defects);
    let admission = loaded.settings.as_ref().and_then(Admission::predict);
    let is_disk_full = loaded.settings.as_ref().is_some_and(has_full_disk);
    drop(directory);
    let against = ensemble::run(&args.against, &connection, loaded.settings.as_ref());
    let readiness = against.as_ref().map(|against| match &settings {
        Some(settings) => readiness::assess(&loaded, settings, &resources, &against.servers),
        None => Readiness { ready: false, ..Readiness::default() },
    });
    if let Some(readiness) = &readiness {
        readiness.downgrade_covered(&mut loaded.findings);
    }
    let report =
        CheckReport { admission, is_disk_full, against, readiness, ..CheckReport::new(loaded, checked_as) };
    let out = &mut output::stdout();
    let written = match args.json {
        true => serde_json::to_writer_pretty(&mut *out, &report)
            .map_err(io::Error::from)
            .and_then(|()| writeln!(out)),
        false => report.print(out, args.verbose),
    };
    output::report_write_error("check", written.and_then(|()| out.flush()));
    report.exit_code()
}

/// Adds the findings that depend on this machine.
pub(super) fn examine(loaded: &mut LoadedConfig, defects: Vec<Defect>) {
    crate::host::layout::check_config_link(loaded);
    check_temporary_directories(loaded);
    report_defects(loaded, defects);
    garbled::refuse_directory_in_use(loaded);
    ports::check(loaded);
    addresses::check(loaded);
    certificates::check(loaded);
    kerberos::report_realms(loaded);
    kerberos::check_quorum_auth(loaded);
    limits::check(loaded);
    memory::check(loaded);
    protection::check(loaded);
    protection::check_groups(loaded);
}

/// Adds the warnings of `check` about names, limits and access rules without effect, for a start or a reload.
pub(crate) fn warn_about_names(loaded: &mut LoadedConfig) {
    let Some(settings) = loaded.settings.clone() else { return };
    if let Ok(policy) = name_policy(&settings, &Krb5Conf::of_process()) {
        names::check(loaded, &settings, &policy);
    }
    limits::check(loaded);
    protection::check(loaded);
}

fn print_learners(loaded: &LoadedConfig) -> ExitStatus {
    let Some(settings) = loaded.settings.as_ref().or(loaded.rejected_settings.as_deref()) else {
        return print_errors(loaded);
    };
    let report = readiness::assess_learners(settings);
    report.actions.iter().for_each(|action| println!("{}; {}", action.problem, action.remedy));
    report.unchecked.iter().for_each(|what| println!("not checked: {what}"));
    ExitStatus::success_if(report.ready)
}

fn print_errors(loaded: &LoadedConfig) -> ExitStatus {
    let errors: String = loaded.findings.errors().map(|error| format!("{error}\n")).collect();
    let _ = output::stderr().write_all(errors.as_bytes());
    ExitStatus::Usage
}

/// Prints `dataDir` and `dataLogDir` as the server would resolve them. If they cannot be determined, prints
/// the configuration errors instead.
fn print_directories(loaded: &LoadedConfig) -> ExitStatus {
    let Some((data, logs)) = &loaded.directories else { return print_errors(loaded) };
    // The wrappers use these paths, which may be in the character set of a Chinese locale.
    let lines = [data.as_os_str().as_bytes(), b"\n", logs.as_os_str().as_bytes(), b"\n"].concat();
    let written = output::Destination::of_stdout().stdout().write_all(&lines);
    ExitStatus::failure_if(output::report_write_error("check", written))
}

/// The complete result of `check`, which is printed as text or as JSON.
#[derive(Debug, Serialize)]
struct CheckReport {
    /// Whether a server would start.
    starts: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    admission: Option<Admission>,
    /// What else the server depends on, with the command that tests it.
    #[serde(skip)]
    not_checked: Vec<&'static str>,
    #[serde(skip)]
    is_disk_full: bool,
    checked_as: String,
    findings: Findings,
    keys: Vec<KeyReport>,
    ignored_flags: Vec<IgnoredFlag>,
    jaas: Vec<JaasReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    against: Option<EnsembleComparison>,
    #[serde(skip_serializing_if = "Option::is_none")]
    readiness: Option<Readiness>,
}

/// One login module of the JAAS file, without its secrets.
#[derive(Debug, Serialize)]
struct JaasReport {
    section: String,
    line: usize,
    module: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    principal: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    keytab: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    users: Vec<String>,
}

impl CheckReport {
    fn new(loaded: LoadedConfig, checked_as: String) -> Self {
        CheckReport {
            starts: loaded.settings.is_some(),
            admission: None,
            is_disk_full: false,
            not_checked: loaded.settings.as_ref().map(not_checked).unwrap_or_default(),
            checked_as,
            findings: loaded.findings,
            keys: loaded.keys,
            ignored_flags: loaded.ignored_flags,
            jaas: loaded.jaas.as_deref().map(describe_jaas).unwrap_or_default(),
            against: None,
            readiness: None,
        }
    }

    fn exit_code(&self) -> ExitStatus {
        let fits = self.admission != Some(Admission::Refused)
            && self.against.as_ref().is_none_or(EnsembleComparison::agrees)
            && self.readiness.as_ref().is_none_or(|readiness| readiness.ready);
        if self.findings.has_errors() { ExitStatus::Usage } else { ExitStatus::success_if(fits) }
    }

    fn print(&self, out: &mut dyn Write, is_verbose: bool) -> io::Result<()> {
        let Some((against, readiness)) = self.against.as_ref().zip(self.readiness.as_ref()) else {
            return self.print_configuration(out);
        };
        let starts = self.starts && !self.findings.has_errors();
        let is_refused = self.admission == Some(Admission::Refused);
        Summary { starts, is_refused, findings: &self.findings, against, readiness }.print(out)?;
        if is_verbose {
            writeln!(out)?;
            self.print_configuration(out)?;
            against.print(out)?;
        }
        Ok(())
    }

    fn print_configuration(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut source = None;
        for key in &self.keys {
            if source != Some(&key.source) {
                writeln!(out, "{}:", key.source)?;
                source = Some(&key.source);
            }
            let line = key.line.map(|l| l.to_string()).unwrap_or_default();
            let pair = format!("{}={}", key.key, key.value);
            let used = key.used.as_ref().map(|used| format!(", with {used}")).unwrap_or_default();
            writeln!(out, "{line:>5}  {pair:<42}  {}{used}", describe_verdict(&key.verdict))?;
        }
        if !self.jaas.is_empty() {
            writeln!(out, "JAAS:")?;
        }
        for module in &self.jaas {
            write!(out, "{:>5}  {}: {}", module.line, module.section, module.module)?;
            for (name, value) in [("principal", &module.principal), ("keytab", &module.keytab)] {
                if let Some(value) = value {
                    write!(out, ", {name} {value}")?;
                }
            }
            match module.users.len() {
                0 => writeln!(out)?,
                _ => writeln!(out, ", users {}", module.users.join(" "))?,
            }
        }
        if !self.ignored_flags.is_empty() {
            writeln!(out, "JVM flags that have no effect in Oxkeeper:")?;
        }
        for flag in &self.ignored_flags {
            let hint = if flag.flag.starts_with("-Xmx") {
                format!("; to limit the memory, set {}= in the unit", memory_directive())
            } else {
                String::new()
            };
            writeln!(out, "       {}  ({}){hint}", flag.flag, flag.source)?;
        }
        writeln!(out, "checked as {}", self.checked_as)?;
        if !self.not_checked.is_empty() {
            writeln!(out, "not checked: {}", self.not_checked.join(", "))?;
        }
        self.print_findings(out)
    }

    fn print_findings(&self, out: &mut dyn Write) -> io::Result<()> {
        let of = |severity| self.findings.iter().filter(move |f| f.severity == severity);
        for (severity, name) in
            [(Severity::Error, "error"), (Severity::Warning, "warning"), (Severity::Note, "note")]
        {
            for finding in of(severity) {
                writeln!(out, "{name}: {finding}")?;
            }
        }
        let errors = of(Severity::Error).count();
        let warnings = of(Severity::Warning).count();
        let verdict = match (errors, self.starts) {
            (0, true) => match self.admission {
                Some(Admission::Refused) => "this member can start, but cannot join with its certificate",
                _ if self.is_disk_full => {
                    "this configuration has no errors, but the server may fail until its full disk has space"
                }
                Some(Admission::Doubtful) => {
                    "a server can start with this configuration, but the other members may refuse it"
                }
                Some(Admission::Expected) | None => "a server can start with this configuration",
            },
            (0, false) => "this configuration has no errors, but a server cannot start with it",
            _ => "a server cannot start with this configuration",
        };
        writeln!(out, "{verdict} (errors: {errors}, warnings: {warnings})")
    }
}

fn has_full_disk(settings: &Settings) -> bool {
    let directories = [&settings.storage.data_dir, &settings.storage.data_log_dir];
    let mut spaces = directories.into_iter().filter_map(|path| RealDisk::new().space(path).ok()?);
    spaces.any(|space| space.free < SpaceThresholds::default().full_below || space.lacks_inodes())
}

fn not_checked(settings: &Settings) -> Vec<&'static str> {
    let subjects = [
        (true, "the data (fsck)"),
        (settings.quorum.is_distributed(), "the other members (check --against)"),
        (settings.accepts_kerberos(), "the KDC (doctor keytab)"),
    ];
    subjects.into_iter().filter_map(|(applies, subject)| applies.then_some(subject)).collect()
}

/// Adds a finding for each defect, at the key that names its path. Discards the settings after an error.
fn report_defects(loaded: &mut LoadedConfig, defects: Vec<Defect>) {
    for Defect { kind, severity, path, what, remedy } in defects {
        let path = path.display().to_string();
        let (location, key) = match &kind {
            DefectKind::Startup(failure) => {
                // A failure without a file, such as one about the data directories, may still mention a path.
                let file = failure.file.as_deref().filter(|file| file.is_absolute());
                mark_key_for_error(&mut loaded.keys, file.and_then(|file| file.to_str()).unwrap_or(&what))
            }
            DefectKind::Access
                if loaded.keys.iter().any(|key| key.value == path && key.verdict == KeyVerdict::Works) =>
            {
                mark_key_for_error(&mut loaded.keys, &path)
            }
            _ => (ConfigLocation::whole(&path), String::new()),
        };
        let what = if let DefectKind::Startup(failure) = kind { failure.text_under(&key) } else { what };
        loaded.findings.add(severity, &location, &key, what, remedy);
        if severity == Severity::Error {
            loaded.settings = None;
        }
    }
}

fn check_temporary_directories(loaded: &mut LoadedConfig) {
    let Some(settings) = &loaded.settings else { return };
    for (key, path) in private_tmp::temporary_directories(settings) {
        loaded.findings.warn(
            &ConfigLocation::whole(&path.display().to_string()),
            key,
            "the data is in a temporary directory, which the system may clear",
            "stop the server and move the data to a permanent directory, such as /var/lib/oxkeeper",
        );
    }
}

/// Finds the key whose path appears in `text`, which is a path or an error message. Marks that key as invalid,
/// and returns its location and name.
///
/// If several paths appear, the longest one wins. If none does, the error is attributed to startup in
/// general.
fn mark_key_for_error(keys: &mut [KeyReport], text: &str) -> (ConfigLocation, String) {
    let named = |k: &&mut KeyReport| {
        k.verdict == KeyVerdict::Works
            && (k.value == text || k.value.starts_with('/') && text.contains(k.value.as_str()))
    };
    let Some(key) = keys.iter_mut().filter(named).max_by_key(|k| k.value.len()) else {
        return (ConfigLocation::whole("start"), String::new());
    };
    key.verdict = KeyVerdict::Wrong { why: "see below".to_owned() };
    (ConfigLocation { source: key.source.clone(), line: key.line }, key.key.clone())
}

/// Formats the verdict on a key for the text report.
fn describe_verdict(verdict: &KeyVerdict) -> String {
    match verdict {
        KeyVerdict::Works => "works".to_owned(),
        KeyVerdict::NoMeaning { why } => format!("has no effect: {why}"),
        KeyVerdict::Refused { why } => format!("refused: {why}"),
        KeyVerdict::Later { why } => format!("not implemented yet: {why}"),
        KeyVerdict::Unknown { nearest: Some(nearest) } => format!("unknown; did you mean {nearest}?"),
        KeyVerdict::Unknown { nearest: None } => "unknown".to_owned(),
        KeyVerdict::Wrong { why } => format!("wrong: {why}"),
        KeyVerdict::Overridden { by } => format!("overridden by {by}"),
    }
}

fn describe_jaas(jaas: &Jaas) -> Vec<JaasReport> {
    let modules = jaas.sections.iter().flat_map(|s| s.modules.iter().map(move |m| (s, m)));
    modules.map(|(section, module)| describe_module(&section.name, module)).collect()
}

fn describe_module(section: &str, module: &LoginModule) -> JaasReport {
    let kerberos = module.kerberos().unwrap_or_default();
    let keytab = keytab_of(&kerberos);
    let login = module.digest_login().map(|(user, _)| user.to_owned());
    let users = module.digest_users().map(|(user, _)| user.to_owned());
    JaasReport {
        section: section.to_owned(),
        line: module.line,
        module: match module.kind() {
            LoginModuleKind::Kerberos => "Kerberos",
            LoginModuleKind::IbmKerberos => "Kerberos (IBM's form)",
            LoginModuleKind::Digest => "DIGEST-MD5",
            LoginModuleKind::Other => "a login module that is not built in",
        },
        principal: kerberos.principal,
        keytab: keytab.map(|path| path.display().to_string()),
        users: users.chain(login).collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt as _;
    use std::path::Path;

    use super::*;

    fn report(folder: &Path) -> CheckReport {
        let config = ConfigArgs {
            config: vec![OsString::from(folder.join("zoo.cfg"))],
            property: vec!["zookeeper.snapCount=9".to_owned()],
        };
        let Assessment { mut loaded, defects, checked_as, .. } = ServiceArgs::default().assess(&config);
        report_defects(&mut loaded, defects);
        CheckReport::new(loaded, checked_as)
    }

    fn text(report: &CheckReport, folder: &Path) -> String {
        let mut out = Vec::new();
        report.print(&mut out, false).unwrap();
        String::from_utf8(out).unwrap().replace(&folder.display().to_string(), "DIR")
    }

    #[test]
    fn report_lists_every_key_flag_and_jaas_section() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let zoo = "dataDir=./not-there\nclientPort=2181\nnio.numWorkerThreads=4\nsnapCount=7\ntickTme=5\n\
                   DigestAuthenticationProvider.superDigest=super:hunter2\n";
        fs::write(dir.join("zoo.cfg"), zoo).unwrap();
        let flags =
            format!("JVMFLAGS='-Xmx1g -Djava.security.auth.login.config={}/jaas.conf'", dir.display());
        fs::write(dir.join("java.env"), flags).unwrap();
        let jaas =
            "Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob=\"hunter2\"; };";
        fs::write(dir.join("jaas.conf"), jaas).unwrap();
        for (name, mode) in [("zoo.cfg", 0o600), ("jaas.conf", 0o644)] {
            fs::set_permissions(dir.join(name), Permissions::from_mode(mode)).unwrap();
        }
        let report = report(dir);
        let said = text(&report, dir);
        for line in [
            "DIR/zoo.cfg:\n",
            "    1  dataDir=./not-there                         works\n",
            "    3  nio.numWorkerThreads=4                      has no effect: connections run as tasks",
            "    4  snapCount=7                                 overridden by command line\n",
            "    5  tickTme=***                                 unknown; did you mean tickTime?\n",
            "    6  DigestAuthenticationProvider.superDigest=***  works\n",
            "       zookeeper.snapCount=9                       works\n",
            "JAAS:\n    1  Server: DIGEST-MD5, users bob\n",
            &format!(
                "       -Xmx1g  (DIR/java.env:1); to limit the memory, set {}= in the unit\n",
                memory_directive()
            ),
            "warning: DIR/zoo.cfg:5: tickTme: this key is unknown",
            "warning: DIR/jaas.conf: a JAAS file with passwords is readable by other users (mode 0644) (run \
             chmod go-rwx 'DIR/jaas.conf')\n",
            "a server can start with this configuration (errors: 0, warnings: 2)\n",
        ] {
            assert!(said.contains(line), "{line:?} is not in\n{said}");
        }
        assert!(!said.contains("hunter2"));
        assert_eq!(report.exit_code().number(), 0);
        let json = serde_json::to_value(&report).unwrap();
        assert_eq!(json["starts"], true);
        assert_eq!(json["jaas"][0]["users"][0], "bob");
        assert_eq!(json["ignored_flags"][0]["flag"], "-Xmx1g");
        assert!(!json.to_string().contains("hunter2"));
    }

    #[test]
    fn unusable_key_store_or_directory_is_an_error_at_its_line() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().display().to_string();
        fs::write(folder.path().join("file"), "").unwrap();
        let zoo = format!(
            "dataDir={dir}/data\ndataLogDir={dir}/file/logs\nsecureClientPort=1\n\
             ssl.keyStore.location={dir}/key.pem\nssl.trustStore.location={dir}/ca.pem\n"
        );
        fs::write(folder.path().join("zoo.cfg"), zoo).unwrap();
        let report = report(folder.path());
        let said = text(&report, folder.path());
        assert!(said.contains("error: DIR/zoo.cfg:4: ssl.keyStore.location: tls: DIR/key.pem: "), "{said}");
        assert!(said.contains("error: DIR/zoo.cfg:2: dataLogDir: DIR/file is not a directory"), "{said}");
        assert!(said.contains("a server cannot start with this configuration (errors: 2"), "{said}");
        assert_eq!(report.exit_code().number(), 2);
    }

    #[test]
    fn a_wrong_value_makes_the_exit_code_two() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("zoo.cfg"), "dataDir=/d\nclientPort=x\n").unwrap();
        let report = report(folder.path());
        assert_eq!(report.exit_code().number(), 2);
        let said = text(&report, folder.path());
        assert!(said.contains("a server cannot start with this configuration (errors: 1"), "{said}");
    }
}

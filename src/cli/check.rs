//! `oxkeeper check`: reports, key by key, what a configuration would do on this machine.
//!
//! The command reads zoo.cfg, the `java.env` file next to it, the JVM flags in the environment, the dynamic
//! configuration, the JAAS file, and the key stores and keytabs that these refer to. It also tests whether
//! the ports can be used. With `--against`, it compares the configuration with a running ensemble.
//!
//! The exit status is 0 if a server would start, 2 if it would not, and 1 if the configuration does not match
//! the running ensemble.
//!
//! # Invariants
//!
//! * The command changes nothing and never prints a secret.

mod addresses;
pub(crate) mod ensemble;
mod kerberos;
mod limits;
mod names;
mod ports;

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use clap::Args;
use rustix::process::getuid;
use serde::Serialize;

use crate::cli::output;
use crate::config::jaas::{Jaas, LoginModule, LoginModuleKind};
use crate::config::report::{KeyReport, KeyVerdict};
use crate::config::sources::IgnoredFlag;
use crate::config::{ConfigLocation, EXIT_BAD_CONFIG, Findings, LoadedConfig, Severity};
use crate::kerberos::{configure_library, keytab_of};
use crate::os::secrecy::{exposed, exposed_for_server};
use crate::server::lifecycle::{preflight, private_tmp};
use ensemble::{AgainstArgs, EnsembleComparison};

use super::certificates;
use super::configuration::ConfigArgs;

/// Check a configuration, and compare it with the running ensemble
///
/// Reads zoo.cfg, java.env, JVMFLAGS and SERVER_JVMFLAGS, the dynamic configuration, the JAAS file, key
/// stores and keytabs, and tests whether the ports can be used. Run it as the user that the server runs as,
/// either before the server starts or while it is running. Run "oxkeeper keys" for a description of each key.
///
/// Exits with status 0 if a server would start, 2 if it would not, and 1 if --against finds that the
/// configuration does not match the running ensemble.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper check --config /etc/oxkeeper/zoo.cfg
  oxkeeper check --config /etc/oxkeeper/zoo.cfg --against
  oxkeeper check --config new.cfg --against zk1:2281,zk2:2281,zk3:2281 --adding 4")]
pub(crate) struct CheckArgs {
    /// The configuration to check.
    #[command(flatten)]
    pub config: ConfigArgs,
    /// The ensemble to compare with.
    #[command(flatten)]
    pub against: AgainstArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
    /// Print only dataDir and dataLogDir, one per line, even if other keys are invalid
    #[arg(long, conflicts_with_all = ["against", "json"])]
    pub directories: bool,
}

/// Runs `oxkeeper check` and returns the exit status.
pub(crate) fn run(args: &CheckArgs) -> i32 {
    let mut loaded = args.config.load();
    if args.directories {
        return print_directories(&loaded);
    }
    // `check_startup` discards the settings if it finds an error. The settings are still needed to connect to
    // the ensemble, so the connection is prepared first.
    let connection = args.against.connection(loaded.settings.clone(), &args.config.property);
    super::setup::check_config_link(&mut loaded);
    check_startup(&mut loaded);
    ports::check(&mut loaded);
    addresses::check(&mut loaded);
    certificates::check(&mut loaded);
    kerberos::report_realms(&mut loaded);
    kerberos::check_quorum_auth(&mut loaded);
    limits::check(&mut loaded);
    let against = ensemble::run(&args.against, &connection, loaded.settings.as_ref());
    let report = CheckReport { against, ..CheckReport::new(loaded) };
    let out = &mut output::stdout();
    let written = match args.json {
        true => serde_json::to_writer_pretty(&mut *out, &report)
            .map_err(io::Error::from)
            .and_then(|()| writeln!(out)),
        false => report.print(out),
    };
    output::report_write_error("check", written.and_then(|()| out.flush()));
    report.exit_code()
}

/// Prints `dataDir` and `dataLogDir` as the server would resolve them. If they cannot be determined, prints
/// the configuration errors instead.
fn print_directories(loaded: &LoadedConfig) -> i32 {
    let Some((data, logs)) = &loaded.directories else {
        let errors: String = loaded.findings.errors().map(|error| format!("{error}\n")).collect();
        let _ = output::stderr().write_all(errors.as_bytes());
        return EXIT_BAD_CONFIG;
    };
    let written = writeln!(output::stdout(), "{}\n{}", data.display(), logs.display());
    i32::from(output::report_write_error("check", written))
}

/// The complete result of `check`, which is printed as text or as JSON.
#[derive(Debug, Serialize)]
struct CheckReport {
    /// Whether a server would start.
    starts: bool,
    findings: Findings,
    keys: Vec<KeyReport>,
    ignored_flags: Vec<IgnoredFlag>,
    jaas: Vec<JaasReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    against: Option<EnsembleComparison>,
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
    fn new(mut loaded: LoadedConfig) -> Self {
        let account = loaded.directories.as_ref().and_then(|(data, _)| ServerAccount::infer(data));
        check_secret_permissions(&mut loaded, account);
        CheckReport {
            starts: loaded.settings.is_some(),
            findings: loaded.findings,
            keys: loaded.keys,
            ignored_flags: loaded.ignored_flags,
            jaas: loaded.jaas.as_deref().map(describe_jaas).unwrap_or_default(),
            against: None,
        }
    }

    fn exit_code(&self) -> i32 {
        let fits = self.against.as_ref().is_none_or(EnsembleComparison::agrees);
        if self.findings.has_errors() { EXIT_BAD_CONFIG } else { i32::from(!fits) }
    }

    fn print(&self, out: &mut dyn Write) -> io::Result<()> {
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
            writeln!(out, "       {}  ({})", flag.flag, flag.source)?;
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
            (0, true) => "a server can start with this configuration",
            (0, false) => "this configuration has no errors, but a server cannot start with it",
            _ => "a server cannot start with this configuration",
        };
        writeln!(out, "{verdict} (errors: {errors}, warnings: {warnings})")?;
        self.against.as_ref().map_or(Ok(()), |against| against.print(out, errors == 0 && self.starts))
    }
}

/// Finds problems that would prevent startup even though every value is valid, such as an unusable key store,
/// keytab or data directory.
///
/// This must be called before any thread is started, because it selects the `krb5.conf` through an
/// environment variable.
fn check_startup(loaded: &mut LoadedConfig) {
    let Some(settings) = loaded.settings.clone() else { return };
    let chosen = configure_library(&settings.auth);
    let failures = match chosen {
        Ok(()) => preflight::failures(&settings),
        Err(why) => vec![why.to_string()],
    };
    for text in failures {
        let (location, key) = mark_key_for_error(&mut loaded.keys, &text);
        // The server's log names the source of a problem in a prefix. A finding has its location instead.
        let text = text.strip_prefix("config: ").unwrap_or(&text);
        loaded.findings.error(&location, &key, text, "");
        loaded.settings = None;
    }
    for (key, path) in private_tmp::temporary_directories(&settings) {
        loaded.findings.warn(
            &ConfigLocation::whole(&path.display().to_string()),
            key,
            "the data is in a temporary directory, which the system may clear, and which oxkeeper.service \
             can use only with PrivateTmp=no",
            "stop the server and move the data to a permanent directory, such as /var/lib/oxkeeper",
        );
    }
    for blocked in preflight::unusable_directories(&settings) {
        let directory = blocked.directory.display().to_string();
        let by = blocked.obstacle.display();
        if blocked.affects_all_users {
            let (location, key) = mark_key_for_error(&mut loaded.keys, &directory);
            let remedy = "use an existing directory, or a path where one can be created";
            loaded.findings.error(&location, &key, format!("{by} is not a directory"), remedy);
            loaded.settings = None;
        } else {
            // This is only a warning, because the server may run as a different user.
            let what = format!("the current user cannot write to {by}");
            let remedy = "run the check as the user that the server runs as, or give that user write access to \
                 the directory";
            loaded.findings.warn(&ConfigLocation::whole(&directory), "", what, remedy);
        }
    }
}

/// Finds the key whose path appears in the error message `text`, marks that key as invalid, and returns the
/// key's location and name.
///
/// If several paths appear, the longest one wins. If none does, the error is attributed to startup in
/// general.
fn mark_key_for_error(keys: &mut [KeyReport], text: &str) -> (ConfigLocation, String) {
    let named = |k: &&mut KeyReport| {
        k.verdict == KeyVerdict::Works && k.value.starts_with('/') && text.contains(k.value.as_str())
    };
    let Some(key) = keys.iter_mut().filter(named).max_by_key(|k| k.value.len()) else {
        return (ConfigLocation::whole("start"), String::new());
    };
    key.verdict = KeyVerdict::Wrong { why: "see below".to_owned() };
    (ConfigLocation { source: key.source.clone(), line: key.line }, key.key.clone())
}

/// The user and group that the server runs as, if that is not the user who runs the check.
#[derive(Debug, Clone, Copy)]
struct ServerAccount {
    uid: u32,
    gid: u32,
}

impl ServerAccount {
    /// Returns the owner of `data_dir` if root runs the check and another user owns that directory.
    fn infer(data_dir: &Path) -> Option<ServerAccount> {
        let owner = fs::metadata(data_dir).ok()?;
        (getuid().is_root() && owner.uid() != 0).then(|| ServerAccount { uid: owner.uid(), gid: owner.gid() })
    }

    /// Returns whether a group other than the server's can read the file at `path`.
    fn is_readable_by_other_group(self, path: &Path) -> bool {
        fs::metadata(path).is_ok_and(|file| file.mode() & 0o040 != 0 && file.gid() != self.gid)
    }
}

/// Adds a finding for each file that contains secrets and is readable by other users.
///
/// The server's rule depends on who owns the file, so it is applied for `account` if there is one. Otherwise
/// root would be told to remove the group access through which the server reads a file that root owns.
fn check_secret_permissions(loaded: &mut LoadedConfig, account: Option<ServerAccount>) {
    let Some(settings) = &loaded.settings else { return };
    let strict = settings.safety.strict_permissions;
    let mut is_refused = false;
    for file in &settings.secret_files {
        let location = ConfigLocation::whole(&file.path.display().to_string());
        let open = match account {
            Some(account) => exposed_for_server(&file.path, account.uid),
            None => exposed(&file.path),
        };
        if let Some(open) = open {
            let what = format!("{} is readable by other users (mode {:04o})", file.description, open.mode);
            let severity = if strict { Severity::Error } else { Severity::Warning };
            loaded.findings.add(severity, &location, "", what, format!("run {}", open.remedy));
            is_refused |= strict;
        } else if account.is_some_and(|account| account.is_readable_by_other_group(&file.path)) {
            // This is only a warning, because the server accepts the file and may be a member of that group.
            let what = format!("{} is readable by a group other than that of dataDir", file.description);
            let remedy = "check who is in that group, or change the file's group to the server's (chgrp)";
            loaded.findings.add(Severity::Warning, &location, "", what, remedy);
        }
    }
    if is_refused {
        loaded.settings = None;
    }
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
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn report(folder: &Path) -> CheckReport {
        let config = ConfigArgs {
            config: vec![OsString::from(folder.join("zoo.cfg"))],
            property: vec!["zookeeper.snapCount=9".to_owned()],
        };
        CheckReport::new(config.load())
    }

    fn text(report: &CheckReport, folder: &Path) -> String {
        let mut out = Vec::new();
        report.print(&mut out).unwrap();
        String::from_utf8(out).unwrap().replace(&folder.display().to_string(), "DIR")
    }

    #[test]
    fn report_lists_every_key_flag_and_jaas_section() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let zoo = "dataDir=/var/lib/zk\nclientPort=2181\nnio.numWorkerThreads=4\nsnapCount=7\ntickTme=5\n\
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
            "    1  dataDir=/var/lib/zk                         works\n",
            "    3  nio.numWorkerThreads=4                      has no effect: connections run as tasks",
            "    4  snapCount=7                                 overridden by command line\n",
            "    5  tickTme=***                                 unknown; did you mean tickTime?\n",
            "    6  DigestAuthenticationProvider.superDigest=***  works\n",
            "       zookeeper.snapCount=9                       works\n",
            "JAAS:\n    1  Server: DIGEST-MD5, users bob\n",
            "       -Xmx1g  (DIR/java.env:1)\n",
            "warning: DIR/zoo.cfg:5: tickTme: this key is unknown",
            "warning: DIR/jaas.conf: a JAAS file with passwords is readable by other users (mode 0644) (run \
             chmod go-rwx 'DIR/jaas.conf')\n",
            "a server can start with this configuration (errors: 0, warnings: 2)\n",
        ] {
            assert!(said.contains(line), "{line:?} is not in\n{said}");
        }
        assert!(!said.contains("hunter2"));
        assert_eq!(report.exit_code(), 0);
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
        let config = ConfigArgs { config: vec![folder.path().join("zoo.cfg").into()], property: Vec::new() };
        let mut loaded = config.load();
        assert!(loaded.settings.is_some(), "its values are right: {:?}", loaded.findings);
        check_startup(&mut loaded);
        let report = CheckReport::new(loaded);
        let said = text(&report, folder.path());
        assert!(said.contains("error: DIR/zoo.cfg:4: ssl.keyStore.location: tls: DIR/key.pem: "), "{said}");
        assert!(said.contains("error: DIR/zoo.cfg:2: dataLogDir: DIR/file is not a directory"), "{said}");
        assert!(said.contains("a server cannot start with this configuration (errors: 2"), "{said}");
        assert_eq!(report.exit_code(), 2);
    }

    #[test]
    fn secret_files_are_judged_for_the_account_of_the_server() {
        let folder = tempfile::tempdir().unwrap();
        let zoo = folder.path().join("zoo.cfg");
        let keys = "dataDir=/d\nclientPort=2181\nsecrets.strictPermissions=true\n\
                    DigestAuthenticationProvider.superDigest=super:hunter2\n";
        fs::write(&zoo, keys).unwrap();
        let severity = |mode, uid, gid| {
            fs::set_permissions(&zoo, Permissions::from_mode(mode)).unwrap();
            let mut loaded = ConfigArgs { config: vec![zoo.clone().into()], property: Vec::new() }.load();
            check_secret_permissions(&mut loaded, Some(ServerAccount { uid, gid }));
            assert_eq!(loaded.settings.is_none(), loaded.findings.has_errors());
            let finding = loaded.findings.iter().find(|f| f.to_string().contains("is readable by"));
            finding.map(|f| f.severity)
        };
        let owner = fs::metadata(&zoo).unwrap();
        let other_user = owner.uid() + 1;
        assert_eq!(severity(0o640, other_user, owner.gid()), None);
        assert_eq!(severity(0o640, other_user, owner.gid() + 1), Some(Severity::Warning));
        assert_eq!(severity(0o644, other_user, owner.gid()), Some(Severity::Error));
        assert_eq!(severity(0o640, owner.uid(), owner.gid()), Some(Severity::Error));
    }

    #[test]
    fn a_wrong_value_makes_the_exit_code_two() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("zoo.cfg"), "dataDir=/d\nclientPort=x\n").unwrap();
        let report = report(folder.path());
        assert_eq!(report.exit_code(), 2);
        let said = text(&report, folder.path());
        assert!(said.contains("a server cannot start with this configuration (errors: 1"), "{said}");
    }
}

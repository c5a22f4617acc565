//! `oxkeeper serve`: runs a server in the foreground.
//!
//! The exit codes are ZooKeeper's: 0 after a requested shutdown, 2 for an invalid invocation or
//! configuration, 3 for a problem with a data directory, and 1 for any other failure.
//!
//! # Invariants
//!
//! * SIGHUP and `oxkeeper reload` reload the settings that can change at run time. The server keeps running even if the new
//!   configuration is invalid.
//! * If the server refuses to start, the reason is reported regardless of the log level.
//! * Findings about the configuration are logged before the server touches its data. Secrets are never
//!   logged.

pub(crate) mod logging;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::PathBuf;

use clap::Args;
use tracing::{Level, error, info, warn};

use super::check::warn_about_names;
use crate::common::exit::ExitStatus;
use crate::config::report::{KeyReport, KeyVerdict, changed_keys};
use crate::config::{Findings, LoadedConfig, Settings, Severity, load};
use crate::host::configuration::{ConfigArgs, OnDisk};
use crate::kerberos::configure_server;
use crate::os::log::{LogFileOptions, LogFormat, LogGuard, LogLevel, LogOptions, install};
use crate::server;
use crate::server::lifecycle::reload::ReloadedConfig;
use logging::{Logging, LoggingError};

/// The server has one log, in which all targets begin with `oxkeeper::`.
const LOG_TARGET: &str = "oxkeeper::cli::serve";

/// Run a server in the foreground
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper serve --config /etc/oxkeeper/zoo.cfg
  oxkeeper serve 2181 /tmp/data --log-level debug")]
pub(crate) struct ServeArgs {
    /// The server's configuration.
    #[command(flatten)]
    pub config: ConfigArgs,
    /// Read the logging options from this file of key=value lines; a reload reads the log level from it
    /// again
    #[arg(long, value_name = "FILE")]
    pub logging: Option<PathBuf>,
    /// The log level: error, warn, info, debug or trace, or a level name from log4j, logback or syslog. Add
    /// comma-separated target=level pairs to set the level of individual modules [default: info]
    #[arg(long, value_name = "LEVEL", env = "OXKEEPER_LOG")]
    pub log_level: Option<String>,
    /// Format of log lines [default: text, or journal under systemd]
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
    /// Log to this file instead of standard error
    #[arg(long, value_name = "FILE")]
    pub log_file: Option<PathBuf>,
    /// Rotate the log file when it reaches this size [default: 64]
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u64).range(1..))]
    pub log_file_size: Option<u64>,
    /// Number of old log files to keep [default: 10]
    #[arg(long, value_name = "N")]
    pub log_file_count: Option<u32>,
    /// Show CLASS in the process list, for scripts that search it for ZooKeeper's
    /// org.apache.zookeeper.server.quorum.QuorumPeerMain. This option has no other effect
    #[arg(long, value_name = "CLASS")]
    pub main_class: Option<String>,
}

/// Additional input that the container's entry point passes to `serve`.
#[derive(Default)]
pub(crate) struct ContainerOverrides {
    /// Environment variables that override those of the process when the configuration is loaded.
    pub environment: BTreeMap<String, String>,
    /// Warnings that arose before logging was set up.
    pub warnings: Vec<String>,
    /// The SASL users to whom a new tree is restricted.
    pub root_users: Vec<String>,
}

/// The default maximum size of a log file in MiB, and the default number of rotated files to keep.
const LOG_FILE_DEFAULTS: (u64, u32) = (64, 10);

impl ServeArgs {
    fn logging(&self) -> Result<Logging, LoggingError> {
        self.logging.as_deref().map_or_else(|| Ok(Logging::default()), logging::read)
    }

    fn log_options(&self, loaded: &LoadedConfig) -> Result<LogOptions, LoggingError> {
        let file = self.logging()?;
        let megabytes = self.log_file_size.or(file.file_size).unwrap_or(LOG_FILE_DEFAULTS.0);
        let log_file = self.log_file.clone().or(file.file.clone()).map(|path| LogFileOptions {
            path,
            max_bytes: megabytes.saturating_mul(1 << 20),
            keep: self.log_file_count.or(file.file_count).unwrap_or(LOG_FILE_DEFAULTS.1),
        });
        Ok(LogOptions {
            level: self.level(&file, loaded),
            format: self.log_format.or(file.format),
            file: log_file,
        })
    }

    /// Returns the log level from the first source that sets one: `--log-level` or `OXKEEPER_LOG`, then the
    /// logging file, then `ZOO_LOG4J_PROP`.
    fn level(&self, file: &Logging, loaded: &LoadedConfig) -> LogLevel {
        let sources = [&self.log_level, &file.level, &loaded.log_level];
        let text = sources.into_iter().flatten().find(|text| !text.trim().is_empty());
        LogLevel::parse(text.map_or("", String::as_str))
    }

    fn load(&self, additions: &ContainerOverrides) -> LoadedConfig {
        let mut request = self.config.request();
        request.environment.extend(additions.environment.clone());
        let mut loaded = load(&request, &OnDisk);
        if let Some(settings) = &mut loaded.settings {
            settings.tree.root_users.clone_from(&additions.root_users);
        }
        loaded
    }

    /// Reloads the configuration and applies the new log level.
    fn reload(
        &self,
        additions: &ContainerOverrides,
        known: &mut KnownKeys,
        log: &LogGuard,
    ) -> ReloadedConfig {
        let mut loaded = self.load(additions);
        warn_about_names(&mut loaded);
        let failures = loaded.findings.errors().map(ToString::to_string).collect();
        let mut fresh = ReloadedConfig { failures, ..ReloadedConfig::default() };
        let level = self.logging().map(|file| self.level(&file, &loaded)).map_err(|e| e.to_string());
        if let Err(why) = level.and_then(|level| log.set_level(&level).map_err(|e| e.to_string())) {
            warn!(target: LOG_TARGET, "reload: {why}; the log level is unchanged");
            fresh.failures.push(format!("{why}; the log level is unchanged"));
        }
        log_findings(&loaded.findings);
        if loaded.settings.is_some() {
            fresh.changed = changed_keys(&known.last_valid, &loaded.keys);
            fresh.changed_since_start = changed_keys(&known.at_start, &loaded.keys);
            add_warnings_about_changes(&loaded, &mut fresh);
            known.last_valid = loaded.keys;
        }
        ReloadedConfig { settings: loaded.settings, ..fresh }
    }
}

/// The configurations with which a reload compares the new one.
struct KnownKeys {
    at_start: Vec<KeyReport>,
    last_valid: Vec<KeyReport>,
}

/// A line without effect does not prevent a start, but the reload has failed to do what the operator meant. Only the
/// reload that introduces it fails, because an unusual name may be intended.
fn add_warnings_about_changes(loaded: &LoadedConfig, fresh: &mut ReloadedConfig) {
    for warning in loaded.findings.iter().filter(|finding| finding.severity == Severity::Warning) {
        let Some(report) = loaded.keys.iter().find(|report| report.is_subject_of(warning)) else { continue };
        let is_mistake = matches!(report.verdict, KeyVerdict::Wrong { .. } | KeyVerdict::Unknown { .. });
        let is_changed = fresh.changed.contains(&report.key);
        if is_mistake && is_changed {
            fresh.failures.push(warning.to_string());
        } else if is_mistake || is_changed {
            fresh.warnings.push(warning.to_string());
        }
    }
}

/// Runs `oxkeeper serve` and returns the exit status.
pub(crate) fn run(args: &ServeArgs) -> ExitStatus {
    run_with(args, &ContainerOverrides::default())
}

/// Runs `oxkeeper serve` with the overrides of the container's entry point, and returns the exit status.
pub(crate) fn run_with(args: &ServeArgs, additions: &ContainerOverrides) -> ExitStatus {
    if let Err(why) = crate::os::signal::survive_what_a_jvm_survives() {
        eprintln!(
            "oxkeeper serve: cannot handle signals, so a request for a thread dump may end the server: {why}"
        );
    }
    if crate::os::memory::is_address_space_limited() {
        crate::kerberos::c_heap::use_one_arena();
    }
    // The Kerberos library takes the path of `krb5.conf` only from an environment variable, and setting one
    // is safe only before the first thread starts. The file is therefore selected before logging is set up,
    // and a failure to select it is reported afterwards.
    let mut loaded = args.load(additions);
    super::check::garbled::refuse_directory_in_use(&mut loaded);
    super::check::garbled::claim(&loaded);
    let chosen = loaded.settings.as_ref().map_or(Ok(()), configure_server);
    let time_zone = loaded.settings.as_ref().and_then(|settings: &Settings| settings.time_zone.as_deref());
    let is_zone_known = crate::os::zone::select(time_zone);
    let options = args.log_options(&loaded);
    let has_log_file = options.as_ref().is_ok_and(|options| options.file.is_some());
    let installed = options
        .map_err(|why| why.to_string())
        .and_then(|options| install(&options).map_err(|why| why.to_string()));
    let log = match installed {
        Ok(log) => log,
        Err(why) => {
            eprintln!("oxkeeper serve: {why}");
            return ExitStatus::Usage;
        }
    };
    if !has_log_file && (args.log_file_size.is_some() || args.log_file_count.is_some()) {
        warn!(target: LOG_TARGET, "--log-file-size and --log-file-count have no effect without a log file; add --log-file");
    }
    if !is_zone_known {
        warn!(target: LOG_TARGET, "user.timezone names an unknown time zone, so the system's is used; use a name such as Asia/Shanghai"
        );
    }
    for warning in &additions.warnings {
        warn!(target: LOG_TARGET, "{warning}");
    }
    let code = match chosen {
        Ok(()) => serve(args, additions, loaded, &log),
        Err(why) => {
            report_error(&why);
            ExitStatus::Usage
        }
    };
    log.flush();
    code
}

fn serve(
    args: &ServeArgs,
    additions: &ContainerOverrides,
    mut loaded: LoadedConfig,
    log: &LogGuard,
) -> ExitStatus {
    warn_about_names(&mut loaded);
    log_findings(&loaded.findings);
    let Some(settings) = loaded.settings else {
        report_error(
            &"the configuration has errors, so the server was not started (run `oxkeeper check` for a \
             report on every key)",
        );
        return ExitStatus::Usage;
    };
    let mut keys = KnownKeys { at_start: loaded.keys.clone(), last_valid: loaded.keys };
    match server::run(settings, &mut || args.reload(additions, &mut keys, log)) {
        Ok(()) => ExitStatus::Success,
        Err(failure) => {
            report_error(&failure.text);
            ExitStatus::Server(failure.code)
        }
    }
}

/// Logs an error that may terminate the process. If logging is turned off, prints it to standard error
/// instead.
fn report_error(error: &dyn Display) {
    if tracing::enabled!(Level::ERROR) {
        error!(target: LOG_TARGET, "{error}");
    } else {
        eprintln!("oxkeeper serve: {error}");
    }
}

fn log_findings(findings: &Findings) {
    for finding in &findings.0 {
        match finding.severity {
            Severity::Error => report_error(finding),
            Severity::Warning => warn!(target: LOG_TARGET, "{finding}"),
            Severity::Note => info!(target: LOG_TARGET, "{finding}"),
        }
    }
}

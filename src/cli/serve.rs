//! `oxkeeper serve`: runs a server in the foreground.
//!
//! # Invariants
//!
//! * Exit codes are ZooKeeper's: 0 ended as asked, 2 bad invocation or configuration, 3 data
//!   directory, 1 anything else.
//! * At SIGHUP what can change is read again; the process serves on whatever is found.
//! * The reason for a refused start is reported at every log level.
//! * Findings about the configuration are logged before anything is touched; no secret is.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::PathBuf;

use clap::Args;
use tracing::{Level, error, info, warn};

use super::configuration::{ConfigArgs, OnDisk};
use super::logging::{self, Logging};
use crate::config::report::{KeyReport, differences};
use crate::config::{EXIT_BAD_CONFIG, Findings, Loaded, Severity, load};
use crate::kerberos::use_krb5_conf;
use crate::os::log::{Format, LogFile, LogGuard, LogLevel, LogOptions, install};
use crate::server;
use crate::server::lifecycle::reload::Fresh;

/// Run a server in the foreground
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper serve --config /etc/oxkeeper/zoo.cfg
  oxkeeper serve 2181 /tmp/data --log-level debug")]
pub struct ServeArgs {
    /// What to serve.
    #[command(flatten)]
    pub config: ConfigArgs,
    /// Read the logging options from this file of key=value lines; SIGHUP reloads its level
    #[arg(long, value_name = "FILE")]
    pub logging: Option<PathBuf>,
    /// error, warn, info, debug or trace (or a name from log4j, logback or syslog), and target=level pairs,
    /// separated by commas [default: info]
    #[arg(long, value_name = "LEVEL", env = "OXKEEPER_LOG")]
    pub log_level: Option<String>,
    /// Format of log lines [default: text, or journal under systemd]
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub log_format: Option<Format>,
    /// Log into this file instead of standard error
    #[arg(long, value_name = "FILE")]
    pub log_file: Option<PathBuf>,
    /// Begin a new log file at this size [default: 64]
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u64).range(1..))]
    pub log_file_size: Option<u64>,
    /// Number of old log files to keep [default: 10]
    #[arg(long, value_name = "N")]
    pub log_file_count: Option<u32>,
    /// Has no effect except to show CLASS in the process list, for scripts that look for ZooKeeper's
    /// org.apache.zookeeper.server.quorum.QuorumPeerMain there
    #[arg(long, value_name = "CLASS")]
    pub main_class: Option<String>,
}

/// What the container's entry point adds to the command line.
#[derive(Default)]
pub struct Additions {
    /// Variables that replace those of the process when the configuration is loaded.
    pub environment: BTreeMap<String, String>,
    /// Warnings that arose before the log was installed.
    pub warnings: Vec<String>,
}

/// Size of a log file where nobody says, MiB, and how many older ones are kept.
const LOG_FILE: (u64, u32) = (64, 10);

impl ServeArgs {
    fn logging(&self) -> Result<Logging, String> {
        self.logging.as_deref().map_or_else(|| Ok(Logging::default()), logging::read)
    }

    fn log_options(&self, loaded: &Loaded) -> Result<LogOptions, String> {
        let file = self.logging()?;
        let megabytes = self.log_file_size.or(file.file_size).unwrap_or(LOG_FILE.0);
        let log_file = self.log_file.clone().or(file.file.clone()).map(|path| LogFile {
            path,
            max_bytes: megabytes.saturating_mul(1 << 20),
            keep: self.log_file_count.or(file.file_count).unwrap_or(LOG_FILE.1),
        });
        Ok(LogOptions {
            level: self.level(&file, loaded),
            format: self.log_format.or(file.format),
            file: log_file,
        })
    }

    /// The first level that is set: flag or `OXKEEPER_LOG`, logging file, `ZOO_LOG4J_PROP`.
    fn level(&self, file: &Logging, loaded: &Loaded) -> LogLevel {
        let sources = [&self.log_level, &file.level, &loaded.log_level];
        let text = sources.into_iter().flatten().find(|text| !text.trim().is_empty());
        LogLevel::parse(text.map_or("", String::as_str))
    }

    fn load(&self, additions: &Additions) -> Loaded {
        let mut request = self.config.request();
        request.environment.extend(additions.environment.clone());
        load(&request, &OnDisk)
    }

    /// The configuration and the log level as they are now; `before` is what the keys were.
    fn again(&self, additions: &Additions, before: &mut Vec<KeyReport>, log: &LogGuard) -> Fresh {
        let loaded = self.load(additions);
        let level = self.logging().map(|file| self.level(&file, &loaded));
        match level.and_then(|level| log.set_level(&level).map_err(|e| e.to_string())) {
            Ok(()) => {}
            Err(why) => warn!("reload: {why}; the log level stays"),
        }
        say(&loaded.findings);
        if loaded.settings.is_none() {
            return Fresh { settings: None, changed: Vec::new() };
        }
        let changed = differences(before, &loaded.keys);
        *before = loaded.keys;
        Fresh { settings: loaded.settings, changed }
    }
}

/// Runs `oxkeeper serve`; returns the exit code.
pub fn run(args: &ServeArgs) -> i32 {
    run_with(args, &Additions::default())
}

/// Runs `oxkeeper serve` on behalf of the container's entry point; returns the exit code.
pub fn run_with(args: &ServeArgs, additions: &Additions) -> i32 {
    // Before the first thread: the Kerberos library is told its krb5.conf by the environment alone.
    let loaded = args.load(additions);
    let krb5_conf = loaded.settings.as_ref().and_then(|settings| settings.auth.krb5_conf.as_deref());
    let chosen = krb5_conf.map_or(Ok(()), use_krb5_conf);
    let installed =
        args.log_options(&loaded).and_then(|options| install(&options).map_err(|why| why.to_string()));
    let log = match installed {
        Ok(log) => log,
        Err(why) => {
            eprintln!("oxkeeper serve: {why}");
            return EXIT_BAD_CONFIG;
        }
    };
    for warning in &additions.warnings {
        warn!("{warning}");
    }
    let code = match chosen {
        Ok(()) => serve(args, additions, loaded, &log),
        Err(why) => {
            report_error(&why);
            EXIT_BAD_CONFIG
        }
    };
    log.flush();
    code
}

fn serve(args: &ServeArgs, additions: &Additions, loaded: Loaded, log: &LogGuard) -> i32 {
    say(&loaded.findings);
    let Some(settings) = loaded.settings else {
        report_error(&"the configuration has errors; nothing was started (`oxkeeper check` shows every key)");
        return EXIT_BAD_CONFIG;
    };
    let mut keys = loaded.keys;
    match server::run(settings, &mut || args.again(additions, &mut keys, log)) {
        Ok(()) => 0,
        Err(failure) => {
            report_error(&failure.text);
            failure.code.number()
        }
    }
}

/// Logs an error that may end the process. If the log is switched off, it goes to standard error instead.
fn report_error(error: &dyn Display) {
    if tracing::enabled!(Level::ERROR) {
        error!("{error}");
    } else {
        eprintln!("oxkeeper serve: {error}");
    }
}

fn say(findings: &Findings) {
    for finding in &findings.0 {
        match finding.severity {
            Severity::Error => report_error(finding),
            Severity::Warning => warn!("{finding}"),
            Severity::Note => info!("{finding}"),
        }
    }
}

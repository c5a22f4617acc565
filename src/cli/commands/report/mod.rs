//! `oxkeeper report`: collects the facts that a bug report needs into one archive.
//!
//! # Invariants
//!
//! * No file is copied, except for the end of the logs. The configuration is described from its parsed form,
//!   and neither znodes nor the contents of snapshots and transaction logs are collected.
//! * All text passes through the [`Redactor`] before it enters the archive.
//! * A part that cannot be collected is reported, and does not prevent the collection of the others.

mod bundle;
mod host;
mod live;
mod logs;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::check;
use super::status::survey::SurveyOptions;
use crate::client::HostPort;
use crate::common::error::CommandError;
use crate::common::exit::ExitStatus;
use crate::common::output::{self, counted};
use crate::config::Settings;
use crate::ensemble::connection::survey::parse_member;
use crate::ensemble::connection::{ConnectionArgs, HEADING};
use crate::host::configuration::ConfigArgs;
use crate::host::configuration::default_config;
use crate::host::local_server::ServerProcess;
use crate::host::redaction::redactor::Redactor;
use crate::host::redaction::settings;
use crate::host::service::{Assessment, ServiceArgs};
use bundle::Bundle;

/// How much of each log `oxkeeper report` includes by default, in MiB. Compressed, this fits into an email.
const REPORT_LOG_MIB: u64 = 16;

/// Maximum of `oxkeeper report --log-size`, in MiB. The report is built in memory, on a server's host.
const REPORT_LOG_MAX_MIB: u64 = 128;

/// Write an archive for a bug report, without secrets or znode data
///
/// Collects this member's version, configuration, metrics and recent logs, and the status of all members. Run
/// it on the member's host, as root or as the server's user. It also works if the server is down or its
/// configuration is invalid. The archive contains host names, principals and znode paths.
///
/// Exits with status 0 if the archive is complete, 1 if it was written but lacks some parts, and 2 if it was
/// not written.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper report
  oxkeeper report --out zk1.tar.gz --log /var/log/zookeeper/server.log")]
pub(crate) struct ReportArgs {
    /// The archive to create [default: oxkeeper-report-HOST-TIME.tar.gz]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Also include the end of this text log; can be repeated
    #[arg(long, value_name = "FILE")]
    log: Vec<PathBuf>,
    /// How much of the end of each log to include
    #[arg(long, value_name = "MIB", default_value_t = REPORT_LOG_MIB, value_parser = clap::value_parser!(u64).range(1..=REPORT_LOG_MAX_MIB))]
    log_size: u64,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// A member's client address, if it cannot be derived from the configuration
    #[arg(long, value_name = "ID=HOST:PORT", value_delimiter = ',', value_parser = parse_member)]
    member: Vec<(u64, HostPort)>,
    /// How long to wait for each response from a server
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: u64,
    #[command(flatten)]
    service: ServiceArgs,
    /// The member's zoo.cfg [default: the installed zoo.cfg]
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    /// Set a system property, as on Java's command line
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = HEADING)]
    property: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Runs `oxkeeper report` and returns the exit status.
pub(crate) fn run(args: &ReportArgs) -> ExitStatus {
    let name = format!("oxkeeper-report-{}-{}", host::name(), host::now().strftime("%Y%m%dT%H%M%SZ"));
    let out = args.out.clone().unwrap_or_else(|| format!("{name}.tar.gz").into());
    let mut bundle = collect(args);
    if let Err(error) = bundle.write(&out, &name) {
        return CommandError::named_file("cannot create", &out, &error)
            .report("report", ExitStatus::NoResult);
    }
    let is_output_lost = output::report_write_error("report", print(&bundle, &out, args.json));
    ExitStatus::failure_if(is_output_lost || !bundle.problems().is_empty())
}

fn collect(args: &ReportArgs) -> Bundle {
    let file = args.config.clone().unwrap_or_else(default_config);
    let unit = args.service.unit_command(&file);
    let process = ServerProcess::find(&file);
    // `assess` adds the properties of a unit, but does not know those of a server that was started by hand.
    let mut property =
        process.as_ref().filter(|_| unit.is_none()).map(ServerProcess::properties).unwrap_or_default();
    property.extend(args.property.iter().cloned());
    let config = ConfigArgs { config: vec![file.clone().into()], property };
    let Assessment { mut loaded, defects, checked_as, .. } = args.service.assess(&config);
    // `examine` discards the settings if a server could not start, but one may still be running.
    let usable = loaded.settings.clone();
    check::examine(&mut loaded, defects);

    let mut redactor = Redactor::default();
    redactor.learn_config_file(&file);
    redactor.learn_assignments(&host::environments(process.as_ref()));
    let configuration = settings::describe(&loaded, &checked_as, &mut redactor);
    let mut bundle = Bundle::new(redactor);
    bundle.add("versions.txt", &host::versions());
    bundle.add("host.txt", &host::resources(process.as_ref()));
    bundle.add("configuration.txt", &configuration);
    match &loaded.directories {
        Some((data, logs)) => host::list_data_files(&mut bundle, [data.as_path(), logs.as_path()]),
        None => bundle.add_problem("configuration", "it is unreadable or has no dataDir; check --config"),
    }
    query_servers(&mut bundle, args, usable);
    let command =
        process.as_ref().map(ServerProcess::words).or(unit.as_ref().map(|(_, words)| words.as_slice()));
    let mut files = args.log.clone();
    files.extend(logs::locate(&file, command.unwrap_or_default(), process.as_ref()));
    logs::collect(&mut bundle, &files, unit.as_ref().map(|(name, _)| name.as_str()), args.log_size << 20);
    bundle
}

fn query_servers(bundle: &mut Bundle, args: &ReportArgs, settings: Option<Settings>) {
    let connection = match settings {
        Some(settings) => Ok(args.connection.with_settings(Some(settings), &args.property)),
        None if args.connection.names_servers() => args.connection.resolve(None, &args.property),
        None => {
            let why =
                "the configuration has errors; if the server is running, pass --server and its TLS options";
            return bundle.add_problem("status and metrics", why);
        }
    };
    let options = SurveyOptions {
        addresses: args.member.iter().cloned().collect(),
        timeout: Duration::from_secs(args.timeout),
        confirms_members: false,
    };
    match connection {
        Ok(connection) => live::collect(bundle, &connection, &options),
        Err(error) => bundle.add_problem("status and metrics", error),
    }
}

fn print(bundle: &Bundle, archive: &Path, json: bool) -> io::Result<()> {
    let mut out = output::stdout();
    let archive = archive.display().to_string();
    let files = bundle.names();
    if json {
        let result = serde_json::json!({ "archive": archive, "files": files, "problems": bundle.problems() });
        writeln!(out, "{result:#}")?;
    } else {
        writeln!(out, "Wrote {archive} with {}: {}", counted(files.len(), "file"), files.join(", "))?;
        writeln!(out, "It contains host names, principals and znode paths. Read it before you publish it.")?;
        bundle.problems().iter().for_each(|problem| eprintln!("incomplete: {problem}"));
    }
    out.flush()
}

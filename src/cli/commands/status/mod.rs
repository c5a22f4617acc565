//! `oxkeeper status`: shows the state of one server, as `zkServer.sh status` does, or of the whole ensemble.
//!
//! For the ensemble, `survey` queries the members, `report` evaluates their responses without doing any I/O,
//! and `table` prints the result.

mod leases;
mod member;
mod member_name;
pub(super) mod own;
mod problems;
mod protections;
mod rejoin;
mod report;
mod secrets;
pub(super) mod survey;
mod table;
mod takeover;
#[cfg(test)]
mod tests;
mod turned_away;

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::client::HostPort;
use crate::common::exit::ExitStatus;
use crate::common::output;
use crate::ensemble::connection::survey::parse_member;
use crate::ensemble::connection::survey::{SurveyError, SurveyOptions};
use crate::ensemble::connection::{ConnectionArgs, HEADING};
use member::OutputStyle;
use report::EnsembleHealth;
use turned_away::LocalRefusals;

const TIMEOUT_SECONDS: u64 = 5;

/// Show the state of one server or of the whole ensemble
///
/// Without --ensemble, prints the same output as zkServer.sh status, and exits with status 0 if the server is
/// serving clients. With --ensemble, lists each member's role, site, lag, version and problems, and exits
/// with status 0 if there are no problems, 1 if there are any, and 2 if the list of members could not be
/// determined.
#[derive(Debug, Clone, Default, Args)]
#[command(after_help = "Examples:
  oxkeeper status
  oxkeeper status --ensemble
  oxkeeper status --safe-to-stop 2
  oxkeeper status --json --server zk1:2281 --tls-ca ca.pem --kerberos")]
pub(crate) struct StatusArgs {
    /// The same as --config; without --ensemble, further words are ignored, as they are by zkServer.sh
    #[arg(value_name = "ZOO_CFG", conflicts_with = "config")]
    file: Option<PathBuf>,
    #[arg(hide = true, conflicts_with_all = ["ensemble", "safe_to_stop", "adding", "json", "member"])]
    ignored: Vec<std::ffi::OsString>,
    /// Show all members of the ensemble
    #[arg(long)]
    ensemble: bool,
    /// Exit with status 0 only if it is safe to stop this member now; implies --ensemble
    #[arg(long, value_name = "ID_OR_HOST")]
    safe_to_stop: Option<String>,
    /// Do not count it as a problem that this member, which is being added, is not serving yet; implies --ensemble
    #[arg(long, value_name = "ID")]
    adding: Option<u64>,
    /// Print JSON; implies --ensemble
    #[arg(long)]
    json: bool,
    /// A member's client address, if it cannot be derived from the configuration; implies --ensemble
    #[arg(long, value_name = "ID=HOST:PORT", value_delimiter = ',', value_parser = parse_member)]
    member: Vec<(u64, HostPort)>,
    /// How long to wait for each response from a server
    #[arg(long, value_name = "SECONDS", default_value_t = TIMEOUT_SECONDS, value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: u64,
    /// Take addresses, TLS and Kerberos settings from this zoo.cfg [default: the installed zoo.cfg]
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    /// Set a system property of the ZooKeeper Java client
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = HEADING)]
    property: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Runs `oxkeeper status` and returns the exit code.
pub(crate) fn run(args: &StatusArgs) -> ExitStatus {
    let named = args.config.as_ref().or(args.file.as_ref()).cloned();
    let config = named.or_else(|| args.connection.default_config());
    let timeout = Duration::from_secs(args.timeout);
    let names_members = args.safe_to_stop.is_some() || args.adding.is_some() || !args.member.is_empty();
    // A profile describes an ensemble, not one server.
    let uses_profile = config.is_none() && args.connection.server.is_none();
    if !(args.ensemble || args.json || names_members || uses_profile) {
        let style = if args.config.is_some() { OutputStyle::Brief } else { OutputStyle::Script };
        return member::run(config.as_deref(), style, &args.connection, &args.property, timeout);
    }
    let request = SurveyOptions {
        addresses: args.member.iter().cloned().collect(),
        timeout,
        confirms_members: args.safe_to_stop.is_some(),
    };
    let connection = args.connection.resolve(config.as_deref(), &args.property).map_err(SurveyError::from);
    let report = connection
        .and_then(|connection| survey::run(&connection, &request))
        .map_err(|error| error.to_string())
        .and_then(|survey| {
            let to_stop =
                args.safe_to_stop.as_ref().map(|name| member_name::member_id(name, &survey.ensemble));
            let to_stop = to_stop.transpose().map_err(|error| error.to_string())?;
            EnsembleHealth::new(&survey, to_stop).map_err(|error| error.to_string())
        });
    match report {
        Ok(mut report) => {
            args.adding.into_iter().for_each(|id| report.excuse(id));
            // Scripts read the other two forms, so those contain no text from clients.
            let is_for_person = !args.json && args.safe_to_stop.is_none();
            // With --server, the local member may belong to another ensemble.
            if is_for_person && args.connection.server.is_none() && report.may_turn_clients_away() {
                report.local_refusals = config.and_then(|config| LocalRefusals::fetch(&config, timeout));
            }
            output::report_write_error("status", print(&report, args.json));
            report.exit_code()
        }
        Err(why) => {
            eprintln!("oxkeeper status: {why}");
            ExitStatus::NoResult
        }
    }
}

/// Runs the equivalent of `zkServer.sh status` for the server configured in `config`, and returns the exit
/// code.
pub(crate) fn run_for_config(config: PathBuf) -> ExitStatus {
    run(&StatusArgs { file: Some(config), timeout: TIMEOUT_SECONDS, ..StatusArgs::default() })
}

/// Returns the table that `status --ensemble` prints for `survey`.
pub(super) fn describe(survey: &survey::EnsembleSurvey) -> io::Result<String> {
    let mut text = Vec::new();
    table::print(&EnsembleHealth::new(survey, None).map_err(io::Error::other)?, &mut text)?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

fn print(report: &EnsembleHealth, json: bool) -> io::Result<()> {
    let mut out = output::stdout();
    if json {
        serde_json::to_writer_pretty(&mut out, report)?;
        writeln!(out)?;
    } else {
        table::print(report, &mut out)?;
    }
    out.flush()
}

//! `oxkeeper check zoo.cfg --against host:port,...`, which compares a configuration with a running ensemble.
//!
//! The command sends `srvr`, `conf` and `mntr` to each server. If `conf` does not list the members, it reads the
//! znode `/zookeeper/config`. Operators run it between the steps of a rolling replacement, as described in
//! `docs/guide/migration.md`.
//!
//! # Invariants
//!
//! * The check is read-only, both locally and on the ensemble.
//! * If information cannot be obtained, the report says so. Missing information is never reported as a match.
//! * Text received from a server is escaped and truncated before it is printed.

mod judge;
mod plan;
pub(crate) mod rolling;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use crate::client::ClientError;
use crate::common::output::counted;
use crate::config::settings::Settings;
use crate::ensemble::connection::probe::ProbeResult;
use crate::ensemble::connection::survey::{self, ServerSurvey};
use crate::ensemble::connection::{ConnectionArgs, ConnectionConfig};
use plan::MembershipPlan;

pub(crate) use judge::{ComparisonOutcome, EnsembleFinding};

/// How long a server may take to accept a connection and answer one four-letter word.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Options that select the ensemble to compare with.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct AgainstArgs {
    /// Compare with the running ensemble at these addresses [default: --server, or all configured members]
    #[arg(long, value_name = "SERVERS", num_args = 0..=1, default_missing_value = "", help_heading = plan::HEADING)]
    pub against: Option<String>,
    #[command(flatten)]
    plan: MembershipPlan,
    #[command(flatten)]
    connection: ConnectionArgs,
}

impl AgainstArgs {
    /// Returns whether a server or a planned change was named.
    pub(crate) fn is_given(&self) -> bool {
        self.connection.server.is_some() || self.plan.changes().next().is_some()
    }

    /// Returns the configuration for connecting to the ensemble.
    ///
    /// `properties` are the `-D` properties of the server being checked. Only the property that enables TLS
    /// for a client is passed on directly. The others are server settings, and affect the connection through
    /// `settings`.
    pub(crate) fn connection(&self, settings: Option<Settings>, properties: &[String]) -> ConnectionConfig {
        let mut args = self.connection.clone();
        args.server = self.against.clone().filter(|servers| !servers.is_empty()).or(args.server);
        let is_for_client = |property: &&String| property.starts_with(crate::client::SECURE);
        args.with_settings(settings, &properties.iter().filter(is_for_client).cloned().collect::<Vec<_>>())
    }
}

/// The replies of the ensemble, and the result of comparing them with the configuration.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct EnsembleComparison {
    /// One entry for each server that was queried.
    pub servers: Vec<ProbeResult>,
    /// The findings, in the order in which they are printed.
    pub lines: Vec<EnsembleFinding>,
}

impl EnsembleComparison {
    /// Returns whether all required information was obtained and no unplanned difference was found.
    pub(crate) fn agrees(&self) -> bool {
        self.lines.iter().all(|line| line.weight != ComparisonOutcome::Differs)
    }

    /// Describes the servers in a few words, such as `3 servers with ZooKeeper 3.8.1`.
    pub(crate) fn describe_servers(&self) -> String {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for version in self.servers.iter().filter_map(|server| server.srvr.get("Zookeeper version")) {
            let (product, number) = version
                .split_once("-oxkeeper-")
                .map_or(("ZooKeeper", &**version), |(_, own)| ("Oxkeeper", own));
            let number = number.split(['-', ',']).next().unwrap_or_default();
            *counts.entry(format!("{product} {number}")).or_default() += 1;
        }
        let parts: Vec<String> = counts
            .iter()
            .map(|(version, count)| format!("{} with {version}", counted(count, "server")))
            .collect();
        if parts.is_empty() { "no server is serving".to_owned() } else { parts.join(", ") }
    }

    /// Prints one line per server, and then all findings.
    pub(crate) fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "running ensemble:")?;
        for seen in &self.servers {
            let of = |key: &str| seen.srvr.get(key).map_or("-", String::as_str);
            match &seen.trouble {
                Some(why) => writeln!(out, "       {:<24} {why}", seen.server)?,
                None => writeln!(
                    out,
                    "       {:<24} {:<9} zxid {}, {}",
                    seen.server,
                    of("Mode"),
                    of("Zxid"),
                    of("Zookeeper version")
                )?,
            }
        }
        self.lines.iter().try_for_each(|line| writeln!(out, "{line}"))
    }
}

/// Queries the servers and compares them with `settings`. Returns `None` if neither `--against` nor
/// `--server` was given.
pub(crate) fn run(
    args: &AgainstArgs,
    connection: &ConnectionConfig,
    settings: Option<&Settings>,
) -> Option<EnsembleComparison> {
    args.against.as_ref().or(args.connection.server.as_ref())?;
    let failed = |error: ClientError| EnsembleComparison {
        servers: Vec::new(),
        lines: vec![EnsembleFinding::differs(error.to_string())],
    };
    Some(compare(&args.plan, connection, settings).unwrap_or_else(failed))
}

fn compare(
    plan: &MembershipPlan,
    connection: &ConnectionConfig,
    settings: Option<&Settings>,
) -> Result<EnsembleComparison, ClientError> {
    if connection.settings().is_none() && connection.named_servers()?.is_empty() {
        return Err(ClientError::Config(
            "this configuration has errors, so the addresses of its members are unknown".to_owned(),
        ));
    }
    let ServerSurvey { probes: servers, members } = survey::query_servers(connection, PROBE_TIMEOUT)?;
    let lines = judge::evaluate(settings, &servers, &members, plan);
    Ok(EnsembleComparison { servers, lines })
}

#[cfg(test)]
mod tests;

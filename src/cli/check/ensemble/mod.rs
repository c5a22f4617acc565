//! `oxkeeper check zoo.cfg --against host:port,...`: does this configuration fit the ensemble that runs?
//!
//! Asks each server `srvr`, `conf` and `mntr`, and one of them for the configuration node, and compares. It is the check
//! between the steps of a replacement server by server: `docs/migration.md`.
//!
//! # Invariants
//!
//! * Nothing is changed, neither here nor there: four-letter words and one read.
//! * What could not be asked is said and never counts as agreement.
//! * Texts of servers are printed escaped and cut.

mod judge;
mod plan;

use std::io::{self, Write};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use crate::cli::connection::probe::{Probe, Prober, read_members};
use crate::cli::connection::{Connection, ConnectionArgs, join};
use crate::client::{ClientError, ConnectString, HostPort};
use crate::config::settings::Settings;
use plan::Plan;

pub use judge::{Line, Weight};

/// How long a server may take to be connected, and to answer a word.
const WORD: Duration = Duration::from_secs(5);

/// The ensemble to compare with.
#[derive(Debug, Clone, Default, Args)]
pub struct AgainstArgs {
    /// Compare with the running ensemble at these addresses [default: those of --server, or all members]
    #[arg(long, value_name = "SERVERS", num_args = 0..=1, default_missing_value = "", help_heading = plan::HEADING)]
    pub against: Option<String>,
    #[command(flatten)]
    plan: Plan,
    #[command(flatten)]
    connection: ConnectionArgs,
}

impl AgainstArgs {
    /// The connection to the ensemble. `properties` are those of the server that is checked. Of these, only the
    /// request for TLS is meant for a client; the others reach the connection through `settings`.
    pub fn connection(&self, settings: Option<Settings>, properties: &[String]) -> Connection {
        let mut args = self.connection.clone();
        args.server = self.against.clone().filter(|servers| !servers.is_empty()).or(args.server);
        let is_for_client = |property: &&String| property.starts_with(crate::client::SECURE);
        args.with_settings(settings, &properties.iter().filter(is_for_client).cloned().collect::<Vec<_>>())
    }
}

/// What the ensemble said and what it means.
#[derive(Debug, Clone, Serialize)]
pub struct Against {
    /// One entry a server asked.
    pub servers: Vec<Probe>,
    /// The findings.
    pub lines: Vec<Line>,
}

impl Against {
    /// Whether everything that was compared agrees and everything needed could be asked.
    pub fn agrees(&self) -> bool {
        self.lines.iter().all(|line| line.weight != Weight::Differs)
    }

    /// Prints a server a line, then the findings.
    pub fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "the ensemble that runs:")?;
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
        for line in &self.lines {
            writeln!(out, "{:<7} {}", line.weight.word(), line.text)?;
        }
        let verdict =
            if self.agrees() { "this configuration fits" } else { "this configuration does NOT fit" };
        writeln!(out, "{verdict} the ensemble that runs")
    }
}

/// Asks the servers and compares. `None` without `--against` and `--server`.
pub fn run(args: &AgainstArgs, connection: &Connection, settings: Option<&Settings>) -> Option<Against> {
    args.against.as_ref().or(args.connection.server.as_ref())?;
    let failed =
        |error: ClientError| Against { servers: Vec::new(), lines: vec![Line::differs(error.to_string())] };
    Some(compare(&args.plan, connection, settings).unwrap_or_else(failed))
}

fn compare(
    plan: &Plan,
    connection: &Connection,
    settings: Option<&Settings>,
) -> Result<Against, ClientError> {
    if connection.settings().is_none() && connection.named_servers()?.is_empty() {
        return Err(ClientError::Config(
            "this configuration has errors, so its members are not known".to_owned(),
        ));
    }
    let addresses = ConnectString::parse(&connection.connect_string())?.servers;
    let servers =
        Prober::new(connection.connector(connection.transport(&addresses))?, WORD).details(&addresses);
    let serving: Vec<HostPort> = addresses
        .into_iter()
        .zip(&servers)
        .filter(|(_, probe)| probe.trouble.is_none())
        .map(|(address, _)| address)
        .collect();
    let members = if serving.is_empty() {
        Err("no server is serving".to_owned())
    } else {
        read_members(connection, &join(&serving))
    };
    let members = members.or_else(|why| servers.iter().find_map(Probe::membership).map(Some).ok_or(why));
    let lines = judge::judge(settings, &servers, &members, plan);
    Ok(Against { servers, lines })
}

#[cfg(test)]
mod tests;

//! `oxkeeper top`: adds up the load reports of all members, and prints the busiest clients and subtrees.

mod clients;

use std::io::{self, Write};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::Serialize;

use crate::admin::console::usage::{LOAD_HEADINGS, PATH_COLUMNS, load_figures};
use crate::client::ClientError;
use crate::common::error::CommandError;
use crate::common::exit::ExitStatus;
use crate::common::output;
use crate::common::progress::Progress;
use crate::control::views::clients::{ClientOrder, ClientQuery};
use crate::ensemble::connection::HEADING;
use crate::ensemble::connection::survey::{MemberSurvey, MemberUnavailable};
use crate::ensemble::members::{MemberArgs, MemberSessions, print_problems};
use crate::ensemble::tree_args::parse_znode;
use crate::error::Code;
use crate::limits::{TOP_REPORTED, TOP_WINDOW_SECONDS};
use crate::os::clock;
use crate::types::load::{LOAD_REPORT_PATH, Load, LoadMeasure, LoadReport, LoadTable};
use crate::types::{Stat, text};

const POLL: Duration = Duration::from_millis(50);
const LINE_WIDTH: usize = 80;

/// The default of `--limit` for each column, and for the list of clients.
const LOAD_ROWS: u32 = 5;
const CLIENT_ROWS: u32 = 1000;

/// The owned and the watched paths that are named for each client.
const CLIENT_PATHS: usize = 5;

/// Show the load by client and subtree, or list all clients
///
/// Asks every member of the ensemble. You must authenticate as a super user, or as a user with an admin role.
/// Requests and bytes are estimates for the last 30 seconds. The other columns show the present state.
///
/// With --clients, lists each session with its identities, the busiest first. Add --path to see who holds a lock, or
/// who watches a znode.
///
/// Exits with status 0 if every member answered, 1 if any is missing, and 2 if the list of members could not be
/// determined. With --clients, the status is also 2 if no member answered.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper top --kerberos
  oxkeeper top --clients --kerberos
  oxkeeper top --clients --path /hadoop-ha --kerberos
  oxkeeper top --sort watches --limit 20 --server zk1:2281 --tls-ca ca.pem --kerberos")]
pub(crate) struct TopArgs {
    /// List the sessions of all members, with their clients
    #[arg(long)]
    clients: bool,
    /// Only the clients with this text in a principal or another identity; implies --clients
    #[arg(long, value_name = "TEXT")]
    identity: Option<String>,
    /// Only the clients at this IP address; implies --clients
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    /// Only the clients that own or watch this znode, or one below it; implies --clients
    #[arg(long, value_name = "PATH", value_parser = parse_znode)]
    path: Option<String>,
    /// Choose and order the rows by this column [default: show the highest rows of every column]
    #[arg(long, value_name = "COLUMN")]
    sort: Option<SortColumn>,
    /// How many of the highest rows of a column to show, at most 100 [default: 5], or how many clients [default: 1000]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Take addresses, TLS and Kerberos settings from this zoo.cfg [default: the installed zoo.cfg]
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    #[command(flatten)]
    members: MemberArgs,
}

impl TopArgs {
    fn lists_clients(&self) -> bool {
        self.clients || self.identity.is_some() || self.address.is_some() || self.path.is_some()
    }

    fn client_query(&self) -> Result<ClientQuery, CommandError> {
        let order = match self.sort {
            None | Some(SortColumn::Requests) => ClientOrder::Requests,
            Some(SortColumn::Watches) => ClientOrder::Watches,
            Some(_) => {
                return Err(CommandError::Usage("clients can be sorted by requests or watches".to_owned()));
            }
        };
        Ok(ClientQuery {
            identity: self.identity.clone(),
            address: self.address,
            path: self.path.clone(),
            order,
            limit: self.limit.unwrap_or(CLIENT_ROWS) as usize,
            paths: CLIENT_PATHS,
            ..ClientQuery::default()
        })
    }
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum SortColumn {
    Requests,
    In,
    Out,
    Watches,
    Connections,
    Pending,
    Unsent,
}

impl SortColumn {
    fn measure(self) -> LoadMeasure {
        match self {
            SortColumn::Requests => |load| load.requests,
            SortColumn::In => |load| load.request_bytes,
            SortColumn::Out => |load| load.reply_bytes,
            SortColumn::Watches => |load| load.watches,
            SortColumn::Connections => |load| load.connections,
            SortColumn::Pending => |load| load.pending_requests,
            SortColumn::Unsent => |load| load.unsent_bytes,
        }
    }
}

/// The reason why a member's load is missing.
#[derive(Debug, thiserror::Error)]
enum LoadFetchError {
    #[error(transparent)]
    Unavailable(#[from] MemberUnavailable),
    #[error(
        "only a super user or a user with an admin role may see the load; authenticate as one, for example with \
         --keytab, or open the console's Usage page"
    )]
    NotPermitted,
    #[error("it does not report its load, because it runs ZooKeeper or an earlier release")]
    Unsupported,
    #[error("its report has an unknown format; use the release of oxkeeper that it runs")]
    Format,
    #[error("its report was not ready in time; raise --timeout")]
    NotReady,
    #[error(transparent)]
    Client(#[from] ClientError),
}

#[derive(Debug, Serialize)]
struct LoadRow {
    name: String,
    #[serde(flatten)]
    load: Load,
}

#[derive(Debug, Serialize)]
struct EnsembleLoad {
    window_seconds: u64,
    /// The total of each member that answered.
    members: Vec<LoadRow>,
    principals: Vec<LoadRow>,
    addresses: Vec<LoadRow>,
    top_level: Vec<LoadRow>,
    subtrees: Vec<LoadRow>,
    /// The reasons why the figures are incomplete.
    problems: Vec<String>,
}

/// Runs `oxkeeper top` and returns the exit status.
pub(crate) fn run(args: &TopArgs) -> ExitStatus {
    let printed = if args.lists_clients() { list_clients(args) } else { show_load(args) };
    printed.unwrap_or_else(|error| error.report("top", ExitStatus::NoResult))
}

fn list_clients(args: &TopArgs) -> Result<ExitStatus, CommandError> {
    let query = args.client_query()?;
    let connection = args.members.resolve(args.config.clone())?;
    let members = MemberSessions::open(&args.members.survey(&connection)?, args.members.timeout());
    clients::run(members, query, args.json)
}

fn show_load(args: &TopArgs) -> Result<ExitStatus, CommandError> {
    let load = gather(args)?;
    load.print(args.json)?;
    Ok(ExitStatus::success_if(load.problems.is_empty()))
}

fn gather(args: &TopArgs) -> Result<EnsembleLoad, CommandError> {
    let limit = args.limit.unwrap_or(LOAD_ROWS);
    if limit > u32::from(TOP_REPORTED) {
        return Err(CommandError::Usage(format!("without --clients, --limit is at most {TOP_REPORTED}")));
    }
    let connection = args.members.resolve(args.config.clone())?;
    let timeout = args.members.timeout();
    let found = args.members.survey(&connection)?;
    let mut sum = LoadReport::default();
    let mut members = Vec::new();
    let mut problems = Vec::new();
    let mut progress = Progress::on_terminal();
    for (asked, id) in (1..).zip(found.ids()) {
        match fetch(&found, id, timeout) {
            Ok(report) => {
                members.push(LoadRow { name: id.to_string(), load: report.total });
                sum.merge(&report);
            }
            Err(why) => problems.push(format!("member {id}: {why}")),
        }
        progress.count(asked, "members asked");
    }
    problems.extend(found.membership_problem());
    let measures = args.sort.map_or_else(|| Load::MEASURES.to_vec(), |column| vec![column.measure()]);
    let rows = |table: &LoadTable| -> Vec<LoadRow> {
        let highest = table.highest(&measures, limit as usize);
        highest.into_iter().map(|(name, load)| LoadRow { name: name.to_owned(), load: *load }).collect()
    };
    Ok(EnsembleLoad {
        window_seconds: TOP_WINDOW_SECONDS,
        members,
        principals: rows(&sum.principals),
        addresses: rows(&sum.addresses),
        top_level: rows(&sum.top_level),
        subtrees: rows(&sum.subtrees),
        problems,
    })
}

fn fetch(found: &MemberSurvey<'_>, id: u64, timeout: Duration) -> Result<LoadReport, LoadFetchError> {
    let session = found.open(id)?;
    let deadline = clock::mono() + timeout;
    let report = loop {
        match session.wait(session.client().get(LOAD_REPORT_PATH, false)) {
            Ok((_, stat)) if stat != Stat::default() => break Err(LoadFetchError::Unsupported),
            Ok((Some(data), _)) if !data.is_empty() => {
                break serde_json::from_slice(&data).map_err(|_| LoadFetchError::Format);
            }
            Ok(_) if clock::mono() < deadline => std::thread::sleep(POLL),
            Ok(_) => break Err(LoadFetchError::NotReady),
            Err(ClientError::Refused { code: Code::NoNode, .. }) => break Err(LoadFetchError::Unsupported),
            Err(ClientError::Refused { code: Code::NoAuth, .. }) => break Err(LoadFetchError::NotPermitted),
            Err(error) => break Err(error.into()),
        }
    };
    session.close();
    report
}

impl EnsembleLoad {
    fn print(&self, as_json: bool) -> io::Result<()> {
        let mut out = output::stdout();
        if as_json {
            serde_json::to_writer_pretty(&mut out, self)?;
            writeln!(out)?;
            return out.flush();
        }
        if !self.members.is_empty() {
            writeln!(out, "Rates are estimated averages over the last {} seconds.", self.window_seconds)?;
        }
        print_table(&mut out, "MEMBER", &self.members, LOAD_HEADINGS.len())?;
        print_table(&mut out, "PRINCIPAL", &self.principals, LOAD_HEADINGS.len())?;
        print_table(&mut out, "ADDRESS", &self.addresses, LOAD_HEADINGS.len())?;
        print_table(&mut out, "TOP-LEVEL SUBTREE", &self.top_level, PATH_COLUMNS)?;
        print_table(&mut out, "SUBTREE", &self.subtrees, PATH_COLUMNS)?;
        if !self.members.is_empty() {
            writeln!(out, "\nAdd --clients to see the single sessions.")?;
        }
        print_problems(&self.problems);
        out.flush()
    }
}

/// As in `df`, a name that would push the figures beyond the line has a line of its own.
fn print_table(out: &mut dyn Write, title: &str, rows: &[LoadRow], columns: usize) -> io::Result<()> {
    if rows.is_empty() {
        return Ok(());
    }
    writeln!(out)?;
    let mut lines = vec![(title.to_owned(), LOAD_HEADINGS.map(str::to_uppercase))];
    lines.extend(rows.iter().map(|row| (text::escape(&row.name).to_string(), load_figures(&row.load))));
    let width_of = |column: usize| lines.iter().map(|(_, cells)| cells[column].len() + 1).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns).map(width_of).collect();
    let room = LINE_WIDTH.saturating_sub(widths.iter().sum());
    for (name, cells) in &lines {
        // The width of other characters depends on the terminal.
        if name.len() <= room && name.is_ascii() {
            write!(out, "{name:room$}")?;
        } else {
            write!(out, "{name}\n{:room$}", "")?;
        }
        cells.iter().zip(&widths).try_for_each(|(cell, width)| write!(out, "{cell:>width$}"))?;
        writeln!(out)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_figures_fit_a_terminal() {
        let load = Load { requests: 9_000_000, reply_bytes: 1 << 34, watches: 5_000_000, ..Load::default() };
        let names = ["192.168.100.200", "sasl:hbase/regionserver-17.hadoop.example.com@HADOOP.EXAMPLE.COM"];
        let rows = names.map(|name| LoadRow { name: name.to_owned(), load });
        let mut out = Vec::new();
        print_table(&mut out, "PRINCIPAL", &rows, LOAD_HEADINGS.len()).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.lines().all(|line| line.len() <= 80), "{text}");
        assert!(text.contains(&format!("\n{} ", names[0])) && text.contains(names[1]), "{text}");
        assert_eq!(text.matches(" 5,000,000 ").count(), 2, "{text}");
    }
}

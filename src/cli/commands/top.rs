//! `oxkeeper top`: adds up the load reports of all members, and prints the busiest clients and subtrees.

use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::Serialize;

use crate::admin::console::usage::{LOAD_HEADINGS, PATH_COLUMNS, load_figures};
use crate::client::{ClientError, HostPort};
use crate::common::error::CommandError;
use crate::common::exit::ExitStatus;
use crate::common::output;
use crate::common::progress::Progress;
use crate::ensemble::connection::survey::parse_member;
use crate::ensemble::connection::survey::{self, MemberSurvey, MemberUnavailable, SurveyOptions};
use crate::ensemble::connection::{ConnectionArgs, HEADING};
use crate::error::Code;
use crate::limits::{TOP_REPORTED, TOP_WINDOW_SECONDS};
use crate::os::clock;
use crate::types::load::{LOAD_REPORT_PATH, Load, LoadMeasure, LoadReport, LoadTable};
use crate::types::{Stat, text};

const POLL: Duration = Duration::from_millis(50);
const LINE_WIDTH: usize = 80;

/// Show which clients and subtrees cause the current load
///
/// Asks every member of the ensemble. You must authenticate as a super user, or as a user with an admin role.
/// Requests and bytes are estimates for the last 30 seconds. The other columns show the present state.
///
/// Exits with status 0 if every member answered, 1 if any is missing, and 2 if the list of members could not be
/// determined.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper top --kerberos
  oxkeeper top --sort watches --limit 20 --server zk1:2281 --tls-ca ca.pem --kerberos")]
pub(crate) struct TopArgs {
    /// Choose and order the rows by this column [default: show the highest rows of every column]
    #[arg(long, value_name = "COLUMN")]
    sort: Option<SortColumn>,
    /// How many of the highest rows of a column to show
    #[arg(long = "limit", value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=i64::from(TOP_REPORTED)))]
    top: u16,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// A member's client address, if it cannot be derived from the configuration
    #[arg(long, value_name = "ID=HOST:PORT", value_delimiter = ',', value_parser = parse_member)]
    member: Vec<(u64, HostPort)>,
    /// How long to wait for a connection to each server, and for its report
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: u64,
    /// Take addresses, TLS and Kerberos settings from this zoo.cfg [default: the installed zoo.cfg]
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    /// Set a system property of ZooKeeper's Java client
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = HEADING)]
    property: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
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
    let printed = gather(args).and_then(|load| {
        load.print(args.json)?;
        Ok(ExitStatus::success_if(load.problems.is_empty()))
    });
    printed.unwrap_or_else(|error| error.report("top", ExitStatus::NoResult))
}

fn gather(args: &TopArgs) -> Result<EnsembleLoad, CommandError> {
    if args.connection.has_chroot() {
        let why = "the report covers the whole tree; remove the chroot from --server";
        return Err(CommandError::Usage(why.to_owned()));
    }
    let config = args.config.clone().or_else(|| args.connection.default_config());
    let connection = args.connection.resolve(config.as_deref(), &args.property)?;
    let timeout = Duration::from_secs(args.timeout);
    let options =
        SurveyOptions { addresses: args.member.iter().cloned().collect(), timeout, confirms_members: false };
    let found = survey::run(&connection, &options).map_err(|error| CommandError::Usage(error.to_string()))?;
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
        let highest = table.highest(&measures, usize::from(args.top));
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
        self.problems.iter().for_each(|problem| eprintln!("incomplete: {problem}"));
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

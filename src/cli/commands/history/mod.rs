//! `oxkeeper history`: shows who changed a subtree, and why their sessions ended.

mod sources;

use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::client::HostPort;
use crate::common::error::{CommandError, sanitize};
use crate::common::exit::ExitStatus;
use crate::common::output::{self, counted};
use crate::ensemble::connection::survey::SurveyOptions;
use crate::ensemble::connection::survey::parse_member;
use crate::ensemble::connection::{ConnectionArgs, HEADING};
use crate::ensemble::period::{self, TimeSpec};
use crate::history::query::{LogQuery, Subject};
use crate::history::timeline::{ClientColumns, Timeline};
use crate::limits::TIMELINE_EVENTS;
use crate::storage::Dirs;
use crate::types::path;
use crate::types::text::escape;

/// Show who changed a znode, and why a session ended
///
/// Lists the changes of a subtree or by a session, oldest first, with the elections in between. Asks every member
/// of the ensemble, for which you must be a super user or have the operate role. With --data-dir, it reads the
/// files of one Oxkeeper or ZooKeeper server instead.
///
/// Exits with status 0 if the history is complete, 1 if something could not be seen, and 2 if nothing could be
/// searched.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper history /hadoop-ha --since 2h --kerberos
  oxkeeper history 0x100000a1b2c0003 --server zk1:2281 --tls-ca ca.pem --kerberos
  oxkeeper history /hbase --until 2026-11-20T03:15:00+08:00 --data-dir /var/lib/zookeeper")]
pub(crate) struct HistoryArgs {
    /// The root of a subtree, which need not exist any more, or a session ID that starts with 0x
    #[arg(value_name = "PATH_OR_SESSION")]
    subject: String,
    /// Leave out the descendants of the znode
    #[arg(long)]
    exact: bool,
    /// Start of the period: an age such as 30m, a local time such as 03:00 or "2026-11-20 03:00:00,123", or a time
    /// such as 2026-11-20T03:00:00Z [default: the oldest log]
    #[arg(long, value_name = "TIME")]
    since: Option<TimeSpec>,
    /// End of the period, in the same form [default: now]
    #[arg(long, value_name = "TIME")]
    until: Option<TimeSpec>,
    /// Maximum number of events; the newest are shown
    #[arg(long = "limit", value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u16).range(1..=i64::from(TIMELINE_EVENTS)))]
    most: u16,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Read this dataDir and contact no server
    #[arg(long, value_name = "DIR", conflicts_with_all = ["config", "member", "timeout", "property"])]
    data_dir: Option<PathBuf>,
    /// The server's dataLogDir, if it is a separate directory
    #[arg(long, value_name = "DIR", requires = "data_dir", conflicts_with_all = ["config", "member", "timeout", "property"])]
    data_log_dir: Option<PathBuf>,
    /// A member's client address, if it cannot be derived from the configuration
    #[arg(long, value_name = "ID=HOST:PORT", value_delimiter = ',', value_parser = parse_member)]
    member: Vec<(u64, HostPort)>,
    /// How long to wait for a server that does not answer, or whose search makes no progress
    #[arg(long, value_name = "SECONDS", default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=3600))]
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

impl HistoryArgs {
    fn parse_subject(&self) -> Result<Subject, CommandError> {
        let text = &self.subject;
        if let Some(id) = text.strip_prefix("0x").and_then(|hex| u64::from_str_radix(hex, 16).ok()) {
            if self.exact {
                return Err(CommandError::Usage("--exact applies only to a path".to_owned()));
            }
            return Ok(Subject::Session(id.cast_signed()));
        }
        path::validate(text).map_err(|e| {
            CommandError::Usage(format!("{} is neither a session ID nor a znode path: {e}", sanitize(text)))
        })?;
        Ok(if self.exact { Subject::Znode(text.clone()) } else { Subject::Subtree(text.clone()) })
    }

    fn timeline(&self) -> Result<Timeline, CommandError> {
        let (since_ms, until_ms) = period::announce(self.since, self.until)?;
        if self.connection.has_chroot() {
            let why = "the log contains full paths; move the chroot from --server to the start of the path";
            return Err(CommandError::Usage(why.to_owned()));
        }
        let query = LogQuery {
            subject: self.parse_subject()?,
            since_ms,
            until_ms,
            limit: usize::from(self.most),
            segments: None,
        };
        if let Some(data) = &self.data_dir {
            if self.connection.is_given() {
                return Err(CommandError::Usage("--data-dir takes no connection options".to_owned()));
            }
            let dirs = Dirs::new(data, self.data_log_dir.as_ref().unwrap_or(data));
            return sources::from_directory(&dirs, &query, Vec::new());
        }
        let config = self.config.clone().or_else(|| self.connection.default_config());
        let connection = self.connection.resolve(config.as_deref(), &self.property)?;
        let options = SurveyOptions {
            addresses: self.member.iter().cloned().collect(),
            timeout: Duration::from_secs(self.timeout),
            confirms_members: false,
        };
        sources::from_ensemble(&connection, &options, &query)
    }
}

/// Runs `oxkeeper history` and returns the exit status.
pub(crate) fn run(args: &HistoryArgs) -> ExitStatus {
    let timeline = match args.timeline() {
        Ok(timeline) => timeline,
        Err(error) => return error.report("history", ExitStatus::NoResult),
    };
    let mut out = output::stdout();
    let written = if args.json {
        serde_json::to_writer_pretty(&mut out, &timeline)
            .map_err(io::Error::from)
            .and_then(|()| writeln!(out))
    } else {
        print(&timeline, &mut out)
    };
    let has_failed = output::report_write_error("history", written.and_then(|()| out.flush()));
    if !args.json {
        timeline.problems.iter().for_each(|problem| eprintln!("incomplete: {}", escape(problem)));
    }
    ExitStatus::failure_if(has_failed || !timeline.problems.is_empty())
}

fn print(timeline: &Timeline, out: &mut dyn Write) -> io::Result<()> {
    for row in &timeline.events {
        let client = row.session.as_ref().map(|session| describe(session, &row.client));
        write!(out, "{}  {}  {}", row.time, row.zxid, row.event)?;
        for column in [&row.path, &client, &row.detail].into_iter().flatten() {
            write!(out, "  {}", escape(column))?;
        }
        writeln!(out)?;
    }
    for row in &timeline.sessions {
        writeln!(out, "\n{}", escape(&describe(&row.session, &row.client)))?;
        let ended = row.ended.as_ref().map(|time| format!("{time} ")).unwrap_or_default();
        writeln!(out, "  {ended}{}", escape(&row.detail))?;
    }
    if let Some([from, to]) = &timeline.searched {
        writeln!(out, "\n{}; searched the log from {from} to {to}", counted(timeline.events.len(), "event"))?;
        if timeline.problems.is_empty()
            && timeline.events.iter().all(|row| row.path.is_none() && row.session.is_none())
        {
            writeln!(out, "found no change of this path or by this session")?;
        }
    }
    Ok(())
}

fn describe(session: &str, client: &ClientColumns) -> String {
    let Some(address) = &client.address else { return format!("session {session} (unknown client)") };
    let principal = client.principal.as_deref().unwrap_or("no principal");
    let member = client.member.map(|id| format!(" on member {id}")).unwrap_or_default();
    format!("session {session} ({principal} from {address}{member})")
}

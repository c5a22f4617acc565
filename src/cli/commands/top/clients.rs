//! `oxkeeper top --clients`: one list of the sessions of all members.

use std::io::{self, Write};

use serde::Serialize;

use crate::admin::console::units;
use crate::common::error::CommandError;
use crate::common::exit::ExitStatus;
use crate::common::output;
use crate::control::views::clients::{ClientQuery, ClientRow, PathSample};
use crate::control::views::{AllMembers, MemberId, MissingMember};
use crate::ensemble::members::{MemberSessions, print_problems, problems, require_answer};
use crate::types::java::rfc3339;
use crate::types::{SessionId, text};

const HEADINGS: [&str; 7] = ["SESSION", "MEMBER", "ADDRESS", "TLS", "REQUESTS/S", "WATCHES", "EPHEMERALS"];

/// The columns from this one on are numbers.
const FIRST_NUMBER: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum ClientState {
    Connected,
    Disconnected,
    /// The client may be connected to a member that did not answer.
    Unknown,
}

/// A row of the output. A field is null if it is not known, or does not apply.
#[derive(Debug, Serialize)]
struct Client {
    session: String,
    state: ClientState,
    member: MemberId,
    address: Option<String>,
    identities: Vec<String>,
    tls: Option<String>,
    ticket_expires: Option<String>,
    timeout_ms: Option<i64>,
    requests_per_second: Option<f64>,
    watches: Option<u64>,
    ephemerals: u64,
    owns: PathSample,
    watching: Option<PathSample>,
}

#[derive(Debug, Serialize)]
struct ClientList<'a> {
    clients: Vec<Client>,
    /// Whether more clients match than are listed.
    truncated: bool,
    missing: &'a [MissingMember],
    problems: Vec<String>,
}

pub(super) fn run(
    mut members: AllMembers<MemberSessions>,
    query: ClientQuery,
    as_json: bool,
) -> Result<ExitStatus, CommandError> {
    let query = ClientQuery { except: members.transport().ids(), ..query };
    let found = members.clients(&query);
    require_answer(&members)?;
    let problems = problems(&members);
    let absent = if problems.is_empty() { ClientState::Disconnected } else { ClientState::Unknown };
    let clients = found.rows.into_iter().map(|row| Client::new(row, absent, query.path.is_some())).collect();
    let list = ClientList { clients, truncated: found.has_more, missing: members.missing(), problems };
    let mut out = output::stdout();
    if as_json {
        serde_json::to_writer_pretty(&mut out, &list).map_err(io::Error::from)?;
        writeln!(out)?;
    } else {
        list.print(&mut out)?;
    }
    out.flush()?;
    Ok(ExitStatus::success_if(list.problems.is_empty()))
}

impl Client {
    fn new(row: ClientRow, absent: ClientState, is_by_path: bool) -> Client {
        let connection = row.connection.as_ref();
        Client {
            session: SessionId(row.session).to_string(),
            state: if connection.is_some() { ClientState::Connected } else { absent },
            member: row.member,
            address: row.address,
            identities: row.identities,
            tls: connection.and_then(|connection| connection.tls.clone()),
            ticket_expires: connection.and_then(|connection| connection.ticket_expires_ms).map(rfc3339),
            timeout_ms: row.timeout_ms,
            requests_per_second: connection.map(|connection| connection.requests_per_second()),
            watches: connection.map(|connection| connection.watches),
            ephemerals: row.ephemerals,
            owns: row.owned,
            watching: (is_by_path && connection.is_some()).then_some(row.watched),
        }
    }

    fn cells(&self) -> [String; 7] {
        let absent = if self.state == ClientState::Unknown { "?" } else { "-" };
        let or_absent = |text: Option<String>| text.unwrap_or_else(|| absent.to_owned());
        let is_connected = self.state == ClientState::Connected;
        [
            self.session.clone(),
            or_absent(self.member.map(|id| id.to_string())),
            self.address
                .as_deref()
                .map_or_else(|| "?".to_owned(), |address| text::escape(address).into_owned()),
            or_absent(self.tls.clone().or_else(|| is_connected.then(|| "no".to_owned()))),
            or_absent(self.requests_per_second.map(units::decimal)),
            or_absent(self.watches.map(|count| count.to_string())),
            self.ephemerals.to_string(),
        ]
    }

    /// Returns the lines below the row, for everything that is too long for a column.
    fn details(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let names = match (self.identities.as_slice(), self.state) {
            ([], ClientState::Connected) => "not authenticated".to_owned(),
            ([], _) => "identity unknown".to_owned(),
            (names, _) => names.join("; "),
        };
        let ticket = self.ticket_expires.as_ref().map(|time| format!(" (ticket until {time})"));
        lines.push(names + &ticket.unwrap_or_default());
        match self.state {
            ClientState::Connected => {}
            ClientState::Disconnected => {
                lines.push("not connected; the session has not expired yet".to_owned())
            }
            ClientState::Unknown => lines.push("not connected to a member that answered".to_owned()),
        }
        for (verb, sample) in [("owns", Some(&self.owns)), ("watches", self.watching.as_ref())] {
            let Some(sample) = sample else { continue };
            lines.extend(sample.paths.iter().map(|path| format!("{verb} {path}")));
            lines.extend((sample.omitted() > 0).then(|| format!("{verb} {} more", sample.omitted())));
        }
        lines
    }
}

impl ClientList<'_> {
    fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        let rows: Vec<[String; 7]> = self.clients.iter().map(Client::cells).collect();
        let widths: [usize; 7] = std::array::from_fn(|at| {
            rows.iter().map(|row| row[at].len()).fold(HEADINGS[at].len(), usize::max)
        });
        let line = |cells: &[String; 7]| {
            let padded = cells.iter().zip(widths).enumerate().map(|(at, (cell, width))| {
                if at < FIRST_NUMBER { format!("{cell:width$}") } else { format!("{cell:>width$}") }
            });
            padded.collect::<Vec<_>>().join(" ")
        };
        match (rows.is_empty(), self.problems.is_empty()) {
            (true, true) => writeln!(out, "no client matches")?,
            (true, false) => writeln!(out, "no client matches on the members that answered")?,
            (false, _) => writeln!(out, "{}", line(&HEADINGS.map(str::to_owned)))?,
        }
        for (client, cells) in self.clients.iter().zip(&rows) {
            writeln!(out, "{}", line(cells))?;
            client.details().iter().try_for_each(|detail| writeln!(out, "    {}", text::escape(detail)))?;
        }
        if self.truncated {
            eprintln!(
                "there are more clients: raise --limit, or filter with --identity, --address or --path"
            );
        }
        print_problems(&self.problems);
        Ok(())
    }
}

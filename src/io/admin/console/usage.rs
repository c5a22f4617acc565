//! The console's Usage page, which shows the load that clients put on the ensemble: their requests, their use of the
//! configured limits, and the largest subtrees.

use maud::{Html, html};

use super::clients;
use super::gaps::Gaps;
use super::html::{Cell, note, sessions_url, table};
use super::units;
use crate::admin::facts::UsageFacts;
use crate::control::views::clients::ClientRow;
use crate::limits::{TOP_PRINTED, TOP_WINDOW_SECONDS};
use crate::types::load::{Load, LoadReport, LoadTable};
use crate::types::text::counted;
use crate::types::usage::LargeZnode;

/// The load that clients put on the ensemble.
#[derive(Debug, Default)]
pub(crate) struct ClientLoad {
    pub report: LoadReport,
    /// The sessions with the most requests.
    pub sessions: Vec<ClientRow>,
    pub gaps: Gaps,
}

/// The current use of one configured limit, that is, of all `limit.<name>.*` keys with the same name.
#[derive(Debug)]
pub(crate) struct LimitLine {
    pub name: String,
    /// The identity or path to which the limit applies.
    pub subject: String,
    pub figures: Vec<LimitFigure>,
    /// Number of requests that the limit has delayed.
    pub delayed: u64,
    /// Number of requests, watches and connections that the limit has refused.
    pub refused: u64,
}

/// The configured value and the current use of one `limit.<name>.*` key.
#[derive(Debug)]
pub(crate) struct LimitFigure {
    /// The last component of the configuration key, such as `reads`.
    pub key: &'static str,
    pub unit: Unit,
    pub limit: u64,
    pub used: u64,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Unit {
    Count,
    PerSecond,
    Bytes,
    BytesPerSecond,
}

impl Unit {
    fn cell(self, value: u64) -> Cell {
        Cell::Number(match self {
            Unit::Count => units::count(value),
            Unit::PerSecond => units::count(value) + "/s",
            Unit::Bytes => units::bytes(value),
            Unit::BytesPerSecond => units::bytes(value) + "/s",
        })
    }
}

/// Renders the Usage page. `local` is `None` while this server is not serving.
pub(crate) fn usage(demand: &ClientLoad, local: Option<(&UsageFacts, &[LimitLine])>) -> Html {
    let ClientLoad { report, sessions, gaps } = demand;
    let client = |name: &str| {
        let target = sessions_url(name.strip_prefix("ip:").unwrap_or(name));
        Cell::Link { target, text: name.to_owned() }
    };
    html! {
        (gaps.html("report its load"))
        h2 { "Busiest sessions" }
        (busiest_sessions(sessions, gaps))
        h2 { "Busiest clients and paths" }
        (busiest("Principal", &report.principals, LOAD_HEADINGS.len(), client, gaps))
        @if report.principals.row_count() > 0 {
            (busiest("Address", &report.addresses, LOAD_HEADINGS.len(), client, gaps))
        }
        @if report.top_level.row_count() > 0 {
            (busiest("Top-level subtree", &report.top_level, PATH_COLUMNS, Cell::znode, gaps))
            (busiest("Subtree", &report.subtrees, PATH_COLUMNS, Cell::znode, gaps))
        }
        p.note { "Rates are estimated averages over the last " (TOP_WINDOW_SECONDS) " seconds." }
        @if let Some((facts, lines)) = local {
            h2 { "Limits on this server" }
            (limits(lines))
            h2 { "Largest subtrees" }
            (stored(facts))
            h2 { "Znodes closest to jute.maxbuffer (" (units::bytes(facts.max_buffer)) ")" }
            (large("Largest data", &facts.large.data, facts.max_buffer))
            (large("Longest lists of children", &facts.large.lists, facts.max_buffer))
            (note("A client drops its connection if a reply exceeds jute.maxbuffer. Sizes below 4 kB are not \
                 listed."))
        } @else {
            (note("This server is not serving, so the sizes of subtrees and the use of limits are unknown."))
        }
    }
}

fn busiest_sessions(sessions: &[ClientRow], gaps: &Gaps) -> Html {
    let rows = sessions.iter().filter_map(|row| {
        let connection = row.connection.as_ref().filter(|connection| connection.requests_per_minute > 0)?;
        Some([
            Cell::Session(row.session),
            clients::identities(row),
            clients::address(row, gaps),
            Cell::member(row.member),
            clients::request_rate(row),
            Cell::count(connection.watches),
        ])
    });
    gaps.table(["Session", "Identity", "Client", "Member", "Requests/s", "Watches"], rows)
}

/// The headings of [`load_figures`].
pub const LOAD_HEADINGS: [&str; 7] =
    ["Requests/s", "In/s", "Out/s", "Watches", "Connections", "Pending", "Unsent"];

/// The number of leading columns that apply to a subtree. The others describe connections.
pub const PATH_COLUMNS: usize = 4;

/// Formats a row for the console and for `oxkeeper top`.
pub fn load_figures(load: &Load) -> [String; 7] {
    [
        units::decimal(load.requests as f64 / TOP_WINDOW_SECONDS as f64),
        units::bytes(load.request_bytes.div_ceil(TOP_WINDOW_SECONDS)),
        units::bytes(load.reply_bytes.div_ceil(TOP_WINDOW_SECONDS)),
        units::count(load.watches),
        units::count(load.connections),
        units::count(load.pending_requests),
        units::bytes(load.unsent_bytes),
    ]
}

fn busiest(title: &str, loads: &LoadTable, columns: usize, link: impl Fn(&str) -> Cell, gaps: &Gaps) -> Html {
    let mut heads = [title; 8];
    heads[1..].copy_from_slice(&LOAD_HEADINGS);
    let rows = loads.highest(&Load::MEASURES, TOP_PRINTED).into_iter().map(|(name, load)| -> [Cell; 8] {
        let figures = load_figures(load).into_iter().take(columns).map(Cell::Number);
        let mut cells = std::iter::once(link(name)).chain(figures);
        std::array::from_fn(|_| cells.next().unwrap_or(Cell::Empty))
    });
    gaps.table(heads, rows)
}

fn limits(limits: &[LimitLine]) -> Html {
    let rows = limits.iter().flat_map(|line| {
        line.figures.iter().enumerate().map(move |(at, figure)| {
            // The counters cover all keys of a limit together, so show them only in its first row.
            let once = |count| if at == 0 { Cell::count(count) } else { Cell::Empty };
            [
                Cell::text(format!("limit.{}.{}", line.name, figure.key)),
                Cell::text(&*line.subject),
                figure.unit.cell(figure.limit),
                figure.unit.cell(figure.used),
                Cell::Utilization { used: figure.used, limit: figure.limit },
                once(line.delayed),
                once(line.refused),
            ]
        })
    });
    html! {
        (table(["Limit", "Applies to", "Value", "In use", "Utilization", "Delayed", "Refused"], rows))
        @if !limits.is_empty() {
            (note("The figures cover this server over the last few seconds. If a limit gives each client \
                 its own allowance, the client with the highest use is shown."))
        }
    }
}

/// Renders a table of large znodes with their sizes relative to `jute.maxbuffer`, or nothing if there are
/// none.
fn large(title: &str, znodes: &[LargeZnode], max_buffer: u64) -> Html {
    let rows = znodes.iter().map(|znode| {
        let share = Cell::Utilization { used: znode.bytes, limit: max_buffer };
        [Cell::znode(&znode.path), Cell::count(znode.children), Cell::bytes(znode.bytes), share]
    });
    html! { @if !znodes.is_empty() { (table([title, "Children", "Size", "Share of maximum"], rows)) } }
}

/// Renders the total size of the tree and a table of its largest subtrees.
fn stored(facts: &UsageFacts) -> Html {
    let rows = facts.largest.iter().map(|part| {
        [
            Cell::znode(&part.path),
            Cell::count(part.below.znodes),
            Cell::bytes(part.below.bytes),
            Cell::count(part.writes),
            Cell::count(part.sessions),
        ]
    });
    html! {
        p { (counted(units::count(facts.total.znodes), "znode")) " with " (units::bytes(facts.total.bytes)) " of data" }
        (table(["Subtree", "Znodes", "Data", "Writes", "Sessions"], rows))
        (note(
            "The table lists the largest subtrees in the first two levels. Each row counts all \
             descendants of the path. Writes are counted since this server loaded its tree. Sessions is \
             the number of sessions that own ephemeral znodes in the subtree."
        ))
        @if facts.truncated { (note("These levels have too many znodes to scan completely, so a larger subtree may be missing \
             from the table.")) }
    }
}

//! What this server's clients use: requests, limits, parts of the tree, and watches.

use maud::{Markup, html};

use super::html::{Cell, note, table};
use super::units;
use crate::admin::facts::UsageFacts;
use crate::admin::status::WatchSummary;
use crate::metrics::top::Seen;
use crate::types::usage::LargeZnode;

#[derive(Debug, Default)]
pub struct Demand {
    /// The clients that send the most requests.
    pub clients: Vec<Seen>,
    /// The beginnings of the paths that are requested most.
    pub prefixes: Vec<Seen>,
    pub limits: Vec<LimitLine>,
}

/// One `limit.<name>`.
#[derive(Debug)]
pub struct LimitLine {
    pub name: String,
    /// The identity or path that it applies to.
    pub subject: String,
    pub figures: Vec<LimitFigure>,
    pub delayed: u64,
    pub refused: u64,
}

#[derive(Debug)]
pub struct LimitFigure {
    /// The last part of its key.
    pub key: &'static str,
    pub unit: Unit,
    pub limit: u64,
    pub used: u64,
}

#[derive(Debug, Clone, Copy)]
pub enum Unit {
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

pub fn usage(facts: &UsageFacts, demand: &Demand) -> Markup {
    let counts = |head: &str, seen: &[Seen]| {
        table(
            [head, "Requests, about"],
            seen.iter().map(|seen| [Cell::text(&*seen.key), Cell::count(seen.count)]),
        )
    };
    html! {
        h2 { "Limits" }
        (limits(&demand.limits))
        h2 { "Who sends the most requests" }
        div.columns { div { (counts("Client", &demand.clients)) } div { (counts("Path", &demand.prefixes)) } }
        (note("Estimated from a sample of this server's requests. Old requests count less and less."))
        h2 { "What is stored" }
        (stored(facts))
        h2 { "What comes near jute.maxbuffer (" (units::bytes(facts.max_buffer)) ")" }
        (large("Largest data", &facts.large.data, facts.max_buffer))
        (large("Longest lists of children", &facts.large.lists, facts.max_buffer))
        (note("Clients drop their connection at a longer reply. Anything below 4 kB is not listed."))
    }
}

fn limits(limits: &[LimitLine]) -> Markup {
    let rows = limits.iter().flat_map(|line| {
        line.figures.iter().enumerate().map(move |(at, figure)| {
            // The counters belong to the whole limit.
            let once = |count| if at == 0 { Cell::count(count) } else { Cell::Empty };
            [
                Cell::text(format!("limit.{}.{}", line.name, figure.key)),
                Cell::text(&*line.subject),
                figure.unit.cell(figure.limit),
                figure.unit.cell(figure.used),
                Cell::Share { used: figure.used, limit: figure.limit },
                once(line.delayed),
                once(line.refused),
            ]
        })
    });
    html! {
        (table(["Limit", "Applies to", "Value", "In use", "Share", "Waited", "Refused"], rows))
        @if !limits.is_empty() {
            (note("Use on this server, over the last few seconds. Where each client has its own allowance, the highest use is shown."))
        }
    }
}

fn large(title: &str, znodes: &[LargeZnode], max_buffer: u64) -> Markup {
    let rows = znodes.iter().map(|znode| {
        let share = Cell::Share { used: znode.bytes, limit: max_buffer };
        [Cell::znode(&znode.path), Cell::count(znode.children), Cell::bytes(znode.bytes), share]
    });
    html! { @if !znodes.is_empty() { (table([title, "Children", "Size", "Share"], rows)) } }
}

/// The whole tree, and its largest parts.
fn stored(facts: &UsageFacts) -> Markup {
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
        p { (units::count(facts.all.znodes)) " znodes with " (units::bytes(facts.all.bytes)) " of data" }
        (table(["Below", "Znodes", "Data", "Writes", "Sessions"], rows))
        (note(
            "The largest parts of the first two levels. All counts are of what lies below the path, at any depth: \
             writes since this server loaded its tree, and sessions with ephemerals there."
        ))
        @if facts.cut { (note("These levels are too wide to be examined completely: a larger part may be missing.")) }
    }
}

/// A watched path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchLine {
    pub path: String,
    /// Sessions that watch its data.
    pub sessions: u64,
}

/// The page of watches.
pub fn watches(summary: WatchSummary, lines: &[WatchLine]) -> Markup {
    let count = |n: usize| units::count(n as u64);
    let rows = lines.iter().map(|line| [Cell::znode(&line.path), Cell::count(line.sessions)]);
    html! {
        p {
            (count(summary.connections)) " connections of this server have " (count(summary.watches))
            " data watches on " (count(summary.paths)) " paths."
        }
        div.scroll { (table(["Path", "Sessions"], rows)) }
        @if summary.paths > lines.len() {
            p.note { (count(lines.len())) " of " (count(summary.paths)) " paths are shown" }
        }
    }
}

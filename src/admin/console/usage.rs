//! Who uses most: clients, limits, and parts of the tree.

use super::html::{Cell, heading, note, table};
use crate::admin::facts::UsageFacts;
use crate::metrics::server_facts::LimitFacts;
use crate::metrics::top::Seen;
use crate::types::usage::{LargeZnode, is_near};

/// Who asks, and what for.
#[derive(Debug, Default)]
pub struct Demand {
    /// Those who ask most.
    pub clients: Vec<Seen>,
    /// The beginnings of paths that are asked for most.
    pub prefixes: Vec<Seen>,
    /// Limits in force.
    pub limits: Vec<LimitFacts>,
}

/// The page.
pub fn usage(facts: &UsageFacts, demand: &Demand) -> String {
    let counts = |head: &str, seen: &[Seen]| {
        let rows = seen.iter().map(|s| vec![Cell::text(&*s.key), Cell::number(s.count)]);
        table(&[head, "Requests, about"], &rows.collect::<Vec<_>>())
    };
    let mut html = heading("Who asks most");
    html.push_str(&counts("Client", &demand.clients));
    html.push_str(&counts("Path", &demand.prefixes));
    html.push_str(&note("Estimated from a sample; old requests count less and less."));
    html.push_str(&heading("Limits"));
    let rows = demand.limits.iter().map(|limit| {
        vec![Cell::text(&*limit.name), Cell::number(limit.delayed), Cell::number(limit.refused)]
    });
    html.push_str(&table(&["limit.<name>", "Waited", "Refused"], &rows.collect::<Vec<_>>()));
    html.push_str(&heading("What is stored"));
    html.push_str(&stored(facts));
    html.push_str(&heading("What comes near jute.maxbuffer"));
    html.push_str(&large("Largest data", &facts.large.data, facts.max_buffer));
    html.push_str(&large("Longest lists of children", &facts.large.lists, facts.max_buffer));
    html.push_str(&note(
        "Clients drop their connection at a longer reply. What is below 4 KiB is not listed.",
    ));
    html
}

fn large(title: &str, znodes: &[LargeZnode], max_buffer: u64) -> String {
    let rows = znodes.iter().map(|znode| {
        vec![
            Cell::Znode { path: znode.path.clone(), text: znode.path.clone() },
            Cell::number(znode.children),
            Cell::number(znode.bytes),
            Cell::State(
                !is_near(znode.bytes, max_buffer),
                format!("{} %", znode.bytes * 100 / max_buffer.max(1)),
            ),
        ]
    });
    table(&[title, "Children", "Bytes", "Of the limit"], &rows.collect::<Vec<_>>())
}

/// The whole tree, and its largest parts.
fn stored(facts: &UsageFacts) -> String {
    let mut html = note(&format!("{} znodes with {} bytes of data", facts.all.znodes, facts.all.bytes));
    let rows = facts.largest.iter().map(|part| {
        vec![
            Cell::Znode { path: part.path.clone(), text: part.path.clone() },
            Cell::number(part.below.znodes),
            Cell::number(part.below.bytes),
            Cell::number(part.writes),
            Cell::number(part.sessions),
        ]
    });
    html.push_str(&table(
        &["Below", "Znodes", "Bytes of data", "Writes", "Sessions"],
        &rows.collect::<Vec<_>>(),
    ));
    html.push_str(&note(
        "The first two levels, the largest parts. All counts are of what lies below the path, at any depth: \
         writes since this server loaded its tree, and sessions with ephemerals there.",
    ));
    if facts.cut {
        html.push_str(&note("These levels are too wide to be looked through: a larger part may be missing."));
    }
    html
}

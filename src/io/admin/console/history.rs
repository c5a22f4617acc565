//! The history of a subtree, as it appears on the page of a znode.

use maud::{Html, html};

use super::html::{Cell, encode, note, table};
use crate::history::timeline::Timeline;

/// Renders the link that asks for the history. A search of the log is too expensive for every visit of a znode.
pub(crate) fn history_link(path: &str) -> Html {
    html! {
        h2 #history { "History" }
        p.pager { a href={ "/console/tree?path=" (encode(path)) "&history=1#history" } { "Search the log for changes of this subtree" } }
    }
}

pub(crate) fn history(timeline: &Timeline) -> Html {
    let events = timeline.events.iter().rev().map(|row| {
        [
            Cell::Code(row.time.clone()),
            Cell::text(row.event),
            row.path.clone().map_or(Cell::Empty, Cell::Path),
            row.session.as_deref().map_or(Cell::Empty, Cell::session),
            Cell::optional(row.client.principal.as_deref()),
            Cell::optional(row.client.address.as_deref()),
            Cell::optional(row.detail.as_deref()),
        ]
    });
    let sessions = timeline.sessions.iter().map(|row| {
        [
            Cell::session(&row.session),
            Cell::member(row.client.member),
            row.ended.clone().map_or(Cell::Empty, Cell::Code),
            Cell::text(row.detail.as_str()),
        ]
    });
    html! {
        h2 #history { "History" }
        @if timeline.events.is_empty() {
            (note("The part of the log that was searched has no change."))
        } @else {
            (table(["Time", "Event", "Znode", "Session", "Principal", "Address", "Detail"], events))
        }
        @if !timeline.sessions.is_empty() {
            (table(["Session", "Member", "Ended", "Detail"], sessions))
        }
        @if let Some(period) = &timeline.searched {
            p.note { "Searched the log from " (period.join(" to ")) ". To search all logs, run oxkeeper history." }
        }
        @for problem in &timeline.problems { (note(&format!("Incomplete: {problem}."))) }
    }
}

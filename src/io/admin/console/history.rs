//! The history of a subtree, as it appears on the page of a znode.

use maud::{Markup, html};

use super::html::{Cell, note, table};
use crate::history::timeline::Timeline;

pub(crate) fn history(timeline: &Timeline) -> Markup {
    let events = timeline.events.iter().rev().map(|row| {
        [
            Cell::Code(row.time.clone()),
            Cell::text(row.event),
            Cell::optional(row.path.as_deref()),
            row.session.clone().map_or(Cell::Empty, Cell::Code),
            Cell::optional(row.client.principal.as_deref()),
            Cell::optional(row.client.address.as_deref()),
            Cell::optional(row.detail.as_deref()),
        ]
    });
    let sessions = timeline.sessions.iter().map(|row| {
        [
            Cell::Code(row.session.clone()),
            Cell::optional(row.client.member.map(|id| id.to_string())),
            row.ended.clone().map_or(Cell::Empty, Cell::Code),
            Cell::text(row.detail.as_str()),
        ]
    });
    html! {
        h2 { "History" }
        div.scroll { (table(["Time", "Event", "Znode", "Session", "Principal", "Address", "Detail"], events)) }
        @if !timeline.sessions.is_empty() {
            div.scroll { (table(["Session", "Member", "Ended", "Detail"], sessions)) }
        }
        @if let Some(period) = &timeline.searched {
            p.note { "Searched the log from " (period.join(" to ")) ". To search all logs, run oxkeeper history." }
        }
        @for problem in &timeline.problems { (note(&format!("Incomplete: {problem}."))) }
    }
}

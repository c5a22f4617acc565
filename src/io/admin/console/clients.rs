//! How a live session and its client appear, on every page that shows one.

use maud::{Html, html};

use super::gaps::Gaps;
use super::html::{Cell, facts};
use super::units;
use crate::control::views::clients::{ClientRow, PathSample};

/// Returns the client's address, and whether it is still connected from there.
pub(super) fn address(row: &ClientRow, gaps: &Gaps) -> Cell {
    let address = row.address.as_deref().map(Cell::text);
    let state = match (&row.connection, &address) {
        (Some(_), _) => None,
        (None, _) if gaps.is_empty() => Some(Cell::Bad("not connected".to_owned())),
        // The client may be connected to a member that did not answer.
        (None, Some(_)) => Some(Cell::text("(last known)")),
        (None, None) => Some(Cell::text("unknown")),
    };
    Cell::list(address.into_iter().chain(state))
}

pub(super) fn identities(row: &ClientRow) -> Cell {
    Cell::list(row.identities.iter().map(Cell::text))
}

pub(super) fn request_rate(row: &ClientRow) -> Cell {
    let rate = row.connection.as_ref().map(|connection| units::decimal(connection.requests_per_second()));
    rate.map_or(Cell::Empty, Cell::Number)
}

pub(super) fn paths(sample: &PathSample) -> Cell {
    let more =
        (sample.omitted() > 0).then(|| Cell::text(format!("and {} more", units::count(sample.omitted()))));
    Cell::list(sample.paths.iter().map(|path| Cell::znode(path)).chain(more))
}

/// Renders everything that is known about one session.
pub(super) fn client_facts(row: &ClientRow, gaps: &Gaps) -> Html {
    let unnamed = if row.connection.is_some() { "none" } else { "unknown" };
    let mut rows = vec![
        ("Session", Cell::Session(row.session)),
        ("Identity", if row.identities.is_empty() { Cell::text(unnamed) } else { identities(row) }),
        ("Client", address(row, gaps)),
        ("Member", Cell::member(row.member)),
        ("Timeout", Cell::optional(row.timeout_ms.map(units::short_span))),
        ("Last heard", Cell::optional(row.silent_ms.map(|ms| units::short_span(ms.cast_signed()) + " ago"))),
        ("Expires", row.left_ms.map_or(Cell::Empty, Cell::Countdown)),
    ];
    if let Some(connection) = &row.connection {
        rows.extend([
            ("TLS", Cell::text(connection.tls.as_deref().unwrap_or("no"))),
            ("Ticket expires", Cell::optional(connection.ticket_expires_ms.map(units::date_time))),
            ("Requests/s", request_rate(row)),
            ("Watches", Cell::count(connection.watches)),
        ]);
    }
    rows.retain(|(_, value)| !matches!(value, Cell::Empty));
    html! {
        (facts(&rows))
        h3 { "Ephemeral znodes" }
        p { @if row.owned.count == 0 { "none" } @else { (paths(&row.owned)) } }
    }
}

//! The console's paginated lists of live and ended sessions across the whole ensemble.

use maud::{Markup, html};

use super::action::Action;
use super::html::{Cell, encode, note, pager, table};
use super::units;
use crate::control::member_report::{
    ConnectedSession, EndedSession, LastHeard, PageCursor, SessionList, SessionQuery,
};
use crate::types::SessionId;

/// Each list with its value of the `show` URL parameter and the title of its tab.
const LISTS: [(SessionList, &str, &str); 3] = [
    (SessionList::Live, "live", "Live"),
    (SessionList::Ended, "ended", "Expired or ended"),
    (SessionList::Closed, "closed", "Closed by the client"),
];

/// Returns the list that a value of the `show` URL parameter selects.
pub(crate) fn list_named(name: &str) -> Option<SessionList> {
    LISTS.iter().find(|(_, parameter, _)| *parameter == name).map(|(list, _, _)| *list)
}

/// One row in the list of live sessions.
#[derive(Debug, Clone, Default)]
pub(crate) struct LiveLine {
    pub id: SessionId,
    /// The member to which the client is connected. It is `None` on a standalone server, and if no member
    /// reported a connection.
    pub member: Option<u64>,
    pub connection: Option<ConnectedSession>,
    pub timeout_ms: Option<i64>,
    pub ephemerals: u64,
    /// The time until the session expires unless the client makes contact, in milliseconds.
    pub left_ms: Option<i64>,
}

/// One row in the list of ended sessions.
#[derive(Debug, Clone)]
pub(crate) struct EndedLine {
    /// The member that last heard from the client.
    pub member: Option<u64>,
    pub session: EndedSession,
}

/// All data that one page of a session list displays.
#[derive(Debug, Default)]
pub(crate) struct SessionsPage {
    pub query: SessionQuery,
    /// The number of sessions in the replicated table.
    pub total: u64,
    pub live: Vec<LiveLine>,
    pub ended: Vec<EndedLine>,
    /// The cursor of the last row, if there is a next page.
    pub next: Option<PageCursor>,
    /// The members whose clients are missing from the list, each with the reason.
    pub missing: Vec<(u64, String)>,
    /// Whether the user may end sessions.
    pub can_end_sessions: bool,
}

impl SessionsPage {
    pub(crate) fn html(&self) -> Markup {
        let query = &self.query;
        let url = |list: &str| format!("/console/sessions?show={list}&find={}", encode(&query.find));
        let current = LISTS.iter().find(|(list, _, _)| *list == query.list).map_or("", |(_, name, _)| name);
        let next = self.next.map(|last| format!("{}&after={}", url(current), last.parameter()));
        html! {
            nav.tabs {
                @for (list, name, title) in LISTS {
                    a href=(url(name)) aria-current=[(list == query.list).then_some("page")] {
                        (title) @if list == SessionList::Live { " (" (units::count(self.total)) ")" }
                    }
                }
            }
            form action="/console/sessions" method="get" {
                input type="hidden" name="show" value=(current);
                input name="find" value=(query.find) placeholder="id, address or identity" aria-label="Search";
                button { "Find" }
            }
            @for (member, why) in &self.missing {
                p.warning { "Member " (member) " did not list its clients: " (why) "." }
            }
            @if query.list == SessionList::Live { (self.live_table()) } @else { (self.ended_table()) }
            (pager(query.after.map(|_| url(current)), next))
        }
    }

    fn live_table(&self) -> Markup {
        // If a member did not report, a session without a known connection may be connected to that member.
        let absent = if self.missing.is_empty() { "not connected" } else { "unknown" };
        let rows = self.live.iter().map(|line| {
            let connection = line.connection.as_ref();
            [
                Cell::Code(line.id.to_string()),
                Cell::optional(line.member.map(|id| id.to_string())),
                Cell::text(connection.map_or(absent, |connection| &connection.client)),
                Cell::optional(connection.and_then(|connection| connection.identity.as_deref())),
                duration(line.timeout_ms),
                Cell::count(line.ephemerals),
                connection.map_or(Cell::Empty, |connection| Cell::count(connection.watches)),
                line.left_ms.map_or(Cell::Empty, Cell::Countdown),
                if self.can_end_sessions { Action::EndSession(line.id).link() } else { Cell::Empty },
            ]
        });
        html! {
            (table(["Session", "Member", "Client", "Identity", "Timeout", "Ephemerals", "Watches", "Expires", ""], rows))
            (note("A session expires at the time shown unless its client makes contact first. Every \
                 heartbeat resets the timeout."))
        }
    }

    fn ended_table(&self) -> Markup {
        let rows = self.ended.iter().map(|EndedLine { member, session }| {
            let heard = session.last_heard().map(|heard| {
                let about = if matches!(heard, LastHeard::AtTheLatest(_)) { "about " } else { "" };
                let silence = units::short_span(session.ended_ms.saturating_sub(heard.wall_ms()));
                format!("{about}{}, {silence} earlier", units::time_of_day(heard.wall_ms()))
            });
            [
                Cell::Code(SessionId(session.id).to_string()),
                Cell::Code(units::date_time(session.ended_ms)),
                Cell::text(session.cause.to_string()),
                Cell::optional(heard),
                duration(session.timeout_ms.map(i64::from)),
                Cell::optional(member.map(|id| id.to_string())),
                Cell::text(session.client.as_deref().unwrap_or("unknown")),
                Cell::optional(session.identity.as_deref()),
                Cell::optional(session.ephemeral.as_deref()),
            ]
        });
        html! {
            (table(["Session", "Ended", "Reason", "Last heard", "Timeout", "Member", "Client", "Identity", "Ephemeral"], rows))
            (note("If a session owned znodes, the column Ephemeral shows one of them. A member forgets \
                 ended sessions when it restarts."))
        }
    }
}

fn duration(ms: Option<i64>) -> Cell {
    ms.map_or(Cell::Empty, |ms| Cell::Number(units::short_span(ms)))
}

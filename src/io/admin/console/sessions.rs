//! The console's paginated lists of live and ended sessions across the whole ensemble.

use maud::{Html, html};

use super::action::Action;
use super::audit::AuditForm;
use super::clients::{self, client_facts};
use super::gaps::Gaps;
use super::html::{Cell, encode, note, pager};
use super::units;
use super::watches::watches_url;
use crate::control::member_report::{EndedSession, LastHeard, PageCursor, SessionList};
use crate::control::views::clients::ClientRow;
use crate::types::SessionId;

/// Each list with its value of the `show` URL parameter and the title of its tab. `None` is that of the live sessions.
const LISTS: [(Option<SessionList>, &str, &str); 3] = [
    (None, "live", "Live"),
    (Some(SessionList::Ended), "ended", "Expired or ended"),
    (Some(SessionList::Closed), "closed", "Closed by the client"),
];

/// Returns the list of ended sessions that a value of the `show` URL parameter selects.
pub(crate) fn list_named(name: &str) -> Option<SessionList> {
    LISTS.iter().find(|(_, parameter, _)| *parameter == name).and_then(|(list, _, _)| *list)
}

/// One row in the list of ended sessions.
#[derive(Debug, Clone)]
pub(crate) struct EndedLine {
    /// The member that last heard from the client.
    pub member: Option<u64>,
    pub session: EndedSession,
}

#[derive(Debug)]
pub(crate) enum SessionRows {
    Live(Vec<ClientRow>),
    Ended(SessionList, Vec<EndedLine>),
}

/// All data that one page of a session list displays.
#[derive(Debug)]
pub(crate) struct SessionsPage {
    pub find: String,
    pub is_first: bool,
    /// The number of sessions in the replicated table, unless this member is not serving.
    pub total: Option<u64>,
    pub rows: SessionRows,
    /// The cursor of the last row, if there is a next page.
    pub next: Option<PageCursor>,
    pub gaps: Gaps,
    /// Whether the user may end sessions and see audit records.
    pub is_operator: bool,
}

impl SessionsPage {
    fn url(&self, list: &str) -> String {
        format!("/console/sessions?show={list}&find={}", encode(&self.find))
    }

    pub(crate) fn html(&self) -> Html {
        let (shown, table) = match &self.rows {
            SessionRows::Live(rows) => (None, self.live_table(rows)),
            SessionRows::Ended(list, rows) => (Some(*list), self.ended_table(rows)),
        };
        let current = LISTS.iter().find(|(list, _, _)| *list == shown).map_or("", |(_, name, _)| name);
        let next = self.next.map(|last| format!("{}&after={}", self.url(current), last.parameter()));
        html! {
            nav.tabs {
                @for (list, name, title) in LISTS {
                    a href=(self.url(name)) aria-current=[(list == shown).then_some("page")] {
                        (title) @if let (None, Some(total)) = (list, self.total) { " (" (units::count(total)) ")" }
                    }
                }
            }
            form action="/console/sessions" method="get" {
                input type="hidden" name="show" value=(current);
                input name="find" value=(self.find) placeholder="id, address, identity or /path" aria-label="Search";
                button { "Find" }
            }
            (self.gaps.html("list its clients"))
            (table)
            (pager((!self.is_first).then(|| self.url(current)), next))
        }
    }

    fn live_table(&self, sessions: &[ClientRow]) -> Html {
        if let [row] = sessions
            && self.find == SessionId(row.session).to_string()
        {
            return self.one_session(row);
        }
        let is_by_path = self.find.starts_with('/');
        let rows = sessions.iter().map(|row| {
            [
                Cell::Session(row.session),
                Cell::member(row.member),
                clients::address(row, &self.gaps),
                clients::identities(row),
                clients::request_rate(row),
                Cell::count(row.ephemerals),
                row.connection.as_ref().map_or(Cell::Empty, |connection| Cell::count(connection.watches)),
                if is_by_path { clients::paths(&row.owned) } else { Cell::Empty },
                clients::paths(&row.watched),
                row.left_ms.map_or(Cell::Empty, Cell::Countdown),
                if self.is_operator {
                    Action::EndSession(SessionId(row.session)).link()
                } else {
                    Cell::Empty
                },
            ]
        });
        let heads = [
            "Session",
            "Member",
            "Client",
            "Identity",
            "Requests/s",
            "Ephemerals",
            "Watches",
            "Owns",
            "Watching",
            "Expires",
            "",
        ];
        html! {
            (self.gaps.table(heads, rows))
            @if !sessions.is_empty() {
                (note("A session expires at the time shown unless its client makes contact first. Every \
                     heartbeat resets the timeout."))
            } @else if !self.find.is_empty() {
                p.note {
                    "A session that has ended is among the " a href=(self.url("ended")) { "expired" }
                    " or the " a href=(self.url("closed")) { "closed" } " ones."
                }
            }
        }
    }

    fn one_session(&self, row: &ClientRow) -> Html {
        html! {
            (client_facts(row, &self.gaps))
            p.pager {
                a href=(watches_url(&self.find)) { "Its watches" }
                @if self.is_operator {
                    @if let Some(identity) = row.identities.first() {
                        a href=(AuditForm { identity, ..AuditForm::default() }.url()) { "Audit records of its identity" }
                    }
                    (Action::EndSession(SessionId(row.session)).link())
                }
            }
        }
    }

    fn ended_table(&self, sessions: &[EndedLine]) -> Html {
        let rows = sessions.iter().map(|EndedLine { member, session }| {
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
                session.timeout_ms.map_or(Cell::Empty, |ms| Cell::Number(units::short_span(ms.into()))),
                Cell::member(*member),
                Cell::text(session.client.as_deref().unwrap_or("unknown")),
                Cell::optional(session.identity.as_deref()),
                session.ephemeral.clone().map_or(Cell::Empty, Cell::Path),
            ]
        });
        let heads = [
            "Session",
            "Ended",
            "Reason",
            "Last heard",
            "Timeout",
            "Member",
            "Client",
            "Identity",
            "Ephemeral",
        ];
        html! {
            (self.gaps.table(heads, rows))
            (note("If a session owned znodes, the column Ephemeral shows one of them. This list has the sessions \
                 that ended since a member was last started; oxkeeper history also finds older ones."))
        }
    }
}

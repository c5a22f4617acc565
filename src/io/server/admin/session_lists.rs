//! Merges the session reports of all members into one page of the console's session list.
//!
//! All members sort their sessions in the same order, and each returns its first rows after the end of the
//! previous page. The first rows of the union of these reports therefore form the requested page, and no
//! member has to send more than a page plus one row, however many sessions it has.

use std::collections::{BTreeMap, BTreeSet};

use super::reports::REPORTED_ROWS;
use crate::admin::console::sessions::{EndedLine, LiveLine};
use crate::control::member_report::{PageCursor, SessionQuery, SessionReport};
use crate::limits::CONSOLE_PAGE_ROWS;
use crate::os::clock;
use crate::replica::Shared;
use crate::types::SessionId;

/// Session reports, each with the id of the member that sent it. The id is `None` on a standalone server.
pub(crate) type SessionReports = Vec<(Option<u64>, SessionReport)>;

/// Returns the first page of `rows` and, if more rows follow, the position of the last row on that page.
fn first_page<T>(rows: BTreeMap<PageCursor, T>) -> (Vec<T>, Option<PageCursor>) {
    let last = rows.keys().nth(CONSOLE_PAGE_ROWS - 1).copied().filter(|_| rows.len() > CONSOLE_PAGE_ROWS);
    (rows.into_values().take(CONSOLE_PAGE_ROWS).collect(), last)
}

/// Builds one page of live sessions. Also returns the position after which the next page starts, if there is
/// one.
pub(crate) fn live(
    shared: &Shared,
    query: &SessionQuery,
    reports: SessionReports,
) -> (Vec<LiveLine>, Option<PageCursor>) {
    // Start from the replicated session table, which also contains sessions whose client is not connected to
    // any member.
    let mut ids: Vec<i64> = shared.store().sessions.keys().copied().collect();
    ids.retain(|id| query.is_on_or_after_page(PageCursor::new(0, *id)) && query.matches(*id, &[]));
    ids.sort_unstable_by_key(|id| id.cast_unsigned());
    let line = |id| LiveLine { id: SessionId(id), ..LiveLine::default() };
    let mut rows: BTreeMap<_, _> =
        ids.into_iter().take(REPORTED_ROWS).map(|id| (PageCursor::new(0, id), line(id))).collect();
    for (member, report) in reports {
        for connection in report.connected {
            let row = rows.entry(PageCursor::new(0, connection.id)).or_insert_with(|| line(connection.id));
            // A client that has just moved may still have connections to two members. Show the one that was
            // active more recently.
            if row.connection.as_ref().is_none_or(|other| connection.silent_ms < other.silent_ms) {
                row.member = member;
                row.connection = Some(connection);
            }
        }
    }
    let (mut lines, next) = first_page(rows);
    lines.iter_mut().for_each(|line| fill_in_details(shared, line));
    (lines, next)
}

/// Fills in the session's timeout, the time until it expires, and the number of its ephemeral znodes.
fn fill_in_details(shared: &Shared, line: &mut LiveLine) {
    let tracked = shared.with_sessions(|tracker| tracker.get(line.id));
    let timing = match &line.connection {
        Some(connection) => Some((connection.timeout_ms, connection.silent_ms)),
        None => {
            tracked.map(|status| (status.timeout_ms, clock::mono().since(status.heard).as_millis() as u64))
        }
    };
    let store = shared.store();
    let replicated_timeout = store.sessions.get(&line.id.0).map(|ms| i64::from(*ms));
    line.timeout_ms = timing.map(|(timeout_ms, _)| i64::from(timeout_ms)).or(replicated_timeout);
    line.left_ms =
        timing.map(|(timeout_ms, silent_ms)| i64::from(timeout_ms).saturating_sub_unsigned(silent_ms));
    line.ephemerals = store.tree.ephemerals_of(line.id.0) as u64;
}

/// Returns the ids of the ended sessions in `reports` that belong on the page.
pub(crate) fn ended_ids(reports: &SessionReports) -> Vec<i64> {
    let sessions = reports.iter().flat_map(|(_, report)| &report.ended);
    let sorted: BTreeSet<(PageCursor, i64)> =
        sessions.map(|session| (session.position(), session.id)).collect();
    sorted.into_iter().take(REPORTED_ROWS).map(|(_, id)| id).collect()
}

/// Builds one page of ended sessions, merging what different members know about the same session. Also
/// returns the position after which the next page starts, if there is one.
pub(crate) fn ended(reports: SessionReports) -> (Vec<EndedLine>, Option<PageCursor>) {
    let mut rows: BTreeMap<PageCursor, EndedLine> = BTreeMap::new();
    for (member, report) in reports {
        for session in report.ended {
            if let Some(row) = rows.get_mut(&session.position()) {
                if row.session.merge(session) {
                    row.member = member;
                }
            } else {
                let member = member.filter(|_| session.heard_ms.is_some());
                rows.insert(session.position(), EndedLine { member, session });
            }
        }
    }
    first_page(rows)
}

//! Turns the events of sessions into records for the [session journal](crate::history::journal).

use super::ended_sessions::identity_of;
use crate::control::member_report::EndedSession;
use crate::history::journal::{Journal, Series};
use crate::history::session::{ConnectionRecord, EndRecord, LinkState, SessionRecord};
use crate::os::clock;
use crate::replica::Conn;
use crate::types::{SessionEnd, SessionId};

pub(crate) fn describe(id: SessionId, conn: &Conn, state: LinkState) -> SessionRecord {
    let now = clock::now();
    let silent_ms = conn.session().map(|session| now.mono.millis().saturating_sub(session.heard_ms()));
    let connection = ConnectionRecord {
        established_ms: Some(conn.established_ms),
        address: conn.peer.to_string(),
        principal: identity_of(conn),
        heard_ms: silent_ms.map(|ms| now.wall_ms.saturating_sub_unsigned(ms)),
        state,
        member: None,
    };
    SessionRecord { id: id.0, connections: vec![connection], end: None }
}

/// Records the state of a connection, if it has a session.
pub(super) fn record_connection(journal: &Journal, id: SessionId, conn: &Conn, state: LinkState) {
    if id != SessionId::NONE {
        let series = if state == LinkState::Established { Series::Routine } else { Series::Notable };
        journal.add(series, describe(id, conn, state));
    }
}

/// Records the end of a session, unless this member knows no more about it than the log does.
pub(super) fn record_end(journal: &Journal, ended: EndedSession, conn: Option<&Conn>) {
    let EndedSession { id, ended_ms, cause, timeout_ms, reported_ms, .. } = ended;
    let is_routine = cause == SessionEnd::ByClient && ended.ephemeral.is_none();
    let remembered = ended.client.map(|address| ConnectionRecord {
        established_ms: None,
        address,
        principal: ended.identity,
        heard_ms: None,
        state: LinkState::Established,
        member: None,
    });
    let open =
        conn.and_then(|conn| describe(SessionId(id), conn, LinkState::OpenAtSessionEnd).connections.pop());
    let connection = open.or(remembered);
    if connection.is_none() && matches!(cause, SessionEnd::ByClient | SessionEnd::ByServer) {
        return;
    }
    let end = Some(EndRecord { at_ms: ended_ms, cause, timeout_ms, reported_ms });
    let series = if is_routine { Series::Routine } else { Series::Notable };
    journal.add(series, SessionRecord { id, connections: connection.into_iter().collect(), end });
}

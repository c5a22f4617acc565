//! Joins the events of a log with the records of their sessions, in the form that operators see.

use serde::Serialize;

use super::query::{EventKind, LogEvent, LogExcerpt, Subject};
use super::session::{ConnectionRecord, EndReason, EndRecord, SessionRecord, SessionRecords};
use crate::types::java::rfc3339;
use crate::types::{SessionEnd, SessionId, Zxid};

const UNCERTAIN: &str = "client uncertain";
const NO_END: &str = "still open, unless the record of its end is missing";

#[derive(Debug, Default, Serialize)]
pub struct ClientColumns {
    pub principal: Option<String>,
    pub address: Option<String>,
    pub member: Option<u64>,
}

impl ClientColumns {
    fn of(connection: Option<&ConnectionRecord>) -> ClientColumns {
        let Some(connection) = connection else { return ClientColumns::default() };
        ClientColumns {
            principal: connection.principal.clone(),
            address: Some(connection.address.clone()),
            member: connection.member,
        }
    }
}

#[derive(Debug, Serialize)]
pub struct EventRow {
    pub time: String,
    pub zxid: String,
    pub event: &'static str,
    pub path: Option<String>,
    pub session: Option<String>,
    #[serde(flatten)]
    pub client: ClientColumns,
    pub detail: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct SessionRow {
    pub session: String,
    #[serde(flatten)]
    pub client: ClientColumns,
    pub ended: Option<String>,
    pub reason: Option<EndReason>,
    pub detail: String,
}

#[derive(Debug, Serialize)]
pub struct Timeline {
    /// The times of the first and the last transaction that were searched.
    pub searched: Option<[String; 2]>,
    /// Oldest first.
    pub events: Vec<EventRow>,
    pub sessions: Vec<SessionRow>,
    /// The reasons why the timeline is incomplete.
    pub problems: Vec<String>,
}

impl Timeline {
    /// `problems` names the sources that could not be read.
    pub fn new(
        subject: &Subject,
        log: &LogExcerpt,
        mut records: SessionRecords,
        mut problems: Vec<String>,
    ) -> Timeline {
        records.add(None, log.events.iter().filter_map(logged_end));
        let sessions: Vec<SessionRow> =
            log.sessions(subject).into_iter().map(|id| session_row(id, records.get(id))).collect();
        problems.extend(log.gaps.iter().map(ToString::to_string));
        if log.is_truncated {
            problems.push(
                "there are older events; run oxkeeper history with --until or a higher --limit".to_owned(),
            );
        }
        let unknown = sessions.iter().filter(|row| row.client.address.is_none()).count();
        if unknown > 0 {
            problems.push(format!(
                "the client is unknown for {unknown} of the sessions: only the Oxkeeper member that it was connected \
                 to keeps a record, and old records are overwritten"
            ));
        }
        if log.events.iter().any(|event| is_client_uncertain(event, &records)) {
            problems.push(format!(
                "changes marked \"{UNCERTAIN}\" may show another connection of their session: a record is missing, \
                 or the members' clocks differ"
            ));
        }
        Timeline {
            searched: log.searched_ms.map(|(from, to)| [rfc3339(from), rfc3339(to)]),
            events: log.events.iter().map(|event| event_row(event, &records)).collect(),
            sessions,
            problems,
        }
    }
}

/// Returns what the log alone says about the end of a session.
fn logged_end(event: &LogEvent) -> Option<SessionRecord> {
    let (EventKind::DeletedWithSession { by_client } | EventKind::SessionEnded { by_client }) = event.kind
    else {
        return None;
    };
    let cause = if by_client { SessionEnd::ByClient } else { SessionEnd::ByServer };
    let end = EndRecord { at_ms: event.at_ms, cause, timeout_ms: None, reported_ms: None };
    Some(SessionRecord { id: event.session?, connections: Vec::new(), end: Some(end) })
}

/// Returns whether a client made a change while the connection that is shown for it was not open.
fn is_client_uncertain(event: &LogEvent, records: &SessionRecords) -> bool {
    let shown = event.session.and_then(|id| records.get(id)?.connection_at(event.at_ms));
    logged_end(event).is_none() && shown.is_some_and(|connection| !connection.may_have_been_open(event.at_ms))
}

fn event_row(event: &LogEvent, records: &SessionRecords) -> EventRow {
    let record = event.session.and_then(|id| records.get(id));
    let reason = || record.and_then(SessionRecord::explain_end).map(|reason| format!("session {reason}"));
    let zxid = Zxid(event.zxid);
    let (name, detail) = match event.kind {
        EventKind::Created => ("created", None),
        EventKind::CreatedEphemeral => ("created ephemeral", None),
        EventKind::DataChanged => ("data changed", None),
        EventKind::AclChanged => ("ACL changed", None),
        EventKind::Deleted => (
            "deleted",
            event.session.is_none().then(|| "by the server, as an empty container or TTL znode".to_owned()),
        ),
        EventKind::DeletedWithSession { .. } => ("deleted with session", reason()),
        EventKind::SessionOpened => ("session opened", None),
        EventKind::SessionEnded { .. } => ("session ended", reason()),
        EventKind::Election { after_ms } => (
            "election",
            Some(format!("epoch {} began between {} and this time", zxid.epoch(), rfc3339(after_ms))),
        ),
    };
    EventRow {
        time: rfc3339(event.at_ms),
        zxid: zxid.to_string(),
        event: name,
        path: event.path.clone(),
        session: event.session.map(|id| SessionId(id).to_string()),
        client: ClientColumns::of(record.and_then(|record| record.connection_at(event.at_ms))),
        detail: detail.or_else(|| is_client_uncertain(event, records).then(|| UNCERTAIN.to_owned())),
    }
}

fn session_row(id: i64, record: Option<&SessionRecord>) -> SessionRow {
    let reason = record.and_then(SessionRecord::end_reason);
    let mut facts = vec![record.and_then(SessionRecord::explain_end).unwrap_or_else(|| NO_END.to_owned())];
    if reason != Some(EndReason::Closed) {
        facts.extend(record.into_iter().flat_map(SessionRecord::evidence));
    }
    SessionRow {
        session: SessionId(id).to_string(),
        client: ClientColumns::of(record.and_then(|record| record.connections.last())),
        ended: record.and_then(|record| record.end).map(|end| rfc3339(end.at_ms)),
        reason,
        detail: facts.join("; "),
    }
}

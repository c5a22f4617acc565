//! What members know about a session, and what follows from it about the session's end.
//!
//! The records are stored and exchanged as JSON, so a new field needs a default value. Times are in milliseconds since
//! the Unix epoch.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::types::SessionEnd;
use crate::types::java::rfc3339;

/// The most recent connections that are reported for a session. A client can reconnect without end.
const TIMELINE_CONNECTIONS: usize = 16;

/// How far a change may lie outside the life of its connection. The leader dates it later, and by another clock.
const CONNECTION_TOLERANCE_MS: i64 = 1000;

/// The last known state of a connection. If several were recorded, the greatest is the most informative.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LinkState {
    Established,
    Closed { at_ms: i64 },
    DroppedByServer { at_ms: i64, why: String },
    OpenAtSessionEnd,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ConnectionRecord {
    /// `None` if only the client is known, for example to a leader that saw its forwarded requests.
    pub established_ms: Option<i64>,
    pub address: String,
    pub principal: Option<String>,
    pub heard_ms: Option<i64>,
    pub state: LinkState,
    /// The member that reported the connection.
    #[serde(skip)]
    pub member: Option<u64>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct EndRecord {
    pub at_ms: i64,
    pub cause: SessionEnd,
    pub timeout_ms: Option<u32>,
    /// The time from which the leader counted the timeout.
    pub reported_ms: Option<i64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SessionRecord {
    /// This field must stay first: the journal's reader selects lines by it without decoding them.
    pub id: i64,
    /// Oldest first.
    pub connections: Vec<ConnectionRecord>,
    pub end: Option<EndRecord>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum EndReason {
    #[error("closed by its client")]
    Closed,
    #[error(
        "expired: silent on an open connection (a paused client, or a host or network that drops packets)"
    )]
    Silent,
    #[error("expired: connection lost and not resumed (the client exited, or could not reach a member)")]
    ConnectionLost,
    #[error("expired: the server closed its last known connection")]
    DroppedByServer,
    /// The records do not show whether the close has caused the expiry.
    #[error("expired: its last known connection was closed")]
    #[serde(rename = "expired")]
    ExpiredAfterClose,
    #[error("expired: there is no record of how its last connection ended")]
    Expired,
    #[error("ended by an operator")]
    Operator,
    #[error("ended because its client failed to authenticate or was denied")]
    Refused,
    #[error("ended by a server, usually by expiry; no record of the cause was found")]
    Server,
}

impl ConnectionRecord {
    fn closed_ms(&self) -> Option<i64> {
        match self.state {
            LinkState::Closed { at_ms } | LinkState::DroppedByServer { at_ms, .. } => Some(at_ms),
            LinkState::Established | LinkState::OpenAtSessionEnd => None,
        }
    }

    pub(super) fn may_have_been_open(&self, time_ms: i64) -> bool {
        let closed_ms = self.closed_ms().unwrap_or(i64::MAX);
        self.established_ms <= Some(time_ms.saturating_add(CONNECTION_TOLERANCE_MS))
            && time_ms.saturating_sub(CONNECTION_TOLERANCE_MS) <= closed_ms
    }
}

impl SessionRecord {
    fn add_connection(&mut self, new: ConnectionRecord) {
        let same = self
            .connections
            .iter_mut()
            .find(|known| known.established_ms == new.established_ms && known.address == new.address);
        if let Some(known) = same {
            known.principal = new.principal.or(known.principal.take());
            known.heard_ms = known.heard_ms.max(new.heard_ms);
            known.state = new.state.max(known.state.clone());
            return;
        }
        self.connections.push(new);
        self.connections.sort_by_key(|connection| connection.established_ms);
        if self.connections.len() > TIMELINE_CONNECTIONS {
            // The first connection stays, because it identifies the client that opened the session.
            self.connections.remove(1);
        }
    }

    /// Returns the connection that the session had at a given time, or else its first known one.
    pub(super) fn connection_at(&self, at_ms: i64) -> Option<&ConnectionRecord> {
        let current = self.connections.iter().rfind(|connection| connection.established_ms <= Some(at_ms));
        current.or(self.connections.first())
    }

    pub(super) fn end_reason(&self) -> Option<EndReason> {
        let end = self.end?;
        Some(match end.cause {
            SessionEnd::ByClient => EndReason::Closed,
            SessionEnd::ByOperator => EndReason::Operator,
            SessionEnd::Unauthenticated => EndReason::Refused,
            SessionEnd::ByServer => EndReason::Server,
            SessionEnd::Expired => self.expiry_reason(end),
        })
    }

    /// Returns the [`Self::end_reason`] as text, with the server's own reason if it has closed the connection.
    pub(super) fn explain_end(&self) -> Option<String> {
        Some(match (self.end_reason()?, self.connections.last().map(|last| &last.state)) {
            (
                reason @ (EndReason::DroppedByServer | EndReason::Refused),
                Some(LinkState::DroppedByServer { why, .. }),
            ) => {
                format!("{reason}: {why}")
            }
            (reason, _) => reason.to_string(),
        })
    }

    fn expiry_reason(&self, end: EndRecord) -> EndReason {
        let Some(last) = self.connections.last() else { return EndReason::Expired };
        // A client pings after a third of the timeout. If nearly all of it had passed, the silence came first, and
        // the connection was closed because of it.
        let was_silent =
            || Some(last.closed_ms()?.saturating_sub(last.heard_ms?) >= i64::from(end.timeout_ms?) * 9 / 10);
        match (&last.state, was_silent().filter(|_| self.late_timeout_start().is_none())) {
            (LinkState::Established, _) => EndReason::Expired,
            (LinkState::OpenAtSessionEnd, _) | (_, Some(true)) => EndReason::Silent,
            (LinkState::DroppedByServer { .. }, _) => EndReason::DroppedByServer,
            (LinkState::Closed { .. }, Some(false)) => EndReason::ConnectionLost,
            (LinkState::Closed { .. }, None) => EndReason::ExpiredAfterClose,
        }
    }

    /// Returns the time from which the leader counted the timeout, if the last known connection had ended long before.
    fn late_timeout_start(&self) -> Option<i64> {
        let end = self.end?;
        let delay_ms = end.reported_ms?.saturating_sub(self.connections.last()?.closed_ms()?);
        let timeout_ms = i64::from(end.timeout_ms?);
        end.reported_ms.filter(|_| delay_ms > timeout_ms)
    }

    /// Lists the facts from which an operator can judge the end of the session.
    pub(super) fn evidence(&self) -> Vec<String> {
        let mut facts = Vec::new();
        facts.extend(self.end.and_then(|end| end.timeout_ms).map(|ms| format!("timeout {ms} ms")));
        let Some(last) = self.connections.last() else { return facts };
        facts.push(match &last.state {
            LinkState::Established => return facts,
            LinkState::Closed { at_ms } => format!("connection closed at {}", rfc3339(*at_ms)),
            LinkState::DroppedByServer { at_ms, .. }
                if self.end_reason() == Some(EndReason::DroppedByServer) =>
            {
                format!("the server closed the connection at {}", rfc3339(*at_ms))
            }
            LinkState::DroppedByServer { at_ms, why } => {
                format!("the server closed the connection at {}: {why}", rfc3339(*at_ms))
            }
            LinkState::OpenAtSessionEnd => "connection open until the end".to_owned(),
        });
        facts.extend(last.heard_ms.map(|ms| format!("last heard at {}", rfc3339(ms))));
        facts.extend(self.late_timeout_start().map(|ms| {
            format!(
                "the timeout ran from {}: an outage ended then, or the client had moved to a member whose records \
                 are missing",
                rfc3339(ms)
            )
        }));
        facts
    }
}

/// Partial records, merged by session.
#[derive(Debug, Default)]
pub struct SessionRecords(BTreeMap<i64, SessionRecord>);

impl SessionRecords {
    pub fn add(&mut self, member: Option<u64>, records: impl IntoIterator<Item = SessionRecord>) {
        for SessionRecord { id, connections, end } in records {
            let known = self.0.entry(id).or_insert_with(|| SessionRecord { id, ..SessionRecord::default() });
            for connection in connections {
                let member = connection.established_ms.and(member);
                known.add_connection(ConnectionRecord { member, ..connection });
            }
            // Among equally precise records, the one that was added first stays.
            known.end = end.into_iter().chain(known.end).max_by_key(|end| end.cause);
        }
    }

    pub(crate) fn get(&self, id: i64) -> Option<&SessionRecord> {
        self.0.get(&id)
    }

    pub(crate) fn into_vec(self) -> Vec<SessionRecord> {
        self.0.into_values().collect()
    }
}

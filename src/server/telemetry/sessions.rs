//! The list of connected sessions for `oxkeeper doctor sessions`, which root requests over the rescue socket.
//!
//! # Invariants
//!
//! * The report contains only names and times, never passwords, tokens or znode data.
//! * At most [`SESSIONS_LISTED`] connections are listed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::limits::SESSIONS_LISTED;
use crate::metrics::Metrics;
use crate::os::clock;
use crate::replica::ConnPhase;
use crate::server::runtime::state::ServerState;

/// One connection with a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SessionRow {
    /// The session id, formatted as in `cons`.
    pub session: String,
    /// Address and port of the client.
    pub peer: String,
    /// When the connection was established, in milliseconds since the Unix epoch.
    pub since_ms: i64,
    /// The SASL mechanism, or `None` if the client has not authenticated with SASL.
    pub mechanism: Option<String>,
    /// The authenticated principal.
    pub principal: Option<String>,
    /// When the client's Kerberos ticket expires, in seconds since the Unix epoch.
    pub ticket_ends: Option<i64>,
}

/// The report that is sent to `oxkeeper doctor sessions`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sessions {
    /// The server's current time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// The connections that have a session.
    pub sessions: Vec<SessionRow>,
    /// Number of connections that were omitted because of the limit.
    pub more: usize,
    /// Number of failed authentications since startup, by reason code.
    pub refusals: BTreeMap<String, u64>,
}

impl Sessions {
    /// Builds the report from the server's current connections.
    pub(in crate::server) fn of(state: &ServerState, metrics: &Metrics) -> Sessions {
        let serving = state.serving();
        let all = serving.map(|s| s.shared.connections()).unwrap_or_default();
        let all: Vec<_> = all.into_iter().filter(|conn| conn.phase() == ConnPhase::Established).collect();
        let rows = all.iter().take(SESSIONS_LISTED).map(|conn| {
            let login = conn.login();
            SessionRow {
                session: conn.session_id().to_string(),
                peer: conn.peer.to_string(),
                since_ms: conn.established_ms,
                mechanism: login.as_ref().map(|l| l.mechanism.name().to_owned()),
                principal: login.as_ref().map(|l| l.principal.clone()),
                ticket_ends: login.as_ref().and_then(|l| l.expires_at),
            }
        });
        Sessions {
            now_ms: clock::wall_ms(),
            sessions: rows.collect(),
            more: all.len().saturating_sub(SESSIONS_LISTED),
            refusals: metrics.logins.refusals().into_iter().filter(|(_, count)| *count > 0).collect(),
        }
    }
}

//! Lists at most [`SESSIONS_LISTED`] connected sessions for `oxkeeper doctor sessions`.

use crate::control::sessions::{SessionRow, Sessions};
use crate::limits::SESSIONS_LISTED;
use crate::metrics::Metrics;
use crate::os::clock;
use crate::replica::ConnPhase;
use crate::server::runtime::state::ServerState;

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

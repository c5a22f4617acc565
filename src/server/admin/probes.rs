//! Liveness and readiness probes for orchestrators and load balancers.
//!
//! | path | status 200 | status 503 |
//! |---|---|---|
//! | `/livez` | the process is running | the server has stopped serving permanently |
//! | `/readyz` | the server accepts reads and writes | the server is not serving, is cut off, is about to stop, lags too far, or is read-only |
//! | `/leaderz` | the server is ready, and is the leader or standalone | the server is not ready or not the leader |
//!
//! # Invariants
//!
//! * A probe never blocks, and is not queued behind other HTTP requests.
//! * A probe needs no authentication, so its response contains nothing but a short status text.

use crate::metrics::Metrics;
use crate::net::http::{Reply, StatusCode};
use crate::replica::LagLevel;
use crate::server::state::ServerState;
use crate::types::ServerRole;

/// Answers a probe. Returns `None` if `path` is not the path of a probe.
pub(crate) fn probe(path: &str, state: &ServerState, metrics: &Metrics) -> Option<Reply> {
    let mode = state.serving().filter(|_| !state.is_draining() && metrics.own.cut_off.get() == 0).map(|_| {
        state.ensemble_status().map_or(ServerRole::Standalone, |ensemble_status| ensemble_status.mode())
    });
    let (well, word) = match path {
        "/livez" if state.is_stopped() => (false, "stopped"),
        "/livez" => (true, "alive"),
        "/readyz" => match mode {
            None => (false, "not serving"),
            Some(ServerRole::ReadOnly) => (false, "read-only"),
            Some(_) if metrics.own.lagging.get() == LagLevel::Stale as u64 => (false, "lagging"),
            Some(mode) => (true, mode.as_str()),
        },
        "/leaderz" => match mode {
            Some(mode @ (ServerRole::Leader | ServerRole::Standalone)) => (true, mode.as_str()),
            _ => (false, "not the leader"),
        },
        _ => return None,
    };
    let status = if well { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    Some(Reply::text(status, format!("{word}\n")))
}

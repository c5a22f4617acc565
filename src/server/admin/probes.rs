//! Probes of orchestrators and load balancers: is the process well, does it serve?
//!
//! | path | 200 | 503 |
//! |---|---|---|
//! | `/livez` | the process runs | it has stopped serving for good |
//! | `/readyz` | clients are served, reads and writes | not yet, about to stop, not any more, or read-only |
//! | `/leaderz` | as `/readyz`, and this server leads or is alone | it does not lead |
//!
//! # Invariants
//!
//! * A probe waits for nothing, not even for a turn, and needs no identity: it tells a word.

use crate::net::http::{Reply, StatusCode};
use crate::server::clients::front::Front;
use crate::types::ServerRole;

/// The answer, if `path` is a probe's.
pub fn probe(path: &str, front: &Front) -> Option<Reply> {
    let mode = front.serving().filter(|_| !front.is_draining()).map(|_| {
        front.ensemble_status().map_or(ServerRole::Standalone, |ensemble_status| ensemble_status.mode())
    });
    let (well, word) = match path {
        "/livez" if front.is_stopped() => (false, "stopped"),
        "/livez" => (true, "alive"),
        "/readyz" => match mode {
            None => (false, "not serving"),
            Some(ServerRole::ReadOnly) => (false, "read-only"),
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

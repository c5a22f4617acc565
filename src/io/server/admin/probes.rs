//! Liveness and readiness probes for orchestrators and load balancers.
//!
//! | path | status 200 | status 503 |
//! |---|---|---|
//! | `/livez` | the process is running | the server has stopped serving permanently |
//! | `/readyz` | the server accepts reads and writes | the server is not serving, is cut off, is about to stop, lags too far, is read-only, or cannot authenticate clients |
//! | `/leaderz` | the server is ready, and is the leader or standalone | the server is not ready or not the leader |
//!
//! `/readyz/problems` adds the list of problems to the answer of `/readyz`. It is an ordinary request.
//!
//! # Invariants
//!
//! * A probe never blocks, and is not queued behind other HTTP requests.
//! * A probe needs no authentication, so its response contains nothing but a short status text.

use super::context::AdminContext;
use crate::control::problem::{self, Disclosure, Impact, ProblemKind};
use crate::net::http::{Reply, StatusCode};
use crate::replica::LagLevel;
use crate::server::telemetry::problems;
use crate::types::ServerRole;

pub(super) const PROBLEMS: &str = "/readyz/problems";

/// Why a probe has failed. Load balancers show the text.
#[derive(Debug, thiserror::Error)]
enum ProbeFailure {
    #[error("stopped")]
    Stopped,
    #[error("not serving")]
    NotServing,
    #[error("{}", .0.name())]
    Problem(ProblemKind),
    #[error("read-only")]
    ReadOnly,
    #[error("lagging")]
    Lagging,
    #[error("not the leader")]
    NotLeader,
}

/// Answers a probe. Returns `None` if `path` is not the path of a probe.
pub(super) fn probe(path: &str, context: &AdminContext) -> Option<Reply> {
    let verdict = match path {
        "/livez" if context.state().is_stopped() => Err(ProbeFailure::Stopped),
        "/livez" => Ok("alive"),
        "/readyz" => readiness(context).map(ServerRole::as_str),
        "/leaderz" => match readiness(context) {
            Ok(mode @ (ServerRole::Leader | ServerRole::Standalone)) => Ok(mode.as_str()),
            _ => Err(ProbeFailure::NotLeader),
        },
        _ => return None,
    };
    Some(reply(verdict, ""))
}

/// Answers [`PROBLEMS`]. Nothing is withheld, because `monitor` needs no authentication either.
pub(super) fn list_problems(context: &AdminContext) -> Reply {
    let list = problem::report(&problems::kinds(context.monitor()), Disclosure::Full);
    reply(readiness(context).map(ServerRole::as_str), &list)
}

/// Returns the role of a server that is ready, or the reason why it is not.
fn readiness(context: &AdminContext) -> Result<ServerRole, ProbeFailure> {
    let state = context.state();
    let own = &context.metrics().own;
    if state.serving().is_none() || state.is_draining() || own.cut_off.get() > 0 {
        return Err(ProbeFailure::NotServing);
    }
    let recorded = problems::recorded(context.monitor());
    if let Some(problem) = recorded.iter().find(|problem| problem.kind.impact() == Impact::Unavailable) {
        return Err(ProbeFailure::Problem(problem.kind));
    }
    match state.ensemble_status().map_or(ServerRole::Standalone, |status| status.mode()) {
        ServerRole::ReadOnly => Err(ProbeFailure::ReadOnly),
        _ if own.lagging.get() == LagLevel::Stale as u64 => Err(ProbeFailure::Lagging),
        mode => Ok(mode),
    }
}

fn reply(verdict: Result<&str, ProbeFailure>, details: &str) -> Reply {
    match verdict {
        Ok(text) => Reply::text(StatusCode::OK, format!("{text}\n{details}")),
        Err(text) => Reply::text(StatusCode::SERVICE_UNAVAILABLE, format!("{text}\n{details}")),
    }
}

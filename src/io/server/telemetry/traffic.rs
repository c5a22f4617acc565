//! Attributes a sample of the requests and replies to their clients and paths.
//!
//! Requests are sampled on arrival, because a failed write or a multi has no path by the time it is answered.

use super::ended_sessions::name_of;
use crate::metrics::Metrics;
use crate::metrics::top::FrameSampler;
use crate::proto::{MultiCursor, OpCode, Request};
use crate::replica::{Conn, ConnPhase};
use crate::types::Instant;
use crate::types::load::{LOAD_REPORT_PATH, Load, NAMED_SCHEMES};
use crate::types::path::HISTORY_PREFIX;

thread_local! {
    static SAMPLER: FrameSampler = const { FrameSampler::new() };
}

/// Counts a frame from a client. `body` excludes the length prefix.
#[inline]
pub(crate) fn count_request(metrics: &Metrics, conn: &Conn, body: &[u8], now: Instant) {
    if let Some(weight) = SAMPLER.with(|sampler| sampler.sample(body.len(), now)) {
        record_request(metrics, conn, body, weight, now);
    }
}

#[inline]
pub(super) fn count_reply(metrics: &Metrics, conn: &Conn, path: &str, bytes: usize, now: Instant) {
    if let Some(weight) = SAMPLER.with(|sampler| sampler.sample(bytes, now)) {
        record(metrics, conn, path, &Load { reply_bytes: weight * bytes as u64, ..Load::default() }, now);
    }
}

/// Calls `visit` with the principal and the address under which a client is listed.
pub(super) fn with_client_names(conn: &Conn, visit: impl FnOnce(&str, &str)) {
    let address = conn.peer.ip().to_string();
    if let Some(login) = conn.login() {
        return visit(&login.principal, &address);
    }
    let identities = conn.identities();
    match NAMED_SCHEMES.iter().find_map(|scheme| identities.iter().find(|id| id.scheme == *scheme)) {
        Some(id) => visit(&name_of(id), &address),
        None => visit(&["ip:", address.as_str()].concat(), &address),
    }
}

#[cold]
fn record_request(metrics: &Metrics, conn: &Conn, body: &[u8], weight: u64, now: Instant) {
    // A connect request has no header.
    let request = match split_header(body).filter(|_| conn.phase() == ConnPhase::Established) {
        Some((OpCode::Ping, _)) => return,
        None | Some((OpCode::SetWatches | OpCode::SetWatches2, _)) => None,
        Some((OpCode::Multi | OpCode::MultiRead, parts)) => {
            MultiCursor::default().next(parts).ok().flatten().map(|first| first.request)
        }
        Some((op, rest)) => Request::of_record(op, rest),
    };
    let load = Load { requests: weight, request_bytes: weight * (body.len() as u64 + 4), ..Load::default() };
    record(metrics, conn, request.as_ref().and_then(Request::path).unwrap_or_default(), &load, now);
}

/// Returns the operation of a request, which follows its xid, and its record.
fn split_header(body: &[u8]) -> Option<(OpCode, &[u8])> {
    let (op, rest) = body.get(4..)?.split_first_chunk::<4>()?;
    Some((OpCode::from_number(i32::from_be_bytes(*op))?, rest))
}

#[cold]
fn record(metrics: &Metrics, conn: &Conn, path: &str, load: &Load, now: Instant) {
    // These paths carry the requests of `top` and `history`, and are not znodes.
    let path = if path == LOAD_REPORT_PATH || path.starts_with(HISTORY_PREFIX) { "" } else { path };
    with_client_names(conn, |principal, address| metrics.traffic.record(principal, address, path, load, now));
}

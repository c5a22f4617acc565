//! Closes a few TLS connections during a trial, so that their clients try the handshake of another member.
//!
//! # Invariants
//!
//! * Only a session that survives a reconnect is moved: it is not local, and has time to try several members.
//! * One connection stands for all connections of its client.

use std::collections::BTreeSet;

use crate::control::activity::{ClientKey, MoveOrder};
use crate::metrics::activity::Tenure;
use crate::os::clock;
use crate::replica::{Conn, ConnPhase};
use crate::server::telemetry::activity::{key_of, tenure_of};
use crate::server::telemetry::monitor::ServerMonitor;

/// The most connections that one order may close.
const MAX_MOVED: usize = 20;
/// A Java client pauses for up to a second before each attempt, and two members may refuse it.
const SHORTEST_TIMEOUT_MS: u32 = 5000;

/// Returns the clients that were disconnected. This visits all connections, so it must not run on a thread that
/// serves clients.
pub(crate) fn move_clients(monitor: &ServerMonitor, order: &MoveOrder) -> Vec<ClientKey> {
    let Some(serving) = monitor.state().serving() else { return Vec::new() };
    let shared = &serving.shared;
    let now_ms = clock::wall_ms();
    let mut candidates = shared.connections();
    candidates.retain(|conn| may_move(conn, order, now_ms));
    candidates.sort_by_cached_key(|conn| (shared.store().tree.ephemerals_of(conn.session_id().0), conn.id));
    // The first pass takes one client of each TLS library, which tells more than many clients of the same one.
    let mut libraries = BTreeSet::new();
    candidates
        .sort_by_cached_key(|conn| !libraries.insert(conn.tls_peer().map(|peer| peer.offer.fingerprint)));
    let mut moved = Vec::new();
    for conn in candidates {
        if moved.len() >= order.most.min(MAX_MOVED) {
            break;
        }
        let client = key_of(&conn);
        if !moved.contains(&client) {
            conn.disconnect(
                shared,
                "oxkeeper trial has moved it, to test the new TLS settings of another member",
            );
            moved.push(client);
        }
    }
    moved
}

fn may_move(conn: &Conn, order: &MoveOrder, now_ms: i64) -> bool {
    conn.encrypted()
        && conn.phase() == ConnPhase::Established
        && tenure_of(conn, now_ms) == Tenure::Settled
        && conn.established_ms < order.connected_before_ms
        && !(order.spares_logins && conn.login().is_some())
        && conn
            .session()
            .is_some_and(|session| !session.is_local() && session.timeout_ms() >= SHORTEST_TIMEOUT_MS)
}

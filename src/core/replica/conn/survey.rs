//! Records existing watches and ephemeral znodes under the rules in report mode. A client that only waits for an
//! event or holds a lock sends no request that could be recorded. Once the rules are enforced, it would lose that
//! event, or could not take the lock again.

use super::Conn;
use crate::limits::WATCHES_LISTED_AT_ONCE;
use crate::replica::shared::Shared;
use crate::tree::NodeId;
use std::sync::atomic::Ordering;

/// For this long, a client that has resumed its session may still be about to authenticate.
const LOGIN_GRACE_MS: i64 = 30_000;

/// Takes its locks for one batch at a time, but visits everything, so it must not run on a thread that serves clients.
pub fn survey_idle_clients(shared: &Shared, wall_ms: i64) {
    shared.config.access.rules().violations.lock().since_ms.get_or_insert(wall_ms);
    if !shared.config.access.is_reporting() {
        return;
    }
    let has_final_identity = |conn: &Conn| {
        !conn.is_reconnecting.load(Ordering::Acquire)
            || conn.login().is_some()
            || wall_ms - conn.established_ms >= LOGIN_GRACE_MS
    };
    let batches = (0..u32::MAX)
        .step_by(WATCHES_LISTED_AT_ONCE)
        .map_while(|first| shared.with_watches(|watches| watches.batch(first, WATCHES_LISTED_AT_ONCE)));
    for watch in batches.flatten() {
        if let Some(conn) = shared.connection(watch.conn).filter(|conn| has_final_identity(conn)) {
            conn.with_grants(shared, |grants| {
                grants.record_watch(&watch.path, watch.is_recursive, conn.peer.ip())
            });
        }
    }
    for conn in shared.connections().iter().filter(|conn| has_final_identity(conn)) {
        survey_ephemerals(shared, conn);
    }
}

fn survey_ephemerals(shared: &Shared, conn: &Conn) {
    let mut next = Some(NodeId::default());
    while let Some(first) = next {
        let (paths, rest) =
            shared.store().tree.ephemeral_batch(conn.session_id().0, first, WATCHES_LISTED_AT_ONCE);
        next = rest;
        for path in paths {
            conn.with_grants(shared, |grants| grants.record_ephemeral(&path, conn.peer.ip()));
        }
    }
}

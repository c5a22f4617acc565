//! Applies `limit.<name>.sessions`, whenever a connection may have gained an identity.

use std::sync::Arc;

use super::close_log::CloseLog;
use crate::metrics::Metrics;
use crate::net::{CloseReason, ExceededRule};
use crate::os::clock;
use crate::replica::{Conn, Shared, mark_rejected, stop_serving};
use crate::server::admission::AdmissionControl;
use crate::server::auth::logins::LoginCheck;
use crate::server::fair_share::FairShare;
use crate::server::fair_share::client::ClientState;
use crate::types::Instant;

/// Updates the connection's meters to match its current identities. Fails if the connection exceeds a limit on the
/// number of connections, and then marks a new session to end with it.
pub(super) fn count_connection(
    fair_share: &FairShare,
    shared: &Shared,
    state: &mut ClientState,
    conn: &Conn,
    connects: bool,
    now: Instant,
) -> Result<(), CloseReason> {
    let Err(meter) = state.update_meters(&fair_share.rules(), conn, shared, connects) else { return Ok(()) };
    meter.rule.record_reached(
        &meter.who,
        "closing a connection, because its client has reached its limit on connections",
        true,
        now,
    );
    mark_rejected(conn);
    let limit = &meter.rule.limit;
    let allowance = limit.allowances.sessions.unwrap_or_default();
    Err(CloseReason::SessionLimit(Box::new(ExceededRule { name: limit.name.clone(), allowance })))
}

/// Returns the check of a new session that has just logged in.
///
/// Its first ping would come too late. A Java client sends that after ten seconds, and a leaked one that keeps
/// opening sessions would hold a connection nearly all the time. A resumed session is tested only at its first
/// request or ping, so that its client can still close it.
pub(super) fn login_check(
    admission: Arc<AdmissionControl>,
    close_log: Arc<CloseLog>,
    metrics: Arc<Metrics>,
) -> LoginCheck {
    Box::new(move |shared, conn| {
        let fair_share = admission.fair_share();
        let is_tested = fair_share.is_on() && conn.has_new_session();
        let Some(client) = is_tested.then(|| fair_share.existing_client(conn.id)).flatten() else {
            return true;
        };
        // The lock is held until the connection has stopped, so that no request slips through.
        let mut state = client.lock();
        let Err(why) = count_connection(fair_share, shared, &mut state, conn, false, clock::mono()) else {
            return true;
        };
        close_log.report(&metrics, conn, &why);
        stop_serving(conn);
        // The connection stays open for a moment, and must not take the place of one that resumes a session meanwhile.
        state.release_meters();
        false
    })
}

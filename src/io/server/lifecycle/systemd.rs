//! Reports readiness and a status line to systemd. Watchdog notifications come from the core loop instead;
//! see [`crate::server::runtime::watchdog`].
//!
//! Readiness is reported once the server's threads are running. With `systemd.readyWhen=quorum`, it is
//! delayed until the server actually serves clients.

use std::sync::Arc;
use std::time::Duration;

use crate::os::notify::Notify;
use crate::server::runtime::state::ServerState;
use crate::types::ServerRole;

/// Interval at which the server checks whether the status line for the service manager has changed, in
/// milliseconds.
const STATUS_POLL_MS: u64 = 1000;

/// Minimum number of status checks between two updates to the service manager when only the numbers in the
/// status have changed. This avoids flooding the service manager. A change of role is reported immediately.
const STATUS_POLLS_PER_UPDATE: u32 = 10;

/// Interval at which a member checks whether it is serving clients, in milliseconds. This applies only if the
/// member delays its readiness notification until it has a quorum.
const READY_POLL_MS: u64 = 50;

/// The two parts of the status line.
#[derive(Debug, Clone, PartialEq, Eq)]
struct StatusLine {
    /// The server's id and role, which rarely change.
    role: String,
    /// The last zxid and the number of connections, which change constantly.
    counters: String,
}

impl StatusLine {
    fn of(state: &ServerState) -> StatusLine {
        let role = match state.ensemble_status() {
            None => "standalone".to_owned(),
            Some(ensemble_status) => {
                let me = ensemble_status.me.0;
                let now = ensemble_status.role();
                let leader = now.leader.map(|leader| leader.0).unwrap_or(me);
                match (now.role, state.has_role()) {
                    (ServerRole::Leader, true) => format!("server {me}: leader in epoch {}", now.epoch),
                    (ServerRole::Follower, true) => {
                        format!("server {me}: follower of {leader} in epoch {}", now.epoch)
                    }
                    (ServerRole::Observer, true) => {
                        format!("server {me}: observer of {leader} in epoch {}", now.epoch)
                    }
                    (_, true) => format!("server {me}: read-only, looking for a leader"),
                    (_, false) => format!("server {me}: not serving, {}", ensemble_status.peer_state()),
                }
            }
        };
        let held =
            if state.is_suspended() { ", service suspended: the audit log cannot be written" } else { "" };
        let zxid = state.shared().map(|shared| shared.store().tree.last_zxid().to_string());
        let zxid = zxid.as_deref().unwrap_or("unknown");
        let figures = format!("zxid {zxid}, {} connections", state.listeners().connection_count());
        StatusLine { role: format!("{role}{held}"), counters: figures }
    }

    fn line(&self) -> String {
        format!("{}; {}", self.role, self.counters)
    }
}

/// Returns the current status line.
pub(crate) fn status(state: &ServerState) -> String {
    StatusLine::of(state).line()
}

/// Reports readiness, and then keeps the status line up to date until the task is aborted. If `with_quorum`
/// is set, readiness waits until clients are served.
pub(crate) async fn report_status(state: Arc<ServerState>, notify: Arc<Notify>, with_quorum: bool) {
    let mut reported = StatusLine::of(&state);
    if with_quorum && state.serving().is_none() {
        notify.status(&reported.line());
        while state.serving().is_none() {
            tokio::time::sleep(Duration::from_millis(READY_POLL_MS)).await;
        }
        reported = StatusLine::of(&state);
    }
    notify.ready(&reported.line());
    let mut look = tokio::time::interval(Duration::from_millis(STATUS_POLL_MS));
    let mut quiet = 0;
    loop {
        look.tick().await;
        notify.flush();
        let now = StatusLine::of(&state);
        quiet += 1;
        // Report a new role immediately, but new counters only occasionally, to keep the load on systemd low.
        if now.role != reported.role || (now != reported && quiet >= STATUS_POLLS_PER_UPDATE) {
            notify.status(&now.line());
            (reported, quiet) = (now, 0);
        }
    }
}

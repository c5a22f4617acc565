//! Watches the files that authentication depends on while the server runs, and records their
//! problems. Also closes the connections whose credentials are no longer good.
//!
//! # Invariants
//!
//! * No check runs on a thread that serves connections, and an unreachable KDC does not delay a reload.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;

use tokio::task::{JoinHandle, spawn_blocking};
use tracing::warn;

use super::{jaas_file, session_secrets};
use crate::config::Settings;
use crate::kerberos::quorum::{peer_ticket_problems, refresh_peer_tickets};
use crate::kerberos::{missing_copy_warning, poll_keytabs};
use crate::os::clock;
use crate::os::secrecy::exposed;
use crate::replica::{close_if_denied, survey_idle_clients};
use crate::server::auth::logins::SaslAuthenticator;
use crate::server::runtime::state::ServerState;
use crate::server::telemetry::monitor::{ProblemSource, ServerMonitor};
use crate::server::tls::key_reload;
use crate::server::tls::keys::TlsKeys;
use crate::types::problem::Problem;

/// Interval at which the files are checked for changes, in milliseconds.
const TLS_RELOAD_MS: u64 = 1000;

/// The number of checks of the connections from one survey of their watches and ephemerals to the next.
const SURVEY_ROUNDS: u64 = 60;

/// Starts the checks, which run until their tasks are aborted.
pub(crate) fn watch(
    settings: &Settings,
    keys: Arc<TlsKeys>,
    logins: Option<Arc<SaslAuthenticator>>,
    monitor: &Arc<ServerMonitor>,
) -> Vec<JoinHandle<()>> {
    let metrics = Arc::clone(monitor.metrics());
    let secrets = settings.secret_files.clone();
    let requires_tls = settings.client.client_port.is_none();
    let jaas = jaas_file::JaasFile::of(settings);
    let mut tasks = vec![repeat(monitor, ProblemSource::Files, move || {
        key_reload::reload_watched(&keys, &metrics);
        let open = secrets.iter().filter_map(|file| exposed(&file.path));
        metrics.own.secrets_readable_by_others.set(open.count() as u64);
        let mut problems = keys.problems(requires_tls);
        problems.extend(jaas.as_ref().and_then(jaas_file::JaasFile::problem));
        problems
    })];
    tasks.push(repeat(monitor, ProblemSource::PeerTickets, peer_ticket_problems));
    tasks.push(repeat(monitor, ProblemSource::Keytabs, || {
        static WARNED: Once = Once::new();
        if let Some(warning) = missing_copy_warning() {
            WARNED.call_once(|| warn!("{warning}"));
        }
        // The keys of all members are usually replaced together. An election should not have to find that out.
        poll_keytabs(refresh_peer_tickets)
    }));
    tasks.extend(logins.map(|logins| repeat(monitor, ProblemSource::Kerberos, move || logins.problems())));
    tasks
}

/// Starts the periodic check of the open connections, which runs until its task is aborted.
pub(crate) fn watch_connections(state: Arc<ServerState>, monitor: &Arc<ServerMonitor>) -> JoinHandle<()> {
    let rounds = Arc::new(AtomicU64::new(0));
    repeat(monitor, ProblemSource::Connections, move || {
        let Some(shared) = state.shared() else { return Vec::new() };
        // A client can become denied without a reload, by joining a group.
        if !shared.config().access.rules().settings.denied.is_empty() {
            for conn in shared.connections() {
                close_if_denied(shared, &conn);
            }
        }
        let round = rounds.fetch_add(1, Ordering::Relaxed);
        // During an election, a disconnected client would have nowhere to resume its session.
        if state.listeners().closes_expired() && state.serving().is_some() {
            let now = clock::wall_ms() / 1000;
            for conn in shared.connections() {
                conn.close_if_expired(shared, now, round);
            }
        }
        // Clients bring their watches with them when they reconnect.
        if round.is_multiple_of(SURVEY_ROUNDS) {
            survey_idle_clients(shared, clock::wall_ms());
        }
        session_secrets::problem(shared).into_iter().chain(session_secrets::file_problem(shared)).collect()
    })
}

fn repeat(
    monitor: &Arc<ServerMonitor>,
    source: ProblemSource,
    check: impl Fn() -> Vec<Problem> + Clone + Send + 'static,
) -> JoinHandle<()> {
    let monitor = Arc::clone(monitor);
    tokio::spawn(async move {
        loop {
            let checking = spawn_blocking(check.clone());
            let Ok(problems) = checking.await else { return };
            monitor.record_problems(source, problems);
            tokio::time::sleep(Duration::from_millis(TLS_RELOAD_MS)).await;
        }
    })
}

//! Watches the files that authentication depends on while the server runs, and records their
//! problems. Also closes the connections whose credentials are no longer good.
//!
//! # Invariants
//!
//! * No check runs on a thread that serves connections, and an unreachable KDC does not delay a reload.

use std::sync::{Arc, Once};
use std::time::Duration;
use std::{io, thread};

use tokio::runtime::Handle;
use tracing::warn;

use super::{jaas_file, session_secrets};
use crate::config::Settings;
use crate::control::problem::{Problem, ProblemKind};
use crate::kerberos::quorum::{peer_ticket_problems, refresh_peer_tickets};
use crate::kerberos::{ChangedKdcs, Krb5ConfChange, krb5_conf_change, missing_copy_warning, poll_keytabs};
use crate::os::clock;
use crate::os::secrecy::exposed;
use crate::replica::{close_if_denied, survey_idle_clients};
use crate::server::auth::logins::SaslAuthenticator;
use crate::server::telemetry::monitor::{ProblemSource, ServerMonitor};
use crate::server::tls::key_reload;
use crate::server::tls::keys::TlsKeys;

/// Interval at which the files are checked for changes. The manual promises to notice one within five seconds.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(4);

const CONNECTION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The number of checks of the connections from one survey of their watches and ephemerals to the next.
const SURVEY_ROUNDS: u64 = 60;

/// Starts the checks, which run until the server has stopped.
pub(crate) fn watch(
    settings: &Settings,
    keys: Arc<TlsKeys>,
    logins: Option<Arc<SaslAuthenticator>>,
    monitor: &Arc<ServerMonitor>,
) -> io::Result<()> {
    let metrics = Arc::clone(monitor.metrics());
    let secrets = settings.secret_files.clone();
    let requires_tls = settings.client.client_port.is_none();
    let jaas = jaas_file::JaasFile::of(settings);
    let owner = Arc::clone(monitor);
    repeat(monitor, ProblemSource::Files, move || {
        key_reload::reload_watched(&keys, &metrics);
        let open = secrets.iter().filter_map(|file| exposed(&file.path));
        metrics.own.secrets_readable_by_others.set(open.count() as u64);
        let mut problems = keys.problems(requires_tls);
        problems.extend(jaas.as_ref().and_then(jaas_file::JaasFile::problem));
        problems.extend(owner.state().shared().and_then(|shared| session_secrets::file_problem(shared)));
        problems
    })?;
    repeat(monitor, ProblemSource::Keytabs, || {
        static WARNED: Once = Once::new();
        if let Some(warning) = missing_copy_warning() {
            WARNED.call_once(|| warn!("{warning}"));
        }
        // The keys of all members are usually replaced together. An election should not have to find that out.
        poll_keytabs(refresh_peer_tickets)
    })?;
    if let Some(logins) = logins {
        repeat(monitor, ProblemSource::Kerberos, move || logins.problems())?;
    }
    if settings.quorum.is_distributed() && settings.quorum.sasl.learner_require {
        watch_krb5_conf(settings, monitor)?;
    }
    watch_connections(monitor)
}

/// A member works with its copy of krb5.conf. After its next start, it needs the file itself to join the others.
fn watch_krb5_conf(settings: &Settings, monitor: &Arc<ServerMonitor>) -> io::Result<()> {
    let owner = Arc::clone(monitor);
    let mut kdcs = ChangedKdcs::new(&settings.auth);
    let problem = |cause| Problem::caused_by(ProblemKind::Krb5ConfRejected, cause);
    repeat(monitor, ProblemSource::Kdcs, move || {
        let damage = match krb5_conf_change() {
            Some(Krb5ConfChange::Damaged { cause }) => Some(problem(cause)),
            Some(Krb5ConfChange::NeedsRestart { .. }) | None => None,
        };
        let is_damaged = damage.is_some();
        owner.record_problems(ProblemSource::Krb5Conf, Vec::from_iter(damage));
        if is_damaged { Vec::new() } else { Vec::from_iter(kdcs.defect().map(problem)) }
    })
}

fn watch_connections(monitor: &Arc<ServerMonitor>) -> io::Result<()> {
    let owner = Arc::clone(monitor);
    let mut rounds = 0_u64;
    repeat(monitor, ProblemSource::Connections, move || {
        // Tickets arrive in the background, so no reload marks the time to look. This check does not block.
        owner.record_problems(ProblemSource::PeerTickets, peer_ticket_problems());
        let state = owner.state();
        let Some(shared) = state.shared() else { return Vec::new() };
        // A client can become denied without a reload, by joining a group.
        if !shared.config().access.rules().settings.denied.is_empty() {
            for conn in shared.connections() {
                close_if_denied(shared, &conn);
            }
        }
        let round = rounds;
        rounds += 1;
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
        session_secrets::problem(shared).into_iter().collect()
    })
}

/// Runs `check` on a thread of its own, so that one that blocks delays no other. A task that passes it to the runtime's
/// blocking threads would need three wake-ups for each round, and these are much of an idle server's CPU time.
fn repeat(
    monitor: &Arc<ServerMonitor>,
    source: ProblemSource,
    mut check: impl FnMut() -> Vec<Problem> + Send + 'static,
) -> io::Result<()> {
    let interval =
        if source == ProblemSource::Connections { CONNECTION_CHECK_INTERVAL } else { FILE_CHECK_INTERVAL };
    let owner = Arc::clone(monitor);
    let runtime = Handle::current();
    let run = move || {
        let _context = runtime.enter();
        while !owner.state().is_stopped() {
            owner.record_problems(source, check());
            thread::park_timeout(interval);
        }
    };
    let checker = thread::Builder::new().name("checks".to_owned()).spawn(run)?;
    monitor.add_checker(checker.thread().clone());
    Ok(())
}

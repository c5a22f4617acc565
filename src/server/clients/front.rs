//! The layer between the client connections and the core.
//!
//! [`Front`] tracks whether the server is currently serving, and holds the state that all connections share.
//! The `service` submodule handles the frames of a connection, and `turns` applies the per-client limits.
//!
//! # Invariants
//!
//! * Before the core has started and after it has stopped, connect requests are rejected and four-letter
//!   words report that the server is not serving. No request waits for the core to start.
//! * When the server stops serving, it closes all connections, except those that a member holds open during
//!   an election.

mod service;
mod turns;

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::fair_share::FairShare;
use super::tls::{self, SecureClients};
use crate::admin::{FourLetterWords, Whitelist};
use crate::auth::enforce::Enforcement;
use crate::config::Settings;
use crate::config::quorum::ClientAddress;
use crate::limits::{CLOSED_APART_MS, WITHOUT_LOGIN_SWEEP_MS};
use crate::metrics::Metrics;
use crate::net::election::Inquiries;
use crate::net::{BlueThrottle, KillReason, LargeBudget, Registry, TaskWaker};
use crate::os::clock;
use crate::replica::{Conn, ConnPhase, Shared, Wake, meets_auth_requirement, note_refusal};
use crate::server::auth::logins::{Mechanisms, SaslAuthenticator};
use crate::server::auth::unauthenticated::UnauthenticatedSessions;
use crate::server::ensemble::EnsembleStatus;
use crate::server::lifecycle::watchdog::Watchdog;
use crate::server::runtime::executor::Submit;
use crate::server::runtime::snapshot_service::SnapshotService;
use crate::server::runtime::{CoreMessage, Queue};
use crate::server::telemetry::audit::{AuditBarrier, Auditor};
use crate::server::telemetry::ended_sessions::EndedSessions;
use crate::server::telemetry::status::Facts;
use crate::tls::ServerTls;

/// The handles that become available once recovery is complete and the core is running.
pub struct Serving {
    /// The state that connections read.
    pub shared: Arc<Shared>,
    /// The inbox of the core loop.
    pub core: Arc<Queue<CoreMessage>>,
    /// A fast path for a single message, if available. It may run the core loop on the calling thread.
    pub fast_path: Option<Arc<dyn Submit>>,
    /// The service that takes and restores snapshots.
    pub snapshots: Arc<dyn SnapshotService>,
    /// The status of this ensemble member, or `None` on a standalone server.
    pub ensemble: Option<Arc<EnsembleStatus>>,
}

/// The service that handles the connections of both client ports. The admin server and the telemetry also
/// reach the running server through it.
pub struct Front {
    serving: OnceLock<Serving>,
    stopped: AtomicBool,
    /// Set when the server is about to stop. It then keeps serving existing connections, but refuses new
    /// ones.
    draining: AtomicBool,
    /// Set while service is suspended because the audit log is required and cannot be written.
    suspended: AtomicBool,
    /// Set while the database is being replaced by a restored snapshot.
    restoring: AtomicBool,
    audit: Option<Auditor>,
    /// Holds back replies until their audit records have been written. This is present only if auditing is
    /// required.
    audit_hold: Option<Arc<AuditBarrier>>,
    words: FourLetterWords,
    throttle: Option<Mutex<BlueThrottle>>,
    large_request_budget: Option<Arc<LargeBudget>>,
    /// The certificate expiry of each port, other than the client ports, that has its own certificate.
    certificates: Mutex<Vec<(&'static str, NotAfter)>>,
    /// The HTTP ports that use TLS, each with its TLS configuration.
    http_tls_ports: Mutex<Vec<(&'static str, Arc<ServerTls>)>>,
    /// The sessions that have not authenticated yet. This is present only if authentication is required.
    unauthenticated: Option<Arc<UnauthenticatedSessions>>,
    logins: Option<Arc<SaslAuthenticator>>,
    outstanding_limit: AtomicUsize,
    /// The per-client limits (`limit.<name>.*`).
    pub fair_share: FairShare,
    local_sessions: bool,
    /// The address that the latest reconfiguration assigned to the plaintext client port.
    client_port_moves: watch::Sender<Option<ClientAddress>>,
    /// The metrics of the whole server.
    pub metrics: Arc<Metrics>,
    /// Mostly static information about the server, which the four-letter words report.
    pub facts: Facts,
    /// The connections of the plaintext port.
    pub plain: Arc<Registry<Conn>>,
    /// The connections of the TLS port.
    pub secure: Arc<Registry<Conn>>,
    /// The TLS configuration of the client ports.
    pub tls: SecureClients,
    /// Sends keep-alive notifications to the service manager's watchdog.
    pub watchdog: Watchdog,
    /// Sends and answers the inquiries that the consoles of the members exchange.
    pub inquiries: Arc<Inquiries>,
    /// The recently ended sessions, for the console.
    pub ended_sessions: Arc<EndedSessions>,
}

/// A function that returns the expiry of a certificate as Unix time in seconds, or `None` if there is no
/// certificate.
type NotAfter = Box<dyn Fn() -> Option<i64> + Send>;

impl Wake for TaskWaker {
    fn wake(&self) {
        TaskWaker::wake(self);
    }

    fn send(&self) {
        TaskWaker::send(self);
    }
}

impl Front {
    /// Creates a front that rejects clients until [`Front::start_serving`] is called.
    pub fn new(settings: &Settings, metrics: Arc<Metrics>, facts: Facts, tls: SecureClients) -> Front {
        let client = &settings.client;
        let registry =
            || Registry::new(client.max_client_cnxns, client.max_cnxns, client.sessionless_cnxn_timeout);
        let throttle = BlueThrottle::new(&settings.throttle.connection, clock::mono());
        let large = settings.throttle.large_request_threshold;
        Front {
            serving: OnceLock::new(),
            stopped: AtomicBool::new(false),
            draining: AtomicBool::new(false),
            suspended: AtomicBool::new(false),
            restoring: AtomicBool::new(false),
            audit: None,
            audit_hold: None,
            words: FourLetterWords::new(Whitelist::new(
                &settings.fourlw,
                settings.session.readonlymode_enabled,
            )),
            throttle: throttle.map(Mutex::new),
            certificates: Mutex::default(),
            http_tls_ports: Mutex::default(),
            large_request_budget: large
                .map(|t| Arc::new(LargeBudget::new(t, settings.throttle.large_request_max_bytes))),
            unauthenticated: Enforcement::of(&settings.auth)
                .is_secure()
                .then(|| Arc::new(UnauthenticatedSessions::new(&settings.auth))),
            logins: None,
            outstanding_limit: AtomicUsize::new(outstanding_limit(settings)),
            fair_share: FairShare::new(&settings.fair_share),
            local_sessions: settings.session.local_sessions_enabled,
            client_port_moves: watch::Sender::new(None),
            metrics,
            facts,
            plain: registry(),
            secure: registry(),
            tls,
            watchdog: Watchdog::default(),
            inquiries: Arc::default(),
            ended_sessions: Arc::default(),
        }
    }

    /// Enables SASL authentication. This must be called within the runtime that serves connections.
    pub fn with_sasl(mut self, mechanisms: Mechanisms) -> Front {
        self.logins = Some(Arc::new(SaslAuthenticator::new(mechanisms, self.unauthenticated.clone())));
        self
    }

    /// Enables auditing of the events that happen outside the node, such as TLS handshakes and admin
    /// commands. If `hold` is given, replies are held back until their audit records have been written.
    pub fn with_audit(mut self, audit: Auditor, hold: Option<Arc<AuditBarrier>>) -> Front {
        (self.audit, self.audit_hold) = (Some(audit), hold);
        self
    }

    /// Applies the settings that can change at runtime: the whitelist of four-letter words, the connection
    /// limits, the limit on outstanding requests, and the per-client limits.
    pub fn apply_settings(&self, settings: &Settings) {
        let client = &settings.client;
        self.words.set_whitelist(Whitelist::new(&settings.fourlw, settings.session.readonlymode_enabled));
        for registry in [&self.plain, &self.secure] {
            registry.set_limits(client.max_client_cnxns, client.max_cnxns);
        }
        self.facts.set_max_client_cnxns(client.max_client_cnxns);
        self.outstanding_limit.store(outstanding_limit(settings), Ordering::Relaxed);
        self.fair_share.set_limits(&settings.fair_share);
        if let Some(shared) = self.shared() {
            shared.config().subtree_limits.set(&settings.fair_share);
        }
    }

    /// Moves the plaintext client port to the address that a reconfiguration has assigned to this server.
    pub fn move_client_port(&self, to: &ClientAddress) {
        self.client_port_moves.send_replace(Some(to.clone()));
    }

    /// Returns a receiver that is notified of each call of [`Front::move_client_port`].
    pub fn subscribe_client_port_moves(&self) -> watch::Receiver<Option<ClientAddress>> {
        self.client_port_moves.subscribe()
    }

    /// Connects the front to the running core. A standalone server serves clients from now on, and an
    /// ensemble member does so whenever its role allows it.
    pub fn start_serving(&self, serving: Serving) {
        let first = self.serving.set(serving);
        debug_assert!(first.is_ok(), "a server starts serving only once");
    }

    /// Returns the status of this ensemble member, or `None` on a standalone server or before the core has
    /// started.
    pub fn ensemble_status(&self) -> Option<&Arc<EnsembleStatus>> {
        self.serving.get()?.ensemble.as_ref()
    }

    /// Returns the handler of the four-letter words. The admin commands share its trace mask and rate
    /// limiter.
    pub fn words(&self) -> &FourLetterWords {
        &self.words
    }

    /// Returns whether the server has stopped serving permanently.
    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Acquire)
    }

    /// Returns the service that takes and restores snapshots, or `None` before the core has started.
    pub fn snapshots(&self) -> Option<&Arc<dyn SnapshotService>> {
        self.serving.get().map(|serving| &serving.snapshots)
    }

    /// Stops serving permanently.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
    }

    /// Starts refusing connect requests and reporting that the server is not ready. Existing connections are
    /// still served.
    pub fn begin_draining(&self) {
        self.draining.store(true, Ordering::Release);
    }

    pub fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Acquire)
    }

    /// Returns the audit log, if auditing is enabled.
    pub fn audit(&self) -> Option<&Auditor> {
        self.audit.as_ref()
    }

    /// Closes all connections and stops serving until [`Front::resume`] is called. This does not close the
    /// sessions.
    pub fn suspend(&self) {
        self.suspended.store(true, Ordering::Release);
        self.kill_all(KillReason::NotServing);
    }

    /// Resumes serving after [`Front::suspend`].
    pub fn resume(&self) {
        self.suspended.store(false, Ordering::Release);
    }

    /// Returns whether serving is suspended.
    pub fn is_suspended(&self) -> bool {
        self.suspended.load(Ordering::Acquire)
    }

    /// Marks the start or the end of a database restore. At the start all connections are closed, and no
    /// client is served until the end.
    pub fn set_restoring(&self, restores: bool) {
        self.restoring.store(restores, Ordering::Release);
        if restores {
            self.kill_all(KillReason::NotServing);
        }
    }

    /// Returns the handles to the core if the server is currently serving clients.
    pub fn serving(&self) -> Option<&Serving> {
        let may = !self.is_suspended() && !self.restoring.load(Ordering::Acquire);
        self.running().filter(|_| may && self.has_role())
    }

    /// Returns the handles to the core if frames from `conn` can currently be processed.
    ///
    /// Unlike [`Front::serving`], this does not require a role if the connection has a session. During an
    /// election the node has either kept such a connection open on purpose or closed it already.
    #[inline]
    fn serving_for(&self, conn: &Conn) -> Option<&Serving> {
        let is_available = !self.is_suspended() && !self.restoring.load(Ordering::Acquire);
        self.running().filter(|_| is_available && (self.has_role() || conn.phase() == ConnPhase::Established))
    }

    /// Returns whether this server's role allows it to serve clients. This is always true for a standalone
    /// server.
    #[inline]
    pub fn has_role(&self) -> bool {
        self.ensemble_status().is_none_or(|ensemble_status| ensemble_status.serves())
    }

    /// Returns the inbox of the core loop while the core is running, even if clients are not being served.
    pub fn core(&self) -> Option<&Queue<CoreMessage>> {
        self.running().map(|serving| &*serving.core)
    }

    /// Returns the state that connections read while the core is running, even if clients are not being
    /// served.
    pub fn shared(&self) -> Option<&Arc<Shared>> {
        self.running().map(|serving| &serving.shared)
    }

    /// Returns the SASL authenticator, if SASL is configured.
    pub fn logins(&self) -> Option<&Arc<SaslAuthenticator>> {
        self.logins.as_ref()
    }

    /// Returns the handles to the core from its start until its stop, even while clients are temporarily not
    /// served. The core still has to receive requests that were already accepted, and to learn of closed
    /// connections.
    fn running(&self) -> Option<&Serving> {
        self.serving.get().filter(|_| !self.stopped.load(Ordering::Acquire))
    }

    /// Returns the number of open client connections.
    pub fn connection_count(&self) -> usize {
        self.plain.len() + self.secure.len()
    }

    /// Closes all client connections.
    pub fn kill_all(&self, why: KillReason) {
        self.plain.kill_all(why);
        self.secure.kill_all(why);
    }

    /// Returns the memory budget for large requests, if one is configured.
    pub fn large_request_budget(&self) -> Option<&Arc<LargeBudget>> {
        self.large_request_budget.as_ref()
    }

    /// Registers the certificate of a port, so that its expiry is reported. `not_after` returns the expiry of
    /// the certificate that is currently in use.
    pub fn register_certificate(
        &self,
        port: &'static str,
        not_after: impl Fn() -> Option<i64> + Send + 'static,
    ) {
        self.certificates.lock().push((port, Box::new(not_after)));
    }

    /// Registers the TLS configuration of an HTTP port, so that its keys are reloaded on SIGHUP and the
    /// expiry of its certificate is reported.
    pub fn register_http_tls(&self, port: &'static str, tls: &Arc<ServerTls>) {
        self.http_tls_ports.lock().push((port, Arc::clone(tls)));
        let ends = Arc::clone(tls);
        self.register_certificate(port, move || ends.own_not_after());
    }

    /// Returns the HTTP ports that use TLS, each with its TLS configuration.
    pub fn http_tls_ports(&self) -> Vec<(&'static str, Arc<ServerTls>)> {
        self.http_tls_ports.lock().clone()
    }

    /// Returns the name of each port that has a certificate, and that certificate's expiry as Unix time in
    /// seconds.
    pub fn certificate_expiries(&self) -> Vec<(&'static str, i64)> {
        let client = self.tls.own_not_after().map(|end| (tls::CLIENT, end));
        let others = self.certificates.lock();
        let others = others.iter().filter_map(|(port, not_after)| Some((*port, not_after()?)));
        client.into_iter().chain(others).collect()
    }

    /// Returns the probability with which the connection throttle currently drops a connect request early.
    pub fn drop_chance(&self) -> f64 {
        self.throttle.as_ref().map_or(0.0, |t| t.lock().drop_chance())
    }

    /// Returns the connection registry of the port that accepted `conn`.
    pub fn registry_of(&self, conn: &Conn) -> &Arc<Registry<Conn>> {
        if conn.secure { &self.secure } else { &self.plain }
    }

    /// Periodically closes the connections that have not authenticated in time. This runs until its task is
    /// aborted, and returns at once if authentication is not required.
    pub async fn close_unauthenticated(self: Arc<Self>) {
        let Some(unauthenticated) = self.unauthenticated.clone() else { return };
        let mut pause = WITHOUT_LOGIN_SWEEP_MS;
        loop {
            tokio::time::sleep(Duration::from_millis(pause)).await;
            let due = unauthenticated.take_overdue(clock::mono());
            // Overdue connections are closed in small batches, so that other clients' requests never queue
            // behind thousands of closes. After a non-empty batch there may be more, so check again soon.
            pause = if due.is_empty() { WITHOUT_LOGIN_SWEEP_MS } else { CLOSED_APART_MS };
            if let Some(serving) = self.running() {
                for conn in due.into_iter().filter(|conn| !meets_auth_requirement(&serving.shared, conn)) {
                    note_refusal(&serving.shared, &conn, "", &unauthenticated.timeout_refusal());
                    conn.close_after_flush();
                    conn.wake();
                }
            }
            self.metrics.logins.set_without_login(unauthenticated.count());
        }
    }
}

/// Returns this server's share of `globalOutstandingLimit`. In an ensemble the limit is divided by the number
/// of followers, as in `getGlobalOutstandingLimit` of ZooKeeper's leader and follower.
fn outstanding_limit(settings: &Settings) -> usize {
    let limit = settings.throttle.global_outstanding_limit as usize;
    match settings.quorum.ensemble.voters() {
        voters if voters > 2 => limit / (voters - 1),
        _ => limit,
    }
}

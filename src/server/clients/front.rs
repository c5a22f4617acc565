//! What stands between client connections and the core: what is served, and to whom. The service
//! itself is [`service`].
//!
//! # Invariants
//!
//! * Before the core serves, and after it stopped, connect requests are turned away and
//!   four-letter words say so; nothing waits for the core to appear.
//! * When service ends, connections are closed, except for those that a member holds through an election.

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
use crate::net::{BlueThrottle, Kill, LargeBudget, Registry, TaskWaker};
use crate::os::clock;
use crate::replica::{Conn, Phase, Shared, Wake, is_proven, note_refusal};
use crate::server::auth::logins::{Logins, Mechanisms};
use crate::server::auth::unauthenticated::UnauthenticatedSessions;
use crate::server::ensemble::EnsembleStatus;
use crate::server::lifecycle::watchdog::Watchdog;
use crate::server::runtime::executor::Submit;
use crate::server::runtime::snapshot_service::SnapshotService;
use crate::server::runtime::{CoreMessage, Queue};
use crate::server::telemetry::audit::{Audit, Hold};
use crate::server::telemetry::ended_sessions::EndedSessions;
use crate::server::telemetry::status::Facts;
use crate::tls::ServerTls;

/// What is there once the server serves.
pub struct Serving {
    /// The state that connections read.
    pub shared: Arc<Shared>,
    /// The way to the core.
    pub core: Arc<Queue<CoreMessage>>,
    /// The way of a single request, where there is a shorter one.
    pub short: Option<Arc<dyn Submit>>,
    /// Where snapshots are asked for, and taken in.
    pub snapshots: Arc<dyn SnapshotService>,
    /// What a member of an ensemble shows; a standalone server has none.
    pub ensemble: Option<Arc<EnsembleStatus>>,
}

/// The service behind the client listeners.
pub struct Front {
    serving: OnceLock<Serving>,
    stopped: AtomicBool,
    /// The server is about to stop: it serves the connections that it has, and refuses new sessions.
    draining: AtomicBool,
    /// The audit log cannot be written, and there is no service without.
    suspended: AtomicBool,
    /// The database is being replaced.
    restoring: AtomicBool,
    audit: Option<Audit>,
    /// Replies wait for their audit records.
    hold: Option<Arc<Hold>>,
    words: FourLetterWords,
    throttle: Option<Mutex<BlueThrottle>>,
    large: Option<Arc<LargeBudget>>,
    /// Ports beside the client port that have certificates of their own.
    certificates: Mutex<Vec<(&'static str, NotAfter)>>,
    /// HTTP ports with keys of their own.
    keyed: Mutex<Vec<(&'static str, Arc<ServerTls>)>>,
    /// Sessions without a login, where one is required.
    unauthenticated: Option<Arc<UnauthenticatedSessions>>,
    logins: Option<Arc<Logins>>,
    outstanding_limit: AtomicUsize,
    /// What clients may use.
    pub fair_share: FairShare,
    local_sessions: bool,
    /// Where a reconfiguration wants the plain client port.
    moves: watch::Sender<Option<ClientAddress>>,
    /// Counters of the whole server.
    pub metrics: Arc<Metrics>,
    /// Facts for four-letter words that do not change.
    pub facts: Facts,
    /// Connections of the plain port.
    pub plain: Arc<Registry<Conn>>,
    /// Connections of the TLS port.
    pub secure: Arc<Registry<Conn>>,
    /// TLS of the client ports.
    pub tls: SecureClients,
    /// Signs of life for the service manager.
    pub watchdog: Watchdog,
    /// Questions between the consoles of the members.
    pub inquiries: Arc<Inquiries>,
    pub ended_sessions: Arc<EndedSessions>,
}

/// Tells the last second of a certificate's validity, Unix time, if there is one.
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
    /// A front that does not serve yet.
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
            hold: None,
            words: FourLetterWords::new(Whitelist::new(
                &settings.fourlw,
                settings.session.readonlymode_enabled,
            )),
            throttle: throttle.map(Mutex::new),
            certificates: Mutex::default(),
            keyed: Mutex::default(),
            large: large.map(|t| Arc::new(LargeBudget::new(t, settings.throttle.large_request_max_bytes))),
            unauthenticated: Enforcement::of(&settings.auth)
                .is_secure()
                .then(|| Arc::new(UnauthenticatedSessions::new(&settings.auth))),
            logins: None,
            outstanding_limit: AtomicUsize::new(outstanding_limit(settings)),
            fair_share: FairShare::new(&settings.fair_share),
            local_sessions: settings.session.local_sessions_enabled,
            moves: watch::Sender::new(None),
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

    /// Clients can log in by SASL. Called within the runtime of connections.
    pub fn log_in_by(mut self, mechanisms: Mechanisms) -> Front {
        self.logins = Some(Arc::new(Logins::new(mechanisms, self.unauthenticated.clone())));
        self
    }

    /// What happens outside of the node is audited, too; with `hold` replies wait for their records.
    pub fn audited(mut self, audit: Audit, hold: Option<Arc<Hold>>) -> Front {
        (self.audit, self.hold) = (Some(audit), hold);
        self
    }

    /// Takes over what can change while the server runs: the words that answer, the most connections, how
    /// many requests may be under way, and the limits of clients.
    pub fn adopt(&self, settings: &Settings) {
        let client = &settings.client;
        self.words.allow(Whitelist::new(&settings.fourlw, settings.session.readonlymode_enabled));
        for registry in [&self.plain, &self.secure] {
            registry.limit(client.max_client_cnxns, client.max_cnxns);
        }
        self.facts.limited(client.max_client_cnxns);
        self.outstanding_limit.store(outstanding_limit(settings), Ordering::Relaxed);
        self.fair_share.adopt(&settings.fair_share);
        if let Some(shared) = self.shared() {
            shared.config().subtree_limits.set(&settings.fair_share);
        }
    }

    /// A reconfiguration gives this server another client address.
    pub fn move_client_port(&self, to: &ClientAddress) {
        self.moves.send_replace(Some(to.clone()));
    }

    /// Where reconfigurations want the client port, each once.
    pub fn moves(&self) -> watch::Receiver<Option<ClientAddress>> {
        self.moves.subscribe()
    }

    /// From now on requests are served; by a member of an ensemble when its role says so.
    pub fn serve(&self, serving: Serving) {
        let first = self.serving.set(serving);
        debug_assert!(first.is_ok(), "a server begins to serve once");
    }

    /// What a member of an ensemble shows.
    pub fn ensemble_status(&self) -> Option<&Arc<EnsembleStatus>> {
        self.serving.get()?.ensemble.as_ref()
    }

    /// The four-letter words, whose trace mask and limiter admin commands share.
    pub fn words(&self) -> &FourLetterWords {
        &self.words
    }

    /// Is nothing served any more?
    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Acquire)
    }

    /// Where snapshots are asked for, and taken in.
    pub fn snapshots(&self) -> Option<&Arc<dyn SnapshotService>> {
        self.serving.get().map(|serving| &serving.snapshots)
    }

    /// From now on nothing is served any more.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
    }

    /// From now on connect requests are refused, and the server reports that it is not ready.
    pub fn begin_draining(&self) {
        self.draining.store(true, Ordering::Release);
    }

    pub fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Acquire)
    }

    /// The audit log, where there is one.
    pub fn audit(&self) -> Option<&Audit> {
        self.audit.as_ref()
    }

    /// Nothing is served until further notice: connections end, sessions stand still.
    pub fn suspend(&self) {
        self.suspended.store(true, Ordering::Release);
        self.kill_all(Kill::NotServing);
    }

    /// Everything is served again.
    pub fn resume(&self) {
        self.suspended.store(false, Ordering::Release);
    }

    /// Is nothing served, until further notice?
    pub fn is_suspended(&self) -> bool {
        self.suspended.load(Ordering::Acquire)
    }

    /// The database is being replaced, or is so no longer: connections end, and nobody is served meanwhile.
    pub fn restores(&self, restores: bool) {
        self.restoring.store(restores, Ordering::Release);
        if restores {
            self.kill_all(Kill::NotServing);
        }
    }

    /// What serves, if anything does.
    pub fn serving(&self) -> Option<&Serving> {
        let may = !self.is_suspended() && !self.restoring.load(Ordering::Acquire);
        self.present().filter(|_| may && self.has_role())
    }

    /// What takes the frames of a connection. One with a session is read in every role and between roles, because the
    /// node either holds it through the election or has closed it.
    #[inline]
    fn serving_for(&self, conn: &Conn) -> Option<&Serving> {
        let is_available = !self.is_suspended() && !self.restoring.load(Ordering::Acquire);
        self.present().filter(|_| is_available && (self.has_role() || conn.phase() == Phase::Established))
    }

    /// Does the role of this server let it serve clients?
    #[inline]
    pub fn has_role(&self) -> bool {
        self.ensemble_status().is_none_or(|ensemble_status| ensemble_status.serves())
    }

    /// The way to the core, whether clients are served or not.
    pub fn core(&self) -> Option<&Queue<CoreMessage>> {
        self.present().map(|serving| &*serving.core)
    }

    /// The state that connections read, whether clients are served or not.
    pub fn shared(&self) -> Option<&Arc<Shared>> {
        self.present().map(|serving| &serving.shared)
    }

    /// Logins by SASL, where there are any.
    pub fn logins(&self) -> Option<&Arc<Logins>> {
        self.logins.as_ref()
    }

    /// What serves, or will again: it is told of what was begun.
    fn present(&self) -> Option<&Serving> {
        self.serving.get().filter(|_| !self.stopped.load(Ordering::Acquire))
    }

    /// Open client connections.
    pub fn connections(&self) -> usize {
        self.plain.len() + self.secure.len()
    }

    /// Ends all connections.
    pub fn kill_all(&self, why: Kill) {
        self.plain.kill_all(why);
        self.secure.kill_all(why);
    }

    /// The budget of large requests, where there is one.
    pub fn large(&self) -> Option<&Arc<LargeBudget>> {
        self.large.as_ref()
    }

    /// A port has a certificate of its own, whose end this tells.
    pub fn has_certificate(&self, port: &'static str, not_after: impl Fn() -> Option<i64> + Send + 'static) {
        self.certificates.lock().push((port, Box::new(not_after)));
    }

    /// An HTTP port speaks TLS by these keys: they are looked at with all others, and so is their certificate's end.
    pub fn has_keys(&self, port: &'static str, tls: &Arc<ServerTls>) {
        self.keyed.lock().push((port, Arc::clone(tls)));
        let ends = Arc::clone(tls);
        self.has_certificate(port, move || ends.own_not_after());
    }

    /// HTTP ports with keys of their own.
    pub fn keyed(&self) -> Vec<(&'static str, Arc<ServerTls>)> {
        self.keyed.lock().clone()
    }

    /// The last second of validity of every port's certificate, Unix time.
    pub fn certificates(&self) -> Vec<(&'static str, i64)> {
        let client = self.tls.own_not_after().map(|end| (tls::CLIENT, end));
        let others = self.certificates.lock();
        let others = others.iter().filter_map(|(port, not_after)| Some((*port, not_after()?)));
        client.into_iter().chain(others).collect()
    }

    /// The chance of an early refusal by the connection throttle.
    pub fn drop_chance(&self) -> f64 {
        self.throttle.as_ref().map_or(0.0, |t| t.lock().drop_chance())
    }

    /// The connections of the port that `conn` came in by.
    pub fn registry_of(&self, conn: &Conn) -> &Arc<Registry<Conn>> {
        if conn.secure { &self.secure } else { &self.plain }
    }

    /// Closes connections that have not logged in in time; told when to look again.
    pub async fn close_unauthenticated(self: Arc<Self>) {
        let Some(unauthenticated) = self.unauthenticated.clone() else { return };
        let mut pause = WITHOUT_LOGIN_SWEEP_MS;
        loop {
            tokio::time::sleep(Duration::from_millis(pause)).await;
            let due = unauthenticated.overdue(clock::mono());
            pause = if due.is_empty() { WITHOUT_LOGIN_SWEEP_MS } else { CLOSED_APART_MS };
            if let Some(serving) = self.present() {
                for conn in due.into_iter().filter(|conn| !is_proven(&serving.shared, conn)) {
                    note_refusal(&serving.shared, &conn, "", &unauthenticated.too_late());
                    conn.close_after_flush();
                    conn.wake();
                }
            }
            self.metrics.logins.without_login_is(unauthenticated.count());
        }
    }
}

/// `globalOutstandingLimit`, of which each member of an ensemble takes its share
/// (`getGlobalOutstandingLimit` of leaders and followers).
fn outstanding_limit(settings: &Settings) -> usize {
    let limit = settings.throttle.global_outstanding_limit as usize;
    match settings.quorum.ensemble.voters() {
        voters if voters > 2 => limit / (voters - 1),
        _ => limit,
    }
}

//! Runs the SASL exchanges of client connections on a thread pool, and acts on their results.
//!
//! # Invariants
//!
//! * Tickets and passwords are verified on pool threads, which may block, and never on a thread that serves
//!   connections. If the pool's queue is full, the connection is closed, so that the client tries another server.
//! * Tokens from an address with many recent failures go to a separate queue of the pool, the *slow lane*.
//!   They therefore cannot take threads away from other clients, but valid tokens from that address are still
//!   accepted.
//! * If authentication is required, a client that fails it loses its new session and its slot in
//!   `UnauthenticatedSessions` immediately, even if its connection stays open for a while.
//! * A connection has at most one exchange. It is dropped when authentication succeeds or fails, or when the
//!   connection closes.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::groups::SystemGroups;
use super::penalties::Penalties;
use crate::auth::AclCaller;
use crate::auth::policy::Client;
use crate::auth::reason::Reason;
use crate::auth::sasl::{AuthRefusal, SaslStep};
use crate::control::problem::Problem;
use crate::kerberos::UnusableKeytab;
use crate::kerberos::pool::{Job, Lane};
use crate::kerberos::server::SaslExchange;
use crate::os::clock;
use crate::replica::{Conn, Input, SaslProgress, Shared, finish_sasl, sasl_token_refusal};
use crate::server::auth::unauthenticated::UnauthenticatedSessions;
use crate::server::runtime::{CoreMessage, Queue};
use crate::types::ConnId;

/// Delay before closing a connection whose authentication was refused in the last step of the exchange, in
/// milliseconds. Such a client believes that it has authenticated, and would reconnect immediately.
const LATE_REFUSAL_MS: u64 = 1000;

/// The same delay for a client that is over a limit. It is shorter, because the connection counts against
/// `maxClientCnxns` meanwhile.
const OVER_LIMIT_MS: u64 = 250;

/// Returns whether a connection that has just logged in may stay. If not, it is no longer served.
pub(crate) type LoginCheck = Box<dyn Fn(&Shared, &Conn) -> bool + Send + Sync>;

/// The SASL implementation and the thread pool that [`SaslAuthenticator`] uses.
pub(crate) struct Mechanisms {
    /// Starts a new exchange.
    pub begin: Box<dyn Fn() -> SaslExchange + Send + Sync>,
    /// Submits a job to the given lane of the thread pool. Returns false if that lane's queue is full.
    pub submit: Box<dyn Fn(Lane, Job) -> bool + Send + Sync>,
    /// Returns a readable list of the Kerberos keys that the keytab currently holds, or the reason why there
    /// are none. Returns `None` if Kerberos is not configured.
    pub describe_keytab: Box<dyn Fn() -> Option<Result<String, UnusableKeytab>> + Send + Sync>,
    /// Returns the problems that keep clients from authenticating. May block on the KDC.
    pub problems: Box<dyn Fn() -> Vec<Problem> + Send + Sync>,
}

/// A SASL token from a client, together with everything that is needed to reply to it.
pub(crate) struct SaslRequest {
    /// The state that the replica shares with connections.
    pub shared: Arc<Shared>,
    /// The inbox of the core loop.
    pub core: Arc<Queue<CoreMessage>>,
    /// The client's connection. No further frames are read from it until this token has been processed.
    pub conn: Arc<Conn>,
    /// The xid of the request.
    pub xid: i32,
    /// The token, or `None` if the client sent a null buffer.
    pub bytes: Option<Vec<u8>>,
}

/// Manages the SASL exchanges of all client connections.
pub(crate) struct SaslAuthenticator {
    mechanisms: Mechanisms,
    groups: Arc<SystemGroups>,
    exchanges: Mutex<HashMap<ConnId, Arc<Mutex<SaslExchange>>>>,
    penalties: Penalties,
    unauthenticated: Option<Arc<UnauthenticatedSessions>>,
    check: LoginCheck,
    runtime: Handle,
}

impl SaslAuthenticator {
    /// Creates an authenticator with no exchanges in progress. This must be called within the runtime that
    /// serves connections.
    pub(crate) fn new(
        mechanisms: Mechanisms,
        groups: Arc<SystemGroups>,
        unauthenticated: Option<Arc<UnauthenticatedSessions>>,
        check: LoginCheck,
    ) -> SaslAuthenticator {
        SaslAuthenticator {
            mechanisms,
            groups,
            exchanges: Mutex::default(),
            penalties: Penalties::default(),
            unauthenticated,
            check,
            runtime: Handle::current(),
        }
    }

    /// Processes a token. The reply is normally queued later by a pool thread. If the token is cheap, or is
    /// rejected without being verified, the result is applied before this returns.
    pub(crate) fn process_token(self: &Arc<Self>, token: SaslRequest) {
        if let Some(refusal) = sasl_token_refusal(&token.conn, token.bytes.as_deref()) {
            return self.finish(&token, SaslStep::Refused(refusal));
        }
        let (lane, full) = match self.penalties.is_flooding(token.conn.peer.ip(), clock::mono()) {
            true => (Lane::Slow, "the queue for addresses that often fail to authenticate is full"),
            false => (Lane::Normal, "too many clients are authenticating, and the queue is full"),
        };
        let exchange = {
            let mut exchanges = self.exchanges.lock();
            let begin = || Arc::new(Mutex::new((self.mechanisms.begin)()));
            Arc::clone(exchanges.entry(token.conn.id).or_insert_with(begin))
        };
        if lane == Lane::Normal && exchange.lock().is_cheap(token.bytes.as_deref()) {
            let step = exchange.lock().step(token.bytes.as_deref());
            return self.finish_with_groups(token, step);
        }
        // The job takes ownership of `token`. Keep copies of what is needed to close the connection if the
        // job cannot be submitted.
        let me = Arc::clone(self);
        let conn = Arc::clone(&token.conn);
        let shared = Arc::clone(&token.shared);
        let core = Arc::clone(&token.core);
        let xid = token.xid;
        let job = Box::new(move || {
            let step = exchange.lock().step(token.bytes.as_deref());
            me.finish_with_groups(token, step);
        });
        if !(self.mechanisms.submit)(lane, job) {
            let refusal = AuthRefusal::new(Reason::SaslBusy, full);
            let token = SaslRequest { shared, core, conn, xid, bytes: None };
            self.finish(&token, SaslStep::ServerError(refusal));
        }
    }

    /// Delays a successful login, without occupying a thread, while the user's groups are looked up.
    fn finish_with_groups(self: &Arc<Self>, token: SaslRequest, step: SaslStep) {
        let SaslStep::Done { login, .. } = &step else { return self.finish(&token, step) };
        let providers = &token.shared.config().providers;
        let identities = providers.login_identities(login);
        let caller = AclCaller { providers, identities: &identities };
        let accounts = Client::new(caller, Some(&login.principal)).system_accounts();
        if !self.groups.delays_login(&accounts) {
            return self.finish(&token, step);
        }
        let me = Arc::clone(self);
        self.runtime.spawn(async move {
            me.groups.wait_for(&accounts).await;
            // Writing the audit record may block.
            tokio::task::spawn_blocking(move || me.finish(&token, step));
        });
    }

    /// Applies the result of one step to the connection. If the exchange is over, also updates the failure
    /// count of the client's address and the table of unauthenticated sessions, and drops the exchange.
    fn finish(&self, token: &SaslRequest, step: SaslStep) {
        let conn = &token.conn;
        let ended = finish_sasl(&token.shared, conn, token.xid, step);
        match ended {
            SaslProgress::AwaitingToken => return,
            SaslProgress::LoggedIn => {
                if let Some(unauthenticated) = &self.unauthenticated {
                    unauthenticated.authenticated(conn);
                }
                if !(self.check)(&token.shared, conn) {
                    // The session ends, and the exchange is dropped, when the connection closes.
                    return self.close_later(Arc::clone(conn), OVER_LIMIT_MS);
                }
            }
            SaslProgress::RefusedKeptOpen(_) | SaslProgress::RefusedClosing(_) => self.penalise(conn),
            SaslProgress::RefusedCloseLater(_) => {
                self.penalise(conn);
                self.close_later(Arc::clone(conn), LATE_REFUSAL_MS);
            }
            // The failure was not the client's fault, so its address is not penalized.
            SaslProgress::ServerError(_) => {}
        }
        if conn.is_rejected() {
            // End the session and free its slot now. The connection may stay open until the client has read
            // the error.
            token.core.push(CoreMessage::Input(Input::Disconnected { conn: Arc::clone(conn) }));
            self.unauthenticated
                .iter()
                .for_each(|unauthenticated| unauthenticated.connection_closed(conn, clock::mono()));
        }
        self.exchanges.lock().remove(&conn.id);
    }

    fn penalise(&self, conn: &Conn) {
        self.penalties.record_failure(conn.peer.ip(), clock::mono());
    }

    /// Closes a refused connection after a delay. A client that believes it has authenticated reconnects
    /// immediately, so the delay keeps it from retrying in a tight loop.
    fn close_later(&self, conn: Arc<Conn>, delay_ms: u64) {
        self.runtime.spawn(async move {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            conn.close_after_flush();
            conn.wake();
        });
    }

    /// Rereads the keytab and describes its keys. See [`Mechanisms::describe_keytab`].
    pub(crate) fn describe_keytab(&self) -> Option<Result<String, UnusableKeytab>> {
        (self.mechanisms.describe_keytab)()
    }

    /// See [`Mechanisms::problems`].
    pub(crate) fn problems(&self) -> Vec<Problem> {
        (self.mechanisms.problems)()
    }

    /// Drops the exchange of a connection that has closed.
    pub(crate) fn connection_closed(&self, conn: &Conn) {
        self.exchanges.lock().remove(&conn.id);
    }
}

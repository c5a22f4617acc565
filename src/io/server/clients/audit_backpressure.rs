//! Makes this server's clients wait while the audit disk is behind (`audit.whenFull=block`).
//!
//! Requests wait before they reach the core, and without occupying a thread. The core therefore keeps
//! replicating the writes of other members' clients. See [`AuditBacklog`] for which requests wait.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::audit::Trail;
use crate::audit::queue::AuditBacklog;
use crate::os::clock;
use crate::proto::OpCode;
use crate::replica::Conn;
use crate::server::fair_share::request;
use crate::server::runtime::listeners::session_timeout;
use crate::types::{ConnId, Instant};

/// Interval at which the sessions of clients that wait for the audit disk are marked as active, in
/// milliseconds. It is well below any practical session timeout.
const AUDIT_PAUSED_TOUCH_MS: u64 = 100;

struct PausedConnection {
    conn: Arc<Conn>,
    /// The client's pings are stuck behind the waiting request. Its session counts as active until this time,
    /// so that the client has time to reconnect after it gives up on the connection.
    active_until: Instant,
}

/// The connections whose next request waits for the audit disk.
pub(super) struct AuditBackpressure {
    trail: Arc<Trail>,
    /// `Some` while the thread that resumes the connections is running.
    paused: Mutex<Option<HashMap<ConnId, PausedConnection>>>,
}

impl AuditBackpressure {
    pub(super) fn new(trail: &Arc<Trail>) -> Arc<AuditBackpressure> {
        Arc::new(AuditBackpressure { trail: Arc::clone(trail), paused: Mutex::default() })
    }

    /// Returns whether connect requests are refused.
    pub(super) fn is_refusing(&self) -> bool {
        self.trail.backlog() == AuditBacklog::Overfull
    }

    pub(super) fn is_paused(&self, conn: &Conn) -> bool {
        self.trail.backlog() != AuditBacklog::Normal
            && self.paused.lock().as_ref().is_some_and(|paused| paused.contains_key(&conn.id))
    }

    /// Pauses `conn` if the request in `body` has to wait, and returns whether it did.
    pub(super) fn pause_if_needed(self: &Arc<Self>, conn: &Arc<Conn>, body: &[u8], now: Instant) -> bool {
        let must_wait = match self.trail.backlog() {
            AuditBacklog::Normal => false,
            AuditBacklog::Full => request::operation(body).is_some_and(OpCode::is_write),
            AuditBacklog::Overfull => {
                !matches!(request::operation(body), Some(OpCode::Ping | OpCode::CloseSession))
            }
        };
        // A connection without a session is sending its connect request, which cannot be deferred.
        let Some(timeout) = must_wait.then(|| session_timeout(conn)).flatten() else { return false };
        let mut paused = self.paused.lock();
        if paused.is_none() {
            let me = Arc::clone(self);
            let thread = std::thread::Builder::new().name("audit-wait".to_owned());
            if thread.spawn(move || me.resume_when_drained()).is_err() {
                // Nothing would wake the connection. The queue's own limit still applies.
                return false;
            }
        }
        let entry = PausedConnection { conn: Arc::clone(conn), active_until: now + timeout / 2 };
        paused.get_or_insert_default().insert(conn.id, entry);
        true
    }

    pub(super) fn connection_closed(&self, conn: &Conn) {
        if let Some(paused) = &mut *self.paused.lock() {
            paused.remove(&conn.id);
        }
    }

    fn resume_when_drained(&self) {
        while !self.trail.wait_until_drained(Duration::from_millis(AUDIT_PAUSED_TOUCH_MS)) {
            let now = clock::mono();
            let paused = self.paused.lock();
            let active = paused.iter().flat_map(HashMap::values).filter(|entry| now < entry.active_until);
            active.for_each(|entry| entry.conn.touch(now));
        }
        let paused = self.paused.lock().take();
        paused.iter().flat_map(HashMap::values).for_each(|entry| entry.conn.wake());
    }
}

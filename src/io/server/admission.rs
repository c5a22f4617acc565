//! Admission control: the limits that decide whether a connect request is admitted, and whether the server
//! reads further requests from a connection.
//!
//! # Invariants
//!
//! * The outstanding requests of all clients are limited in number by this server's share of
//!   `globalOutstandingLimit`, and in size by `OUTSTANDING_BYTES`. While
//!   either limit is exceeded, the server does not read from connections that have requests in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use super::fair_share::FairShare;
use crate::config::Settings;
use crate::net::{BlueThrottle, ConnectKind, Flow, InputBudget, LargeBudget, OutputBudget};
use crate::os::{clock, entropy, memory};
use crate::proto::ConnectRequest;
use crate::replica::{Conn, ConnPhase};
use crate::server::runtime::state::ServerState;
use crate::types::Now;
use crate::types::capacity::MemoryDivision;

/// The decision of the connection throttle on a connect request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConnectDecision {
    /// The request may proceed. `deficit` is the number of tokens needed to refill the throttle's bucket.
    Admitted {
        deficit: u64,
    },
    Throttled {
        deficit: u64,
        capacity: u64,
    },
}

/// The limits on the load that clients can put on the server.
pub(crate) struct AdmissionControl {
    connection_throttle: Option<Mutex<BlueThrottle>>,
    /// Whether new sessions are local sessions, which the connection throttle weighs differently.
    local_sessions: bool,
    large_request_budget: Option<Arc<LargeBudget>>,
    input_budget: InputBudget,
    output_budget: Arc<OutputBudget>,
    /// This server's share of `globalOutstandingLimit`.
    outstanding_limit: AtomicUsize,
    fair_share: FairShare,
}

impl AdmissionControl {
    pub(crate) fn new(settings: &Settings) -> AdmissionControl {
        let throttle = &settings.throttle;
        let memory = memory::limit().bytes;
        AdmissionControl {
            connection_throttle: BlueThrottle::new(&throttle.connection, clock::mono()).map(Mutex::new),
            local_sessions: settings.session.local_sessions_enabled,
            large_request_budget: throttle
                .large_request_threshold
                .map(|threshold| Arc::new(LargeBudget::new(threshold, throttle.large_request_max_bytes))),
            input_budget: InputBudget::new(memory),
            output_budget: OutputBudget::new(MemoryDivision::of_limit(memory).output),
            outstanding_limit: AtomicUsize::new(outstanding_limit(settings)),
            fair_share: FairShare::new(&settings.fair_share, settings.audit.throttle_floods),
        }
    }

    /// Applies the limit on outstanding requests and the per-client limits after a reload.
    pub(crate) fn apply_settings(&self, settings: &Settings) {
        self.outstanding_limit.store(outstanding_limit(settings), Ordering::Relaxed);
        self.fair_share.set_limits(&settings.fair_share);
    }

    /// Returns the per-client limits (`limit.<name>.*`).
    #[inline]
    pub(crate) fn fair_share(&self) -> &FairShare {
        &self.fair_share
    }

    #[inline]
    pub(crate) fn output_budget(&self) -> &Arc<OutputBudget> {
        &self.output_budget
    }

    pub(crate) fn input_budget(&self) -> &InputBudget {
        &self.input_budget
    }

    /// Returns the memory budget for large requests, if one is configured.
    pub(crate) fn large_request_budget(&self) -> Option<&Arc<LargeBudget>> {
        self.large_request_budget.as_ref()
    }

    /// Returns the probability with which the connection throttle currently drops a connect request early.
    pub(crate) fn drop_chance(&self) -> f64 {
        self.connection_throttle.as_ref().map_or(0.0, |t| t.lock().drop_chance())
    }

    /// Consults the connection throttle about the connect request in `body`.
    pub(crate) fn admit_connect(&self, body: &[u8], now: Now) -> ConnectDecision {
        let Some(throttle) = &self.connection_throttle else {
            return ConnectDecision::Admitted { deficit: 0 };
        };
        // The throttle has different weights for local sessions, global sessions and resumed sessions.
        let kind = match ConnectRequest::decode(body).map(|r| r.session_id) {
            Ok(0) | Err(_) if self.local_sessions => ConnectKind::Local,
            Ok(0) | Err(_) => ConnectKind::Global,
            Ok(_) => ConnectKind::Renew,
        };
        let mut throttle = throttle.lock();
        if throttle.admit(kind, now.mono, entropy::fraction()) {
            ConnectDecision::Admitted { deficit: throttle.deficit() }
        } else {
            ConnectDecision::Throttled { deficit: throttle.deficit(), capacity: throttle.capacity() }
        }
    }

    /// Returns whether the next request of a connection has to wait for a reason other than a per-client
    /// limit.
    #[inline]
    pub(crate) fn must_hold(&self, state: &ServerState, conn: &Conn) -> bool {
        match conn.phase() {
            ConnPhase::Connecting | ConnPhase::Closed => true,
            ConnPhase::Fresh => false,
            ConnPhase::Established if conn.is_logging_in() || conn.awaits_long_answer() => true,
            ConnPhase::Established => {
                let limit = || self.outstanding_limit.load(Ordering::Relaxed);
                // A connection with nothing in flight may always send one request, so that an overloaded
                // server does not starve any client.
                conn.in_flight() > 0 && state.running().is_some_and(|s| s.shared.is_full(limit()))
            }
        }
    }

    /// Returns whether the server should read further requests from `conn`, considering all limits.
    #[inline]
    pub(crate) fn flow(&self, state: &ServerState, conn: &Conn) -> Flow {
        let hold = self.must_hold(state, conn)
            || self.fair_share.is_on()
                && self.fair_share.existing_client(conn.id).is_some_and(|c| c.is_full());
        if hold { Flow::Hold } else { Flow::Read }
    }

    /// Returns whether requests of `conn` are queued because of a per-client limit.
    #[inline]
    pub(crate) fn is_over_limit(&self, conn: &Conn) -> bool {
        self.fair_share.is_on()
            && self.fair_share.existing_client(conn.id).is_some_and(|client| client.has_waiting())
    }

    /// Returns whether `conn` is waiting for the server, either for a reply or for its turn under a limit.
    pub(crate) fn is_busy(&self, conn: &Conn) -> bool {
        conn.in_flight() > 0
            || conn.phase() == ConnPhase::Connecting
            || conn.is_logging_in()
            || self.is_over_limit(conn)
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

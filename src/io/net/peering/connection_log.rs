//! Logs why connections on the election and quorum ports were refused or closed.
//!
//! # Invariants
//!
//! * Text that comes from a peer is escaped before it is logged.
//! * Above the debug level, each port logs only a few lines per second, so that failing connections cannot
//!   fill the log.

use std::net::{IpAddr, SocketAddr};

use tracing::{debug, info, warn};

use crate::auth::sasl::AuthRefusal;
use crate::limits::REPEATED_LOG_LINES;
use crate::os::clock;
use crate::peer_proto::BadPacket;
use crate::types::text::escape;
use crate::types::{IntervalLimiter, ServerId};

/// The rate-limited connection log of one port.
#[derive(Debug)]
pub(crate) struct PeerConnectionLog {
    port: &'static str,
    limiter: IntervalLimiter,
}

impl PeerConnectionLog {
    /// Creates a log whose lines are labeled with the port name `port`.
    pub(crate) fn new(port: &'static str) -> PeerConnectionLog {
        PeerConnectionLog { port, limiter: IntervalLimiter::default() }
    }

    /// Counts one line and returns whether the rate limit allows it.
    fn allow_line(&self) -> bool {
        self.limiter.allow(REPEATED_LOG_LINES, clock::mono())
    }

    /// Logs that a connection failed TLS or SASL authentication, with the cause and the remedy.
    pub(crate) fn refused(&self, from: SocketAddr, refusal: &AuthRefusal) {
        if !self.allow_line() {
            return;
        }
        let AuthRefusal { reason, who, detail } = refusal;
        let who = who.as_deref().unwrap_or("unknown").escape_debug().to_string();
        let cause = reason.cause();
        let remedy = reason.remedy();
        let detail = escape(detail).into_owned();
        warn!(port = self.port, %from, %reason, who, detail, "refused a connection on a port for ensemble members: {cause}; {remedy}");
    }

    /// Logs that a connection was closed because it sent data that violates the protocol.
    pub(crate) fn malformed(&self, from: SocketAddr, bad: &BadPacket) {
        let remedy = "an ensemble member would not send this, so check what is connecting to this port";
        self.closed(from, &format!("{bad}; {remedy}"));
    }

    /// Logs that an incoming connection was closed. The caller must escape any text in `why` that came from
    /// the peer.
    pub(crate) fn closed(&self, from: SocketAddr, why: &str) {
        if self.allow_line() {
            warn!(port = self.port, %from, "closed an incoming connection (other connections are not affected): {why}");
        }
    }

    /// Logs that a server id that is connected from `first` is also used from `second`.
    pub(crate) fn same_id(&self, server: ServerId, first: IpAddr, second: IpAddr) {
        if self.allow_line() {
            warn!(
                port = self.port,
                "{server} is connected from {first} and has also connected from {second}; if servers are running \
                 at both addresses, they have the same myid: stop the one that is not in the server line"
            );
        }
    }

    /// Logs that this server closed its connection to a member. The protocol cannot carry the reason to the
    /// peer, so the reason appears only in this server's log.
    pub(crate) fn hung_up(&self, member: Option<ServerId>, why: &str) {
        if self.allow_line() {
            info!(port = self.port, "closed the connection to {}: {}", named(member), escape(why));
        }
    }

    /// Logs that the connection to a member ended without this server having asked for that.
    pub(crate) fn ended(&self, member: Option<ServerId>, why: &str) {
        if self.allow_line() {
            info!(port = self.port, "the connection to {} ended: {}", named(member), escape(why));
        }
    }

    /// Logs that a connection ended during its handshake. Port scanners and health checks cause this
    /// routinely, so it is logged at debug level.
    pub(crate) fn handshake_abandoned(&self, from: SocketAddr, why: &str) {
        debug!(port = self.port, %from, "a connection ended during its handshake: {why}");
    }
}

fn named(member: Option<ServerId>) -> String {
    member.map_or_else(|| "a member without an id".to_owned(), |member| member.to_string())
}

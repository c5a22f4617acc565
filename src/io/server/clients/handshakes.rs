//! Handles the result of a client's TLS handshake.
//!
//! # Invariants
//!
//! * A connection receives the identities of its certificate before its connect request is processed.
//! * Failed handshakes are logged at most a few times per second, with a reason code, the cause and a remedy.
//!   Any text that came from the peer is escaped.

use tracing::warn;

use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::auth::x509_identities;
use crate::metrics::Metrics;
use crate::net::ClientEndpoint;
use crate::replica::Conn;
use crate::server::telemetry::audit::Auditor;
use crate::server::tls::clients::SecureClients;
use crate::tls::X509Identity;
use crate::types::text::escape;

/// Handles a successful handshake: marks the connection as encrypted, and adds the identities of the client's
/// certificate if it presented one.
pub(crate) fn secured(
    tls: &SecureClients,
    audit: Option<&Auditor>,
    conn: &Conn,
    identity: Option<&X509Identity>,
) {
    conn.set_encrypted();
    if let Some(identity) = identity {
        conn.set_certificate_expiry(identity.not_after);
        conn.add_identities(x509_identities(&identity.name, tls.super_user.as_deref()));
        if let Some(audit) = audit {
            audit.trail().wait_for_unreserved_space();
            audit.authenticated(conn, "x509", Some(&identity.name), None);
        }
    }
}

/// Handles a failed handshake: audits it, counts it in the metrics, and logs it if the rate limit allows.
pub(crate) fn refused(
    tls: &SecureClients,
    metrics: &Metrics,
    audit: Option<&Auditor>,
    peer: ClientEndpoint,
    refusal: &AuthRefusal,
) {
    if let Some(audit) = audit {
        audit.refused_at(peer.ip, "tls", refusal);
    }
    metrics.tls.refused(refusal.reason);
    // A handshake that was refused because too many were in progress is not an authentication failure.
    if refusal.reason == Reason::TlsBusy {
        metrics.tls_handshake_exceeded.inc();
    } else {
        metrics.unsuccessful_handshake.inc();
        metrics.stats.auth_failed.inc();
    }
    if tls.admit_log_line() {
        let AuthRefusal { reason, who, detail } = refusal;
        let who = who.as_deref().unwrap_or("unknown").escape_debug().to_string();
        let cause = reason.cause();
        let remedy = reason.remedy();
        let detail = escape(detail).into_owned();
        warn!(%peer, %reason, who, detail, "TLS client refused: {cause}; {remedy}");
    }
}

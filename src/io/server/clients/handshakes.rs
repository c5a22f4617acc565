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
use crate::auth::{TlsOffer, x509_identities};
use crate::control::activity::{ClientKey, RefusalKind};
use crate::control::turned_away::Cause;
use crate::metrics::Metrics;
use crate::net::ClientEndpoint;
use crate::os::clock;
use crate::replica::Conn;
use crate::server::telemetry::activity;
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

/// Counts a handshake that has failed after the client's offer. A probe of the port does not get that far.
pub(crate) fn record_failure(
    metrics: &Metrics,
    peer: ClientEndpoint,
    refusal: &AuthRefusal,
    offer: &TlsOffer,
) {
    let kind = activity::kind_of(refusal.reason);
    let client = ClientKey::anonymous(peer.ip, Some(offer.fingerprint));
    activity::record_refusal_of(metrics, client, kind, activity::describe(refusal));
    // Oxkeeper's own commands first try the name localhost, and reject a certificate that lacks it.
    let is_own_attempt = peer.ip.is_loopback() && refusal.reason == Reason::TlsHandshake;
    if kind == RefusalKind::Handshake && !is_own_attempt {
        metrics.turned_away.record(Cause::Handshake, peer.ip, None, clock::mono());
    }
}

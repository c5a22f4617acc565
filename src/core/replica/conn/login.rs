//! The replica's side of SASL authentication: it passes the client's tokens to the I/O layer and acts on the
//! results.
//!
//! The exchange itself runs in the I/O layer, on threads that are allowed to block. See
//! [`crate::auth::sasl`].
//!
//! # Invariants
//!
//! * Replies match those of `ZooKeeperServer.processSasl`. They have the zxid 0, and they contain a token
//!   field even after an error, because the client always reads one.
//! * A connection completes at most one SASL exchange successfully, and its SASL identities come only from a
//!   [`SaslLogin`].
//! * If authentication is required and fails, a session that the connection has just opened is ended. A
//!   session that the connection has resumed may belong to an authenticated client, so it stays alive until
//!   its timeout, unless it is known to belong to the denied principal that has just authenticated.
//! * With `allowSaslFailedClients`, a connection is still closed after a few failures, because some clients
//!   retry forever.
//! * A client that fails after the server has sent its first token gets the reply immediately, but is
//!   disconnected only after a delay. Such a client may believe that it has authenticated, and would
//!   otherwise reconnect in a tight loop.

use super::{Conn, ConnPhase};
use crate::auth::is_super;
use crate::auth::reason::Reason;
use crate::auth::sasl::{AuthRefusal, SaslLogin, SaslStep};
use crate::error::Code;
use crate::jute::{Reader, Writer};
use crate::limits::{REFUSED_LOGINS_KEPT, SASL_TOKEN};
use crate::proto::{FrameBuilder, OpCode, ReplyHeader, Request as Decoded};
use crate::replica::input::Accepted;
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
use crate::types::Zxid;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The state of a SASL exchange after one token has been processed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SaslProgress {
    /// The server is waiting for the client's next token.
    AwaitingToken,
    LoggedIn,
    /// Authentication failed, but the connection stays open without a SASL identity.
    RefusedKeptOpen(Reason),
    /// Authentication failed, and the connection closes once the reply is sent.
    RefusedClosing(Reason),
    /// Authentication failed, and the reply is queued. After a delay, the caller must call
    /// [`Conn::close_after_flush`] and wake the connection.
    RefusedCloseLater(Reason),
    /// Authentication failed because of a fault on the server or a temporary problem. The connection closes
    /// without a reply.
    ServerError(Reason),
}

/// Accepts a SASL request. No further frames are read from the connection until its token has been processed.
pub(super) fn begin(conn: &Conn, xid: i32, mut r: Reader<'_>) -> Accepted {
    let Ok(Decoded::Sasl { token }) = Decoded::decode(OpCode::Sasl, &mut r) else {
        return Accepted::Close("the SASL request cannot be decoded");
    };
    conn.login.in_progress.store(true, Ordering::Release);
    Accepted::Sasl { xid, token: token.map(|token| token.0.to_vec()) }
}

/// Returns a refusal if the token must not be processed at all, because it is too long or the client has
/// already authenticated.
pub fn sasl_token_refusal(conn: &Conn, token: Option<&[u8]>) -> Option<AuthRefusal> {
    let length = token.map_or(0, <[u8]>::len);
    if length > SASL_TOKEN {
        let detail = format!("the token has {length} bytes, and the limit is {SASL_TOKEN}");
        return Some(AuthRefusal::new(Reason::SaslTooLong, detail));
    }
    let login = conn.login()?;
    Some(
        AuthRefusal::new(Reason::SaslSequence, "this connection is already authenticated")
            .with_peer_name(login.principal.as_str()),
    )
}

/// Answers a SASL request on a server that has no SASL configuration. As in ZooKeeper, the reply has a null
/// token and no error, and the session continues without a SASL identity.
pub fn without_sasl(conn: &Conn, xid: i32) {
    reply(conn, xid, Code::Ok, None);
    finish_token(conn);
}

/// Acts on the result of processing a token: queues the reply, and adds the client's identities or closes the
/// connection. This may be called on any thread.
pub fn finish_sasl(shared: &Shared, conn: &Conn, xid: i32, step: SaslStep) -> SaslProgress {
    let ended = match step {
        SaslStep::Challenge(token) => {
            conn.login.challenged.store(true, Ordering::Relaxed);
            reply(conn, xid, Code::Ok, Some(&token));
            SaslProgress::AwaitingToken
        }
        SaslStep::Done { last, login } => match conn.denial_after(shared, &login) {
            Some(refusal) => {
                conn.login.rejected.fetch_or(is_own_session(shared, conn, &login), Ordering::AcqRel);
                refuse(shared, conn, xid, &refusal)
            }
            None => {
                log_in(shared, conn, login);
                reply(conn, xid, Code::Ok, last.as_deref());
                SaslProgress::LoggedIn
            }
        },
        SaslStep::Refused(refusal) => refuse(shared, conn, xid, &refusal),
        SaslStep::ServerError(refusal) => {
            note_refusal(shared, conn, "sasl", &refusal);
            conn.close_after_flush();
            SaslProgress::ServerError(refusal.reason)
        }
    };
    // Reading resumes only now, so that the client's next request has the new identities.
    finish_token(conn);
    ended
}

/// Returns whether the connection's session is known to belong to the client that has authenticated as `login`.
fn is_own_session(shared: &Shared, conn: &Conn, login: &SaslLogin) -> bool {
    conn.secret_fingerprint()
        .is_some_and(|used| shared.config.passwords.proves_ownership(conn.session_id(), used))
        || shared.former_holders.lock().principal(conn.session_id()) == Some(login.principal.as_str())
}

fn log_in(shared: &Shared, conn: &Conn, login: SaslLogin) {
    let login = Arc::new(login);
    let mut is_super_user = conn.login.is_super_user.lock();
    // Policies may name the principal, so it must be known before the identities change.
    *conn.login.login.write() = Some(Arc::clone(&login));
    let identities = shared.config.providers.login_identities(&login);
    *is_super_user = is_super(&identities);
    conn.authenticate(shared, identities);
    drop(is_super_user);
    let principal = Some(login.principal.as_str());
    shared.note(&Event::Authenticated { conn, scheme: "sasl", principal, refused: None });
}

fn refuse(shared: &Shared, conn: &Conn, xid: i32, refusal: &AuthRefusal) -> SaslProgress {
    note_refusal(shared, conn, "sasl", refusal);
    let enforcement = &shared.config.enforcement;
    let secure = enforcement.is_secure();
    let again = || conn.login.tolerated_failures.fetch_add(1, Ordering::Relaxed) >= REFUSED_LOGINS_KEPT;
    // `allowSaslFailedClients` has no effect when SASL authentication is required.
    let is_denied = refusal.reason == Reason::AccessDenied;
    if enforcement.keep_failed && !secure && !is_denied && !again() {
        reply(conn, xid, Code::Ok, None);
        return SaslProgress::RefusedKeptOpen(refusal.reason);
    }
    let code = if secure { Code::SessionClosedRequireSaslAuth } else { Code::AuthFailed };
    reply(conn, xid, shared.config.error_codes.translate(code), None);
    // Only a new session is ended. A client that has already authenticated with another accepted scheme keeps
    // even a new session, and may resume it.
    if is_denied {
        explain_denial(conn, refusal);
    }
    if is_denied || (secure && !has_required_scheme(shared, conn)) {
        mark_rejected(conn);
    }
    if conn.login.challenged.load(Ordering::Relaxed) {
        stop_serving(conn);
        return SaslProgress::RefusedCloseLater(refusal.reason);
    }
    conn.close_after_flush();
    SaslProgress::RefusedClosing(refusal.reason)
}

/// Stops reading from the connection. Unlike after [`Conn::close_after_flush`], the socket stays open when the queued
/// replies have been sent.
pub fn stop_serving(conn: &Conn) {
    conn.set_phase(ConnPhase::Closed);
}

fn reply(conn: &Conn, xid: i32, code: Code, token: Option<&[u8]>) {
    conn.push(|out| {
        let header = ReplyHeader { xid, zxid: Zxid::ZERO, err: code.number() };
        let frame = FrameBuilder::reply(out, header);
        Writer::new(out).buffer(token);
        frame.finish(out);
    });
}

/// Marks the token as processed, and wakes the connection's task so that it sends the reply and resumes
/// reading.
fn finish_token(conn: &Conn) {
    conn.login.in_progress.store(false, Ordering::Release);
    conn.wake();
}

/// Reports a refusal to the observer, without sending a reply.
pub fn note_refusal(shared: &Shared, conn: &Conn, scheme: &str, refusal: &AuthRefusal) {
    let principal = refusal.who.as_deref();
    shared.note(&Event::Authenticated { conn, scheme, principal, refused: Some(refusal) });
}

/// Marks the connection as rejected if it opened its session, so that the session ends when the connection
/// closes. A resumed session is not affected.
pub fn mark_rejected(conn: &Conn) {
    conn.login.rejected.fetch_or(conn.login.new_session.load(Ordering::Relaxed), Ordering::AcqRel);
}

/// Closes the connection if an `access.deny` key lists its client, and returns whether it did. The session ends
/// with it, so that the client keeps no lock.
pub fn close_if_denied(shared: &Shared, conn: &Conn) -> bool {
    let Some(refusal) = conn.denial(shared) else { return false };
    // A client that has not authenticated as required could not close a session that it has resumed either.
    let owns_session = conn.login.new_session.load(Ordering::Relaxed)
        || (has_required_scheme(shared, conn)
            && !conn.with_grants(shared, |grants| grants.lacks_authentication));
    conn.login.rejected.fetch_or(owns_session, Ordering::AcqRel);
    // A connection stays in the table until its socket has closed, and must be reported only once.
    if conn.phase() != ConnPhase::Closed {
        note_refusal(shared, conn, "", &refusal);
        explain_denial(conn, &refusal);
    }
    conn.close_after_flush();
    conn.wake();
    true
}

/// Keeps the end of a denied client's session from being reported as a failed authentication.
fn explain_denial(conn: &Conn, refusal: &AuthRefusal) {
    conn.set_close_cause(format_args!("its client is denied by {}", refusal.detail));
}

/// Returns whether the connection has authenticated as required, or is exempt from that.
#[inline]
pub fn meets_auth_requirement(shared: &Shared, conn: &Conn) -> bool {
    shared.config.enforcement.schemes.is_none()
        || conn.login.requirement_met.load(Ordering::Relaxed)
        || evaluate_auth_requirement(shared, conn)
}

#[inline(never)]
fn evaluate_auth_requirement(shared: &Shared, conn: &Conn) -> bool {
    has_required_scheme(shared, conn)
        || (shared.config.access.is_active()
            && conn.with_grants(shared, |grants| grants.waives_authentication()))
}

/// Returns whether the connection has authenticated with one of the required schemes, or no authentication is
/// required.
fn has_required_scheme(shared: &Shared, conn: &Conn) -> bool {
    let Some(schemes) = &shared.config.enforcement.schemes else { return true };
    // This runs for every request, so a positive result is cached.
    if conn.login.requirement_met.load(Ordering::Relaxed) {
        return true;
    }
    let proven = conn.identities().iter().any(|id| schemes.contains(&id.scheme));
    conn.login.requirement_met.store(proven, Ordering::Relaxed);
    proven
}

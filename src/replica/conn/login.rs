//! The node's side of SASL authentication: it passes tokens out, and acts on the results.
//!
//! The exchange itself runs in the I/O layer, on threads that may block; see [`crate::auth::sasl`].
//!
//! # Invariants
//!
//! * Replies are those of `ZooKeeperServer.processSasl`. They have the zxid 0, and a token even after an error, because
//!   the client always reads one.
//! * A connection authenticates once, and its SASL identities come only from a [`Login`].
//! * If authentication is required, a refusal ends a session that the connection has just opened. A session that it has
//!   resumed may belong to an authenticated client, and lives on until its timeout.
//! * `allowSaslFailedClients` keeps a connection for a few refusals only, because some clients retry for ever.
//! * A client that is refused after the server's first token gets the reply at once, but is disconnected a little later.
//!   Such a client may believe that it has authenticated, and would otherwise reconnect without a pause.

use super::{Conn, Phase};
use crate::auth::reason::Reason;
use crate::auth::sasl::{Login, Refusal, SaslStep};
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

/// The state of an exchange after a step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SaslEnd {
    /// The client's next token is awaited.
    GoesOn,
    LoggedIn,
    /// Refused, and the connection stays open without an identity.
    Kept(Reason),
    /// Refused; the connection closes once the reply is sent.
    Closes(Reason),
    /// Refused, and the reply is queued. After a pause the caller calls [`Conn::close_after_flush`] and wakes the
    /// connection.
    ClosesLater(Reason),
    /// A fault of the server, or a temporary one. The connection closes without a reply.
    Broken(Reason),
}

/// Takes a SASL request. The connection is not read until the step is finished.
pub(super) fn begin(conn: &Conn, xid: i32, mut r: Reader<'_>) -> Accepted {
    let Ok(Decoded::Sasl { token }) = Decoded::decode(OpCode::Sasl, &mut r) else {
        return Accepted::Close("a SASL request that cannot be read");
    };
    conn.login.under_way.store(true, Ordering::Release);
    Accepted::Sasl { xid, token: token.map(|token| token.0.to_vec()) }
}

/// Why a token is refused before any exchange looks at it: it is too long, or its client is logged in.
pub fn sasl_token_refusal(conn: &Conn, token: Option<&[u8]>) -> Option<Refusal> {
    let length = token.map_or(0, <[u8]>::len);
    if length > SASL_TOKEN {
        let detail = format!("{length} bytes, at most {SASL_TOKEN}");
        return Some(Refusal::new(Reason::SaslTooLong, detail));
    }
    let login = conn.login()?;
    Some(Refusal::new(Reason::SaslSequence, "this connection is logged in").of(login.principal.as_str()))
}

/// Answers a token where no login is configured: a null token and no error, as in ZooKeeper. The session goes
/// on without an identity.
pub fn without_sasl(conn: &Conn, xid: i32) {
    reply(conn, xid, Code::Ok, None);
    end(conn);
}

/// Acts on the result of a step: replies, and adds identities or closes the connection. May be called on any thread.
pub fn finish_sasl(shared: &Shared, conn: &Conn, xid: i32, step: SaslStep) -> SaslEnd {
    let ended = match step {
        SaslStep::Challenge(token) => {
            conn.login.challenged.store(true, Ordering::Relaxed);
            reply(conn, xid, Code::Ok, Some(&token));
            SaslEnd::GoesOn
        }
        SaslStep::Done { last, login } => {
            log_in(shared, conn, login);
            reply(conn, xid, Code::Ok, last.as_deref());
            SaslEnd::LoggedIn
        }
        SaslStep::Refused(refusal) => refuse(shared, conn, xid, &refusal),
        SaslStep::Broken(refusal) => {
            note_refusal(shared, conn, "sasl", &refusal);
            conn.close_after_flush();
            SaslEnd::Broken(refusal.reason)
        }
    };
    end(conn);
    ended
}

fn log_in(shared: &Shared, conn: &Conn, login: Login) {
    conn.authenticate(shared, shared.config.providers.login_identities(&login));
    let login = Arc::new(login);
    *conn.login.login.write() = Some(Arc::clone(&login));
    let principal = Some(login.principal.as_str());
    shared.note(&Event::Authenticated { conn, scheme: "sasl", principal, refused: None });
}

fn refuse(shared: &Shared, conn: &Conn, xid: i32, refusal: &Refusal) -> SaslEnd {
    note_refusal(shared, conn, "sasl", refusal);
    let enforcement = &shared.config.enforcement;
    let secure = enforcement.is_secure();
    let again = || conn.login.kept.fetch_add(1, Ordering::Relaxed) >= REFUSED_LOGINS_KEPT;
    if enforcement.keep_failed && !secure && !again() {
        reply(conn, xid, Code::Ok, None);
        return SaslEnd::Kept(refusal.reason);
    }
    let code = if secure { Code::SessionClosedRequireSaslAuth } else { Code::AuthFailed };
    reply(conn, xid, shared.config.error_codes.translate(code), None);
    // A client that has authenticated with another scheme keeps its session, and may resume it.
    let stranger = secure && !is_proven(shared, conn) && conn.login.new_session.load(Ordering::Relaxed);
    conn.login.turned_away.store(stranger, Ordering::Release);
    if conn.login.challenged.load(Ordering::Relaxed) {
        // This stops reading, while the queued reply is still sent.
        conn.set_phase(Phase::Closed);
        return SaslEnd::ClosesLater(refusal.reason);
    }
    conn.close_after_flush();
    SaslEnd::Closes(refusal.reason)
}

fn reply(conn: &Conn, xid: i32, code: Code, token: Option<&[u8]>) {
    conn.push(|out| {
        let header = ReplyHeader { xid, zxid: Zxid::ZERO, err: code.number() };
        let frame = FrameBuilder::reply(out, header);
        Writer::new(out).buffer(token);
        frame.finish(out);
    });
}

fn end(conn: &Conn) {
    conn.login.under_way.store(false, Ordering::Release);
    conn.wake();
}

/// Reports a refusal to the observer, without sending a reply.
pub fn note_refusal(shared: &Shared, conn: &Conn, scheme: &str, refusal: &Refusal) {
    let principal = refusal.who.as_deref();
    shared.note(&Event::Authenticated { conn, scheme, principal, refused: Some(refusal) });
}

/// Has the connection's session end with the connection, if the connection opened it.
pub fn turn_away(conn: &Conn) {
    conn.login.turned_away.store(conn.login.new_session.load(Ordering::Relaxed), Ordering::Release);
}

/// Whether the connection has authenticated with a required scheme, or none is required.
pub fn is_proven(shared: &Shared, conn: &Conn) -> bool {
    let Some(schemes) = &shared.config.enforcement.schemes else { return true };
    if conn.login.proven.load(Ordering::Relaxed) {
        return true;
    }
    let proven = conn.identities().iter().any(|id| schemes.contains(&id.scheme));
    conn.login.proven.store(proven, Ordering::Relaxed);
    proven
}

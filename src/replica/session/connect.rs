//! Connect requests, which open or resume a session (`ZooKeeperServer.processConnectRequest`).
//!
//! # Invariants
//!
//! * A client that has seen a later zxid than this server is refused, because it would go back in time. The exception is a
//!   zxid of an earlier epoch that a restore or a promotion has discarded.
//! * A client learns of its new session only after the session's transaction is applied.
//! * A session is handed over only to a client that knows its password. The connection that holds it is not touched
//!   before that is proven.
//! * In an ensemble, a client resumes a global session only after the [record](super::moves) of that is committed.

use super::disconnect;
use crate::error::Code;
use crate::peer::{Revalidation, Touch};
use crate::proto::{ConnectRequest, ConnectResponse, OpCode, error_reply};
use crate::replica::apply::Applier;
use crate::replica::conn::{Conn, Phase};
use crate::replica::context::Context;
use crate::replica::observe::{Event, SessionEvent};
use crate::replica::propose::Admitter;
use crate::replica::request::{Origin, Source};
use crate::replica::role::{LearnerLink, Owner, RoleState};
use crate::session::{Session, password};
use crate::types::{SessionId, Zxid, mutant};
use std::sync::Arc;

const TAKEN_OVER: &str = "its session was taken over by another connection";

pub fn connect(
    cx: &mut Context<'_>,
    admitter: &mut Admitter,
    applier: &mut Applier,
    conn: Arc<Conn>,
    request: &ConnectRequest,
) {
    cx.shared.conns.lock().insert(conn.id, conn.clone());
    if let Some(why) = reason_to_refuse(cx, applier, request) {
        return cx.drop_conn(&conn, why);
    }
    let config = &cx.shared.config;
    // Not `clamp`, which panics when an operator's minimum is above the maximum.
    let timeout = request.timeout.max(config.min_session_timeout).min(config.max_session_timeout);
    conn.wants_read_only_byte(request.read_only.is_some());
    if request.session_id == 0 {
        open(cx, admitter, applier, conn, timeout);
    } else {
        resume(cx, admitter, applier, conn, request, timeout.max(0).unsigned_abs());
    }
}

/// Why this server cannot serve the client. Such a client gets no reply, and tries another server.
fn reason_to_refuse(cx: &Context<'_>, applier: &Applier, request: &ConnectRequest) -> Option<&'static str> {
    let serves = match &*cx.role {
        RoleState::Standalone | RoleState::Leading(_) | RoleState::ReadOnly => applier.divergence().is_none(),
        RoleState::Learning(learner) => learner.is_serving(),
        RoleState::Looking => false,
    };
    let store = cx.shared.store();
    // The history with which a leader was established is final, and a serving member has it unless it is still applying
    // it. A later zxid of an earlier epoch was given up by a restore or a promotion, so no other member has it either.
    // Refusing such clients would lock them out until the first write, which may have to come from one of them.
    let epoch = cx.role.serving_epoch().filter(|_| !applier.has_commits(cx.role));
    let epoch_start = epoch.map_or(Zxid::ZERO, |epoch| Zxid::new(epoch, 0));
    let reached = store.tree.last_zxid().max(epoch_start);
    if !serves {
        Some("this server has no leader, or is not up to date yet; it must try another one")
    } else if request.last_zxid_seen > reached.0 && !mutant::on("lagging-server-taken") {
        Some("it has seen a later zxid than this server; it must try another one")
    } else if !cx.role.is_read_only() {
        None
    } else if request.read_only != Some(true) {
        Some("this server only reads while it has no leader, and the client wants to write")
    } else if store.sessions.contains_key(&request.session_id) {
        Some("this server only reads while it has no leader, and cannot renew the ensemble's sessions")
    } else {
        None
    }
}

fn open(cx: &mut Context<'_>, admitter: &mut Admitter, applier: &mut Applier, conn: Arc<Conn>, timeout: i32) {
    let shared = cx.shared;
    let now = cx.now.mono;
    let id = unused_id(cx);
    let timeout_ms = timeout.max(0).unsigned_abs();
    conn.login.set_new_session();
    if shared.config.local_sessions {
        let session = shared.sessions.lock().track_local(id, timeout_ms, now);
        shared.note(&Event::Session { id, what: SessionEvent::Opened, conn: Some(&conn) });
        return attach(cx, conn, session, applier.committed());
    }
    if cx.role.is_read_only() {
        // A global session needs a transaction. ZooKeeper refuses it with an ordinary reply, not a connect response.
        let zxid = shared.store().tree.last_zxid();
        conn.push(|out| error_reply(out, 0, zxid, Code::NotReadOnly));
        conn.close_after_flush();
        return cx.wakeups.add(&conn);
    }
    let origin = Origin::new(conn.clone(), 0, OpCode::CreateSession);
    cx.sessions.set_holder(id, conn.clone(), applier.committed());
    if let Some(learner) = cx.role.learner_mut() {
        conn.set_session(Session::held(id, timeout_ms, now));
        shared.begin_flight(&conn, 0);
        return learner.forward_open(id, timeout, Some(origin), now);
    }
    if let Some(leader) = cx.role.leader_mut() {
        leader.set_owner(id, Owner::Here);
    }
    conn.set_session(shared.sessions.lock().track(id, timeout_ms, now));
    admitter.open_session(cx, applier, id, timeout, Source::Client(origin));
}

/// Ids begin with the time of the start, so they can collide with older sessions if the clock was set back.
fn unused_id(cx: &mut Context<'_>) -> SessionId {
    loop {
        let id = cx.sessions.next_id();
        let is_tracked = cx.shared.sessions.lock().get(id).is_some();
        if !is_tracked && !cx.shared.store().sessions.contains_key(&id.0) {
            return id;
        }
    }
}

fn resume(
    cx: &mut Context<'_>,
    admitter: &mut Admitter,
    applier: &mut Applier,
    conn: Arc<Conn>,
    request: &ConnectRequest,
    timeout_ms: u32,
) {
    let Some(id) = proven_session(request) else {
        return refuse(cx, &conn, SessionId(request.session_id));
    };
    let tracked = cx.shared.sessions.lock().retime(id, timeout_ms, cx.now.mono);
    if let Some(session) = tracked {
        if let Some(leader) = cx.role.leader_mut() {
            leader.set_owner(id, Owner::Here);
            if !session.is_local() {
                disconnect(cx, id, TAKEN_OVER);
                return record_move(cx, admitter, applier, id, timeout_ms, Source::Resumes(conn, session));
            }
        }
        take_over(cx, conn, session, applier.committed());
    } else if let Some(learner) = cx.role.learner_mut() {
        // A learner tracks only its local sessions. Only the leader knows whether a global one is alive.
        learner.revalidate(id, timeout_ms, conn);
    } else {
        refuse(cx, &conn, id);
    }
}

/// On a leader: decides whether a learner's client may resume its session.
pub fn revalidate(
    cx: &mut Context<'_>,
    admitter: &mut Admitter,
    applier: &mut Applier,
    from: LearnerLink,
    touch: &Touch,
) {
    let Some(leader) = cx.role.leader_mut() else { return };
    let session = touch.session;
    let valid = leader.revalidate(&mut cx.shared.sessions.lock(), from.server, touch, cx.now.mono);
    if valid {
        disconnect(cx, session, "its session continued at another server");
        record_move(cx, admitter, applier, session, touch.timeout.max(0).unsigned_abs(), Source::Elsewhere);
    }
    if let Some(leader) = cx.role.leader_mut() {
        leader.queue_revalidation(from.link, Revalidation { session, valid }, cx.proposer.last());
    }
}

/// Proposes what the next leader has to know about a resumed session.
fn record_move(
    cx: &mut Context<'_>,
    admitter: &mut Admitter,
    applier: &mut Applier,
    id: SessionId,
    timeout_ms: u32,
    source: Source,
) {
    // A client trusts its session for as long as the timeout that it was just granted allows. The next leader only has the
    // timeout in the log, and must not expire the session earlier. Creating a session that exists changes its timeout.
    let timeout = i32::try_from(timeout_ms).unwrap_or(i32::MAX);
    let is_longer = cx.shared.store().sessions.get(&id.0).is_some_and(|logged| timeout > *logged);
    if is_longer && !mutant::on("longer-timeout-unlogged") {
        admitter.open_session(cx, applier, id, timeout, Source::Elsewhere);
    }
    admitter.propose_move(cx, applier, id, source);
}

/// On a learner: completes the connect request that waited for this answer of the leader. The answer directly follows
/// the commit of `committed`.
pub fn revalidated(cx: &mut Context<'_>, answer: Revalidation, committed: Zxid) {
    let id = answer.session;
    let Some((conn, timeout_ms)) = cx.role.learner_mut().and_then(|learner| learner.pop_renewal(id)) else {
        return;
    };
    if answer.valid {
        take_over(cx, conn, Session::held(id, timeout_ms, cx.now.mono), committed);
    } else {
        refuse(cx, &conn, id);
    }
}

/// Moves a session to a new connection, and closes the one that held it on this server. Only a move that is
/// recorded after `since` takes the session away again.
pub fn take_over(cx: &mut Context<'_>, conn: Arc<Conn>, session: Arc<Session>, since: Zxid) {
    if conn.phase() == Phase::Closed {
        return;
    }
    let id = session.id;
    if let Some(previous) = cx.sessions.holder(id).filter(|holder| holder.id != conn.id).cloned() {
        cx.drop_conn(&previous, TAKEN_OVER);
    }
    cx.shared.note(&Event::Session { id, what: SessionEvent::Renewed, conn: Some(&conn) });
    attach(cx, conn, session, since);
}

fn attach(cx: &mut Context<'_>, conn: Arc<Conn>, session: Arc<Session>, since: Zxid) {
    let id = session.id;
    conn.set_session(session);
    send_response(&conn, id, cx.role.is_read_only());
    cx.wakeups.add(&conn);
    cx.sessions.set_holder(id, conn, since);
}

/// Reports the session as expired, whether it is unknown or the password is wrong.
fn refuse(cx: &mut Context<'_>, conn: &Arc<Conn>, id: SessionId) {
    cx.shared.note(&Event::Session { id, what: SessionEvent::Refused, conn: Some(conn) });
    conn.push(|out| ConnectResponse::refused(conn.read_only_byte()).encode(out));
    conn.close_after_flush();
    cx.wakeups.add(conn);
}

/// Queues the response that establishes the session, and returns its size.
pub fn send_response(conn: &Conn, id: SessionId, read_only: bool) -> usize {
    let timeout = conn.session().map_or(0, |session| session.timeout_ms());
    let response = ConnectResponse {
        timeout: i32::try_from(timeout).unwrap_or(i32::MAX),
        session_id: id.0,
        password: password(id),
        read_only: conn.read_only_byte().map(|_| read_only),
    };
    let queued = conn.push(|out| {
        let before = out.len();
        response.encode(out);
        out.len() - before
    });
    if conn.phase() == Phase::Connecting {
        conn.set_phase(Phase::Established);
    }
    queued.unwrap_or(0)
}

/// The session that a client asks for, if the client knows its password.
pub fn proven_session(request: &ConnectRequest) -> Option<SessionId> {
    let id = SessionId(request.session_id);
    constant_time_eq(&request.password, &password(id)).then_some(id)
}

fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |difference, (x, y)| difference | (x ^ y)) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_compare() {
        assert!(constant_time_eq(b"abc", b"abc"));
        assert!(!constant_time_eq(b"abc", b"abd"));
        assert!(!constant_time_eq(b"abc", b"ab"));
        assert!(!constant_time_eq(b"", b"a"));
    }
}

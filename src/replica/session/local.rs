//! Local sessions, which only their own server knows (`localSessionsEnabled`).
//!
//! A local session has no transaction. It is in no log and no snapshot, and it ends with its server's role. Because an
//! ephemeral needs an owner that every member knows, the session is upgraded by a transaction directly before its first
//! ephemeral. If upgrades are disabled, that create is refused.

use crate::error::Code;
use crate::proto::{CreateKind, MultiCursor, OpCode, Request as Decoded};
use crate::replica::conn::Conn;
use crate::replica::context::Context;
use crate::replica::observe::{Event, SessionEnded, SessionEvent};
use crate::replica::request::Request;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::types::{CreateMode, SessionId};
use std::sync::Arc;

/// Marks the local session of a request as global if the request creates an ephemeral. Returns the id and the timeout,
/// for the `createSession` transaction that the caller must then put before the request.
pub fn upgrade_for(shared: &Shared, op: OpCode, request: &Request) -> Result<Option<(SessionId, i32)>, Code> {
    let Some(session) = request.conn.session() else { return Ok(None) };
    if !creates_ephemeral(op, &request.record) {
        return Ok(None);
    }
    if !shared.config.local_sessions_upgrade {
        return Err(Code::EphemeralOnLocalSession);
    }
    session.set_global();
    Ok(Some((session.id, i32::try_from(session.timeout_ms()).unwrap_or(i32::MAX))))
}

/// The session's `createSession` transaction is applied, so it is no longer local.
pub(super) fn became_global(cx: &Context<'_>, id: SessionId) {
    if !cx.shared.config.local_sessions {
        return;
    }
    let mut sessions = cx.shared.sessions.lock();
    sessions.set_global(id);
    if cx.role.learner().is_some() {
        // Only the leader tracks the timeouts of global sessions.
        sessions.remove(id);
    }
}

/// Answers the `closeSession` request of a local session.
pub fn close(cx: &mut Context<'_>, store: &Store, request: &Request) {
    let conn = &request.conn;
    let id = conn.session_id();
    remove(cx, id);
    cx.shared.note(&Event::Session { id, what: SessionEvent::Closed, conn: Some(conn) });
    note_end(cx, id, Some(conn), true, conn.session().map(|session| session.timeout_ms()));
    request.reply_without_body(cx.shared, store.tree.last_zxid(), Code::Ok, cx.now.mono);
    conn.close_after_flush();
}

/// Ends a local session and closes its connection. Returns false, and does nothing, if the session is not local.
pub fn end(cx: &mut Context<'_>, id: SessionId) -> bool {
    let Some(session) = cx.shared.sessions.lock().get(id).filter(|session| session.is_local) else {
        return false;
    };
    let holder = remove(cx, id);
    if let Some(conn) = &holder {
        cx.drop_conn(conn, "its session ended");
    }
    note_end(cx, id, holder.as_deref(), false, Some(session.timeout_ms));
    true
}

fn note_end(cx: &Context<'_>, id: SessionId, conn: Option<&Conn>, by_client: bool, timeout_ms: Option<u32>) {
    let at_ms = cx.now.wall_ms;
    cx.shared.note(&Event::Ended(SessionEnded { id, conn, by_client, at_ms, timeout_ms, ephemeral: None }));
}

fn remove(cx: &mut Context<'_>, id: SessionId) -> Option<Arc<Conn>> {
    if let Some(session) = cx.shared.sessions.lock().remove(id) {
        session.set_closing();
    }
    if let Some(leader) = cx.role.leader_mut() {
        leader.local_session_ended(id);
    }
    cx.sessions.take_holder(id)
}

/// Follows `QuorumZooKeeperServer.checkUpgradeSession`. TTL nodes and containers are not ephemerals.
fn creates_ephemeral(op: OpCode, record: &[u8]) -> bool {
    match op {
        OpCode::Create | OpCode::Create2 => {
            Decoded::of_record(op, record).is_some_and(|one| is_ephemeral(&one))
        }
        OpCode::Multi => {
            let mut found = false;
            MultiCursor::each(record, |part| found |= is_ephemeral(&part.request)).is_ok() && found
        }
        _ => false,
    }
}

fn is_ephemeral(request: &Decoded<'_>) -> bool {
    match request {
        Decoded::Create { kind: CreateKind::Create | CreateKind::Create2, flags, .. } => {
            CreateMode::from_flags(*flags).is_some_and(|mode| mode.is_ephemeral())
        }
        _ => false,
    }
}

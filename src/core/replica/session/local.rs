//! Local sessions, which are known only to the server that created them (`localSessionsEnabled`).
//!
//! A local session is created without a transaction. It appears in no log or snapshot, and it ends with its
//! server's role unless its connection is held. Every member must know the owner of an ephemeral, so a local
//! session is *upgraded* to a global one by a `createSession` transaction directly before its first ephemeral
//! is created. If upgrades are disabled, that create is refused.

use crate::error::Code;
use crate::proto::{CreateKind, FrameBuilder, MultiCursor, OpCode, ReplyHeader, Request as Decoded};
use crate::replica::conn::Conn;
use crate::replica::context::Context;
use crate::replica::observe::{Event, SessionEnded, SessionEvent};
use crate::replica::request::Request;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::types::{CreateMode, SessionId};
use std::sync::Arc;

/// Marks the request's local session as global if the request creates an ephemeral.
///
/// In that case, returns the session id and timeout for the `createSession` transaction, which the caller
/// must submit before the request. Returns `Ok(None)` if no upgrade is needed, and an error if upgrades are
/// disabled.
pub(crate) fn upgrade_for(
    shared: &Shared,
    op: OpCode,
    request: &Request,
) -> Result<Option<(SessionId, i32)>, Code> {
    let Some(session) = request.conn.session() else { return Ok(None) };
    if !creates_ephemeral(op, &request.record) {
        return Ok(None);
    }
    if !shared.config.local_sessions_upgrade {
        return Err(Code::EphemeralOnLocalSession);
    }
    // Set the flag before the transaction commits, so that the client's next request does not start a second
    // upgrade.
    session.set_global();
    Ok(Some((session.id, i32::try_from(session.timeout_ms()).unwrap_or(i32::MAX))))
}

/// Records that a session is no longer local, after its `createSession` transaction has been applied.
pub(super) fn complete_upgrade(cx: &Context<'_>, id: SessionId) {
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

/// Ends a local session at its client's request, replies, and closes the connection.
pub(crate) fn close(cx: &mut Context<'_>, store: &Store, request: &Request) {
    let conn = &request.conn;
    let id = conn.session_id();
    remove(cx, id);
    cx.shared.note(&Event::Session { id, event: SessionEvent::Closed, conn: Some(conn) });
    note_end(cx, id, Some(conn), true, conn.session().map(|session| session.timeout_ms()));
    let zxid = store.tree.last_zxid();
    request.reply(cx.shared, zxid, Code::Ok, cx.now.mono, |out| {
        FrameBuilder::reply(out, ReplyHeader { xid: request.xid, zxid, err: 0 }).finish(out)
    });
    conn.close_after_flush();
}

/// Ends a local session and closes its connection. Returns false without doing anything if the session is not
/// local.
pub(crate) fn end(cx: &mut Context<'_>, id: SessionId) -> bool {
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

/// Reports the end of a local session to the observer.
fn note_end(cx: &Context<'_>, id: SessionId, conn: Option<&Conn>, by_client: bool, timeout_ms: Option<u32>) {
    let at_ms = cx.now.wall_ms;
    cx.shared.note(&Event::Ended(SessionEnded { id, conn, by_client, at_ms, timeout_ms, ephemeral: None }));
}

/// Removes all state of a local session, and returns the connection that held it.
fn remove(cx: &mut Context<'_>, id: SessionId) -> Option<Arc<Conn>> {
    if let Some(session) = cx.shared.sessions.lock().remove(id) {
        // The connection still has a reference to the session. Marking it makes any later requests fail.
        session.set_closing();
    }
    if let Some(leader) = cx.role.leader_mut() {
        leader.local_session_ended(id);
    }
    cx.sessions.take_holder(id)
}

/// Returns whether the request creates an ephemeral, following ZooKeeper's
/// `QuorumZooKeeperServer.checkUpgradeSession`. TTL nodes and containers do not count as ephemerals.
fn creates_ephemeral(op: OpCode, record: &[u8]) -> bool {
    match op {
        OpCode::Create | OpCode::Create2 => {
            Decoded::of_record(op, record).is_some_and(|one| is_ephemeral(&one))
        }
        OpCode::Multi => {
            let mut found = false;
            // A malformed multi will be refused, so it must not cause an upgrade.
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

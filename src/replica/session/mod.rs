//! Sessions as the core sees them: which connection holds each, and what their transactions do when they are applied.
//! Timeouts are kept by the [`Tracker`](crate::session::Tracker), which the connection threads share.

pub mod connect;
mod expiry;
pub mod local;
pub mod moves;
pub mod table;

pub use expiry::Expiry;

use super::conn::{Conn, Phase};
use super::context::Context;
use super::observe::{Event, SessionEnded, SessionEvent};
use super::request::{Pending, Source};
use super::store::Store;
use crate::session::EXPIRED;
use crate::txn::Txn;
use crate::types::{SessionId, mutant};
use crate::watch::Watches;

/// Forgets a connection whose socket is closed. Returns its session if that has to end with it.
#[must_use]
pub fn connection_closed(cx: &mut Context<'_>, conn: &Conn) -> Option<SessionId> {
    conn.set_phase(Phase::Closed);
    cx.shared.conns.lock().remove(&conn.id);
    cx.sessions.remove_watches(cx.shared, conn);
    let id = conn.session_id();
    // The client may have resumed the session on a new connection already.
    cx.sessions.holder(id).filter(|holder| holder.id == conn.id)?;
    cx.sessions.take_holder(id);
    cx.shared.note(&Event::Disconnected(conn));
    if let Some(learner) = cx.role.learner_mut() {
        learner.connection_closed(conn);
    }
    conn.is_turned_away().then_some(id)
}

/// Closes the connection that holds a session on this server, if there is one.
pub fn disconnect(cx: &mut Context<'_>, id: SessionId, why: &'static str) {
    if let Some(conn) = cx.sessions.take_holder(id) {
        cx.drop_conn(&conn, why);
    }
}

/// Closes the connections that still wait for their session, when a hold begins. Their clients try the next server.
pub fn disconnect_unestablished(cx: &mut Context<'_>, why: &'static str) {
    let mut conns = cx.shared.connections();
    conns.retain(|conn| conn.phase() == Phase::Connecting);
    // Equal inputs must give equal outputs.
    conns.sort_unstable_by_key(|conn| conn.id);
    for conn in conns {
        cx.drop_conn(&conn, why);
    }
    cx.sessions.forget_own_closes();
}

/// Closes every connection and forgets all watches.
pub fn disconnect_all(cx: &mut Context<'_>, why: &'static str) {
    let shared = cx.shared;
    let mut conns: Vec<_> = std::mem::take(&mut *shared.conns.lock()).into_iter().collect();
    // Equal inputs must give equal outputs.
    conns.sort_unstable_by_key(|(id, _)| *id);
    for (_, conn) in conns {
        if conn.phase() != Phase::Closed {
            cx.drop_conn(&conn, why);
        }
    }
    cx.sessions.clear();

    // Freeing millions of watches here would delay the election, so another thread gets the whole table.
    let empty = Watches::with_seed(shared.config.tree.hash_seed);
    let watches = std::mem::replace(&mut *shared.watches.lock(), empty);
    if mutant::on("watches-go-before-election") {
        cx.meter.charge(watches.count() as u64);
    }
    // The count leaves out the watches of closed connections.
    let entries = if watches.is_unswept() { usize::MAX } else { watches.count() };
    shared.discard(entries, watches);
}

/// Carries out what an applied transaction means for its session.
#[inline]
pub fn apply_effects(cx: &mut Context<'_>, store: &mut Store, pending: &Pending) {
    let id = SessionId(pending.record.header.client_id);
    match pending.record.txn {
        // Leaders of earlier releases log this before they delete many ephemerals in several transactions.
        Txn::CreateSession { timeout: EXPIRED } if store.sessions.contains_key(&id.0) => {
            store.sessions.insert(id.0, EXPIRED);
            // Its client must not see its own ephemerals go.
            disconnect(cx, id, "its session ended");
        }
        Txn::CreateSession { timeout } => {
            store.sessions.insert(id.0, timeout);
            local::became_global(cx, id);
            if let Some(origin) = pending.origin() {
                cx.shared.note(&Event::Session { id, what: SessionEvent::Opened, conn: Some(&origin.conn) });
            }
        }
        Txn::CloseSession { ref paths } => {
            let timeout = store.sessions.remove(&id.0);
            if matches!(pending.source, Source::Own) {
                cx.sessions.own_close_applied();
            }
            let tracked = cx.shared.sessions.lock().remove(id);
            if let Some(leader) = cx.role.leader_mut() {
                leader.session_ended(id);
            }
            // The connection that asked for the close stays open for its reply.
            let requester = pending.origin().map(|origin| origin.conn.id);
            let holder = cx.sessions.take_holder(id);
            if let Some(conn) = holder.as_ref().filter(|conn| Some(conn.id) != requester) {
                cx.drop_conn(conn, "its session ended");
            }
            let session = tracked.as_ref().or(holder.as_ref().and_then(|conn| conn.session()));
            cx.shared.note(&Event::Ended(SessionEnded {
                id,
                conn: holder.as_deref(),
                // Servers close sessions with the xid 0, and clients count from 1.
                by_client: requester.is_some() || pending.record.header.cxid != 0,
                at_ms: pending.record.header.time,
                timeout_ms: session.map(|session| session.timeout_ms()).or(timeout.map(i32::unsigned_abs)),
                ephemeral: paths.iter().flatten().next().map(String::as_str),
            }));
        }
        Txn::Error { .. }
            if moves::is_move(&pending.record)
                && cx.sessions.is_held_since_before(id, pending.record.header.zxid)
                && !mutant::on("move-ignored") =>
        {
            disconnect(cx, id, "its session continued on another connection");
        }
        _ => {}
    }
}

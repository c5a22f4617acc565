//! What the node lends to its parts for the duration of one input or one step.

use super::conn::Conn;
use super::input::StorageState;
use super::observe::Event;
use super::propose::proposer::Proposer;
use super::request::Source;
use super::role::RoleState;
use super::session::table::Sessions;
use super::shared::Shared;
use super::work::WorkMeter;
use crate::types::Now;
use std::sync::Arc;

/// The state that admission, applying and expiry all work on. None of these fields has unfinished work that needs
/// another one, and none calls back into the parts.
pub(super) struct Context<'a> {
    pub shared: &'a Shared,
    pub role: &'a mut RoleState,
    pub sessions: &'a mut Sessions,
    pub proposer: &'a mut Proposer,
    pub meter: &'a mut WorkMeter,
    pub wakeups: &'a mut Wakeups,
    pub storage: StorageState,
    pub now: Now,
}

impl Context<'_> {
    /// See [`Wakeups::finish_flight`].
    #[inline]
    pub fn finish_flight(&mut self, conn: &Arc<Conn>) {
        self.wakeups.finish_flight(self.shared, conn);
    }

    /// See [`Wakeups::drop_conn`].
    pub fn drop_conn(&mut self, conn: &Arc<Conn>, why: &'static str) {
        self.wakeups.drop_conn(self.shared, conn, why);
    }

    /// Gives up the request that waits for a transaction, if there is one. Its connection is closed, because
    /// the client must not get later replies without this one.
    pub fn abandon(&mut self, source: Source) {
        if let Some(conn) = source.into_conn() {
            conn.close_after_flush();
            self.finish_flight(&conn);
        }
    }
}

/// The connections whose tasks have something new to do. The I/O layer wakes each of them once per batch of inputs, so
/// that many replies share one write to the socket.
#[derive(Default)]
pub(super) struct Wakeups {
    conns: Vec<Arc<Conn>>,
}

impl Wakeups {
    #[inline]
    pub fn add(&mut self, conn: &Arc<Conn>) {
        if conn.mark_touched() {
            self.conns.push(conn.clone());
        }
    }

    /// Takes over connections for which the caller has called [`Conn::mark_touched`].
    pub fn append_marked(&mut self, conns: &mut Vec<Arc<Conn>>) {
        self.conns.append(conns);
    }

    pub fn take(&mut self, into: &mut Vec<Arc<Conn>>) {
        into.append(&mut self.conns);
    }

    /// Takes a request off the counts of those in flight, whether it was answered or not. The connection is woken,
    /// because it may have stopped reading until then.
    #[inline]
    pub fn finish_flight(&mut self, shared: &Shared, conn: &Arc<Conn>) {
        shared.end_flight(conn);
        shared.subtract_outstanding(1);
        self.add(conn);
    }

    /// Closes a connection after the bytes that are already queued for it.
    pub fn drop_conn(&mut self, shared: &Shared, conn: &Arc<Conn>, why: &'static str) {
        shared.note(&Event::Dropped { conn, why });
        conn.close_after_flush();
        self.add(conn);
    }
}

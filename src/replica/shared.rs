//! What connection tasks and the core look at together.
//!
//! # Invariants
//!
//! * Lock order: store, connections, a connection's queue, watches; sessions stand alone.
//! * The store is written by the core alone.

use super::config::ReplicaConfig;
use super::conn::Conn;
use super::observe::{Event, Observe};
use super::store::Store;
use crate::limits::{LARGE_REQUEST, OUTSTANDING_BYTES};
use crate::proto::OpCode;
use crate::session::Tracker;
use crate::types::decision::Decision;
use crate::types::{ConnId, mutant};
use crate::watch::Watches;
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The part of a node that many threads use at once.
pub struct Shared {
    pub(super) config: ReplicaConfig,
    store: RwLock<Store>,
    pub(super) conns: Mutex<HashMap<ConnId, Arc<Conn>>>,
    pub(super) watches: Mutex<Watches>,
    /// The store shows a transaction whose watchers are not all told yet. Set while the store is held for writing.
    pub(super) delivering: AtomicBool,
    /// A listing of watches by connection is under way. Locked before the watches.
    pub(super) listing: Mutex<()>,
    pub(super) sessions: Mutex<Tracker>,
    /// Requests that the core has and has not answered (`outstanding_requests`).
    outstanding: AtomicUsize,
    /// Bytes of the large ones among them.
    outstanding_bytes: AtomicUsize,
    pub(super) observer: Arc<dyn Observe>,
    /// Somebody wants decisions.
    audited: bool,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").field("config", &self.config).finish_non_exhaustive()
    }
}

impl Shared {
    pub(super) fn new(
        config: ReplicaConfig,
        store: Store,
        sessions: Tracker,
        observer: Arc<dyn Observe>,
    ) -> Shared {
        let watches = Watches::with_seed(config.tree.hash_seed);
        let audited = observer.audits();
        Shared {
            config,
            store: RwLock::new(store),
            conns: Mutex::default(),
            watches: Mutex::new(watches),
            delivering: AtomicBool::new(false),
            listing: Mutex::default(),
            sessions: Mutex::new(sessions),
            outstanding: AtomicUsize::new(0),
            outstanding_bytes: AtomicUsize::new(0),
            observer,
            audited,
        }
    }

    /// The node's settings.
    pub fn config(&self) -> &ReplicaConfig {
        &self.config
    }

    /// The state, for as long as the guard lives: keep it short, applying waits for it. It may show the first parts of a
    /// long multi.
    pub fn store(&self) -> RwLockReadGuard<'_, Store> {
        self.store.read()
    }

    /// The state, if a client may see it now. Otherwise its request has to wait in the core for the rest of a multi,
    /// or for the events of the last change.
    #[inline]
    pub(super) fn store_for_clients(&self) -> Option<RwLockReadGuard<'_, Store>> {
        let store = self.store.read();
        let whole = store.tree.is_whole() || mutant::on("multi-read-midway");
        (whole && !self.delivering.load(Ordering::Acquire)).then_some(store)
    }

    /// Like [`Shared::store_for_clients`], except that a ping need not wait for a long transaction: its reply shows only
    /// the last zxid, which does not move before the transaction is whole.
    #[inline]
    pub(super) fn store_for(&self, op: OpCode) -> Option<RwLockReadGuard<'_, Store>> {
        if op != OpCode::Ping {
            return self.store_for_clients();
        }
        let store = self.store.read();
        (!self.delivering.load(Ordering::Acquire)).then_some(store)
    }

    /// The state for a change that is no transaction (beginning and ending a snapshot).
    pub fn store_mut(&self) -> RwLockWriteGuard<'_, Store> {
        self.store.write()
    }

    /// Runs `look` on the watch tables.
    pub fn with_watches<R>(&self, look: impl FnOnce(&Watches) -> R) -> R {
        look(&self.watches.lock())
    }

    /// Runs `look` on the session tracker.
    pub fn with_sessions<R>(&self, look: impl FnOnce(&Tracker) -> R) -> R {
        look(&self.sessions.lock())
    }

    /// Connections with a connect request behind them.
    pub fn connections(&self) -> Vec<Arc<Conn>> {
        self.conns.lock().values().cloned().collect()
    }

    /// Entries of the tree and of the watch tables that any thread has gone through since the last call.
    pub fn take_visited(&self) -> u64 {
        self.store().tree.take_visited() + self.watches.lock().take_swept()
    }

    /// Requests under way in the core.
    pub fn outstanding(&self) -> usize {
        self.outstanding.load(Ordering::Relaxed)
    }

    /// Is so much under way that a connection with a part in it is not read?
    pub fn is_full(&self, limit: usize) -> bool {
        self.outstanding() > limit || self.outstanding_bytes.load(Ordering::Relaxed) > OUTSTANDING_BYTES
    }

    /// A request of a connection is under way to the core.
    pub(super) fn begin_flight(&self, conn: &Conn, bytes: usize) {
        conn.begin_flight();
        self.outstanding.fetch_add(1, Ordering::Relaxed);
        if bytes >= LARGE_REQUEST {
            self.outstanding_bytes.fetch_add(bytes, Ordering::Relaxed);
            conn.begin_large(bytes);
        }
    }

    /// It is answered. The caller takes it off `outstanding`, many at once.
    pub(super) fn end_flight(&self, conn: &Conn) {
        match conn.end_flight() {
            0 => {}
            bytes => _ = self.outstanding_bytes.fetch_sub(bytes, Ordering::Relaxed),
        }
    }

    pub(super) fn subtract_outstanding(&self, requests: usize) {
        self.outstanding.fetch_sub(requests, Ordering::Relaxed);
    }

    pub(super) fn note(&self, event: &Event<'_>) {
        self.observer.note(event);
    }

    pub(super) fn discard(&self, entries: usize, table: impl Send + 'static) {
        self.observer.discard(entries, Box::new(table));
    }

    /// Does anybody want [`Shared::decided`]?
    pub(super) fn audited(&self) -> bool {
        self.audited
    }

    pub(super) fn decided(&self, conn: Option<&Conn>, decision: &Decision<'_>) {
        self.observer.decided(conn, decision);
    }
}

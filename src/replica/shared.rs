//! The state that connection tasks and the core share.
//!
//! # Invariants
//!
//! * Locks are taken in this order: the store, the table of connections, a connection's queue, the watches. The session
//!   tracker may be locked while the store is held, and no other lock is taken while it is.
//! * Only the core changes the replicated state. Another thread locks the store for writing only to begin or end a
//!   snapshot.

use super::config::ReplicaConfig;
use super::conn::Conn;
use super::lease::Lease;
use super::observe::{Event, Observe};
use super::store::Store;
use crate::limits::{LARGE_REQUEST, OUTSTANDING_BYTES, WATCHES_LISTED_AT_ONCE, WATCHES_SWEPT_AT_ONCE};
use crate::proto::OpCode;
use crate::session::Tracker;
use crate::types::decision::Decision;
use crate::types::{ConnId, Instant, mutant};
use crate::watch::{Listed, Listing, WatchSummary, Watches};
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The part of a node that many threads use at once.
pub struct Shared {
    pub(super) config: ReplicaConfig,
    store: RwLock<Store>,
    pub(super) conns: Mutex<HashMap<ConnId, Arc<Conn>>>,
    pub(super) watches: Mutex<Watches>,
    /// Whether the store shows a transaction whose watchers have not all been notified. Set under the store's write lock.
    pub(super) delivering: AtomicBool,
    /// Allows one listing of watches by connection at a time. Locked before the watches.
    listing: Mutex<()>,
    pub(super) sessions: Mutex<Tracker>,
    pub(super) lease: Lease,
    /// The number of requests that the core has not answered yet (`outstanding_requests`).
    outstanding: AtomicUsize,
    /// The total size of the large ones among them.
    outstanding_bytes: AtomicUsize,
    pub(super) observer: Arc<dyn Observe>,
    /// Whether the observer audits.
    audited: bool,
    /// False on a standalone server.
    is_member: bool,
    /// Whether connections are held between two roles. All their requests then go to the core.
    is_holding: AtomicBool,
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
        is_member: bool,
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
            lease: Lease::unlimited(),
            outstanding: AtomicUsize::new(0),
            outstanding_bytes: AtomicUsize::new(0),
            observer,
            audited,
            is_member,
            is_holding: AtomicBool::new(false),
        }
    }

    /// The node's settings.
    pub fn config(&self) -> &ReplicaConfig {
        &self.config
    }

    pub(super) fn is_member(&self) -> bool {
        self.is_member
    }

    /// Whether established connections stay open although the member has no role.
    #[inline]
    pub fn is_holding(&self) -> bool {
        self.is_holding.load(Ordering::Acquire)
    }

    pub(super) fn set_holding(&self, is_holding: bool) {
        self.is_holding.store(is_holding, Ordering::Release);
    }

    /// Locks the state for reading. Applying waits for the guard, so keep it short. The state may show the first parts of a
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

    /// Locks the state for writing.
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

    /// The connections that have sent a connect request.
    pub fn connections(&self) -> Vec<Arc<Conn>> {
        self.conns.lock().values().cloned().collect()
    }

    /// Whether the lease allows sending to this client now. If not, its connection is woken when the lease
    /// has been renewed.
    #[inline]
    pub fn may_send(&self, conn: &Arc<Conn>, now: Instant) -> bool {
        self.lease.may_send(conn, now, &*self.observer)
    }

    /// Drops the reference to a closed connection, which a member without a leader would otherwise keep indefinitely.
    pub fn stop_waiting_for_lease(&self, conn: &Conn) {
        self.lease.stop_waiting(conn.id);
    }

    /// Entries of the tree and of the watch tables that any thread has gone through since the last call.
    pub fn take_visited(&self) -> u64 {
        self.store().tree.take_visited() + self.watches.lock().take_swept()
    }

    /// The number of requests that the core has not answered yet.
    pub fn outstanding(&self) -> usize {
        self.outstanding.load(Ordering::Relaxed)
    }

    /// Whether so much is in flight that connections with requests of their own in flight are not read.
    pub fn is_full(&self, limit: usize) -> bool {
        self.outstanding() > limit || self.outstanding_bytes.load(Ordering::Relaxed) > OUTSTANDING_BYTES
    }

    /// Counts a request that is going to the core.
    pub(super) fn begin_flight(&self, conn: &Conn, bytes: usize) {
        conn.begin_flight();
        self.outstanding.fetch_add(1, Ordering::Relaxed);
        if bytes >= LARGE_REQUEST {
            self.outstanding_bytes.fetch_add(bytes, Ordering::Relaxed);
            conn.begin_large(bytes);
        }
    }

    /// Counts a request as ended. The caller also has to call [`Shared::subtract_outstanding`], which it can do for many
    /// requests at once.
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

    /// Whether the observer wants [`Shared::decided`].
    pub(super) fn audited(&self) -> bool {
        self.audited
    }

    pub(super) fn decided(&self, conn: Option<&Conn>, decision: &Decision<'_>) {
        self.observer.decided(conn, decision);
    }
}

impl Shared {
    /// The sizes of the table of data watches. The watches of closed connections are removed first, in batches.
    pub fn watch_summary(&self) -> WatchSummary {
        loop {
            let mut watches = self.watches.lock();
            if !watches.sweep(WATCHES_SWEPT_AT_ONCE) {
                return watches.summary();
            }
        }
    }

    /// Calls `visit` for the data watches, grouped by path, until it breaks. The table is locked for one batch at a time,
    /// and never while `visit` runs.
    pub fn watches_by_path(&self, visit: &mut dyn FnMut(Listed) -> ControlFlow<()>) {
        self.list_watches(Listing::by_path(), visit);
    }

    /// Like [`Shared::watches_by_path`], grouped by connection.
    pub fn watches_by_connection(&self, visit: &mut dyn FnMut(Listed) -> ControlFlow<()>) {
        let _one_at_a_time = self.listing.lock();
        self.list_watches(Listing::by_connection(), visit);
    }

    fn list_watches(&self, mut listing: Listing, visit: &mut dyn FnMut(Listed) -> ControlFlow<()>) {
        let mut portion = Vec::new();
        let mut more = true;
        while more {
            more = self.watches.lock().list(&mut listing, WATCHES_LISTED_AT_ONCE, &mut portion);
            if portion.drain(..).any(|entry| visit(entry).is_break()) {
                return;
            }
        }
    }
}

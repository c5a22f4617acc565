//! Per-client limits (`limit.<name>.*`), which prevent one client from monopolizing the server.
//!
//! A request that exceeds a rate limit waits in a queue that belongs to its connection. Exceeding a rate
//! never causes an error.
//!
//! | module | purpose |
//! |---|---|
//! | [`rules`] | the active limits, and which of them apply to a client or a path |
//! | [`meter`] | measures how much of a limit one subject (an identity or a path) uses |
//! | [`client`] | the state of one connection, including its queued requests |
//! | [`keep_alive`] | lets requests pass early for clients that do not ping |
//! | [`executor`] | the thread that serves connections that are over a limit |
//! | [`request`] | computes the cost of a request |
//! | [`watches`] | limits the number of watches of a connection |
//!
//! # Invariants
//!
//! * If no limit has been configured, the only cost for a request is reading one flag.
//! * Only the requests of a client that is over a limit wait. Pings and SASL requests skip the queue.

pub(crate) mod client;
pub(crate) mod executor;
pub(crate) mod keep_alive;
pub(crate) mod meter;
pub(crate) mod request;
pub mod rules;
pub(crate) mod watches;

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

use crate::config::fair_share::Limit;
use crate::replica::Conn;
use crate::types::{ConnId, Instant};
use client::LimitedClient;
use executor::OverLimitExecutor;
use rules::ActiveLimits;

/// The number of shards of the connection table. Sharding reduces lock contention between threads.
const SHARDS: usize = 64;

/// The position of a connection in the schedule.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ScheduleKey {
    at: Instant,
    /// A pseudo-random tie-breaker for connections that are due at the same time. If they share a rate limit,
    /// the connection that is processed first gets most of the allowance, so a fixed order would always favor
    /// the same connection.
    rank: u64,
    conn: ConnId,
}

/// The active limits, and the state of the connections that are checked against them.
pub(crate) struct FairShare {
    is_on: AtomicBool,
    rules: RwLock<Arc<ActiveLimits>>,
    clients: [Mutex<HashMap<ConnId, Arc<LimitedClient>>>; SHARDS],
    /// The memory used by the queued requests of all connections, in bytes.
    total_waiting_bytes: Arc<AtomicUsize>,
    /// The connections that have queued requests, ordered by the time at which each queue is next processed.
    due: Mutex<BTreeMap<ScheduleKey, Arc<Conn>>>,
    /// Notified when a newly scheduled connection is due before all others.
    deadline_moved: Notify,
    /// The thread for connections that are over a limit. It is started when a request has to wait for the
    /// first time.
    pub executor: OnceLock<OverLimitExecutor>,
}

impl FairShare {
    pub(crate) fn new(limits: &[Limit], throttles_audit: bool) -> FairShare {
        FairShare {
            is_on: AtomicBool::new(throttles_audit || !limits.is_empty()),
            rules: RwLock::new(Arc::new(ActiveLimits::new(limits))),
            clients: std::array::from_fn(|_| Mutex::default()),
            total_waiting_bytes: Arc::default(),
            due: Mutex::default(),
            deadline_moved: Notify::new(),
            executor: OnceLock::new(),
        }
    }

    /// Replaces the limits after a reload.
    ///
    /// Once any limit has been configured, [`FairShare::is_on`] stays true even if all limits are removed.
    /// Requests may still be queued, and later requests must not overtake them.
    pub(crate) fn set_limits(&self, limits: &[Limit]) {
        let mut rules = self.rules.write();
        // New rules start with fresh meters, so keep the current ones if nothing has changed.
        if !rules.all.iter().map(|rule| &rule.limit).eq(limits) {
            *rules = Arc::new(ActiveLimits::new(limits));
        }
        if !limits.is_empty() {
            self.is_on.store(true, Ordering::Relaxed);
        }
    }

    /// Returns whether any limit, or the audit throttle, has been configured since the server started.
    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Returns the active limits.
    pub(crate) fn rules(&self) -> Arc<ActiveLimits> {
        Arc::clone(&self.rules.read())
    }

    fn shard(&self, conn: ConnId) -> &Mutex<HashMap<ConnId, Arc<LimitedClient>>> {
        &self.clients[conn.0 as usize % SHARDS]
    }

    /// Returns the state of a connection, creating it if necessary.
    pub(crate) fn client(&self, conn: ConnId) -> Arc<LimitedClient> {
        let new = || Arc::new(LimitedClient::new(Arc::clone(&self.total_waiting_bytes)));
        Arc::clone(self.shard(conn).lock().entry(conn).or_insert_with(new))
    }

    /// Returns the state of a connection if it has any, without creating it.
    pub(crate) fn existing_client(&self, conn: ConnId) -> Option<Arc<LimitedClient>> {
        self.shard(conn).lock().get(&conn).cloned()
    }

    /// Removes and returns the state of a connection that has closed.
    pub(crate) fn forget(&self, conn: ConnId) -> Option<Arc<LimitedClient>> {
        self.shard(conn).lock().remove(&conn)
    }

    /// Schedules the queue of a connection to be processed at the time `at`.
    pub(crate) fn schedule(&self, at: Instant, conn: &Arc<Conn>) {
        let rank = BuildHasherDefault::<DefaultHasher>::default().hash_one((at, conn.id));
        let key = ScheduleKey { at, rank, conn: conn.id };
        let mut due = self.due.lock();
        due.insert(key, Arc::clone(conn));
        if due.first_key_value().is_some_and(|(first, _)| *first == key) {
            self.deadline_moved.notify_one();
        }
    }

    /// Returns the earliest time at which a queue is due to be processed.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.due.lock().first_key_value().map(|(first, _)| first.at)
    }

    /// Waits until a connection is scheduled earlier than the time that [`FairShare::next_due`] returned.
    pub(crate) async fn wait_for_earlier_deadline(&self) {
        self.deadline_moved.notified().await;
    }

    /// Removes the next connection that is due from the schedule, and returns it.
    pub(crate) fn take_due(&self, now: Instant) -> Option<Arc<Conn>> {
        let mut due = self.due.lock();
        let first = due.first_entry().filter(|first| first.key().at <= now)?;
        Some(first.remove())
    }
}

//! Fair shares: no client takes the server from the others (`limit.<name>.*`).
//!
//! A request that exceeds a rate waits in a queue of its connection. A rate never causes an error.
//!
//! | module | |
//! |---|---|
//! | [`rules`] | the limits in force, and who falls under which |
//! | [`meter`] | what one subject of a limit has used |
//! | [`client`] | a connection and its requests that wait |
//! | [`keep_alive`] | the session of a connection whose requests wait |
//! | [`executor`] | the thread of connections that are over a limit |
//! | [`request`] | what a request asks of the server |
//! | [`watches`] | the limit on the watches of a connection |
//!
//! # Invariants
//!
//! * Where no limit is set, a request costs one look at a flag.
//! * Only the requests of a client that is over a limit wait. Pings and SASL requests skip the queue.

pub mod client;
pub mod executor;
pub mod keep_alive;
pub mod meter;
pub mod request;
pub mod rules;
pub mod watches;

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

use crate::config::fair_share::Limit;
use crate::replica::Conn;
use crate::types::{ConnId, Instant};
use client::Client;
use executor::OverLimitExecutor;
use rules::Rules;

/// Parts of the table of connections, so that threads seldom meet.
const PARTS: usize = 64;

/// The position of a connection in the schedule.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Due {
    at: Instant,
    /// Shuffles connections that are due together. The first of them gets most of a rate that they share, so a fixed
    /// order would always favour the same connection.
    rank: u64,
    conn: ConnId,
}

/// Limits, and the connections that they are held against.
pub struct FairShare {
    is_on: AtomicBool,
    rules: RwLock<Arc<Rules>>,
    clients: [Mutex<HashMap<ConnId, Arc<Client>>>; PARTS],
    /// Connections with requests that wait, by when the first one is due.
    due: Mutex<BTreeMap<Due, Arc<Conn>>>,
    /// Something is due earlier than before.
    earlier: Notify,
    /// Started when the first request has to wait.
    pub executor: OnceLock<OverLimitExecutor>,
}

impl FairShare {
    /// These limits.
    pub fn new(limits: &[Limit]) -> FairShare {
        FairShare {
            is_on: AtomicBool::new(!limits.is_empty()),
            rules: RwLock::new(Arc::new(Rules::new(limits))),
            clients: std::array::from_fn(|_| Mutex::default()),
            due: Mutex::default(),
            earlier: Notify::new(),
            executor: OnceLock::new(),
        }
    }

    /// Other limits from now on. Once there were some, requests may wait: from then on each is looked at.
    pub fn adopt(&self, limits: &[Limit]) {
        let mut rules = self.rules.write();
        if !rules.all.iter().map(|rule| &rule.limit).eq(limits) {
            *rules = Arc::new(Rules::new(limits));
        }
        if !limits.is_empty() {
            self.is_on.store(true, Ordering::Relaxed);
        }
    }

    /// Is anybody limited, or was?
    #[inline]
    pub fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// The limits in force.
    pub fn rules(&self) -> Arc<Rules> {
        Arc::clone(&self.rules.read())
    }

    fn part(&self, conn: ConnId) -> &Mutex<HashMap<ConnId, Arc<Client>>> {
        &self.clients[conn.0 as usize % PARTS]
    }

    /// A connection; it is known from now on.
    pub fn client(&self, conn: ConnId) -> Arc<Client> {
        Arc::clone(self.part(conn).lock().entry(conn).or_default())
    }

    /// A connection that has asked for something before.
    pub fn known(&self, conn: ConnId) -> Option<Arc<Client>> {
        self.part(conn).lock().get(&conn).cloned()
    }

    /// Removes a connection that has ended, and returns it.
    pub fn forget(&self, conn: ConnId) -> Option<Arc<Client>> {
        self.part(conn).lock().remove(&conn)
    }

    /// Somebody has to look after the requests of a connection then.
    pub fn schedule(&self, at: Instant, conn: &Arc<Conn>) {
        let rank = BuildHasherDefault::<DefaultHasher>::default().hash_one((at, conn.id));
        let key = Due { at, rank, conn: conn.id };
        let mut due = self.due.lock();
        due.insert(key, Arc::clone(conn));
        if due.first_key_value().is_some_and(|(first, _)| *first == key) {
            self.earlier.notify_one();
        }
    }

    /// When to look again.
    pub fn next_due(&self) -> Option<Instant> {
        self.due.lock().first_key_value().map(|(first, _)| first.at)
    }

    /// Returns when something is due earlier than [`FairShare::next_due`] said.
    pub async fn is_earlier(&self) {
        self.earlier.notified().await;
    }

    /// The next connection with requests that are due.
    pub fn take_due(&self, now: Instant) -> Option<Arc<Conn>> {
        let mut due = self.due.lock();
        let first = due.first_entry().filter(|first| first.key().at <= now)?;
        Some(first.remove())
    }
}

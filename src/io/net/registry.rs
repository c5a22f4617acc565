//! Tracks the connections of one listener, and enforces the connection limits and idle timeouts.
//!
//! Idle detection costs only one atomic store per read. A connection records the time of its last activity,
//! and [`Registry::sweep`] examines it only when its deadline is due. A connection that has been active in
//! the meantime gets a new deadline.
//!
//! If the server process itself was paused, the timeouts restart and no connection is closed. If thousands of
//! connections time out together, they are closed a few at a time, so that the requests of other clients are
//! not delayed.
//!
//! # Invariants
//!
//! * A connection is counted from [`Registry::admit`] until its [`Registration`] is released or dropped,
//!   whichever comes first. It is subtracted exactly once.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::service::{ClientEndpoint, Service};
use super::waker::{KillReason, TaskWaker};
use crate::limits::{CLOSED_APART_MS, CLOSED_AT_ONCE, KILLED_BY_CALLER};
use crate::types::{ConnId, Instant};

/// The next connection id. All listeners share this sequence.
static NEXT_ID: AtomicU64 = AtomicU64::new(1);

/// The registry's record of one connection, through which other tasks can inspect, wake or kill it.
pub(crate) struct ConnectionEntry<C> {
    pub id: ConnId,
    /// The client's address.
    pub peer: ClientEndpoint,
    /// The service's state for this connection.
    pub client: Arc<C>,
    waker: Arc<TaskWaker>,
    /// Time of the last activity, in milliseconds on the monotonic clock.
    last_active_ms: AtomicU64,
}

impl<C> ConnectionEntry<C> {
    /// Returns the handle that wakes or kills the connection.
    pub(crate) fn waker(&self) -> &Arc<TaskWaker> {
        &self.waker
    }
}

/// The connection limit that caused a connection to be refused, with its configured value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConnectionLimitReached {
    /// The client's IP address already has `maxClientCnxns` connections.
    PerAddress(u32),
    /// The listener already has `maxCnxns` connections.
    Total(u32),
}

impl std::fmt::Display for ConnectionLimitReached {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ConnectionLimitReached::PerAddress(max) => {
                write!(
                    f,
                    "too many connections from this address, maxClientCnxns is {max}; oxkeeper status \
                     --ensemble, as root on this host, shows who holds them"
                )
            }
            ConnectionLimitReached::Total(max) => write!(f, "too many connections, maxCnxns is {max}"),
        }
    }
}

struct RegistryState<C> {
    entries: HashMap<ConnId, Arc<ConnectionEntry<C>>>,
    per_address: HashMap<IpAddr, u32>,
    /// Connection ids, grouped by the time (monotonic milliseconds) at which they are next checked for
    /// idleness. The id of a closed connection stays here until it is due, and is then skipped.
    deadlines: BTreeMap<u64, Vec<ConnId>>,
    max_per_address: Option<u32>,
    max_total: Option<u32>,
}

/// Returns how many timed-out connections to close in one batch, given that the oldest deadline passed
/// `late_ms` ago. The batch grows by one for each second of delay, so that closing catches up if connections
/// time out faster than they are closed.
pub(crate) fn close_batch_size(late_ms: u64) -> usize {
    CLOSED_AT_ONCE + usize::try_from(late_ms / 1000).unwrap_or(usize::MAX - CLOSED_AT_ONCE)
}

impl<C> RegistryState<C> {
    /// Removes and returns the id of one connection whose idle check is due.
    fn pop_due(&mut self, now_ms: u64) -> Option<ConnId> {
        loop {
            let mut first = self.deadlines.first_entry().filter(|first| *first.key() <= now_ms)?;
            match first.get_mut().pop() {
                Some(id) => return Some(id),
                None => first.remove(),
            };
        }
    }
}

/// The open connections of one listener. `C` is the service's per-connection state.
pub(crate) struct Registry<C> {
    inner: Mutex<RegistryState<C>>,
    /// Idle timeout for connections without a session, in milliseconds. All deadlines are rounded up to a
    /// multiple of it.
    sessionless_ms: u64,
}

impl<C: Send + Sync + 'static> Registry<C> {
    /// Creates an empty registry. The arguments are `maxClientCnxns`, `maxCnxns` and
    /// `nio.sessionlessCnxnTimeout` (in milliseconds).
    pub(crate) fn new(
        max_per_address: Option<u32>,
        max_total: Option<u32>,
        sessionless_ms: u32,
    ) -> Arc<Registry<C>> {
        let inner = RegistryState {
            entries: HashMap::new(),
            per_address: HashMap::new(),
            deadlines: BTreeMap::new(),
            max_per_address,
            max_total,
        };
        let sessionless_ms = u64::from(sessionless_ms.max(1));
        Arc::new(Registry { inner: Mutex::new(inner), sessionless_ms })
    }

    /// Changes the connection limits. Existing connections stay open even if they exceed the new limits.
    pub(crate) fn set_limits(&self, max_per_address: Option<u32>, max_total: Option<u32>) {
        let mut inner = self.inner.lock();
        (inner.max_per_address, inner.max_total) = (max_per_address, max_total);
    }

    /// Returns the share of `maxClientCnxns` that the busiest address uses, or 0 if there is no limit.
    pub(crate) fn address_limit_usage(&self) -> f64 {
        let inner = self.inner.lock();
        let busiest = || inner.per_address.values().copied().max().unwrap_or(0);
        inner.max_per_address.map_or(0.0, |max| f64::from(busiest()) / f64::from(max))
    }

    /// Returns the share of `maxCnxns` that is in use, or 0 if there is no limit.
    pub(crate) fn total_limit_usage(&self) -> f64 {
        let inner = self.inner.lock();
        inner.max_total.map_or(0.0, |max| inner.entries.len() as f64 / f64::from(max))
    }

    /// Returns how many more connections `maxCnxns` allows, or `None` if there is no limit.
    pub(crate) fn spare(&self) -> Option<u64> {
        let inner = self.inner.lock();
        inner.max_total.map(|max| u64::from(max).saturating_sub(inner.entries.len() as u64))
    }

    /// Registers a connection from `peer`, unless a connection limit is reached.
    ///
    /// `open` creates the service's state for the connection. It runs with the registry locked, so it must
    /// not call back into the registry.
    pub(crate) fn admit(
        self: &Arc<Self>,
        peer: ClientEndpoint,
        now: Instant,
        open: impl FnOnce(ConnId, &Arc<TaskWaker>) -> Arc<C>,
    ) -> Result<Registration<C>, ConnectionLimitReached> {
        let mut inner = self.inner.lock();
        if let Some(max) = inner.max_total
            && inner.entries.len() >= max as usize
        {
            return Err(ConnectionLimitReached::Total(max));
        }
        let max_per_address = inner.max_per_address;
        let same = inner.per_address.entry(peer.ip).or_insert(0);
        if let Some(max) = max_per_address
            && *same >= max
        {
            return Err(ConnectionLimitReached::PerAddress(max));
        }
        *same += 1;
        let id = ConnId(NEXT_ID.fetch_add(1, Ordering::Relaxed));
        let waker = Arc::new(TaskWaker::default());
        let client = open(id, &waker);
        let active_ms = AtomicU64::new(now.millis());
        let entry = Arc::new(ConnectionEntry { id, peer, client, waker, last_active_ms: active_ms });
        inner.entries.insert(id, Arc::clone(&entry));
        let deadline = self.round_up_deadline(now.millis() + self.sessionless_ms);
        inner.deadlines.entry(deadline).or_default().push(id);
        drop(inner);
        Ok(Registration { entry, registry: Arc::clone(self), released: AtomicBool::new(false) })
    }

    /// Returns the number of open connections.
    pub(crate) fn len(&self) -> usize {
        self.inner.lock().entries.len()
    }

    /// Returns whether there are no open connections.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns all open connections, in arbitrary order.
    pub(crate) fn all(&self) -> Vec<Arc<ConnectionEntry<C>>> {
        self.inner.lock().entries.values().cloned().collect()
    }

    /// Kills all connections that are open at the time of the call.
    ///
    /// If there are more than [`KILLED_BY_CALLER`], a separate thread does the work, because the caller may
    /// be the core loop and must not be delayed.
    pub(crate) fn kill_all(&self, why: KillReason) {
        let wakers: Arc<[_]> = self.inner.lock().entries.values().map(|entry| entry.waker.clone()).collect();
        let is_crowd = wakers.len() > KILLED_BY_CALLER;
        let kill = move || wakers.iter().for_each(|waker| waker.kill(why));
        if !is_crowd || std::thread::Builder::new().name("close".to_owned()).spawn(kill.clone()).is_err() {
            kill();
        }
    }

    /// Rounds `ms` up to the next multiple of the sessionless timeout, as ZooKeeper does for idle deadlines.
    fn round_up_deadline(&self, ms: u64) -> u64 {
        (ms / self.sessionless_ms + 1) * self.sessionless_ms
    }

    /// Returns the time at which a connection is closed unless it shows activity, in milliseconds on the
    /// monotonic clock. `session_timeout` is `None` for a connection without a session.
    pub(crate) fn deadline_ms(&self, entry: &ConnectionEntry<C>, session_timeout: Option<Duration>) -> u64 {
        let limit = session_timeout.map_or(self.sessionless_ms, millis);
        self.round_up_deadline(entry.last_active_ms.load(Ordering::Relaxed).saturating_add(limit))
    }

    /// Kills one batch of connections that have been idle for too long. Returns the time for the next call,
    /// in milliseconds on the monotonic clock.
    ///
    /// If `pardon` is set, the connections that are due have their timeouts restarted instead. The caller
    /// sets it after the server process was paused.
    pub(crate) fn sweep<V: Service<Client = C>>(&self, service: &V, now: Instant, pardon: bool) -> u64 {
        let now_ms = now.millis();
        let mut inner = self.inner.lock();
        let mut kill = Vec::new();
        let mut stay = Vec::new();
        let first = inner.deadlines.keys().next().copied().unwrap_or(now_ms);
        let batch = close_batch_size(now_ms.saturating_sub(first));
        while kill.len() < batch
            && let Some(id) = inner.pop_due(now_ms)
        {
            let Some(entry) = inner.entries.get(&id).cloned() else { continue };
            // A connection with requests in progress is waiting for the server, so it is not idle.
            if pardon || service.is_busy(&entry.client) {
                entry.last_active_ms.fetch_max(now_ms, Ordering::Relaxed);
            }
            let deadline = self.deadline_ms(&entry, service.session_timeout(&entry.client));
            if deadline <= now_ms {
                kill.push(entry);
                // Killing only signals the task. Keep the connection scheduled until it has really left the
                // registry.
                stay.push((self.round_up_deadline(now_ms), id));
            } else {
                stay.push((deadline, id));
            }
        }
        for (deadline, id) in stay {
            inner.deadlines.entry(deadline).or_default().push(id);
        }
        // Sweep at least once every `sessionless_ms`, because a connection admitted in the meantime can have
        // an earlier deadline than any that is known now.
        let next =
            inner.deadlines.keys().next().copied().unwrap_or(u64::MAX).min(self.round_up_deadline(now_ms));
        drop(inner);
        // A full batch suggests that more connections are due, so the next sweep follows shortly.
        let more = kill.len() == batch;
        for entry in kill {
            entry.waker.kill(KillReason::Idle);
        }
        if more { now_ms + CLOSED_APART_MS } else { next }
    }

    fn remove(&self, entry: &ConnectionEntry<C>) {
        let mut inner = self.inner.lock();
        inner.entries.remove(&entry.id);
        if let Some(same) = inner.per_address.get_mut(&entry.peer.ip) {
            *same -= 1;
            if *same == 0 {
                inner.per_address.remove(&entry.peer.ip);
            }
        }
    }
}

fn millis(d: Duration) -> u64 {
    u64::try_from(d.as_millis()).unwrap_or(u64::MAX)
}

/// A connection's membership in its [`Registry`]. Dropping it removes the connection from the registry.
pub(crate) struct Registration<C: Send + Sync + 'static> {
    entry: Arc<ConnectionEntry<C>>,
    registry: Arc<Registry<C>>,
    released: AtomicBool,
}

impl<C: Send + Sync + 'static> Registration<C> {
    /// Returns the service's state for this connection.
    pub(crate) fn client(&self) -> &Arc<C> {
        &self.entry.client
    }

    /// Returns the client's address.
    pub(crate) fn peer(&self) -> ClientEndpoint {
        self.entry.peer
    }

    pub(crate) fn id(&self) -> ConnId {
        self.entry.id
    }

    /// Returns the handle through which other threads wake or kill the connection's task.
    pub(crate) fn waker(&self) -> &Arc<TaskWaker> {
        &self.entry.waker
    }

    /// Records activity at `now`, which restarts the idle timeout.
    pub(crate) fn touch(&self, now: Instant) {
        self.entry.last_active_ms.store(now.millis(), Ordering::Relaxed);
    }

    /// Removes the connection from the registry, so that it no longer counts against the limits. Further
    /// calls do nothing.
    pub(crate) fn release(&self) {
        if !self.released.swap(true, Ordering::Relaxed) {
            self.registry.remove(&self.entry);
        }
    }
}

impl<C: Send + Sync + 'static> Drop for Registration<C> {
    fn drop(&mut self) {
        self.release();
        self.entry.waker.retire();
    }
}

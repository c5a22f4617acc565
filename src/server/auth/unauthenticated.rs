//! Limits the sessions that have not authenticated yet, on a server that requires authentication.
//!
//! ZooKeeper's protocol creates the session before the client authenticates, so such sessions cannot be
//! avoided. The `sessionsWithoutLogin.*` settings limit their total number, their number per address, the
//! time they have to authenticate, and the bytes they may send. Each of these sessions occupies one *slot*.
//!
//! # Invariants
//!
//! * An unauthenticated client takes a slot before its connect request reaches the core, and keeps the slot
//!   until it authenticates or its session ends. The number of replicated unauthenticated sessions therefore
//!   never exceeds the number of slots.
//! * If the connection closes before the client has authenticated, the session lives on until it times out,
//!   and keeps its slot for that long. A connection that resumes the session takes a slot of its own.
//! * A session that is closed because authentication failed releases its slot immediately.
//! * The count for each address always equals the number of slots that the address holds.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::settings::AuthSettings;
use crate::net::registry::close_batch_size;
use crate::replica::Conn;
use crate::types::{ConnId, Instant};

/// The values of the `sessionsWithoutLogin.*` settings.
#[derive(Debug, Clone, Copy)]
struct Caps {
    per_source: u32,
    total: u32,
    time: Duration,
    bytes: u64,
}

/// Tracks the sessions that have not authenticated yet.
pub(crate) struct UnauthenticatedSessions {
    caps: Caps,
    state: Mutex<SlotTable>,
}

#[derive(Default)]
struct SlotTable {
    /// The slots of open connections.
    slots: HashMap<ConnId, SessionSlot>,
    per_source: HashMap<IpAddr, u32>,
    /// The slots of sessions whose connection has closed, sorted by the time at which the session expires.
    disconnected: VecDeque<(Instant, IpAddr)>,
    /// The authentication deadline of each connection. All connections have the same timeout, so the order in
    /// which they were accepted is also the order of their deadlines.
    deadlines: VecDeque<(Instant, Weak<Conn>)>,
}

/// The slot of one connection: its source address, and the number of bytes that it has sent so far.
struct SessionSlot {
    source: IpAddr,
    bytes: u64,
}

impl SlotTable {
    fn len(&self) -> usize {
        self.slots.len() + self.disconnected.len()
    }

    /// Decrements the number of slots that `source` holds.
    fn release(&mut self, source: IpAddr) {
        if let Some(count) = self.per_source.get_mut(&source) {
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.per_source.remove(&source);
            }
        }
    }
}

impl UnauthenticatedSessions {
    /// Creates an empty table with the limits from the settings.
    pub(crate) fn new(auth: &AuthSettings) -> UnauthenticatedSessions {
        let caps = Caps {
            per_source: auth.without_login_per_source,
            total: auth.without_login_max,
            time: Duration::from_millis(u64::from(auth.without_login_timeout_ms)),
            bytes: u64::from(auth.without_login_bytes),
        };
        UnauthenticatedSessions { caps, state: Mutex::default() }
    }

    /// Starts the authentication timeout of a newly accepted connection.
    pub(crate) fn accepted(&self, conn: &Arc<Conn>, now: Instant) {
        self.state.lock().deadlines.push_back((now + self.caps.time, Arc::downgrade(conn)));
    }

    /// Takes a slot for a connect request of `bytes` bytes.
    ///
    /// # Errors
    ///
    /// Returns an `AUTH_CAP` refusal if the total limit or the limit for the client's address has been
    /// reached.
    pub(crate) fn acquire_slot(&self, conn: &Conn, bytes: usize) -> Result<(), AuthRefusal> {
        let mut state = self.state.lock();
        let source = conn.peer.ip();
        if state.len() >= self.caps.total as usize {
            let detail = format!("sessionsWithoutLogin.max is {}", self.caps.total);
            return Err(AuthRefusal::new(Reason::AuthCap, detail));
        }
        let same = state.per_source.entry(source).or_insert(0);
        if *same >= self.caps.per_source {
            let detail = format!("sessionsWithoutLogin.maxPerSource is {}", self.caps.per_source);
            return Err(AuthRefusal::new(Reason::AuthCap, detail));
        }
        *same += 1;
        state.slots.insert(conn.id, SessionSlot { source, bytes: bytes as u64 });
        Ok(())
    }

    /// Charges a frame from an unauthenticated client to its byte budget.
    ///
    /// # Errors
    ///
    /// Returns an `AUTH_BUDGET` refusal if the connection has now exceeded the budget.
    pub(crate) fn received(&self, conn: &Conn, bytes: usize) -> Result<(), AuthRefusal> {
        let mut state = self.state.lock();
        let Some(slot) = state.slots.get_mut(&conn.id) else { return Ok(()) };
        slot.bytes = slot.bytes.saturating_add(bytes as u64);
        if slot.bytes > self.caps.bytes {
            let detail = format!("sessionsWithoutLogin.maxBytes is {}", self.caps.bytes);
            return Err(AuthRefusal::new(Reason::AuthBudget, detail));
        }
        Ok(())
    }

    /// Returns whether a frame of this length fits in the connection's byte budget. This is checked before
    /// the body of the frame is read.
    pub(crate) fn has_room(&self, conn: &Conn, length: usize) -> bool {
        let taken = self.state.lock().slots.get(&conn.id).map_or(0, |slot| slot.bytes);
        taken.saturating_add(length as u64) <= self.caps.bytes
    }

    /// Returns the refusal for a frame that does not fit in the byte budget.
    pub(crate) fn budget_refusal(&self, length: usize) -> AuthRefusal {
        let detail =
            format!("a frame of {length} bytes; sessionsWithoutLogin.maxBytes is {}", self.caps.bytes);
        AuthRefusal::new(Reason::AuthBudget, detail)
    }

    /// Releases the slot of a connection that has authenticated.
    pub(crate) fn authenticated(&self, conn: &Conn) {
        let mut state = self.state.lock();
        if let Some(slot) = state.slots.remove(&conn.id) {
            state.release(slot.source);
        }
    }

    /// Handles the end of a connection. If it leaves a live session behind, the slot stays occupied until
    /// that session times out. Otherwise the slot is released now.
    pub(crate) fn connection_closed(&self, conn: &Conn, now: Instant) {
        let mut state = self.state.lock();
        let Some(slot) = state.slots.remove(&conn.id) else { return };
        match conn.session().filter(|_| !conn.is_rejected()) {
            Some(session) => {
                let ends = now + Duration::from_millis(u64::from(session.timeout_ms()));
                let at = state.disconnected.partition_point(|(other, _)| *other <= ends);
                state.disconnected.insert(at, (ends, slot.source));
            }
            None => state.release(slot.source),
        }
    }

    /// Removes and returns one batch of the connections whose deadline has passed, and releases the slots of
    /// sessions that have timed out. [`close_batch_size`] determines the size of the batch.
    ///
    /// The batch includes connections that authenticated in time, so the caller has to check each one before
    /// closing it.
    pub(crate) fn take_overdue(&self, now: Instant) -> Vec<Arc<Conn>> {
        let mut state = self.state.lock();
        let ended = state.disconnected.partition_point(|(ends, _)| *ends <= now);
        let sources: Vec<IpAddr> = state.disconnected.drain(..ended).map(|(_, source)| source).collect();
        sources.into_iter().for_each(|source| state.release(source));
        let mut due = Vec::new();
        let batch =
            state.deadlines.front().map_or(0, |(by, _)| close_batch_size(now.since(*by).as_millis() as u64));
        while due.len() < batch && state.deadlines.front().is_some_and(|(by, _)| *by <= now) {
            due.extend(state.deadlines.pop_front().and_then(|(_, conn)| conn.upgrade()));
        }
        due
    }

    /// Returns the number of occupied slots.
    pub(crate) fn count(&self) -> usize {
        self.state.lock().len()
    }

    /// Returns the refusal for a connection that did not authenticate in time.
    pub(crate) fn timeout_refusal(&self) -> AuthRefusal {
        let detail = format!("sessionsWithoutLogin.timeoutMs is {}", self.caps.time.as_millis());
        AuthRefusal::new(Reason::AuthTimeout, detail)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::Wake;
    use crate::types::Now;

    struct NoopWaker;

    impl Wake for NoopWaker {
        fn wake(&self) {}
    }

    fn conn(id: u64, host: u8) -> Arc<Conn> {
        let peer = ([10, 0, 0, host], 1000).into();
        Conn::new(ConnId(id), peer, false, Now { mono: at(0), wall_ms: 0 }, Arc::new(NoopWaker))
    }

    fn at(ms: u64) -> Instant {
        Instant::from_millis(ms)
    }

    fn unauthenticated() -> UnauthenticatedSessions {
        let auth = AuthSettings {
            without_login_per_source: 2,
            without_login_max: 3,
            without_login_timeout_ms: 100,
            without_login_bytes: 1000,
            ..AuthSettings::default()
        };
        UnauthenticatedSessions::new(&auth)
    }

    #[test]
    fn slots_are_limited_per_address_and_in_total_and_are_released() {
        let unauthenticated = unauthenticated();
        let all: Vec<_> = (0..5).map(|i| conn(i, (i / 3) as u8)).collect();
        assert!(
            unauthenticated.acquire_slot(&all[0], 44).is_ok()
                && unauthenticated.acquire_slot(&all[1], 44).is_ok()
        );
        assert_eq!(unauthenticated.acquire_slot(&all[2], 44).unwrap_err().reason, Reason::AuthCap);
        assert!(unauthenticated.acquire_slot(&all[3], 44).is_ok());
        assert!(unauthenticated.acquire_slot(&all[4], 44).is_err(), "the total limit is three");
        unauthenticated.authenticated(&all[0]);
        unauthenticated.authenticated(&all[0]);
        assert_eq!(unauthenticated.count(), 2);
        assert!(unauthenticated.acquire_slot(&all[4], 44).is_ok());
        unauthenticated.connection_closed(&all[1], at(0));
        unauthenticated.connection_closed(&all[3], at(0));
        unauthenticated.connection_closed(&all[4], at(0));
        assert_eq!(unauthenticated.count(), 0);
    }

    #[test]
    fn bytes_and_time_are_bounded() {
        let unauthenticated = unauthenticated();
        let one = conn(1, 1);
        unauthenticated.accepted(&one, at(50));
        assert!(unauthenticated.has_room(&one, 1000) && !unauthenticated.has_room(&one, 1001));
        unauthenticated.acquire_slot(&one, 400).unwrap();
        assert!(unauthenticated.has_room(&one, 600) && !unauthenticated.has_room(&one, 601));
        assert!(unauthenticated.received(&one, 600).is_ok());
        assert_eq!(unauthenticated.received(&one, 1).unwrap_err().reason, Reason::AuthBudget);
        assert!(unauthenticated.take_overdue(at(149)).is_empty());
        assert_eq!(unauthenticated.take_overdue(at(150)).len(), 1);
        assert!(unauthenticated.take_overdue(at(150)).is_empty());
        let crowd: Vec<_> = (0..30).map(|i| conn(10 + i, 2)).collect();
        crowd.iter().for_each(|conn| unauthenticated.accepted(conn, at(200)));
        let kept: Vec<_> = crowd.into_iter().skip(15).collect();
        let batches: Vec<_> = (0..8).map(|_| unauthenticated.take_overdue(at(300)).len()).collect();
        assert_eq!(
            batches,
            [2, 2, 2, 2, 2, 2, 2, 1],
            "batches are small, and dropped connections do not count"
        );
        kept.iter().for_each(|conn| unauthenticated.accepted(conn, at(200)));
        assert_eq!(unauthenticated.take_overdue(at(4300)).len(), 6, "the batch grows with the delay");
    }
}

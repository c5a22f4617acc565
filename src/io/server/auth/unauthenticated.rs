//! Limits the sessions that have not authenticated yet, on a server that requires authentication.
//!
//! ZooKeeper's protocol creates the session before the client authenticates, so such sessions cannot be
//! avoided. The `sessionsWithoutLogin.*` settings limit their total number, their number per address, the
//! time they have to authenticate, and the bytes they may send.
//!
//! A host runs the jobs of many users beside its services, and the server cannot tell them apart before they
//! authenticate. A job without credentials must therefore not be able to use up the allowance of its address:
//!
//! * Only a request for a new session needs a *slot*. Resuming a session adds none, and is never refused.
//! * A slot is released when its connection authenticates or closes. If no slot is free, a connection that has
//!   held one for half of the timeout is closed to make room.
//! * A new session whose connection closes before authentication is *abandoned*. It stays alive, because its
//!   client may merely have lost the connection. Abandoned sessions are counted separately against the same
//!   limits. Beyond them, such a session ends with its connection, instead of keeping other clients out.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::settings::AuthSettings;
use crate::net::registry::close_batch_size;
use crate::replica::{Conn, ConnPhase, mark_rejected};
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
    /// Whether clients can authenticate with DIGEST-MD5.
    offers_passwords: bool,
    state: Mutex<SlotTable>,
}

#[derive(Default)]
struct SlotTable {
    /// The number of bytes that each unauthenticated connection has sent, from its connect request onward.
    received: HashMap<ConnId, u64>,
    /// The slots, in the order in which their connections were accepted.
    slots: BTreeMap<ConnId, SessionSlot>,
    slots_per_source: SourceCounts,
    /// The abandoned sessions, sorted by the time at which they expire.
    abandoned: VecDeque<(Instant, IpAddr)>,
    abandoned_per_source: SourceCounts,
    /// The authentication deadline of each connection. All connections have the same timeout, so the order in
    /// which they were accepted is also the order of their deadlines.
    deadlines: VecDeque<(Instant, Weak<Conn>)>,
}

struct SessionSlot {
    conn: Arc<Conn>,
    acquired: Instant,
}

/// A number of sessions for each address.
#[derive(Default)]
struct SourceCounts(HashMap<IpAddr, u32>);

impl SourceCounts {
    fn get(&self, source: IpAddr) -> u32 {
        self.0.get(&source).copied().unwrap_or(0)
    }

    fn increment(&mut self, source: IpAddr) {
        *self.0.entry(source).or_default() += 1;
    }

    fn decrement(&mut self, source: IpAddr) {
        match self.0.get_mut(&source) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.0.remove(&source)),
        }
    }
}

impl SlotTable {
    /// Stops tracking a connection, and returns whether it had a slot.
    fn release(&mut self, conn: &Conn) -> bool {
        self.received.remove(&conn.id);
        let had_slot = self.slots.remove(&conn.id).is_some();
        if had_slot {
            self.slots_per_source.decrement(conn.peer.ip());
        }
        had_slot
    }

    /// Releases a connection that ends without having authenticated. If it has opened a session, counts that
    /// as abandoned, or marks it to be ended.
    fn abandon(&mut self, conn: &Conn, caps: Caps, now: Instant) {
        let had_slot = self.release(conn);
        let Some(session) = conn.session().filter(|_| had_slot && !conn.is_rejected()) else { return };
        let source = conn.peer.ip();
        if self.abandoned.len() >= caps.total as usize
            || self.abandoned_per_source.get(source) >= caps.per_source
        {
            return mark_rejected(conn);
        }
        let ends = now + Duration::from_millis(u64::from(session.timeout_ms()));
        let at = self.abandoned.partition_point(|(other, _)| *other <= ends);
        self.abandoned.insert(at, (ends, source));
        self.abandoned_per_source.increment(source);
    }

    /// Makes sure that a slot is free for `source`. Returns the connection that has lost its slot, if any.
    fn make_room(
        &mut self,
        source: IpAddr,
        caps: Caps,
        now: Instant,
    ) -> Result<Option<Arc<Conn>>, AuthRefusal> {
        let source_is_full = self.slots_per_source.get(source) >= caps.per_source;
        if !source_is_full && self.slots.len() < caps.total as usize {
            return Ok(None);
        }
        let old = self.slots.values().filter(|slot| now.since(slot.acquired) >= caps.time / 2);
        // A connection that is waiting for the server is not to blame for the delay.
        let mut idle = old
            .map(|slot| &slot.conn)
            .filter(|conn| conn.phase() == ConnPhase::Established && !conn.is_logging_in());
        let Some(evicted) = idle.find(|conn| !source_is_full || conn.peer.ip() == source).cloned() else {
            let detail = match source_is_full {
                true => format!("sessionsWithoutLogin.maxPerSource is {}", caps.per_source),
                false => format!("sessionsWithoutLogin.max is {}", caps.total),
            };
            return Err(AuthRefusal::new(Reason::AuthCap, detail));
        };
        self.abandon(&evicted, caps, now);
        Ok(Some(evicted))
    }
}

impl UnauthenticatedSessions {
    /// Creates an empty table with the limits from the settings.
    pub(crate) fn new(auth: &AuthSettings, offers_passwords: bool) -> UnauthenticatedSessions {
        let caps = Caps {
            per_source: auth.without_login_per_source,
            total: auth.without_login_max,
            time: Duration::from_millis(u64::from(auth.without_login_timeout_ms)),
            bytes: u64::from(auth.without_login_bytes),
        };
        UnauthenticatedSessions { caps, offers_passwords, state: Mutex::default() }
    }

    /// Starts the authentication timeout of a newly accepted connection.
    pub(crate) fn accepted(&self, conn: &Arc<Conn>, now: Instant) {
        self.state.lock().deadlines.push_back((now + self.caps.time, Arc::downgrade(conn)));
    }

    /// Takes a slot for a connection that requests a new session. If it is taken from another connection, the
    /// caller must close that one, which is returned.
    ///
    /// # Errors
    ///
    /// Returns an `AUTH_CAP` refusal if the total limit or the limit for the client's address has been
    /// reached.
    pub(crate) fn acquire_slot(
        &self,
        conn: &Arc<Conn>,
        now: Instant,
    ) -> Result<Option<Arc<Conn>>, AuthRefusal> {
        let mut state = self.state.lock();
        let evicted = state.make_room(conn.peer.ip(), self.caps, now)?;
        state.slots_per_source.increment(conn.peer.ip());
        state.slots.insert(conn.id, SessionSlot { conn: Arc::clone(conn), acquired: now });
        Ok(evicted)
    }

    /// Charges a frame from an unauthenticated client to its byte budget.
    ///
    /// # Errors
    ///
    /// Returns an `AUTH_BUDGET` refusal if the connection has now exceeded the budget.
    pub(crate) fn received(&self, conn: &Conn, bytes: usize) -> Result<(), AuthRefusal> {
        let mut state = self.state.lock();
        let received = state.received.entry(conn.id).or_default();
        *received = received.saturating_add(bytes as u64);
        if *received > self.caps.bytes {
            let detail = format!("sessionsWithoutLogin.maxBytes is {}", self.caps.bytes);
            return Err(AuthRefusal::new(Reason::AuthBudget, detail));
        }
        Ok(())
    }

    /// Returns whether a frame of this length fits in the connection's byte budget. This is checked before
    /// the body of the frame is read.
    pub(crate) fn has_room(&self, conn: &Conn, length: usize) -> bool {
        let taken = self.state.lock().received.get(&conn.id).copied().unwrap_or(0);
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
        self.state.lock().release(conn);
    }

    /// Handles the end of a connection. This must be called before the core is notified, because it decides
    /// whether an abandoned session ends too.
    pub(crate) fn connection_closed(&self, conn: &Conn, now: Instant) {
        self.state.lock().abandon(conn, self.caps, now);
    }

    /// Removes and returns one batch of the connections whose deadline has passed, and forgets the abandoned
    /// sessions that have timed out. [`close_batch_size`] determines the size of the batch.
    ///
    /// The batch includes connections that authenticated in time, so the caller has to check each one before
    /// closing it.
    pub(crate) fn take_overdue(&self, now: Instant) -> Vec<Arc<Conn>> {
        let mut state = self.state.lock();
        let ended = state.abandoned.partition_point(|(ends, _)| *ends <= now);
        let sources: Vec<IpAddr> = state.abandoned.drain(..ended).map(|(_, source)| source).collect();
        sources.into_iter().for_each(|source| state.abandoned_per_source.decrement(source));
        let mut due = Vec::new();
        let batch =
            state.deadlines.front().map_or(0, |(by, _)| close_batch_size(now.since(*by).as_millis() as u64));
        while due.len() < batch && state.deadlines.front().is_some_and(|(by, _)| *by <= now) {
            due.extend(state.deadlines.pop_front().and_then(|(_, conn)| conn.upgrade()));
        }
        due
    }

    /// Returns for how long no connection can become overdue, even if one is accepted now.
    pub(crate) fn idle_for(&self) -> Duration {
        let state = self.state.lock();
        if state.deadlines.is_empty() && state.abandoned.is_empty() { self.caps.time } else { Duration::ZERO }
    }

    /// Returns the number of unauthenticated connections with a session, and of abandoned sessions.
    pub(crate) fn count(&self) -> usize {
        let state = self.state.lock();
        state.received.len() + state.abandoned.len()
    }

    /// Returns the refusal for a connection that has lost its slot to a newer one.
    pub(crate) fn eviction_refusal() -> AuthRefusal {
        AuthRefusal::new(
            Reason::AuthCap,
            "closed after half of sessionsWithoutLogin.timeoutMs to admit another client",
        )
    }

    /// Returns the refusal for a connection that did not authenticate in time.
    pub(crate) fn timeout_refusal(&self, conn: &Conn) -> AuthRefusal {
        let cause = match (conn.has_sent_sasl_token(), self.offers_passwords) {
            (true, _) => "the client has not finished its SASL exchange",
            (false, false) => "the client has sent no SASL token",
            (false, true) => {
                "the client has sent no SASL token, as recent Java clients do if they have a password but lack \
                 -Dzookeeper.fips-mode=false"
            }
        };
        let detail = format!("{cause}; sessionsWithoutLogin.timeoutMs is {}", self.caps.time.as_millis());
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
        UnauthenticatedSessions::new(&auth, false)
    }

    #[test]
    fn slots_are_limited_per_address_and_in_total_and_are_released() {
        let unauthenticated = unauthenticated();
        let all: Vec<_> = (0..5).map(|i| conn(i, (i / 3) as u8)).collect();
        assert!(
            unauthenticated.acquire_slot(&all[0], at(0)).is_ok()
                && unauthenticated.acquire_slot(&all[1], at(0)).is_ok()
        );
        assert_eq!(unauthenticated.acquire_slot(&all[2], at(0)).err().unwrap().reason, Reason::AuthCap);
        assert!(unauthenticated.acquire_slot(&all[3], at(0)).is_ok());
        assert!(unauthenticated.acquire_slot(&all[4], at(0)).is_err(), "the total limit is three");
        unauthenticated.authenticated(&all[0]);
        unauthenticated.authenticated(&all[0]);
        assert_eq!(unauthenticated.state.lock().slots.len(), 2);
        assert!(unauthenticated.acquire_slot(&all[4], at(0)).is_ok());
        unauthenticated.connection_closed(&all[1], at(0));
        unauthenticated.connection_closed(&all[3], at(0));
        unauthenticated.connection_closed(&all[4], at(0));
        assert_eq!(unauthenticated.state.lock().slots.len(), 0);
    }

    #[test]
    fn bytes_and_time_are_bounded() {
        let unauthenticated = unauthenticated();
        let one = conn(1, 1);
        unauthenticated.accepted(&one, at(50));
        assert!(unauthenticated.has_room(&one, 1000) && !unauthenticated.has_room(&one, 1001));
        unauthenticated.received(&one, 400).unwrap();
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

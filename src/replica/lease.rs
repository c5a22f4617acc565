//! The time until which a member may send anything to the clients of global sessions.
//!
//! A client with the session timeout `T` trusts its session until `2T/3` after the last byte that it received. Any reply
//! or event restarts that interval. So a member that is cut off has to fall silent early enough for its clients to give
//! up before a leader can expire their sessions.
//!
//! No leader expires the session of a living client earlier than `T` after the member's *confirmed* time: the last moment
//! at which the leader is known to have heard the member and to have had a quorum. A later leader starts every timeout
//! after that moment, and the current one waits for a learner that has fallen silent ([`crate::session::Reports`]).
//! The member therefore sends until `T/4` after the confirmed time. Its client gives up `11T/12` after it, and the
//! remaining twelfth covers the drift of the clocks and the way of the last bytes.
//!
//! The lease is checked where bytes leave a connection's queue, against the clock of that moment. It therefore also ends
//! if the core loop is stuck or the process was paused. It only ever delays output: no read or `sync` relies on it.
//!
//! # Invariants
//!
//! * A connection whose output was held back is woken by the next renewal.
//! * `waiting` may be locked while a connection's queue is, and no other lock is taken while it is.

use super::conn::Conn;
use super::observe::{Event, Observe};
use crate::limits::SHORTEST_LEASE_MS;
use crate::types::{ConnId, Instant, mutant};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// What a member knows about its contact with the ensemble.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Contact {
    confirmed: Instant,
    /// How old `confirmed` can get in a healthy ensemble. Output flows for at least this long, even to a session with a
    /// very short timeout, which could otherwise not be served at all.
    usual_age: Duration,
}

impl Contact {
    pub fn confirmed_at(confirmed: Instant) -> Contact {
        Contact { confirmed, usual_age: Duration::from_millis(SHORTEST_LEASE_MS) }
    }

    /// For a leader that confirms nothing, such as ZooKeeper's. Its packets show only that it is running, and it pings
    /// twice a tick.
    pub fn heard_at(heard: Instant, tick: Duration) -> Contact {
        Contact { confirmed: heard, usual_age: tick.max(Duration::from_millis(SHORTEST_LEASE_MS)) }
    }
}

#[derive(Debug)]
pub(super) struct Lease {
    /// [`Contact::confirmed`].
    confirmed: AtomicU64,
    /// Until this instant output flows whatever a session's timeout is. A standalone server never changes it.
    open_until: AtomicU64,
    waiting: Mutex<BTreeMap<ConnId, Arc<Conn>>>,
}

impl Lease {
    /// A lease that has no end until it is first renewed.
    pub fn unlimited() -> Lease {
        Lease {
            confirmed: AtomicU64::new(0),
            open_until: AtomicU64::new(u64::MAX),
            waiting: Mutex::default(),
        }
    }

    /// Returns the connections that have to be woken. Only the core calls this.
    #[inline]
    pub fn renew(&self, contact: Contact) -> BTreeMap<ConnId, Arc<Conn>> {
        if self.contact() == contact {
            return BTreeMap::new();
        }
        let open_until = contact.confirmed + contact.usual_age;
        let mut waiting = self.waiting.lock();
        self.confirmed.store(contact.confirmed.0, Ordering::Relaxed);
        self.open_until.store(open_until.0, Ordering::Relaxed);
        std::mem::take(&mut waiting)
    }

    pub fn contact(&self) -> Contact {
        let confirmed = self.confirmed();
        Contact { confirmed, usual_age: Instant(self.open_until.load(Ordering::Relaxed)).since(confirmed) }
    }

    fn confirmed(&self) -> Instant {
        Instant(self.confirmed.load(Ordering::Relaxed))
    }

    #[inline]
    fn covers(&self, conn: &Conn, now: Instant) -> bool {
        if now.0 <= self.open_until.load(Ordering::Relaxed) {
            return true;
        }
        // A local session owns no ephemerals, and only this server can expire it.
        let Some(session) = conn.session().filter(|session| !session.is_local()) else { return true };
        let timeout = Duration::from_millis(session.timeout_ms().into());
        let length = if mutant::on("lease-too-long") { timeout * 2 / 3 } else { timeout / 4 };
        now <= self.confirmed() + length || mutant::on("cut-off-member-answers")
    }

    /// Whether bytes may be sent to this client now. If not, the next renewal returns its connection.
    #[inline]
    pub fn may_send(&self, conn: &Arc<Conn>, now: Instant, observer: &dyn Observe) -> bool {
        self.covers(conn, now) || self.wait(conn, now, observer)
    }

    #[cold]
    fn wait(&self, conn: &Arc<Conn>, now: Instant, observer: &dyn Observe) -> bool {
        let mut waiting = self.waiting.lock();
        // A renewal since the first check would not have found the connection here.
        if self.covers(conn, now) {
            return true;
        }
        let is_new = waiting.insert(conn.id, Arc::clone(conn)).is_none();
        drop(waiting);
        if is_new {
            observer.note(&Event::OutputHeld { unconfirmed_for: now.since(self.confirmed()) });
        }
        false
    }

    pub fn stop_waiting(&self, conn: ConnId) {
        self.waiting.lock().remove(&conn);
    }
}

//! Limits how long a member that has lost contact with the ensemble keeps sending to clients with global
//! sessions.
//!
//! A client with the session timeout `T` assumes that its session is alive until `2T/3` after the last byte
//! that it received. Every reply or event restarts that interval. A partitioned member must therefore stop
//! sending early enough that its clients notice the problem before a leader can expire their sessions.
//!
//! The member's *confirmed* time is the last moment at which the leader is known to have heard from the
//! member and to have had a quorum. No leader expires the session of a live client earlier than `T` after
//! that moment: a later leader starts every timeout later still, and the current leader waits for a learner
//! that has gone silent ([`crate::session::LearnerReports`]). The member therefore sends only until `T/4`
//! after the confirmed time. Its client gives up at most `T/4 + 2T/3 = 11T/12` after the confirmed time, and
//! the remaining `T/12` allows for clock drift and for the network delay of the last bytes.
//!
//! With two sites, a lease also ends before a promotion can take effect, whatever `T` is. A member that is cut off
//! from both sites would otherwise still show writes that the promoted site has discarded.
//!
//! The lease is checked against the current time whenever bytes are taken from a connection's queue. It
//! therefore expires even if the core loop is stuck or the process was paused. The lease only delays output:
//! no read or `sync` relies on it for correctness.
//!
//! # Invariants
//!
//! * A connection whose output was held back is woken by the next renewal.
//! * `Lease::waiting` is last in the lock order. A thread may lock it while holding a connection's queue, but
//!   must not take any other lock while holding it.

use super::conn::Conn;
use super::observe::{Event, Observe};
use crate::limits::SHORTEST_LEASE_MS;
use crate::types::{ConnId, Instant, Rule, mutant};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// What a member knows about its contact with the ensemble.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Contact {
    /// The confirmed time: see the module documentation.
    confirmed: Instant,
    /// Output is allowed until this time, whatever the session timeout. It covers the age that `confirmed` can
    /// reach in a healthy ensemble, because a session with a very short timeout could otherwise not be served.
    open_until: Instant,
}

impl Contact {
    /// Returns the contact with a leader that is known to have had a quorum, and to have heard from this
    /// member, at `confirmed`.
    pub(crate) fn confirmed_at(confirmed: Instant) -> Contact {
        Contact::heard_at(confirmed, Duration::ZERO)
    }

    /// Returns the contact with a leader that has not sent a confirmation. A packet shows only that the leader is
    /// running, and the next one is expected within `usual_age`.
    pub(crate) fn heard_at(heard: Instant, usual_age: Duration) -> Contact {
        Contact {
            confirmed: heard,
            open_until: heard + usual_age.max(Duration::from_millis(SHORTEST_LEASE_MS)),
        }
    }

    /// Returns the same contact for a member that answers its clients for as long as it has a role, as in ZooKeeper.
    pub(crate) fn without_lease(self) -> Contact {
        Contact { open_until: Instant(u64::MAX), ..self }
    }

    /// Returns whether a lease applies, and the contact is older than it would be in a healthy ensemble.
    pub(crate) fn is_overdue(&self, now: Instant) -> bool {
        now > self.open_until
    }
}

/// Whether a member can do the work of its role. The role alone does not show that, because a member keeps its role
/// through an outage for as long as an election would not help.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Connectivity {
    /// The role determines what the member serves.
    #[default]
    Normal,
    /// The member leads, follows or observes, but its lease has not been renewed for `peerSilenceMs`.
    CutOff,
    /// The member has been cut off for so long that it admits clients in read-only mode.
    CutOffReadOnly,
}

/// The current lease. The core renews it, and the connection threads check it before they send.
#[derive(Debug)]
pub(crate) struct Lease {
    /// The value of [`Contact::confirmed`] from the last renewal.
    confirmed: AtomicU64,
    /// Until this instant, output is allowed regardless of the session timeout. It is `u64::MAX` if
    /// no lease applies.
    open_until: AtomicU64,
    /// How long after the confirmed time a local session is served, in milliseconds.
    local_ms: AtomicU64,
    /// The upper limit for the lease of any session.
    longest: Option<Duration>,
    /// The connections whose output is held back until the next renewal.
    waiting: Mutex<BTreeMap<ConnId, Arc<Conn>>>,
}

impl Lease {
    /// Returns a lease that does not expire until it is renewed for the first time.
    pub(crate) fn new(longest: Option<Duration>) -> Lease {
        Lease {
            longest,
            confirmed: AtomicU64::new(0),
            open_until: AtomicU64::new(u64::MAX),
            local_ms: AtomicU64::new(u64::MAX),
            waiting: Mutex::default(),
        }
    }

    /// Renews the lease, and returns the waiting connections, which the caller must wake. Only the core calls
    /// this.
    #[inline]
    pub(crate) fn renew(&self, contact: Contact) -> BTreeMap<ConnId, Arc<Conn>> {
        if self.contact() == contact {
            return BTreeMap::new();
        }
        // The new times are stored under the lock, so `wait` either sees them or has already added its
        // connection to the list.
        let mut waiting = self.waiting.lock();
        self.confirmed.store(contact.confirmed.0, Ordering::Relaxed);
        self.open_until.store(contact.open_until.0, Ordering::Relaxed);
        std::mem::take(&mut waiting)
    }

    /// Sets how long after the confirmed time a local session is served. `None` means indefinitely.
    pub(crate) fn limit_local_sessions(&self, length: Option<Duration>) {
        let ms = length.and_then(|length| u64::try_from(self.limited(length).as_millis()).ok());
        self.local_ms.store(ms.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    fn limited(&self, length: Duration) -> Duration {
        self.longest
            .filter(|_| !mutant::on("lease-outlasts-promotion"))
            .map_or(length, |longest| length.min(longest))
    }

    pub(crate) fn contact(&self) -> Contact {
        Contact { confirmed: self.confirmed(), open_until: Instant(self.open_until.load(Ordering::Relaxed)) }
    }

    pub(crate) fn confirmed(&self) -> Instant {
        Instant(self.confirmed.load(Ordering::Relaxed))
    }

    /// Returns whether the lease allows sending to this client at `now`.
    #[inline]
    fn covers(&self, conn: &Conn, now: Instant) -> bool {
        if now.0 <= self.open_until.load(Ordering::Relaxed) {
            return true;
        }
        let Some(session) = conn.session() else { return true };
        // A local session owns no ephemerals, and only this server can expire it. Its lease only bounds the
        // staleness of its reads on a learner whose link delivers the leader's packets later and later.
        if session.is_local() {
            let length = Duration::from_millis(self.local_ms.load(Ordering::Relaxed));
            return now.since(self.confirmed()) <= length || mutant::on("local-lease-unlimited");
        }
        let timeout = Duration::from_millis(session.timeout_ms().into());
        let length = if mutant::on("lease-too-long") { timeout * 2 / 3 } else { timeout / 4 };
        now <= self.confirmed() + self.limited(length) || mutant::on("cut-off-member-answers")
    }

    /// Returns whether bytes may be sent to this client now. If not, the connection is added to those that
    /// the next renewal returns.
    #[inline]
    pub(crate) fn may_send(&self, conn: &Arc<Conn>, now: Instant, observer: &dyn Observe) -> bool {
        self.covers(conn, now) || self.wait(conn, now, observer)
    }

    /// Adds the connection to the waiting list. Returns true, without adding it, if the lease has just been
    /// renewed.
    #[cold]
    fn wait(&self, conn: &Arc<Conn>, now: Instant, observer: &dyn Observe) -> bool {
        let mut waiting = self.waiting.lock();
        // Check again under the lock. A renewal since the first check did not find this connection in the
        // list, and so would not wake it.
        if self.covers(conn, now) {
            return true;
        }
        let is_new = waiting.insert(conn.id, Arc::clone(conn)).is_none();
        // The observer may take other locks, which is not allowed while `waiting` is held.
        drop(waiting);
        if is_new {
            Rule::OutputHeld.mark();
            observer.note(&Event::OutputHeld { unconfirmed_for: now.since(self.confirmed()) });
        }
        false
    }

    pub(crate) fn stop_waiting(&self, conn: ConnId) {
        self.waiting.lock().remove(&conn);
    }
}

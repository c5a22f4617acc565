//! Handles sessions and connections while this member is [cut off](Connectivity).
//!
//! No leader expires the session of a live client earlier than its timeout after this member's confirmed time (see
//! [`lease`](crate::replica::lease)). A client would notice the silence of this member too late to be sure of
//! reaching another one by then, so the member closes the connection for it.

use super::Replica;
use crate::replica::conn::{Conn, ConnPhase};
use crate::replica::lease::Connectivity;
use crate::replica::session::connect::CUT_OFF;
use crate::types::{Instant, Rule, mutant};
use std::sync::Arc;
use std::time::Duration;

/// A member without a leader closes a client's connection while the session timeout divided by this value is
/// still left before the session can expire. ZooKeeper's clients allow themselves the same time to reconnect.
const RECONNECT_SHARE_OF_TIMEOUT: u32 = 3;

impl Replica {
    /// Returns the last time at which this member is known to have been in contact with a leader and a quorum.
    pub(crate) fn confirmed(&self) -> Instant {
        self.shared.lease.confirmed()
    }

    /// Returns the time at which a client with this session timeout has to start looking for another member.
    pub(super) fn reconnect_deadline(&self, timeout: Duration) -> Instant {
        let reserve = if mutant::on("clients-released-early") {
            timeout * 3 / 4
        } else {
            timeout / RECONNECT_SHARE_OF_TIMEOUT
        };
        self.confirmed() + (timeout - reserve)
    }

    /// Closes the connections of the global sessions whose reconnect deadline has passed. A local session cannot
    /// move, so its client gains nothing from that.
    pub(crate) fn release_waiting_clients(&mut self, now: Instant) {
        let is_overdue = |conn: &&Arc<Conn>| {
            let session = conn.session().filter(|session| !session.is_local());
            let timeout = session.map(|session| Duration::from_millis(session.timeout_ms().into()));
            conn.phase() != ConnPhase::Closed
                && timeout.is_some_and(|timeout| now >= self.reconnect_deadline(timeout))
        };
        let mut overdue: Vec<Arc<Conn>> = self.sessions.conns().filter(is_overdue).cloned().collect();
        overdue.sort_unstable_by_key(|conn| conn.id);
        Rule::WaitingClientsReleased.mark_if(!overdue.is_empty());
        self.drop_held(&overdue, CUT_OFF);
    }

    /// Changes the connectivity. It must be [`Connectivity::Normal`] again before the role ends.
    pub(crate) fn set_connectivity(&mut self, connectivity: Connectivity, now: Instant) {
        use Connectivity::{CutOff, CutOffReadOnly, Normal};
        let previous = std::mem::replace(&mut *self.shared.connectivity.lock(), connectivity);
        match (previous, connectivity) {
            (Normal, CutOff | CutOffReadOnly) => {
                self.shared.sessions.lock().outages().begin(self.confirmed())
            }
            (CutOff | CutOffReadOnly, Normal) => self.shared.sessions.lock().outages().end(now),
            _ => {}
        }
        if previous == CutOffReadOnly && connectivity != CutOffReadOnly {
            self.close_read_only_connections();
        }
    }

    /// A client learns that it may write again only from a new connect response.
    fn close_read_only_connections(&mut self) {
        let is_affected = |conn: &&Arc<Conn>| conn.is_read_only() && conn.phase() != ConnPhase::Closed;
        let mut conns: Vec<Arc<Conn>> = self.sessions.conns().filter(is_affected).cloned().collect();
        conns.sort_unstable_by_key(|conn| conn.id);
        for conn in conns {
            self.wakeups.drop_conn(&self.shared, &conn, "this server is leaving read-only mode");
        }
    }
}

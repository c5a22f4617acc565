//! Lets clients go when this member cannot serve them, early enough for their sessions to survive.
//!
//! No leader expires the session of a live client earlier than its timeout after this member's confirmed time (see
//! [`lease`](crate::replica::lease)). A client would notice the silence of this member too late to be sure of
//! reaching another one by then, so the member closes the connection for it.

use super::Node;
use crate::replica::conn::{Conn, ConnPhase};
use crate::types::{Instant, mutant};
use std::sync::Arc;
use std::time::Duration;

/// A member without a leader closes a client's connection while the session timeout divided by this value is
/// still left before the session can expire. ZooKeeper's clients allow themselves the same time to reconnect.
const RECONNECT_SHARE_OF_TIMEOUT: u32 = 3;

const CUT_OFF: &str = "this server has lost contact with the ensemble; the client must try another server";

impl Node {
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
        self.drop_held(&overdue, CUT_OFF);
    }

    /// Closes a new connection without a response, which makes the client try the next member at once.
    pub(crate) fn refuse_while_cut_off(&mut self, conn: &Arc<Conn>) {
        self.shared.conns.lock().insert(conn.id, conn.clone());
        self.wakeups.drop_conn(&self.shared, conn, CUT_OFF);
    }
}

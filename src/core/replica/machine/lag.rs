//! Bounds the staleness and the memory of a learner that applies more slowly than its leader commits.
//!
//! The learner does not slow the leader down, because one member must not set the pace of the ensemble. Nor
//! does it leave, because the quorum may need its log. It disconnects its clients instead. That ends the
//! stale reads, and removes their watches, which are the usual cause.
//!
//! If the backlog takes too much memory, each proposal has to wait for some steps of applying. The rest of
//! the backlog then stays with the leader, which limits the queue of each link.

use super::{Parts, Replica};
use crate::replica::role::{ApplyLag, LagLevel};
use crate::replica::session;
use crate::types::{Now, mutant};

/// Above that limit, a learner runs one step of applying for this many bytes of each proposal. Without
/// watchers, a step applies several times as much.
const PROPOSAL_BYTES_PER_STEP: usize = 4 << 10;

impl Replica {
    /// Returns the lag of a learner. It is zero in any other role.
    #[inline]
    pub fn apply_lag(&self) -> ApplyLag {
        self.role.learner().map(|learner| learner.lag.get()).unwrap_or_default()
    }

    /// Returns whether this learner must not count as synchronized.
    pub(crate) fn is_lagging(&self) -> bool {
        self.apply_lag().level != LagLevel::InSync
    }

    /// Measures the lag after a step, and disconnects the clients if the tree is too stale for them.
    #[inline]
    pub(super) fn check_lag(&mut self, now: Now) {
        let Some(learner) = self.role.learner_mut() else { return };
        learner.lag.update(self.applier.last(), &self.shared.config, now.mono);
        // A hold has its own deadlines.
        if learner.is_stale() && learner.is_serving() && !self.shared.conns.lock().is_empty() {
            // The leader must still learn of the last activity of these sessions.
            self.sessions.conns().for_each(|conn| learner.connection_closed(conn));
            // The forwarded writes stay queued, so that their proposals are not matched to later requests.
            let Parts { mut cx, .. } = self.parts(now);
            session::disconnect_all(&mut cx, session::connect::TOO_STALE);
        }
    }

    /// If the backlog is over its limit, applies enough of it to make room for a proposal of `bytes`.
    #[inline]
    pub(super) fn make_room_for_proposal(&mut self, bytes: usize, now: Now) {
        for _ in 0..=bytes / PROPOSAL_BYTES_PER_STEP {
            if self.apply_lag().bytes <= self.shared.config.apply_backlog
                || mutant::on("apply-backlog-unbounded")
            {
                return;
            }
            self.catch_up(now);
        }
    }
}

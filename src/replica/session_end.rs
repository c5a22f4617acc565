//! The end of a session with many ephemerals.
//!
//! One transaction for all of them would hold up everybody, and could be longer than what ZooKeeper's servers read.
//! So the ephemerals go in portions, each by a transaction of its own, and the session ends behind them.
//!
//! # Invariants
//!
//! * Nobody can take the session up again with a part of its ephemerals, also if the leader dies between two portions.
//!   Either its client gave it up, or a transaction before the first portion has set its time-out to [`EXPIRED`].
//! * From the first portion on the session is closing: nothing of it is admitted any more.
//! * A portion is proposed when the one before it is applied: the tree then holds exactly what is left.
//! * The close comes last, and takes what was under way when the session began to end.

use super::node::Node;
use super::pipeline::Source;
use super::session_ends::SessionEnd;
use crate::session::EXPIRED;
use crate::txn::{Txn, kind};
use crate::types::{Instant, Now, SessionId, mutant};

impl Node {
    /// Does the session have more ephemerals than one transaction may take away?
    pub(super) fn ends_in_portions(&self, id: SessionId) -> bool {
        let held = self.shared.store().tree.ephemerals_of(id.0);
        let most = self.shared.config.ephemerals_at_once;
        (held > most || self.proposer.outstanding.has_more_owned(id.0, most))
            && !mutant::on("large-session-ends-at-once")
    }

    /// Begins to end such a session.
    pub(super) fn begin_to_end(
        &mut self,
        id: SessionId,
        xid: i32,
        source: Source,
        received: Option<Instant>,
        now: Now,
    ) {
        self.shared.sessions.lock().set_closing(id);
        let resumable = self.shared.store().sessions.get(&id.0).is_some_and(|timeout| *timeout != EXPIRED);
        if xid == 0 && resumable {
            self.admit_own(
                id,
                kind::CREATE_SESSION,
                Txn::CreateSession { timeout: EXPIRED },
                Source::Own,
                now,
            );
        }
        self.sessions.ends.0.push_back(SessionEnd { id, xid, source, received, portion: self.proposer.last });
        self.continue_ends(now);
    }

    /// Proposes the portions that are due, as many as fit into a step.
    pub(super) fn continue_ends(&mut self, now: Now) {
        let step = self.step_end();
        while self.work < step
            && !self.proposer.outstanding.has_needless()
            && self.sessions.ends.is_due(self.applied.last())
            && let Some(end) = self.sessions.ends.0.pop_front()
        {
            if !self.ends_in_portions(end.id) {
                self.propose_close(end.id, end.xid, end.source, end.received, now);
                continue;
            }
            let portion = self.with_admission(end.id, 0, now, |admission| admission.delete_ephemerals());
            if let Some(record) = portion.flatten() {
                self.propose(record, Source::Own, None, now);
            }
            self.sessions.ends.0.push_back(SessionEnd { portion: self.proposer.last, ..end });
        }
    }
}

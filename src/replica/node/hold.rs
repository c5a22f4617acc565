//! Keeps clients connected from the end of one role until the next one serves.
//!
//! ```text
//! leading or following --hold--> Waiting --release--> CatchingUp --lead or serve--> serving again
//!                                   ^                      |
//!                                   +--------hold----------+
//! ```
//!
//! A holding node has the state of a learner that does not serve, whatever its last role was and its next one will be.
//! The requests that were in flight wait in the queues of their sessions, and transactions are matched to them by
//! session and xid as usual. It makes no difference whether a transaction was in the log already or arrives while the
//! member synchronizes with its next leader.
//!
//! # Invariants
//!
//! * The tree shows only transactions that are known to be committed. The rest of the log stays in the pipeline, where
//!   a truncation can still remove it. So no client sees an event or a result of a transaction that is lost.
//! * A write is submitted again only under the leader of a later epoch, and only if that leader's history lacks it.
//!   Only the old leader could have proposed it, and the history of the old epoch is final once a later leader is
//!   established. So no write is applied twice.
//! * The requests of a connection are submitted again in their original order, before any that arrived meanwhile.
//! * A connection is closed if the node cannot be sure what became of one of its requests.

use super::hold_state::{Hold, Stage};
use super::{Node, Parts};
use crate::disk::Durable;
use crate::limits::{HELD_HISTORY_BYTES, HOLD_SHARE_OF_TIMEOUT};
use crate::proto::OpCode;
use crate::replica::conn::{Conn, Phase};
use crate::replica::input::Input;
use crate::replica::observe::{Event, HoldEvent};
use crate::replica::propose::Deferred;
use crate::replica::request::Request;
use crate::replica::role::{LearnerState, RoleState, Waiting};
use crate::replica::session;
use crate::replica::work::Budget;
use crate::types::{Instant, Now, Zxid, mutant};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

const TOOK_TOO_LONG: &str = "no leader was found in time; the client must try another server";

/// Beginning a hold.
impl Node {
    /// Whether the node keeps the connections of a role that has ended.
    pub fn is_holding(&self) -> bool {
        self.hold.is_some()
    }

    /// Ends a role that served clients in `epoch`, and keeps their connections for at most `longest`.
    ///
    /// The leader of that epoch must have recorded every session that moved ([`session::moves`]). Without a connection
    /// to keep, this is the same as [`Node::look`].
    pub fn hold(&mut self, epoch: u32, longest: Duration, now: Now) {
        assert!(!self.is_holding(), "a role has served clients during a hold");
        let deadlines = self.deadlines(longest, now.mono);
        if deadlines.is_empty() {
            return self.look(now);
        }
        self.note(&Event::Hold(HoldEvent::Begins { connections: deadlines.len() }));
        self.shared.set_holding(true);
        let history_end = self.applier.committed();
        let arrivals = Vec::new();
        self.hold =
            Some(Hold { stage: Stage::Waiting, epoch, history_end, received_bytes: 0, deadlines, arrivals });

        let mut learner = match self.end_role(now) {
            RoleState::Learning(learner) => learner,
            _ => Box::new(LearnerState::new(now.mono)),
        };
        learner.suspend();
        self.applier.move_requests_to(&mut learner);
        self.role = RoleState::Learning(learner);

        let mut parts = self.parts(now);
        session::disconnect_unestablished(&mut parts.cx, "this server has lost its leader or its followers");
        if let Some(request) = parts.admitter.suspend_open(&mut parts.cx) {
            parts.route(Deferred::Client(Input::Request(request)));
        }
        parts.route_deferred(Budget::UNLIMITED);
    }

    /// The attempt to take a role has failed, and the hold continues until the next one.
    pub fn keep_holding(&mut self) {
        if let Some(hold) = &mut self.hold {
            hold.stage = Stage::Waiting;
            self.applier.stop_at(None);
        }
    }

    fn deadlines(&self, longest: Duration, now: Instant) -> Vec<(Instant, Arc<Conn>)> {
        if longest.is_zero() || mutant::on("connections-end-with-role") {
            return Vec::new();
        }
        let deadline = |conn: &Arc<Conn>| {
            let timeout = Duration::from_millis(conn.session()?.timeout_ms().into());
            Some((now + longest.min(timeout / HOLD_SHARE_OF_TIMEOUT), conn.clone()))
        };
        let established = self.sessions.conns().filter(|conn| conn.phase() == Phase::Established);
        let mut deadlines: Vec<_> = established.filter_map(deadline).collect();
        deadlines.sort_unstable_by_key(|(at, conn)| std::cmp::Reverse((*at, conn.id)));
        deadlines
    }
}

/// Following the history during a hold.
impl Node {
    /// Takes the place of [`Node::fast_forward`] during a hold: applies what is known to be committed, and discards the
    /// transactions that did not reach the log. Returns false if it has to be called again.
    pub fn settle_hold(&mut self, last: &Durable<Zxid>, now: Now) -> bool {
        self.catch_up(now);
        if self.is_behind() {
            return false;
        }
        self.cut_history(*last.get());
        true
    }

    /// The last transaction in the tree, or during a hold in the pipeline.
    pub fn history_end(&self) -> Zxid {
        self.applier.pipeline().last_zxid().unwrap_or_else(|| self.shared.store().tree.last_zxid())
    }

    /// The log was truncated after `last`. Returns false if the tree is past that point, so that it must be replaced.
    pub(super) fn truncate_held(&mut self, last: Zxid) -> bool {
        if !self.is_holding() || self.is_behind() || self.divergence().is_some() {
            return false;
        }
        self.cut_history(last);
        self.history_end() == last
    }

    fn cut_history(&mut self, last: Zxid) {
        let learner = self.role.learner_mut().expect("a holding node has the state of a learner");
        self.applier.discard_after(&self.shared, last, learner);
        let end = self.history_end();
        self.proposer.restart(&self.shared.store().tree, end);
        if let Some(hold) = &mut self.hold {
            hold.history_end = end;
        }
    }

    /// Notes a commit without applying it, if the node is waiting for a leader. Returns false if it is not.
    ///
    /// A leader sends its whole history as committed while it synchronizes its followers. But if it fails before a
    /// quorum has acknowledged NEWLEADER, the next leader may lack the end of that history.
    pub(super) fn postpone_commit(&mut self, upto: Zxid, now: Now) -> bool {
        let Some(hold) = self.hold.as_mut().filter(|hold| hold.stage == Stage::Waiting) else { return false };
        hold.history_end = hold.history_end.max(upto);
        if hold.received_bytes > HELD_HISTORY_BYTES {
            self.abandon_hold("this server is too far behind its new leader", now);
        }
        !mutant::on("hold-applies-unconfirmed")
    }

    /// A leader is established, so the history is committed. The next role can serve when the node has applied it.
    pub fn release_hold(&mut self, now: Now) {
        let Some(hold) = &mut self.hold else { return };
        hold.stage = Stage::CatchingUp;
        let upto = hold.history_end;
        self.commit(upto, now);
    }

    /// Whether the history that [`Node::release_hold`] committed is applied.
    pub fn has_caught_up(&self) -> bool {
        !self.is_behind() || self.hold.as_ref().is_none_or(|hold| self.applier.last() >= hold.history_end)
    }
}

/// Ending a hold without a role.
impl Node {
    /// When [`Node::close_overdue`] has to be called.
    pub fn hold_deadline(&self) -> Option<Instant> {
        self.hold.as_ref()?.deadlines.last().map(|(at, _)| *at)
    }

    /// Closes the connections that have been held for as long as their sessions allow. Their clients then have most of
    /// the timeout left to find a member that has a leader.
    pub fn close_overdue(&mut self, now: Now) {
        let Some(hold) = &mut self.hold else { return };
        let first_overdue = hold.deadlines.partition_point(|(at, _)| *at > now.mono);
        if first_overdue == 0 && !hold.deadlines.is_empty() {
            return self.close_held(TOOK_TOO_LONG, now);
        }
        let overdue = hold.deadlines.split_off(first_overdue);
        self.drop_held(overdue.iter().map(|(_, conn)| conn), TOOK_TOO_LONG);
    }

    /// Closes all connections, and applies the history without waiting for a leader to confirm it. The node is then
    /// like a learner that is being synchronized.
    pub fn abandon_hold(&mut self, why: &'static str, now: Now) {
        self.close_held(why, now);
        if let Some(hold) = self.hold.take() {
            self.commit(hold.history_end, now);
        }
    }

    /// Closes all connections and gives up their requests. The transactions stay in the pipeline.
    pub(super) fn close_held(&mut self, why: &'static str, now: Now) {
        let Some(hold) = &mut self.hold else { return };
        let deadlines = std::mem::take(&mut hold.deadlines);
        for request in std::mem::take(&mut hold.arrivals) {
            self.wakeups.finish_flight(&self.shared, &request.conn);
        }
        self.drop_held(deadlines.iter().map(|(_, conn)| conn), why);
        self.stop_serving(why, now);
        self.shared.set_holding(false);
    }

    fn drop_held<'c>(&mut self, conns: impl IntoIterator<Item = &'c Arc<Conn>>, why: &'static str) {
        let mut connections = 0;
        for conn in conns.into_iter().filter(|conn| conn.phase() != Phase::Closed) {
            self.wakeups.drop_conn(&self.shared, conn, why);
            connections += 1;
        }
        if connections > 0 {
            self.note(&Event::Hold(HoldEvent::Closes { connections, why }));
        }
    }
}

/// The clients of a hold that has ended, before the new role has taken them over.
pub(super) struct HeldClients {
    conns: Vec<Arc<Conn>>,
    /// The requests to submit, in order for each connection.
    requests: Vec<Request>,
}

/// Ending a hold with a new role.
impl Node {
    /// Ends the hold, if there is one, for a role in `epoch`. [`Node::resume`] must follow once that role has begun.
    pub(super) fn take_held(&mut self, epoch: u32) -> Option<HeldClients> {
        let hold = self.hold.take()?;
        assert_eq!(hold.stage, Stage::CatchingUp, "a role would serve without the history of its leader");
        let learner = self.role.learner_mut().expect("a holding node has the state of a learner");
        let unanswered = learner.take_unproposed();

        // In the same epoch a write may still be on its way to the leader, or in the leader's queue.
        if epoch <= hold.epoch && !mutant::on("resubmitted-in-same-epoch") {
            let writers = unanswered.iter().filter_map(Waiting::writer);
            self.drop_held(writers, "it is not known whether the leader has received its write");
        }
        let conns: Vec<_> = hold.deadlines.into_iter().rev().map(|(_, conn)| conn).collect();
        self.check_sessions(&conns, &unanswered);

        let mut requests = Vec::with_capacity(unanswered.len() + hold.arrivals.len());
        for entry in unanswered {
            match entry.into_request() {
                Ok(request) => requests.push(request),
                Err(Some(conn)) => self.wakeups.finish_flight(&self.shared, &conn),
                Err(None) => {}
            }
        }
        if mutant::on("arrivals-before-resubmitted") {
            requests.splice(..0, hold.arrivals);
        } else {
            requests.extend(hold.arrivals);
        }
        Some(HeldClients { conns, requests })
    }

    /// Closes the connections whose sessions were being changed by a transaction that is not in the history: a local
    /// session that was becoming global, or a session that this member, as the leader, had decided to expire.
    fn check_sessions(&mut self, conns: &[Arc<Conn>], unanswered: &[Waiting]) {
        let closes = unanswered
            .iter()
            .filter(|entry| matches!(entry, Waiting::Write { op: OpCode::CloseSession, .. }));
        let closing: HashSet<_> = closes.filter_map(Waiting::writer).map(|conn| conn.id).collect();
        let mut doubtful = Vec::new();
        let store = self.shared.store();
        for conn in conns {
            let Some(session) = conn.session() else { continue };
            if closing.contains(&conn.id) {
                // The requests before the close are valid. Submitting the close marks the session again.
                session.cancel_closing();
            }
            if session.is_closing() || !(session.is_local() || store.sessions.contains_key(&session.id.0)) {
                doubtful.push(conn);
            }
        }
        drop(store);
        self.drop_held(doubtful, "its session was changing when the leader was lost");
    }

    /// Gives the held clients to the role that has just begun.
    pub(super) fn resume(&mut self, clients: HeldClients, now: Now) {
        let HeldClients { mut conns, requests } = clients;
        conns.retain(|conn| conn.phase() == Phase::Established);
        let is_leader = self.role.leader().is_some();
        let mut tracker = self.shared.sessions.lock();
        for session in conns.iter().filter_map(|conn| conn.session()) {
            if is_leader || session.is_local() {
                tracker.adopt(session, now.mono);
            }
        }
        drop(tracker);
        self.note(&Event::Hold(HoldEvent::Resumes { connections: conns.len(), requests: requests.len() }));
        self.shared.set_holding(false);
        let Parts { cx, admitter, .. } = self.parts(now);
        for request in requests {
            admitter.defer(&cx, Deferred::Client(Input::Request(request)));
        }
    }
}

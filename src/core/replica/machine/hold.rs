//! Keeps clients connected through a leader election. The period from the end of one role until the next role
//! serves clients is called a *hold*.
//!
//! ```text
//! leading or following --hold--> Waiting --release--> CatchingUp --lead or serve--> serving again
//!                                   ^                      |
//!                                   +--------hold----------+
//! ```
//!
//! During a hold the replica has the state of a learner that is not serving, regardless of its previous and next
//! role. The requests that were in flight wait in per-session queues, and transactions are matched to them by
//! session and xid, as on any learner. This works both for transactions that were already in the log and for
//! those that arrive while the member synchronizes with its next leader. When the hold ends, the requests
//! that have no transaction are resubmitted.
//!
//! # Invariants
//!
//! * The tree contains only transactions that are known to be committed. The rest of the log stays in the
//!   pipeline, where the next leader can still truncate it. A client therefore never sees a watch event or a
//!   reply for a transaction that is later lost.
//! * A write is resubmitted only to the leader of a later epoch, and only if it is missing from that leader's
//!   history. Only the old leader could have proposed the write, and the history of the old epoch is final
//!   once a later leader is established. A write is therefore never applied twice.
//! * The requests of a connection are resubmitted in their original order, before any requests that arrived
//!   during the hold.
//! * No request is resubmitted after the deadline of its connection, even if the process was paused.
//! * A connection is closed if the replica cannot determine the outcome of one of its requests.

use super::hold_state::{HoldStage, HoldState};
use super::{Parts, Replica};
use crate::disk::Durable;
use crate::proto::OpCode;
use crate::replica::conn::{Conn, ConnPhase};
use crate::replica::input::Input;
use crate::replica::observe::{Event, HoldEvent, LOST_CONTACT};
use crate::replica::propose::Deferred;
use crate::replica::request::Request;
use crate::replica::role::{LearnerState, QueuedRequest, RoleState};
use crate::replica::session;
use crate::replica::work::Budget;
use crate::types::{Instant, Now, Rule, Zxid, mutant};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

/// The hold of a local session also ends when the member's last confirmed contact with the ensemble is as old
/// as the session timeout divided by this value. A client that has had no reply since that contact may time
/// out from then on, because its last reply can be another third of the timeout older.
const LOCAL_HOLD_SHARE_OF_TIMEOUT: u32 = 3;

const TOOK_TOO_LONG: &str = "no leader was elected in time; the client must try another server";

/// Starting a hold.
impl Replica {
    /// Returns whether the replica is between two roles and is keeping its client connections open.
    pub(crate) fn is_holding(&self) -> bool {
        self.hold.is_some()
    }

    /// Ends a role that served clients in `epoch`, and keeps their connections open for at most `longest`.
    ///
    /// The caller must ensure that the leader of that epoch logged every session move ([`session::moves`]),
    /// which a ZooKeeper leader does not do. If there is no connection to keep, this is the same as
    /// [`Replica::start_looking`].
    pub(crate) fn hold(&mut self, epoch: u32, longest: Duration, now: Now) {
        assert!(!self.is_holding(), "a hold was started while another one is in progress");
        let deadlines = self.deadlines(longest, now.mono);
        if deadlines.is_empty() {
            return self.start_looking(now);
        }
        self.note(&Event::Hold(HoldEvent::Begins { connections: deadlines.len() }));
        // From here on, the connection threads pass reads and pings to the core instead of answering them.
        self.shared.set_holding(true);
        let history_end = self.applier.committed();
        let arrivals = Vec::new();
        self.hold = Some(HoldState {
            stage: HoldStage::Waiting,
            epoch,
            history_end,
            received_bytes: 0,
            deadlines,
            arrivals,
        });

        // A former learner keeps its session queues. A former leader has its clients' requests in the
        // pipeline, and moves them to new session queues so that both cases are handled alike from here on.
        let mut learner = match self.end_role(now) {
            RoleState::Learning(learner) => learner,
            _ => Box::new(LearnerState::new(now.mono)),
        };
        learner.suspend();
        self.applier.move_requests_to(&mut learner);
        self.role = RoleState::Learning(learner);

        let mut parts = self.parts(now);
        session::disconnect_unestablished(&mut parts.cx, history_end, LOST_CONTACT);
        // A partly admitted request was never proposed. It arrived before the deferred inputs, so it must
        // enter the hold before them.
        if let Some(request) = parts.write_queue.suspend_open(&mut parts.cx) {
            parts.route(Deferred::Client(Input::Request(request)));
        }
        // During a hold, routing a request only appends it to the hold's list, so the work does not have to
        // be limited.
        parts.route_deferred(Budget::UNLIMITED);
    }

    /// Continues the hold after an attempt to lead or follow has failed. The replica waits for the next
    /// established leader.
    pub(crate) fn keep_holding(&mut self) {
        if let Some(hold) = &mut self.hold {
            hold.stage = HoldStage::Waiting;
            // The failed role may have paused the applier for a snapshot that will never be sent.
            self.applier.stop_at(None);
        }
    }

    /// Returns each established connection with the time at which the hold must close it, latest deadline
    /// first. An empty result means that there is nothing to hold.
    fn deadlines(&self, longest: Duration, now: Instant) -> Vec<(Instant, Arc<Conn>)> {
        if longest.is_zero() || mutant::on("connections-end-with-role") {
            return Vec::new();
        }
        let deadline = |conn: &Arc<Conn>| {
            let session = conn.session()?;
            let timeout = Duration::from_millis(session.timeout_ms().into());
            Rule::ClientHeld.mark();
            let mut at = (now + longest).min(self.reconnect_deadline(timeout));
            // The next leader's history shows whether a global session has moved or expired. Nothing records
            // that the client of a local session has given up, so only time can rule that out. The time
            // counts from the last contact, because this process may have been paused since then.
            if session.is_local() && !mutant::on("hold-counts-from-waking") {
                at = at.min(self.shared.lease.confirmed() + timeout / LOCAL_HOLD_SHARE_OF_TIMEOUT);
            }
            Some((at, conn.clone()))
        };
        let established = self.sessions.conns().filter(|conn| conn.phase() == ConnPhase::Established);
        let mut deadlines: Vec<_> = established.filter_map(deadline).collect();
        // Sort in descending order, so that overdue connections can be split off the end. The connection id
        // breaks ties so that the order is deterministic.
        deadlines.sort_unstable_by_key(|(at, conn)| std::cmp::Reverse((*at, conn.id)));
        deadlines
    }
}

/// Tracking the transaction history during a hold.
impl Replica {
    /// Reconciles the replica with its log before an election, like [`Replica::fast_forward`] but during a hold.
    ///
    /// Applies only the transactions that are known to be committed, and discards those after `last`, which
    /// never reached the log. Returns false if work remains and the caller must call it again.
    pub(crate) fn settle_hold(&mut self, last: &Durable<Zxid>, now: Now) -> bool {
        self.catch_up(now);
        if self.is_behind() {
            return false;
        }
        self.cut_history(*last.get());
        true
    }

    /// Returns the zxid of the last transaction in the pipeline, or of the last one in the tree if there is
    /// none. Between two roles, the pipeline has transactions only during a hold.
    pub(crate) fn history_end(&self) -> Zxid {
        self.applier.pipeline().last_zxid().unwrap_or_else(|| self.shared.store().tree.last_zxid())
    }

    /// Drops the transactions after `last` from the pipeline, after the leader has truncated the log there.
    /// Returns false if the replica cannot continue with its current tree, in which case the caller must replace
    /// the tree.
    pub(super) fn truncate_held(&mut self, last: Zxid) -> bool {
        if !self.is_holding() || self.is_behind() || self.divergence().is_some() {
            return false;
        }
        self.cut_history(last);
        // The history does not end at `last` if, for example, a truncated transaction was already applied to
        // the tree. That cannot be undone.
        self.history_end() == last
    }

    /// Discards the unapplied transactions after `last`. Their requests stay in the session queues and wait
    /// for a proposal again.
    fn cut_history(&mut self, last: Zxid) {
        let learner = self.role.learner_mut().expect("a holding replica has the state of a learner");
        self.applier.discard_after(&self.shared, last, learner);
        let end = self.history_end();
        self.proposer.restart(&self.shared.store().tree, end);
        if let Some(hold) = &mut self.hold {
            hold.history_end = end;
        }
    }

    /// Records a commit without applying it if a hold is still waiting for an established leader. Returns
    /// false if the caller should apply the commit as usual.
    ///
    /// While a leader synchronizes its followers, it sends its whole history as committed. But if that leader
    /// fails before a quorum has acknowledged NEWLEADER, the next leader may not have the end of that
    /// history.
    pub(super) fn postpone_commit(&mut self, upto: Zxid, now: Now) -> bool {
        let Some(hold) = self.hold.as_mut().filter(|hold| hold.stage == HoldStage::Waiting) else {
            return false;
        };
        hold.history_end = hold.history_end.max(upto);
        // Postponed transactions stay in memory. If this member has missed too much, give up the connections
        // so that the transactions can be applied and freed.
        if hold.received_bytes > self.shared.config.held_history {
            self.abandon_hold(
                "this server is too far behind its new leader to keep connections open while it catches up",
                now,
            );
        }
        !mutant::on("hold-applies-unconfirmed")
    }

    /// Commits the postponed history, now that a leader is established. The next role can serve clients once
    /// the replica has applied that history.
    pub(crate) fn release_hold(&mut self, now: Now) {
        let Some(hold) = &mut self.hold else { return };
        hold.stage = HoldStage::CatchingUp;
        let upto = hold.history_end;
        self.commit(upto, now);
    }

    /// Returns whether the history that [`Replica::release_hold`] committed has been applied.
    pub(crate) fn has_caught_up(&self) -> bool {
        // On a busy ensemble new commits keep arriving, so the replica may never be idle. It is enough that the
        // replica has reached the end of the held history.
        !self.is_behind() || self.hold.as_ref().is_none_or(|hold| self.applier.last() >= hold.history_end)
    }
}

/// Ending a hold by closing the connections.
impl Replica {
    /// Returns the time at which [`Replica::close_overdue`] must be called next, or `None` if no connection is
    /// held.
    pub(crate) fn hold_deadline(&self) -> Option<Instant> {
        self.hold.as_ref()?.deadlines.last().map(|(at, _)| *at)
    }

    /// Closes the connections whose hold deadline has passed. Their clients still have a third of their session
    /// timeout left to find a member that has a leader.
    pub(crate) fn close_overdue(&mut self, now: Now) {
        let Some(hold) = &mut self.hold else { return };
        // The deadlines are sorted latest first, so the overdue connections are at the end.
        let first_overdue = hold.deadlines.partition_point(|(at, _)| *at > now.mono);
        // If every remaining connection is overdue, also release the queued requests and the watches.
        if first_overdue == 0 && !hold.deadlines.is_empty() {
            return self.close_held(TOOK_TOO_LONG, now);
        }
        let overdue = hold.deadlines.split_off(first_overdue);
        self.drop_held(overdue.iter().map(|(_, conn)| conn), TOOK_TOO_LONG);
    }

    /// Closes the connections that are still held, because this member will not serve again soon.
    pub(crate) fn release_held_clients(&mut self, why: &'static str, now: Now) {
        if self.hold_deadline().is_some() {
            self.close_held(why, now);
        }
    }

    /// Closes all held connections and ends the hold. The postponed history is applied without waiting for an
    /// established leader, as on any learner that is being synchronized.
    pub(crate) fn abandon_hold(&mut self, why: &'static str, now: Now) {
        self.close_held(why, now);
        // With no client left, nobody can observe a transaction that a later leader truncates.
        if let Some(hold) = self.hold.take() {
            self.commit(hold.history_end, now);
        }
    }

    /// Closes all held connections and abandons their requests. The hold itself continues, and its
    /// transactions stay in the pipeline.
    pub(super) fn close_held(&mut self, why: &'static str, now: Now) {
        let Some(hold) = &mut self.hold else { return };
        let deadlines = std::mem::take(&mut hold.deadlines);
        for request in std::mem::take(&mut hold.arrivals) {
            self.wakeups.finish_request(&self.shared, &request.conn);
        }
        self.drop_held(deadlines.iter().map(|(_, conn)| conn), why);
        self.stop_serving(why, now);
        self.shared.set_holding(false);
    }

    /// Closes the connections in `conns` that are still open, and reports their number in a single event.
    pub(super) fn drop_held<'c>(
        &mut self,
        conns: impl IntoIterator<Item = &'c Arc<Conn>>,
        why: &'static str,
    ) {
        let mut connections = 0;
        for conn in conns.into_iter().filter(|conn| conn.phase() != ConnPhase::Closed) {
            self.wakeups.drop_conn(&self.shared, conn, why);
            connections += 1;
        }
        if connections > 0 {
            self.note(&Event::Hold(HoldEvent::Closes { connections, why }));
        }
    }
}

/// The connections and requests of a hold that has just ended, on their way to the new role.
pub(super) struct HeldClients {
    conns: Vec<Arc<Conn>>,
    /// The requests to submit. The requests of each connection are in their original order.
    requests: Vec<Request>,
}

/// Ending a hold by handing the connections to a new role.
impl Replica {
    /// Ends the hold, if there is one, because a role in `epoch` is about to serve. The caller must pass the
    /// result to [`Replica::resume`] once that role has started.
    pub(super) fn take_held(&mut self, epoch: u32, now: Now) -> Option<HeldClients> {
        // After a pause, the packet that ends the hold can be handled before the timer that is overdue.
        if !mutant::on("overdue-hold-resumes") {
            self.close_overdue(now);
        }
        let hold = self.hold.take()?;
        assert_eq!(hold.stage, HoldStage::CatchingUp, "a role would serve without the history of its leader");
        let learner = self.role.learner_mut().expect("a holding replica has the state of a learner");
        // A write with a matching proposal is answered when that proposal is applied. The remaining requests
        // have no transaction in the history that this replica has received.
        let unanswered = learner.take_unproposed();

        // If the member has returned to the same leader, a write may still be on its way there or in the
        // leader's queue. Resubmitting it could apply it twice, so its connection is closed instead. In a
        // later epoch a write cannot be applied twice, because the history of the old epoch is final.
        if epoch <= hold.epoch && !mutant::on("resubmitted-in-same-epoch") {
            Rule::DoubtfulWriteNotResubmitted.mark_if(!unanswered.is_empty());
            let writers = unanswered.iter().filter_map(QueuedRequest::writer);
            self.drop_held(writers, "it is not known whether the leader has received its write");
        }
        let conns: Vec<_> = hold.deadlines.into_iter().rev().map(|(_, conn)| conn).collect();
        self.close_doubtful_sessions(&conns, &unanswered);

        // The requests of connections that were just closed stay in this list. Routing drops them later.
        let mut requests = Vec::with_capacity(unanswered.len() + hold.arrivals.len());
        for entry in unanswered {
            match entry.into_request() {
                Ok(request) => requests.push(request),
                // This entry is never resubmitted, so it is no longer in flight.
                Err(Some(conn)) => self.wakeups.finish_request(&self.shared, &conn),
                Err(None) => {}
            }
        }
        // The requests that arrived during the hold go last, which preserves each client's request order.
        if mutant::on("arrivals-before-resubmitted") {
            requests.splice(..0, hold.arrivals);
        } else {
            requests.extend(hold.arrivals);
        }
        Some(HeldClients { conns, requests })
    }

    /// Closes the connections whose session was being changed by a transaction that did not survive the
    /// election. This affects a local session that was being upgraded to a global one, and a session that
    /// this member had decided to expire while it was the leader.
    fn close_doubtful_sessions(&mut self, conns: &[Arc<Conn>], unanswered: &[QueuedRequest]) {
        let closes = unanswered
            .iter()
            .filter(|entry| matches!(entry, QueuedRequest::Write { op: OpCode::CloseSession, .. }));
        let closing: HashSet<_> = closes.filter_map(QueuedRequest::writer).map(|conn| conn.id).collect();
        let mut doubtful = Vec::new();
        let store = self.shared.store();
        for conn in conns {
            let Some(session) = conn.session() else { continue };
            if closing.contains(&conn.id) {
                // The client's own `closeSession` will be resubmitted. Clear the closing flag, or the
                // requests that precede the close would be refused. Submitting the close sets the flag again.
                session.cancel_closing();
            }
            // If the session is still marked as closing, its close never became part of the history. If it is
            // marked as global but is missing from the store, the transaction for its upgrade was lost.
            if session.is_closing() || !(session.is_local() || store.sessions.contains_key(&session.id.0)) {
                doubtful.push(conn);
            }
        }
        drop(store);
        self.drop_held(doubtful, "its session was being upgraded or closed when the leader was lost");
    }

    /// Hands the held connections and their requests to the role that has just started.
    pub(super) fn resume(&mut self, clients: HeldClients, now: Now) {
        let HeldClients { mut conns, requests } = clients;
        conns.retain(|conn| conn.phase() == ConnPhase::Established);
        let is_leader = self.role.leader().is_some();
        let mut tracker = self.shared.sessions.lock();
        for session in conns.iter().filter_map(|conn| conn.session()) {
            // The previous role's tracker is gone. A leader tracks the timeouts of all sessions, while a
            // learner tracks only those of its own local sessions.
            if is_leader || session.is_local() {
                tracker.adopt(session, now.mono);
            }
        }
        drop(tracker);
        self.note(&Event::Hold(HoldEvent::Resumes { connections: conns.len(), requests: requests.len() }));
        self.shared.set_holding(false);
        let Parts { cx, write_queue, .. } = self.parts(now);
        // Defer the requests instead of routing them now. There may be many, and the admission task processes
        // them within its budget. New requests queue up after them.
        for request in requests {
            write_queue.defer(&cx, Deferred::Client(Input::Request(request)));
        }
    }
}

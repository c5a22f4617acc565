//! Admission that takes several steps, and the queue for inputs that arrive in the meantime.
//!
//! A long multi, or the close of a session with many ephemerals, is too much work for one step of the core.
//! Such a request stays *open* between the steps, and reserves the next zxid until it is proposed.
//!
//! # Invariants
//!
//! * While a request is open, nothing else is admitted and no session moves or ends. Commits are still
//!   applied, and the connection threads still answer reads.
//! * Inputs are admitted in arrival order. A ZooKeeper learner depends on this: it matches commits against a
//!   single queue of forwarded requests, and hangs if one request overtakes another.
//! * Session expiry may overtake deferred inputs. A request to resume a session therefore restarts the
//!   session's timeout when it arrives, not when it is processed.
//! * A request that is still open when the role ends was never proposed and has no effect. If connections are
//!   held, it is resubmitted to the next leader.

use super::inputs::{Deferred, OpenRequest, PendingClose, Requester, WriteSender};
use super::{WriteQueue, propose};
use crate::limits::APPLIED_CHANGES_FACTOR;
use crate::proto::OpCode;
use crate::replica::admit::{OpenClose, OpenMulti};
use crate::replica::apply::Applier;
use crate::replica::context::Context;
use crate::replica::input::Input;
use crate::replica::observe::{Event, TimedWork};
use crate::replica::request::{Request, TxnSource};
use crate::replica::role::LeaderState;
use crate::replica::session::connect::verified_session_id;
use crate::types::{Instant, SessionId, mutant};

impl WriteQueue {
    /// Returns whether a partly admitted request has reserved the next zxid.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Returns whether [`Task::Admission`](crate::replica::work::Task::Admission) has work to do.
    #[inline]
    pub(crate) fn has_work(&self) -> bool {
        self.is_open() || !self.deferred.is_empty()
    }

    /// Returns the number of inputs that are open or deferred.
    pub(crate) fn input_count(&self) -> usize {
        usize::from(self.is_open()) + self.deferred.len()
    }

    /// Returns whether a new input can be handled immediately instead of being deferred.
    #[inline]
    pub(crate) fn may_admit_at_once(&self, cx: &Context<'_>) -> bool {
        !self.has_work() && !must_wait(cx)
    }

    /// Queues inputs that have arrived before all those that are waiting.
    pub(crate) fn defer_first(&mut self, inputs: impl DoubleEndedIterator<Item = Deferred>) {
        inputs.rev().for_each(|input| self.deferred.push_front(input));
    }

    /// Queues an input until it can be admitted.
    pub(crate) fn defer(&mut self, cx: &Context<'_>, input: Deferred) {
        // Expiry can run before this input is processed. If the input resumes a session, restart that
        // session's timeout now, so that it does not expire only because the server is busy. A connect
        // request counts only if it has the right password.
        let heard = match &input {
            Deferred::Client(Input::Connect { request, .. }) => verified_session_id(cx.shared, request),
            Deferred::Revalidation { touch, .. } => Some(touch.session),
            _ => None,
        };
        if let Some(id) = heard {
            let mut sessions = cx.shared.sessions.lock();
            // Keep the current timeout value. A new one is negotiated when the input is processed.
            if let Some(timeout) = sessions.get(id).map(|session| session.timeout_ms) {
                sessions.renew(id, timeout, cx.now.mono);
            }
        }
        self.deferred.push_back(input);
    }

    /// Removes and returns the oldest deferred input, unless admission has to wait.
    pub(crate) fn pop_deferred(&mut self, cx: &Context<'_>) -> Option<Deferred> {
        if self.is_open() || must_wait(cx) {
            return None;
        }
        if mutant::on("close-overtaken")
            && let Some(Deferred::Forwarded { request, .. }) = self.deferred.front()
            && request.op == OpCode::CloseSession.number()
            && self.deferred.len() > 1
        {
            self.deferred.swap(0, 1);
        }
        self.deferred.pop_front()
    }

    /// Runs the next admission step of the open request, if there is one.
    pub(crate) fn resume(&mut self, cx: &mut Context<'_>, applier: &mut Applier) {
        match self.open.take() {
            Some(OpenRequest::Multi { multi, moved, sender }) => {
                self.resume_multi(cx, applier, *multi, moved, sender)
            }
            Some(OpenRequest::Close(close)) => self.admit_close(cx, applier, close),
            None => {}
        }
    }

    /// Abandons the open request after the role has ended.
    pub(crate) fn abandon_open(&mut self, cx: &mut Context<'_>) {
        match self.open.take() {
            Some(OpenRequest::Multi { sender: WriteSender::Client(request), .. }) => {
                cx.finish_request(&request.conn)
            }
            Some(OpenRequest::Close(close)) => cx.abandon(close.source),
            // A forwarded multi has no connection on this server, so there is nothing to release.
            Some(OpenRequest::Multi { .. }) | None => {}
        }
    }

    /// Cancels the admission of the open request when a hold begins.
    ///
    /// A multi from a client of this server is returned so that the caller can queue it again. A close from
    /// such a client goes to its session's queue instead, as a write that has no proposal yet. The session is
    /// already marked as closing. When the hold ends, the replica finds this write in the queue and clears the
    /// mark.
    pub(crate) fn suspend_open(&mut self, cx: &mut Context<'_>) -> Option<Request> {
        match self.open.take()? {
            OpenRequest::Multi { sender: WriteSender::Client(request), .. } => return Some(request),
            OpenRequest::Close(PendingClose { source: TxnSource::Client(origin), received, .. }) => {
                cx.role.learner_mut()?.push_write(origin, received.unwrap_or(cx.now.mono));
            }
            // No client of this server waits for the request. A forwarded request is the learner's
            // responsibility, and the next leader expires sessions itself.
            OpenRequest::Multi { .. } | OpenRequest::Close(_) => {}
        }
        None
    }

    /// Closes a session and deletes its ephemerals in a single transaction. `xid` is 0 unless the client
    /// requested the close. If the session has many ephemerals, the request stays open and its admission
    /// continues in later steps.
    pub(crate) fn close_session(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        session: SessionId,
        xid: i32,
        source: TxnSource,
        received: Option<Instant>,
    ) {
        // Count the closes that the server starts by itself, because expiry limits how many of them are in
        // flight.
        if matches!(source, TxnSource::Own) {
            cx.sessions.own_close_proposed();
        }
        if mutant::on("close-in-two-transactions") {
            self.delete_one_ephemeral(cx, applier, session);
        }
        let close = PendingClose { close: OpenClose::default(), session, xid, source, received };
        self.admit_close(cx, applier, close);
    }

    /// Implements the mutant `close-in-two-transactions`, a deliberate bug that tests must detect.
    fn delete_one_ephemeral(&mut self, cx: &mut Context<'_>, applier: &mut Applier, session: SessionId) {
        let path = cx.shared.store().tree.ephemerals(session.0).next();
        let record = self.admit(cx, Requester::without_identity(session, 0), |admission| {
            let part = admission.delete(&path?, -1, None).ok()?;
            Some(admission.admit_own(part.kind, part.txn))
        });
        if let Some(record) = record.flatten() {
            propose(cx, applier, record, TxnSource::Own, None);
        }
    }

    /// Runs one admission step of a close, and proposes the transaction if that was the last step.
    fn admit_close(&mut self, cx: &mut Context<'_>, applier: &mut Applier, mut pending: PendingClose) {
        let requester = Requester::without_identity(pending.session, pending.xid);
        cx.shared.note(&Event::Begins(TimedWork::CloseSession));
        let step = self.admit(cx, requester, |admission| admission.close_session(&mut pending.close));
        cx.shared.note(&Event::Ends(TimedWork::CloseSession));
        // The epoch has no zxid left. Keep the close open until the leader has stepped down.
        let Some(step) = step else { return self.keep_open(OpenRequest::Close(pending)) };
        cx.meter.charge(step.cost);
        match step.record {
            Some(record) => propose(cx, applier, record, pending.source, pending.received),
            None => self.keep_open(OpenRequest::Close(pending)),
        }
    }

    /// Runs the next admission step of a long multi.
    fn resume_multi(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        multi: OpenMulti,
        moved: bool,
        sender: WriteSender,
    ) {
        let admitted = self.admit(cx, sender.requester(moved), |admission| admission.resume(multi));
        match sender {
            WriteSender::Client(request) => {
                self.finish_write(cx, applier, admitted, OpCode::Multi, request, moved)
            }
            WriteSender::Learner { .. } => self.finish_forwarded(cx, applier, admitted, sender, moved),
        }
    }

    /// Stores a partly admitted multi for the next step, and charges the work of the current one.
    pub(super) fn keep_multi_open(
        &mut self,
        cx: &mut Context<'_>,
        multi: Box<OpenMulti>,
        moved: bool,
        sender: WriteSender,
    ) {
        cx.meter.charge(cx.shared.config.parts_at_once as u64);
        self.keep_open(OpenRequest::Multi { multi, moved, sender });
    }

    fn keep_open(&mut self, request: OpenRequest) {
        assert!(self.open.is_none(), "two open requests have reserved the next zxid");
        self.open = Some(request);
    }
}

/// Returns whether inputs must wait even though no request is open. This is the case while too many obsolete
/// change records are waiting for removal, and on a leader whose epoch has no zxid left.
#[inline]
fn must_wait(cx: &Context<'_>) -> bool {
    must_clean_up(cx) || cx.role.leader().is_some_and(LeaderState::is_exhausted)
}

/// Returns whether so many change records of applied transactions have accumulated that inputs must wait
/// until they are removed. See [`APPLIED_CHANGES_FACTOR`].
#[inline]
fn must_clean_up(cx: &Context<'_>) -> bool {
    cx.proposer.outstanding().obsolete() > APPLIED_CHANGES_FACTOR * cx.shared.config.parts_at_once
        && cx.role.proposes()
        && !mutant::on("applied-changes-pile-up")
}

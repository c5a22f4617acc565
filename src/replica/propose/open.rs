//! Admission in several steps, of a long multi or of the close of a large session, and the inputs that arrive meanwhile.
//!
//! # Invariants
//!
//! * While a request is open nothing else is admitted, and no session moves or ends. Commits are applied, and
//!   connection threads answer reads.
//! * Inputs are admitted in the order of their arrival. A ZooKeeper learner depends on this: it matches commits against
//!   one queue of the requests that it forwarded, and hangs if one overtakes another.
//! * Expiry may overtake waiting inputs, so a client that returns to its session counts as heard on arrival.
//! * A request that is open when the role ends was never proposed and has no effect. If connections are held, it is
//!   submitted again to the next leader.

use super::inputs::{Deferred, OpenRequest, PendingClose, Requester, Sender};
use super::{Admitter, propose};
use crate::limits::APPLIED_CHANGES_FACTOR;
use crate::proto::OpCode;
use crate::replica::admit::{OpenClose, OpenMulti};
use crate::replica::apply::Applier;
use crate::replica::context::Context;
use crate::replica::input::Input;
use crate::replica::observe::{Event, Work};
use crate::replica::request::{Request, Source};
use crate::replica::role::LeaderState;
use crate::replica::session::connect::proven_session;
use crate::types::{Instant, SessionId, mutant};

impl Admitter {
    /// Whether a request holds the next zxid.
    #[inline]
    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Whether [`Task::Admission`](crate::replica::work::Task::Admission) has work.
    #[inline]
    pub fn has_work(&self) -> bool {
        self.is_open() || !self.deferred.is_empty()
    }

    /// The number of inputs that are open or waiting.
    pub fn inputs(&self) -> usize {
        usize::from(self.is_open()) + self.deferred.len()
    }

    /// Whether a new input can be handled without waiting for a turn.
    #[inline]
    pub fn may_admit_at_once(&self, cx: &Context<'_>) -> bool {
        !self.has_work() && !must_wait(cx)
    }

    /// Queues an input until it can be admitted.
    pub fn defer(&mut self, cx: &Context<'_>, input: Deferred) {
        let heard = match &input {
            Deferred::Client(Input::Connect { request, .. }) => proven_session(request),
            Deferred::Revalidation { touch, .. } => Some(touch.session),
            _ => None,
        };
        if let Some(id) = heard {
            let mut sessions = cx.shared.sessions.lock();
            if let Some(timeout) = sessions.get(id).map(|session| session.timeout_ms) {
                sessions.retime(id, timeout, cx.now.mono);
            }
        }
        self.deferred.push_back(input);
    }

    /// Takes the input that has waited longest, if it can be admitted now.
    pub fn pop_deferred(&mut self, cx: &Context<'_>) -> Option<Deferred> {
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

    /// Takes the next step of the open request, if there is one.
    pub fn resume(&mut self, cx: &mut Context<'_>, applier: &mut Applier) {
        match self.open.take() {
            Some(OpenRequest::Multi { multi, moved, sender }) => {
                self.resume_multi(cx, applier, *multi, moved, sender)
            }
            Some(OpenRequest::Close(close)) => self.admit_close(cx, applier, close),
            None => {}
        }
    }

    /// Gives up the open request after the role has ended.
    pub fn abandon_open(&mut self, cx: &mut Context<'_>) {
        match self.open.take() {
            Some(OpenRequest::Multi { sender: Sender::Client(request), .. }) => {
                cx.finish_flight(&request.conn)
            }
            Some(OpenRequest::Close(close)) => cx.abandon(close.source),
            Some(OpenRequest::Multi { .. }) | None => {}
        }
    }

    /// Takes back the open request when a hold begins. A client's multi is returned. A client's close is queued as a
    /// write without a proposal, because its session is marked as closing already.
    pub fn suspend_open(&mut self, cx: &mut Context<'_>) -> Option<Request> {
        match self.open.take()? {
            OpenRequest::Multi { sender: Sender::Client(request), .. } => return Some(request),
            OpenRequest::Close(PendingClose { source: Source::Client(origin), received, .. }) => {
                cx.role.learner_mut()?.push_write(origin, received.unwrap_or(cx.now.mono));
            }
            OpenRequest::Multi { .. } | OpenRequest::Close(_) => {}
        }
        None
    }

    /// Closes a session with one transaction. `xid` is 0 unless its client asks for it. If the session has many
    /// ephemerals, the admission stays open.
    pub fn close_session(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        session: SessionId,
        xid: i32,
        source: Source,
        received: Option<Instant>,
    ) {
        if matches!(source, Source::Own) {
            cx.sessions.own_close_proposed();
        }
        if mutant::on("close-in-two-transactions") {
            self.delete_one_ephemeral(cx, applier, session);
        }
        let close = PendingClose { close: OpenClose::default(), session, xid, source, received };
        self.admit_close(cx, applier, close);
    }

    /// The defect `close-in-two-transactions`.
    fn delete_one_ephemeral(&mut self, cx: &mut Context<'_>, applier: &mut Applier, session: SessionId) {
        let path = cx.shared.store().tree.ephemerals(session.0).next();
        let record = self.admit(cx, Requester::without_identity(session, 0), |admission| {
            let part = admission.delete(&path?, -1, None).ok()?;
            Some(admission.admit_own(part.kind, part.txn))
        });
        if let Some(record) = record.flatten() {
            propose(cx, applier, record, Source::Own, None);
        }
    }

    /// Takes one step of the admission of a close, and proposes it after the last one.
    fn admit_close(&mut self, cx: &mut Context<'_>, applier: &mut Applier, mut pending: PendingClose) {
        let requester = Requester::without_identity(pending.session, pending.xid);
        cx.shared.note(&Event::Begins(Work::CloseSession));
        let step = self.admit(cx, requester, |admission| admission.close_session(&mut pending.close));
        cx.shared.note(&Event::Ends(Work::CloseSession));
        // Without a zxid the close stays open until the leader has stepped down.
        let Some(step) = step else { return self.keep_open(OpenRequest::Close(pending)) };
        cx.meter.charge(step.cost);
        match step.record {
            Some(record) => propose(cx, applier, record, pending.source, pending.received),
            None => self.keep_open(OpenRequest::Close(pending)),
        }
    }

    fn resume_multi(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        multi: OpenMulti,
        moved: bool,
        sender: Sender,
    ) {
        let is_forwarded = matches!(sender, Sender::Learner { .. });
        let admitted = self.admit(cx, sender.requester(moved), |admission| {
            let admitted = admission.resume(multi);
            if is_forwarded { admission.logged_anyway(admitted) } else { admitted }
        });
        match sender {
            Sender::Client(request) => {
                self.finish_write(cx, applier, admitted, OpCode::Multi, request, moved)
            }
            Sender::Learner { .. } => self.finish_forwarded(cx, applier, admitted, sender, moved),
        }
    }

    /// Leaves a multi for the next step.
    pub(super) fn keep_multi_open(
        &mut self,
        cx: &mut Context<'_>,
        multi: Box<OpenMulti>,
        moved: bool,
        sender: Sender,
    ) {
        cx.meter.charge(cx.shared.config.parts_at_once as u64);
        self.keep_open(OpenRequest::Multi { multi, moved, sender });
    }

    fn keep_open(&mut self, request: OpenRequest) {
        assert!(self.open.is_none(), "two requests hold the next zxid");
        self.open = Some(request);
    }
}

/// Whether inputs must wait although no request is open.
#[inline]
fn must_wait(cx: &Context<'_>) -> bool {
    must_clean_up(cx) || cx.role.leader().is_some_and(LeaderState::is_exhausted)
}

/// Whether inputs must wait for the removal of applied changes: see [`APPLIED_CHANGES_FACTOR`].
#[inline]
fn must_clean_up(cx: &Context<'_>) -> bool {
    cx.proposer.outstanding().needless() > APPLIED_CHANGES_FACTOR * cx.shared.config.parts_at_once
        && cx.role.proposes()
        && !mutant::on("applied-changes-pile-up")
}

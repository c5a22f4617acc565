//! Admission in several steps, of a long multi or of the close of a large session, and the inputs that arrive meanwhile.
//!
//! # Invariants
//!
//! * While a request is open nothing else is admitted, and no session moves or ends. Commits are applied, and
//!   connection threads answer reads.
//! * Inputs are admitted in the order of their arrival. A ZooKeeper learner depends on this: it matches commits against
//!   one queue of the requests that it forwarded, and hangs if one overtakes another.
//! * Expiry may overtake waiting inputs, so a client that returns to its session counts as heard on arrival.
//! * A request that is open when the role ends was never proposed and has no effect. Its client loses the connection.

use super::admission_queue::{Deferred, OpenRequest, PendingClose, PendingMulti};
use super::admit::Admitted;
use super::budget::Budget;
use super::connect::proven_session;
use super::input::Input;
use super::node::Node;
use super::observe::{Event, Work};
use super::pipeline::Source;
use crate::limits::APPLIED_CHANGES_FACTOR;
use crate::proto::OpCode;
use crate::types::{Now, mutant};

impl Node {
    /// Whether a request is partly admitted, or inputs wait for admission.
    pub fn is_admitting(&self) -> bool {
        !self.admission.is_empty()
    }

    /// Whether a new input can be handled without waiting for a turn.
    #[inline]
    pub(super) fn may_admit_at_once(&self) -> bool {
        self.admission.is_empty() && !self.must_clean_up()
    }

    /// Whether inputs must wait for the removal of applied changes: see [`APPLIED_CHANGES_FACTOR`].
    #[inline]
    fn must_clean_up(&self) -> bool {
        self.proposer.outstanding.needless() > APPLIED_CHANGES_FACTOR * self.shared.config.parts_at_once
            && self.decides()
            && !mutant::on("applied-changes-pile-up")
    }

    /// Takes the next step of the open request, if there is one.
    pub(super) fn continue_admission(&mut self, now: Now) {
        match self.admission.take_open() {
            Some(OpenRequest::Multi(multi)) => self.resume_multi(multi, now),
            Some(OpenRequest::Close(close)) => self.admit_close(close, now),
            None => {}
        }
    }

    /// Queues an input until it can be admitted.
    pub(super) fn defer(&mut self, input: Deferred, now: Now) {
        let heard = match &input {
            Deferred::Client(Input::Connect { request, .. }) => proven_session(request),
            Deferred::Revalidation { touch, .. } => Some(touch.session),
            _ => None,
        };
        if let Some(id) = heard {
            let mut sessions = self.shared.sessions.lock();
            if let Some(timeout) = sessions.get(id).map(|session| session.timeout_ms) {
                sessions.retime(id, timeout, now.mono);
            }
        }
        self.admission.push(input);
    }

    /// Leaves a multi for the next step.
    pub(super) fn keep_multi_open(&mut self, multi: PendingMulti) {
        self.meter.charge(self.shared.config.parts_at_once as u64);
        self.admission.keep_open(OpenRequest::Multi(multi));
    }

    /// Takes one step of the admission of a close, and proposes it after the last one.
    pub(super) fn admit_close(&mut self, mut pending: PendingClose, now: Now) {
        self.note(&Event::Begins(Work::CloseSession));
        let close = &mut pending.close;
        let step = self
            .with_admission(pending.session, pending.xid, now, |admission| admission.close_session(close));
        self.note(&Event::Ends(Work::CloseSession));
        let Some(step) = step else { return self.forget_source(pending.source) };
        self.meter.charge(step.cost);
        match step.record {
            Some(record) => self.propose(record, pending.source, pending.received, now),
            None => self.admission.keep_open(OpenRequest::Close(pending)),
        }
    }

    fn resume_multi(&mut self, pending: PendingMulti, now: Now) {
        let PendingMulti { multi, session, xid, moved, identities, request } = pending;
        let forwarded = request.is_none();
        let admitted = self.with_admission_as(session, xid, moved, &identities, now, |admission| {
            let admitted = admission.resume(*multi);
            if forwarded { admission.logged_anyway(admitted) } else { admitted }
        });
        match (admitted, request) {
            (Some(Admitted::Open(multi)), request) => {
                self.keep_multi_open(PendingMulti { multi, session, xid, moved, identities, request });
            }
            (admitted, Some(request)) => self.write_admitted(admitted, OpCode::Multi, request, moved, now),
            (Some(Admitted::Txn(record)), None) => self.propose(record, Source::Elsewhere, None, now),
            (_, None) => {
                unreachable!("an open multi has its zxid, and a learner's always becomes a transaction")
            }
        }
    }

    /// Admits waiting inputs until the budget is spent or one of them stays open.
    pub(super) fn handle_deferred(&mut self, budget: Budget, now: Now) {
        while !self.meter.is_spent(budget)
            && !self.admission.is_open()
            && !self.must_clean_up()
            && let Some(input) = self.admission.pop()
        {
            self.meter.charge(1);
            match input {
                Deferred::Client(input) => self.handle_in_turn(input, now),
                Deferred::Forwarded { link, request, auth } => self.admit_forwarded(link, request, auth, now),
                Deferred::Revalidation { link, touch } => self.revalidate_in_turn(link, touch, now),
            }
        }
    }

    /// Gives up the open request after the role has ended. The waiting inputs find a node that serves no clients.
    pub(super) fn end_admission(&mut self, now: Now) {
        match self.admission.take_open() {
            Some(OpenRequest::Multi(PendingMulti { request: Some(request), .. })) => {
                self.finish_flight(&request.conn);
            }
            Some(OpenRequest::Close(close)) => self.forget_source(close.source),
            Some(OpenRequest::Multi(_)) | None => {}
        }
        self.handle_deferred(Budget::UNLIMITED, now);
    }
}

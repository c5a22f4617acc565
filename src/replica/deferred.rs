//! Admission of a long multi in steps, and of the inputs that come meanwhile.
//!
//! # Invariants
//!
//! * While a multi is open nothing else is admitted, and no session moves or ends. Commits are applied, and reads that
//!   need no core are answered.
//! * Inputs are handled in the order in which they came. Expiry may overtake them, so a client that comes back to its
//!   session counts as heard when it comes.
//! * A multi that is open when the role ends was never proposed: its client loses its connection, as all others do.

use super::admission_queue::{Admitting, Deferred};
use super::admit::Admitted;
use super::connect::proven_session;
use super::input::Input;
use super::node::Node;
use super::pipeline::Source;
use crate::proto::OpCode;
use crate::types::Now;

impl Node {
    /// Is a multi half admitted, or does something wait that came meanwhile?
    pub fn is_admitting(&self) -> bool {
        !self.admission.is_empty()
    }

    /// Takes one step of that.
    pub fn continue_admission(&mut self, now: Now) {
        match self.admission.admitting.take() {
            Some(admitting) => self.resume_multi(admitting, now),
            None => self.handle_deferred(self.step_end(), now),
        }
    }

    /// Lets an input wait for its turn.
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
        self.admission.deferred.push_back(input);
    }

    /// Keeps a multi for the next step.
    pub(super) fn keep_open(&mut self, admitting: Admitting) {
        self.work += self.shared.config.parts_at_once as u64;
        self.admission.admitting = Some(admitting);
    }

    fn resume_multi(&mut self, admitting: Admitting, now: Now) {
        let Admitting { multi, session, xid, moved, identities, request } = admitting;
        let forwarded = request.is_none();
        let admitted = self.with_admission_as(session, xid, moved, &identities, now, |admission| {
            let admitted = admission.resume(*multi);
            if forwarded { admission.logged_anyway(admitted) } else { admitted }
        });
        match (admitted, request) {
            (Some(Admitted::Open(multi)), request) => {
                return self.keep_open(Admitting { multi, session, xid, moved, identities, request });
            }
            (admitted, Some(request)) => self.write_admitted(admitted, OpCode::Multi, request, moved, now),
            (Some(Admitted::Txn(record)), None) => self.propose(record, Source::Elsewhere, None, now),
            (_, None) => {
                unreachable!("an open multi has its zxid, and a learner's always becomes a transaction")
            }
        }
        self.applied.behind |= self.proposer.outstanding.has_needless();
    }

    /// Handles inputs until the work reaches `end`, or one of them is a long multi.
    pub(super) fn handle_deferred(&mut self, end: u64, now: Now) {
        while self.work < end
            && self.admission.admitting.is_none()
            && let Some(input) = self.admission.deferred.pop_front()
        {
            self.work += 1;
            match input {
                Deferred::Client(input) => self.handle_in_turn(input, now),
                Deferred::Forwarded { link, request, auth } => self.admit_forwarded(link, request, auth, now),
                Deferred::Revalidation { link, touch } => self.revalidate_in_turn(link, touch, now),
            }
        }
    }

    /// The role is over: the open multi is given up, and the others find a node that serves nobody.
    pub(super) fn end_admission(&mut self, now: Now) {
        if let Some(request) = self.admission.admitting.take().and_then(|admitting| admitting.request) {
            self.finish_flight(&request.conn);
        }
        self.handle_deferred(u64::MAX, now);
    }
}

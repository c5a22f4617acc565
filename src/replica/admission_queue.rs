//! The request whose admission takes several steps, and the inputs that wait for it ([`super::deferred`]).

use super::admit::{OpenClose, OpenMulti};
use super::input::Input;
use super::pipeline::{Request, Source};
use crate::auth::{AclChecks, Identities};
use crate::peer::{Forwarded, Touch};
use crate::proto::OpCode;
use crate::types::{Id, Instant, LinkId, SessionId, mutant};
use std::collections::VecDeque;

/// A long multi between two steps of its admission.
pub(super) struct PendingMulti {
    pub multi: Box<OpenMulti>,
    pub session: SessionId,
    pub xid: i32,
    pub moved: bool,
    pub identities: Identities,
    /// `None` if a learner forwarded it.
    pub request: Option<Request>,
}

/// The close of a session, before or between the steps of its admission.
pub(super) struct PendingClose {
    pub close: OpenClose,
    pub session: SessionId,
    /// 0 unless the session's client asked for the close.
    pub xid: i32,
    pub source: Source,
    pub received: Option<Instant>,
}

/// A request that holds the next zxid.
pub(super) enum OpenRequest {
    Multi(PendingMulti),
    Close(PendingClose),
}

/// An input that could make a transaction or move a session.
pub(super) enum Deferred {
    Client(Input),
    Forwarded { link: LinkId, request: Forwarded, auth: Vec<Id> },
    Revalidation { link: LinkId, touch: Touch },
}

#[derive(Default)]
pub(super) struct AdmissionQueue {
    open: Option<OpenRequest>,
    deferred: VecDeque<Deferred>,
    /// The permission checks of the request that is being admitted.
    pub checks: AclChecks,
}

impl AdmissionQueue {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.open.is_none() && self.deferred.is_empty()
    }

    pub fn len(&self) -> usize {
        usize::from(self.open.is_some()) + self.deferred.len()
    }

    /// Whether a request holds the next zxid.
    #[inline]
    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Leaves a request for the next step.
    pub fn keep_open(&mut self, request: OpenRequest) {
        assert!(self.open.is_none(), "two requests hold the next zxid");
        self.open = Some(request);
    }

    pub fn take_open(&mut self) -> Option<OpenRequest> {
        self.open.take()
    }

    pub fn push(&mut self, input: Deferred) {
        self.deferred.push_back(input);
    }

    /// Takes the input that has waited longest.
    pub fn pop(&mut self) -> Option<Deferred> {
        if mutant::on("close-overtaken")
            && let Some(Deferred::Forwarded { request, .. }) = self.deferred.front()
            && request.op == OpCode::CloseSession.number()
            && self.deferred.len() > 1
        {
            self.deferred.swap(0, 1);
        }
        self.deferred.pop_front()
    }
}

//! A multi that is being admitted, and the inputs that wait behind it ([`super::deferred`]).

use super::admit::OpenMulti;
use super::input::Input;
use super::pipeline::Request;
use crate::auth::Identities;
use crate::peer::{Forwarded, Touch};
use crate::types::{Id, LinkId, SessionId};
use std::collections::VecDeque;

/// A long multi, and whose it is.
pub(super) struct Admitting {
    pub multi: Box<OpenMulti>,
    pub session: SessionId,
    pub xid: i32,
    pub moved: bool,
    pub identities: Identities,
    /// `None` for a learner's client.
    pub request: Option<Request>,
}

/// An input that could make a transaction, or move a session.
pub(super) enum Deferred {
    Client(Input),
    Forwarded { link: LinkId, request: Forwarded, auth: Vec<Id> },
    Revalidation { link: LinkId, touch: Touch },
}

#[derive(Default)]
pub(super) struct AdmissionQueue {
    pub admitting: Option<Admitting>,
    pub deferred: VecDeque<Deferred>,
}

impl AdmissionQueue {
    /// May an input be handled at once?
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.admitting.is_none() && self.deferred.is_empty()
    }

    pub fn len(&self) -> usize {
        usize::from(self.admitting.is_some()) + self.deferred.len()
    }
}

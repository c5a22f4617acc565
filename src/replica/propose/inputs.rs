//! The forms in which a request waits for admission, or between two steps of it.

use crate::peer::{Forwarded, Touch};
use crate::replica::admit::{OpenClose, OpenMulti};
use crate::replica::input::Input;
use crate::replica::request::{Request, Source};
use crate::replica::role::LearnerLink;
use crate::types::{Id, Instant, SessionId};

/// An input that could make a transaction or move a session.
pub enum Deferred {
    Client(Input),
    Forwarded { from: LearnerLink, request: Forwarded, auth: Vec<Id> },
    Revalidation { from: LearnerLink, touch: Touch },
}

/// A request between two steps of its admission.
pub(super) enum OpenRequest {
    Multi { multi: Box<OpenMulti>, moved: bool, sender: Sender },
    Close(PendingClose),
}

/// Where a multi came from.
pub(super) enum Sender {
    Client(Request),
    Learner { session: SessionId, xid: i32, identities: Vec<Id> },
}

impl Sender {
    pub fn requester(&self, moved: bool) -> Requester<'_> {
        match self {
            Sender::Client(Request { conn, xid, identities, .. }) => {
                Requester { session: conn.session_id(), xid: *xid, moved, identities }
            }
            Sender::Learner { session, xid, identities } => {
                Requester { session: *session, xid: *xid, moved, identities }
            }
        }
    }
}

pub(super) struct PendingClose {
    pub close: OpenClose,
    pub session: SessionId,
    pub xid: i32,
    pub source: Source,
    pub received: Option<Instant>,
}

/// The session and the identities for which a transaction is admitted.
#[derive(Clone, Copy)]
pub(super) struct Requester<'a> {
    pub session: SessionId,
    pub xid: i32,
    /// Whether another server than the one that sent the request owns the session.
    pub moved: bool,
    pub identities: &'a [Id],
}

impl Requester<'_> {
    /// For transactions that no ACL governs.
    pub fn without_identity(session: SessionId, xid: i32) -> Requester<'static> {
        Requester { session, xid, moved: false, identities: &[] }
    }
}

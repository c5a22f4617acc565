//! The types that represent a request while it waits for admission, or between two steps of its admission.

use crate::peer_proto::{ForwardedRequest, Touch};
use crate::replica::admit::{OpenClose, OpenMulti};
use crate::replica::input::Input;
use crate::replica::request::{Request, TxnSource};
use crate::replica::role::LearnerLink;
use crate::types::{Id, Instant, SessionId};

/// An input that may create a transaction or move a session, and must therefore be processed in arrival
/// order.
pub(crate) enum Deferred {
    /// An input from a connection to this server.
    Client(Input),
    /// A write or a sync that a learner has forwarded.
    Forwarded { from: LearnerLink, request: ForwardedRequest, auth: Vec<Id> },
    /// A learner's request to resume a session for one of its clients.
    Revalidation { from: LearnerLink, touch: Touch },
}

/// A request whose admission has started and needs more steps.
pub(super) enum OpenRequest {
    Multi { multi: Box<OpenMulti>, moved: bool, sender: WriteSender },
    Close(PendingClose),
}

/// The sender of a write: a client of this server, or a client of a learner.
pub(super) enum WriteSender {
    Client(Request),
    Learner { session: SessionId, xid: i32, identities: Vec<Id> },
}

impl WriteSender {
    pub(crate) fn requester(&self, moved: bool) -> Requester<'_> {
        match self {
            WriteSender::Client(Request { conn, xid, identities, .. }) => {
                Requester { session: conn.session_id(), xid: *xid, moved, is_forwarded: false, identities }
            }
            WriteSender::Learner { session, xid, identities } => {
                Requester { session: *session, xid: *xid, moved, is_forwarded: true, identities }
            }
        }
    }
}

/// A session close whose ephemerals are being collected over several steps.
pub(super) struct PendingClose {
    pub close: OpenClose,
    pub session: SessionId,
    pub xid: i32,
    pub source: TxnSource,
    pub received: Option<Instant>,
}

/// The session, xid and identities on whose behalf a transaction is admitted.
#[derive(Clone, Copy)]
pub(super) struct Requester<'a> {
    pub session: SessionId,
    pub xid: i32,
    /// Whether the session is now owned by a different server than the one that received the request.
    pub moved: bool,
    /// Whether a learner has forwarded the write for one of its clients.
    pub is_forwarded: bool,
    pub identities: &'a [Id],
}

impl Requester<'_> {
    /// Creates a requester for a transaction that needs no ACL check.
    pub(crate) fn without_identity(session: SessionId, xid: i32) -> Requester<'static> {
        Requester { session, xid, moved: false, is_forwarded: false, identities: &[] }
    }
}

//! Tracks the sessions that move between a relay and its observers.
//!
//! The leader refuses a write that arrives through a member which the client has left. But it sees a relay
//! and all of the relay's observers as one member, so the relay has to recognize such writes within that
//! group. Otherwise an old write could take effect after newer ones, and its result could be taken for that
//! of a newer request with the same xid.
//!
//! The relay cannot drop the write, because its sender waits for one transaction per request. It marks the
//! packet instead, and the leader refuses the write. A ZooKeeper leader ignores the mark.

use crate::peer_proto::ForwardedRequest;
use crate::txn::kind;
use crate::types::{ServerId, SessionId, Zxid, mutant};
use std::collections::BTreeMap;

/// The zxid field of an ordinary REQUEST packet.
pub(super) const UNMARKED: Zxid = Zxid(-1);
/// The zxid field of a REQUEST packet whose client has moved.
pub(crate) const MOVED_MARK: Zxid = Zxid(-2);
/// The op code with which the leader passes a marked request to its replica. No client can send it.
pub(crate) const MOVED_OP: i32 = kind::ERROR;

/// For each live session that was resumed through this relay, the member that asked last.
#[derive(Clone, Debug, Default)]
pub(super) struct SessionOwners(BTreeMap<SessionId, ServerId>);

impl SessionOwners {
    /// Records a revalidation as it is forwarded, so that the relay and the leader agree on which writes
    /// precede the move.
    pub(super) fn resumed(&mut self, session: SessionId, at: ServerId) {
        self.0.insert(session, at);
    }

    pub(super) fn ended(&mut self, session: SessionId) {
        self.0.remove(&session);
    }

    /// Returns the zxid field with which a request from the member `sender` is forwarded.
    pub(super) fn mark(&self, request: &ForwardedRequest, sender: ServerId) -> Zxid {
        let has_moved = self.0.get(&request.session).is_some_and(|owner| *owner != sender);
        let is_client_write = match request.op {
            kind::CREATE_SESSION => false,
            // A close with the xid 0 is the member's own decision.
            kind::CLOSE_SESSION => request.cxid != 0,
            _ => !request.is_sync(),
        };
        if has_moved && is_client_write && !mutant::on("relay-ignores-moves") { MOVED_MARK } else { UNMARKED }
    }
}

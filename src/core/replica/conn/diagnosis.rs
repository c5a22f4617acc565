//! What a connection remembers only so that the log and the history can explain what happened to its client.

use super::Conn;
use crate::proto::ConnectRequest;
use crate::types::SessionId;
use std::fmt::Display;
use std::sync::atomic::Ordering::Relaxed;

impl Conn {
    pub fn remember_request(&self, request: &ConnectRequest) {
        self.diagnosis.requested_session.store(request.session_id, Relaxed);
        self.diagnosis.requested_timeout_ms.store(request.timeout, Relaxed);
    }

    /// Returns the connection's session or, until it has one, the session that its client has asked for.
    pub fn known_session_id(&self) -> Option<SessionId> {
        let requested = SessionId(self.diagnosis.requested_session.load(Relaxed));
        [self.session_id(), requested].into_iter().find(|id| *id != SessionId::NONE)
    }

    /// Returns the timeout that the client has asked for, if it was granted a shorter one.
    pub fn denied_timeout_ms(&self) -> Option<u32> {
        let requested = u32::try_from(self.diagnosis.requested_timeout_ms.load(Relaxed)).ok()?;
        (requested > self.session()?.timeout_ms()).then_some(requested)
    }

    /// Records why the server closes the connection, in words for an operator. The first cause is kept.
    pub fn set_close_cause(&self, cause: impl Display) {
        self.diagnosis.close_cause.get_or_init(|| cause.to_string().into());
    }

    pub fn close_cause(&self) -> Option<&str> {
        self.diagnosis.close_cause.get().map(|cause| &**cause)
    }
}

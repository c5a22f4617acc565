//! Tracks a pending request to transfer the leadership or to shut down. The transfer itself is implemented in
//! [`crate::zab::leader`].

use super::io::MemberOutput;
use super::links::MemberOutbox;

/// Ensures that a transfer or shutdown request is answered at most once. This state outlives the role,
/// because a successful transfer ends the role.
#[derive(Debug, Default)]
pub(super) struct TransferRequest {
    is_unanswered: bool,
    /// Whether a shutdown was requested. This is never reset, because a stopping member must not take another
    /// role.
    is_stopping: bool,
}

impl TransferRequest {
    pub fn begin(&mut self) {
        self.is_unanswered = true;
    }

    pub fn begin_shutdown(&mut self) {
        self.begin();
        self.is_stopping = true;
    }

    pub fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    /// Reports the outcome if a request is waiting for it. There is no request if the leader started the
    /// transfer itself because its disk is nearly full.
    pub fn answer(&mut self, outcome: Result<(), String>, outbox: &mut MemberOutbox) {
        if std::mem::take(&mut self.is_unanswered) {
            outbox.push(MemberOutput::Transferred(outcome));
        }
    }
}

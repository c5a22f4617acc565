//! The caller's side of a leadership transfer or a shutdown. The transfer itself is in [`crate::zab::leader`].

use super::io::MemberOutput;
use super::links::Outbox;

/// Makes sure that a request is answered at most once. It outlives the role, because a successful transfer ends the role.
#[derive(Debug, Default)]
pub(super) struct TransferRequest {
    is_unanswered: bool,
    /// Never reset: a member that was told to stop takes no role again.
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

    /// Reports the outcome if a caller is waiting. None is when the leader hands over because its disk is nearly full.
    pub fn answer(&mut self, outcome: Result<(), String>, outbox: &mut Outbox) {
        if std::mem::take(&mut self.is_unanswered) {
            outbox.push(MemberOutput::Transferred(outcome));
        }
    }
}

//! Tracks a pending request to transfer the leadership or to shut down. The transfer itself is implemented in
//! [`crate::zab::leader`].

use super::io::MemberOutput;
use super::links::MemberOutbox;
use super::reasons::TransferError;
use super::role_end::RoleEnd;

/// Ensures that each transfer or shutdown request gets its own answer. This state outlives the role,
/// because a successful transfer ends the role.
#[derive(Debug, Default)]
pub(super) struct TransferRequest {
    is_unanswered: bool,
    /// Whether a shutdown was requested. This is never reset, because a stopping member must not take another
    /// role.
    is_stopping: bool,
}

impl TransferRequest {
    /// Registers a transfer request. If an earlier request is still waiting for its result, rejects the new
    /// one and returns `false`.
    pub(crate) fn try_begin(&mut self, outbox: &mut MemberOutbox) -> bool {
        if self.is_unanswered {
            outbox.push(MemberOutput::Transferred(Err(TransferError::EarlierRequestPending)));
            return false;
        }
        self.is_unanswered = true;
        true
    }

    /// Registers a shutdown request. A shutdown does not wait for a transfer that is in progress, so the
    /// request for that transfer fails.
    pub(crate) fn begin_shutdown(&mut self, outbox: &mut MemberOutbox) {
        self.answer(Err(TransferError::Interrupted(RoleEnd::Stopping)), outbox);
        self.is_unanswered = true;
        self.is_stopping = true;
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    /// Reports the outcome if a request is waiting for it. There is no request if the leader started the
    /// transfer itself because its disk is nearly full.
    pub(crate) fn answer(&mut self, outcome: Result<(), TransferError>, outbox: &mut MemberOutbox) {
        if std::mem::take(&mut self.is_unanswered) {
            outbox.push(MemberOutput::Transferred(outcome));
        }
    }
}

//! The reasons for which a session can end.

use serde::{Deserialize, Serialize};

/// The reason why a session ended.
///
/// The transaction does not record the reason, so some members know it more precisely than others. The
/// variants are ordered so that the greatest value reported by any member is the most precise.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum SessionEnd {
    /// A server ended the session. Only the member that made the decision knows the exact reason.
    #[error("expired, or ended by another member")]
    ByServer,
    #[error("expired")]
    Expired,
    #[error("ended by an operator")]
    ByOperator,
    /// The client failed a required authentication, is denied, or has exceeded its limit on sessions. Earlier
    /// releases read these records, so the three cases cannot have variants of their own.
    #[error("its client was refused")]
    Unauthenticated,
    #[error("closed by its client")]
    ByClient,
}

//! The reasons for which a session can end.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The reason why a session ended.
///
/// The transaction does not record the reason, so some members know it more precisely than others. The
/// variants are ordered so that the greatest value reported by any member is the most precise.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum SessionEnd {
    /// A server ended the session. Only the member that made the decision knows the exact reason.
    ByServer,
    Expired,
    ByOperator,
    /// The client failed a required authentication.
    Unauthenticated,
    ByClient,
}

impl fmt::Display for SessionEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            SessionEnd::ByServer => "expired, or ended by another member",
            SessionEnd::Expired => "expired",
            SessionEnd::ByOperator => "ended by an operator",
            SessionEnd::Unauthenticated => "authentication failed",
            SessionEnd::ByClient => "closed by its client",
        })
    }
}

//! Why a session ended.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The cause of a session's end. The transaction does not record it, so members know it to different degrees. The
/// greatest value that any member reports is the most precise one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum SessionEnd {
    /// Not by the client. Only the member that decided it knows more.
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

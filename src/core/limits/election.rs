//! Timeouts and limits of leader election.

/// Maximum number of non-voting senders whose last notification is remembered. Remembering these
/// notifications keeps two servers that are not in each other's configuration from answering each other
/// forever. When the table is full, it is cleared.
pub(crate) const ELECTION_NON_VOTERS_REMEMBERED: usize = 256;

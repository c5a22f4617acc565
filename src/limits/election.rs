//! Timeouts and limits of leader election.

/// How long a server waits for a better vote once a quorum agrees with its own, in milliseconds. If none
/// arrives, the election is over. The value is ZooKeeper's `finalizeWait`.
pub(crate) const FINALIZE_WAIT_MS: u64 = 200;

/// How long a voter counts as recently lost after the connection to it broke, in milliseconds. During this
/// time, an election does not wait for a better vote from that voter.
///
/// The value is long enough for all followers to notice that their leader has failed, and short enough that a
/// voter that has since come back is waited for again.
pub(crate) const RECENTLY_LOST_MS: u64 = 2000;

/// Maximum interval between the election notifications of a non-voting member, in milliseconds. This bounds
/// how long such a member can take to find a new leader.
pub(crate) const NON_VOTER_INTERVAL_MS: u64 = 10_000;

/// Maximum number of non-voting senders whose last notification is remembered. Remembering these
/// notifications keeps two servers that are not in each other's configuration from answering each other
/// forever. When the table is full, it is cleared.
pub(crate) const ELECTION_NON_VOTERS_REMEMBERED: usize = 256;

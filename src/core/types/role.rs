//! The role that a server currently has, as reported to clients and operators.

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum ServerRole {
    /// The server is not part of an ensemble.
    #[default]
    Standalone,
    /// The server is taking part in a leader election.
    Looking,
    /// The server leads the ensemble.
    Leader,
    /// The server follows the leader and has a vote.
    Follower,
    /// The server follows the leader and has no vote.
    Observer,
    /// The server has lost contact with the quorum, and serves reads to clients that allow read-only mode.
    ReadOnly,
    /// The server no longer participates, because its storage failed or it was asked to stop.
    Stopped,
}

impl ServerRole {
    /// Returns the text that `srvr` prints after `Mode:` (ZooKeeper's `ServerStats.getServerState`).
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Standalone => "standalone",
            Self::Looking => "looking",
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Observer => "observer",
            Self::ReadOnly => "read-only",
            Self::Stopped => "stopped",
        }
    }
}

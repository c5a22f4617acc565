//! What a server is to its clients and to its ensemble.

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum ServerRole {
    /// It is no member of an ensemble.
    #[default]
    Standalone,
    /// It looks for a leader.
    Looking,
    /// It leads.
    Leader,
    /// It follows the leader and votes.
    Follower,
    /// It follows the leader without a vote.
    Observer,
    /// It is cut off from the quorum, and serves reads to clients that accept that.
    ReadOnly,
    /// It takes part no more: its storage failed, or it was told to stop.
    Stopped,
}

impl ServerRole {
    /// The word after `Mode: ` of `srvr` (`ServerStats.getServerState`).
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

//! Identifiers of sessions, client connections, ensemble members and quorum links.
//!
//! # Invariants
//!
//! * A [`ConnId`] or [`LinkId`] is never reused during the lifetime of a process.

use std::fmt;

/// Identifies a client session. Session IDs are unique across the ensemble and across restarts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SessionId(pub i64);

impl SessionId {
    /// The ID that means "no session". It appears in transactions that the server creates on its own
    /// (container and TTL expiry), and in the reply to a refused connect request.
    pub const NONE: SessionId = SessionId(0);

    /// The position of the bits that show whether a session is protected. They are the upper four of the 40 bits in
    /// which ZooKeeper has a time.
    const TAG_SHIFT: u32 = 52;
    const PROTECTED_TAG: i64 = 0xe;

    /// Returns whether the session's password comes from the automatic secret.
    pub const fn is_protected(self) -> bool {
        (self.0 >> SessionId::TAG_SHIFT) & 0xf == SessionId::PROTECTED_TAG
    }

    pub(crate) const fn protected(self) -> SessionId {
        self.with_tag(SessionId::PROTECTED_TAG)
    }

    /// Returns the same position in a server's count, for comparing protected ids with others.
    pub(crate) const fn untagged(self) -> SessionId {
        self.with_tag(0)
    }

    const fn with_tag(self, tag: i64) -> SessionId {
        SessionId(self.0 & !(0xf << SessionId::TAG_SHIFT) | tag << SessionId::TAG_SHIFT)
    }

    /// Returns whether both ids are from the same server and have the same tag, and this one is not the older.
    pub(crate) const fn follows(self, other: SessionId) -> bool {
        self.0 >> SessionId::TAG_SHIFT == other.0 >> SessionId::TAG_SHIFT && self.0 >= other.0
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0x{:x}", self.0)
    }
}

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SessionId(0x{:x})", self.0)
    }
}

/// Identifies a client connection within this process. Watches, identities and replies belong to a
/// connection, not to its session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ConnId(pub u64);

impl fmt::Display for ConnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "conn {}", self.0)
    }
}

/// Identifies a member of the ensemble. This is the number in its `myid` file and in its `server.N` line. It
/// is signed, as on the wire, because a leader assigns negative IDs, starting at -1, to learners that do not
/// send one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ServerId(pub i64);

impl ServerId {
    /// The ID that an observer or another non-voter puts in its vote, which means "no candidate" (Java's
    /// `Long.MIN_VALUE`).
    pub const NOBODY: ServerId = ServerId(i64::MIN);
}

impl fmt::Display for ServerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "server.{}", self.0)
    }
}

/// Identifies a connection between a learner and its leader. Each member numbers its own links, so the two
/// ends of a link generally have different IDs for it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct LinkId(pub u64);

impl fmt::Display for LinkId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "link {}", self.0)
    }
}

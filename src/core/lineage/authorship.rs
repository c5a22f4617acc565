//! Records which transactions Oxkeeper has created, because only their digests can show that a tree is wrong.
//!
//! A transaction does not show who created it, and the log must keep ZooKeeper's format. A leader therefore sends
//! the authorship of its history to its learners, which store it with their lineage.

use crate::types::Zxid;

/// The explanation for a mismatch with a digest that Oxkeeper is not known to have computed.
pub const IGNORED_DIGEST: &str = "ignoring a wrong digest that ZooKeeper may have computed; its digests \
    differ after a write to /, and if a path is not ASCII and its character set is not UTF-8; to compare the \
    members' trees, run oxkeeper diff";

/// Who has created the transactions at the end of a history.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Authorship {
    /// ZooKeeper may have created any of them.
    #[default]
    Unknown,
    /// Oxkeeper has created all transactions from this zxid on.
    OxkeeperSince(Zxid),
}

impl Authorship {
    pub(crate) fn is_oxkeepers(self, zxid: Zxid) -> bool {
        matches!(self, Authorship::OxkeeperSince(first) if zxid >= first)
    }

    /// Returns the authorship after an Oxkeeper leader has begun `epoch` on this history.
    pub(crate) fn continued_in(self, epoch: u32) -> Authorship {
        let start = Zxid::new(epoch, 0);
        match self {
            Authorship::Unknown => Authorship::OxkeeperSince(start),
            Authorship::OxkeeperSince(first) => Authorship::OxkeeperSince(first.min(start)),
        }
    }

    pub(super) fn encode(self) -> i64 {
        match self {
            Authorship::Unknown => -1,
            Authorship::OxkeeperSince(first) => first.0,
        }
    }

    /// Decodes a field that earlier releases do not write.
    pub(super) fn decode(field: Option<Zxid>) -> Authorship {
        field.map_or(Authorship::Unknown, Authorship::OxkeeperSince)
    }
}

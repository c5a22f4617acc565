//! What a member claims in an election, and how that is encoded in ZooKeeper's notifications.
//!
//! ZooKeeper ignores the vote of a looking member whose zxid is -1. Oxkeeper uses that value to abstain, and uses the
//! epoch next to it to say why: 0 for a member without data, anything else for a member with data that it cannot
//! vouch for. A ZooKeeper server that starts empty with `db.autocreate=false` sends the former.

use super::ballot::Candidate;
use crate::peer::Notification;
use crate::types::{ServerId, Zxid};
use crate::zab::{Promises, Vote};

/// The zxid in the notifications of a member that abstains.
pub(super) const ABSTAINS: Zxid = Zxid(-1);

/// The vote with which a member enters a round.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Claim {
    /// It votes for itself, with what is durable on its disk.
    Own,
    /// It votes for this candidate, or for a better one.
    For(Vote),
    /// It abstains, and has no data.
    Empty,
    /// It abstains, but its files may hold transactions that no other member has.
    Withheld,
}

impl Claim {
    /// What a notification reveals about the data in the ensemble. Never [`Claim::Own`].
    pub fn of(note: &Notification) -> Claim {
        match (note.zxid, note.peer_epoch) {
            (ABSTAINS | Zxid::ZERO, 0) => Claim::Empty,
            (ABSTAINS, _) => Claim::Withheld,
            _ => Claim::For(Candidate::of(note).vote(note.election_epoch)),
        }
    }

    pub(super) fn candidate(self, me: ServerId, promises: &Promises) -> Candidate {
        let current = i64::from(*promises.current.get());
        match self {
            Claim::Own => Candidate { leader: me, zxid: *promises.last.get(), epoch: current },
            Claim::For(vote) => Candidate { leader: vote.leader, zxid: vote.zxid, epoch: vote.peer_epoch },
            Claim::Empty => Candidate { leader: me, zxid: ABSTAINS, epoch: 0 },
            Claim::Withheld => {
                Candidate { leader: me, zxid: ABSTAINS, epoch: if current == 0 { -1 } else { current } }
            }
        }
    }
}

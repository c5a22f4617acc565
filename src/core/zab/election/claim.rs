//! The vote with which a member enters an election, and how an abstention is encoded in ZooKeeper's
//! notifications.
//!
//! ZooKeeper ignores the vote of a LOOKING member whose zxid is -1. Oxkeeper uses that zxid to abstain, and
//! uses the epoch field to give the reason. Epoch 0 means that the member has no data, and any other epoch
//! means that it has data that it cannot trust. A ZooKeeper server that starts empty with
//! `db.autocreate=false` also sends zxid -1 with epoch 0.

use super::ballot::Candidate;
use crate::peer_proto::Notification;
use crate::types::{ServerId, Zxid};
use crate::zab::{DurableState, Vote};

/// The zxid in the notifications of a member that abstains.
pub(super) const ABSTAINS: Zxid = Zxid(-1);

/// The vote with which a member enters a round.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ElectionClaim {
    /// The member votes for itself, with the history that it has on disk.
    Own,
    /// The member votes for this candidate until it hears of a better one.
    For(Vote),
    /// The member abstains because it has no data.
    Empty,
    /// The member abstains, but its files may hold transactions that no other member has.
    Withheld,
}

impl ElectionClaim {
    /// Returns what a notification reveals about the data in the ensemble. The result is never
    /// [`ElectionClaim::Own`].
    pub(crate) fn of(note: &Notification) -> ElectionClaim {
        match (note.zxid, note.peer_epoch) {
            (ABSTAINS | Zxid::ZERO, 0) => ElectionClaim::Empty,
            (ABSTAINS, _) => ElectionClaim::Withheld,
            _ => ElectionClaim::For(Candidate::of(note).vote(note.election_epoch)),
        }
    }

    /// The candidate that member `me` names in its first notification.
    pub(super) fn candidate(self, me: ServerId, promises: &DurableState) -> Candidate {
        let current = i64::from(*promises.current_epoch.get());
        match self {
            ElectionClaim::Own => Candidate { leader: me, zxid: *promises.last_zxid.get(), epoch: current },
            ElectionClaim::For(vote) => {
                Candidate { leader: vote.leader, zxid: vote.zxid, epoch: vote.peer_epoch }
            }
            ElectionClaim::Empty => Candidate { leader: me, zxid: ABSTAINS, epoch: 0 },
            ElectionClaim::Withheld => {
                // Epoch 0 would be read as `Empty`, so it is replaced with -1.
                Candidate { leader: me, zxid: ABSTAINS, epoch: if current == 0 { -1 } else { current } }
            }
        }
    }
}

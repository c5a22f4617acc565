//! Whether a member's history may count in an election.
//!
//! # Why it matters
//!
//! ZAB keeps a committed transaction because two quorums always share a member. A quorum had the transaction on disk
//! when it was committed. A later leader needs the votes of a quorum, and no member votes for a candidate that has less
//! than it has itself. So the shared member keeps every candidate without the transaction from winning.
//!
//! That argument fails if the shared member has forgotten what it acknowledged. Let A and C hold a transaction that B
//! lacks. If C loses its disk and votes, B and C can elect B. A member that may have forgotten something therefore
//! *abstains*: it sends no vote that counts, and it tells a leader no position that counts towards the quorum for a new
//! epoch. Any leader is then elected by a quorum of the others. That quorum shares a member with the one that
//! committed the transaction, and the shared member is not the forgetful one, so the leader has the transaction.
//!
//! The member counts again once it has written that leader's epoch as `currentEpoch`. The epoch is written after the
//! leader's whole history, so the member then holds everything that was committed with its help.
//!
//! # Exceptions
//!
//! If too many members abstain, no leader is elected. Two states therefore have a way out:
//!
//! * [`History::Suspect`] votes with its log after `initLimit` without a leader. A power cut can put every member into
//!   this state at once. The log is complete if the fault was in memory or in an unacknowledged write. Otherwise a
//!   transaction is lost only if the members that still have it stay away for that long.
//! * [`History::Empty`] and [`History::Unadopted`] vote when the other voters' answers show that no better copy exists.
//!   [`Survey`] has the rules.

use super::survey::{Stance, Survey};
use crate::replica::member::config::Integrity;
use crate::types::{Instant, Zxid, mutant};
use crate::zab::{Claim, Promises};

/// How far a member can vouch for what its disk holds.
#[derive(Debug)]
pub enum History {
    /// The disk holds everything that this member ever acknowledged.
    Trusted,
    /// No transaction and no epoch. A new server and a replaced disk look the same.
    Empty(Survey),
    /// A leader began to fill an empty disk, and its epoch was not written yet. The copy may be incomplete.
    Unadopted(Survey),
    /// The operator forbade an empty database (`db.autocreate=false`), or a repair was interrupted.
    Missing,
    /// The files cannot be read. They may hold more than any other member has.
    Damaged,
    /// The log may have lost its end or could not be truncated, or the tree differs from the ensemble's.
    Suspect {
        /// When the member stops waiting for a leader. Set when an election begins.
        trust_at: Option<Instant>,
    },
}

impl History {
    /// The state after recovery. An empty member waits for silent voters until `wait_until`. With `None` it makes no
    /// survey and votes at once, as in ZooKeeper.
    pub fn of(integrity: Integrity, promises: &Promises, wait_until: Option<Instant>) -> History {
        let is_empty = *promises.last.get() == Zxid::ZERO && *promises.current.get() == 0;
        match (integrity, wait_until) {
            (Integrity::Damaged, _) => History::Damaged,
            (Integrity::Missing, _) => History::Missing,
            // Transactions of an ensemble, but no `currentEpoch`: the first synchronization was interrupted. The member's
            // vote would carry epoch 0 and lose against members that have less, so it is of no use yet.
            _ if promises.is_unadopted() => History::Unadopted(Survey::of_existing_ensemble()),
            (Integrity::Doubtful, _) => History::Suspect { trust_at: None },
            (Integrity::Intact, Some(until)) if is_empty => History::Empty(Survey::new(until)),
            (Integrity::Intact, _) => History::Trusted,
        }
    }

    /// The vote with which the member enters an election.
    pub fn claim(&self) -> Claim {
        match self {
            History::Trusted => Claim::Own,
            History::Empty(survey) | History::Unadopted(survey) => match survey.stance() {
                Stance::Waiting => Claim::Empty,
                Stance::Founding => Claim::Own,
                Stance::Supporting(vote) => Claim::For(vote),
            },
            History::Missing => Claim::Empty,
            // These files may be the best copy, so empty members must not settle for another one (see `Survey`).
            History::Damaged | History::Suspect { .. } => Claim::Withheld,
        }
    }

    /// Whether the member abstains. It then asks its leader for a snapshot, and is not counted until it has it.
    pub fn abstains(&self) -> bool {
        matches!(self.claim(), Claim::Empty | Claim::Withheld)
    }

    /// Whether the member is known to lack history. That is not so for an empty member of a new ensemble.
    pub fn needs_repair(&self) -> bool {
        match self {
            History::Trusted => false,
            History::Empty(survey) => survey.knows_of_data(),
            _ => true,
        }
    }

    /// The survey of the other voters, in the states that have one.
    pub fn survey(&mut self) -> Option<&mut Survey> {
        match self {
            History::Empty(survey) | History::Unadopted(survey) => Some(survey),
            _ => None,
        }
    }

    /// The tree or the log turned out to be wrong.
    pub fn suspect(&mut self) {
        match self {
            History::Trusted => *self = History::Suspect { trust_at: None },
            // These never had a complete history to fall back on, so they must not get the way out of `Suspect`.
            History::Empty(_) | History::Unadopted(_) => *self = History::Missing,
            History::Missing | History::Damaged | History::Suspect { .. } => {}
        }
    }

    /// The tree was rebuilt from the member's own log, which is now the best that the member has.
    pub fn reloaded(&mut self, promises: &Promises) {
        if let History::Suspect { .. } = self {
            *self = History::of(Integrity::Intact, promises, None);
        }
    }

    /// An election begins. A suspect member waits for a leader until `trust_at`.
    ///
    /// The last role may have put a leader's transactions on a disk that was empty, and ended before the epoch was
    /// written. That gives the same state as a restart at that point would.
    pub fn election_begins(&mut self, promises: &Promises, trust_at: Instant) {
        let was_filled = *promises.last.get() > Zxid::ZERO;
        match self {
            _ if promises.is_unadopted() && matches!(self, History::Trusted | History::Suspect { .. }) => {
                *self = History::Unadopted(Survey::of_existing_ensemble());
            }
            History::Suspect { trust_at: at } => *at = Some(trust_at),
            History::Empty(_) | History::Missing | History::Damaged
                if was_filled && mutant::on("unadopted-trusted") =>
            {
                *self = History::Trusted;
            }
            History::Empty(_) if was_filled => *self = History::Unadopted(Survey::of_existing_ensemble()),
            _ => {}
        }
    }

    /// Whether a suspect member has waited long enough for a leader.
    pub fn has_waited(&self, now: Instant) -> bool {
        matches!(self, History::Suspect { trust_at: Some(at) } if now >= *at)
    }

    /// When the state may change without any message, while the member looks for a leader.
    pub fn poll_timeout(&self) -> Option<Instant> {
        match self {
            History::Suspect { trust_at } => *trust_at,
            History::Empty(survey) | History::Unadopted(survey) => survey.poll_timeout(),
            History::Trusted | History::Missing | History::Damaged => None,
        }
    }
}

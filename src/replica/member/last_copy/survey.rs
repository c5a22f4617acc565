//! How a member without data decides whether it may vote.
//!
//! It cannot tell whether it is new or has lost its disk, so it abstains and collects the other voters' notifications.
//!
//! | rule | what it has heard | what it does |
//! |---|---|---|
//! | 1 | every voter, and none has data | votes, which starts a new ensemble |
//! | 2 | no voter with data, until the wait is over | the same, with a warning that names the silent voters |
//! | 3 | every voter, and those with data are no quorum | votes for the best copy, with a warning |
//! | 4 | anything else | keeps abstaining, and joins a leader that the others elect |
//!
//! The third rule loses nothing that still exists: every disk has been accounted for, and the member votes for no
//! candidate below the best one. A voter that withholds its data blocks the rule, because its files may be better.
//!
//! A notification carries the sender's current vote, not its own position. An empty voter that already supports a copy
//! therefore looks like a holder of data. That is harmless: if such voters and the real holders form a quorum, they
//! elect a leader without this member.

use super::warning::Warning;
use crate::peer::{Notification, PeerState};
use crate::types::{Instant, ServerId, Zxid, mutant};
use crate::zab::{Claim, Quorums, Vote};
use std::collections::{BTreeMap, BTreeSet};

/// What the survey allows so far.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stance {
    /// The member abstains.
    Waiting,
    /// The member votes like any other, because no voter is known to have data.
    Founding,
    /// The member votes for the best copy that is left.
    Supporting(Vote),
}

/// What a member without data has heard from the other voters.
#[derive(Debug)]
pub struct Survey {
    /// The latest claim of each voter that is reachable.
    claims: BTreeMap<ServerId, Claim>,
    /// The end of the wait for silent voters; `None` once it has passed.
    wait_until: Option<Instant>,
    /// Some voter had data. This is remembered when that voter goes away, so that the wait cannot end in a new ensemble.
    knows_of_data: bool,
    stance: Stance,
}

impl Survey {
    pub fn new(wait_until: Instant) -> Survey {
        Survey { wait_until: Some(wait_until), knows_of_data: false, ..Survey::of_existing_ensemble() }
    }

    /// For a member whose own files show that the ensemble is not new.
    pub fn of_existing_ensemble() -> Survey {
        Survey { claims: BTreeMap::new(), wait_until: None, knows_of_data: true, stance: Stance::Waiting }
    }

    pub fn stance(&self) -> Stance {
        self.stance
    }

    pub fn knows_of_data(&self) -> bool {
        self.knows_of_data
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.wait_until
    }

    /// Records a voter's notification. `last` is the end of the log of this member, `me`.
    pub fn hear(&mut self, from: ServerId, note: &Notification, me: ServerId, last: Zxid) {
        let claim = match Claim::of(note) {
            Claim::For(_) if mutant::on("emptied-member-votes") => Claim::Empty,
            Claim::For(vote) if vote.zxid.epoch() == 0 && mutant::on("standalone-data-ignored") => {
                Claim::Empty
            }
            // A vote for this member says nothing about the sender's own data. If it repeats the vote that this member
            // casts now, the sender has nothing better. Otherwise it dates from before this member lost its disk: the
            // ensemble had data then, and the sender may still have some.
            Claim::For(vote) if vote.leader == me => {
                let is_echo = note.state == PeerState::Looking && (vote.peer_epoch, vote.zxid) == (0, last);
                if is_echo { Claim::Empty } else { Claim::Withheld }
            }
            claim => claim,
        };
        self.knows_of_data |= claim != Claim::Empty;
        self.claims.insert(from, claim);
    }

    /// The connection to a voter is gone, and it may come back with other data.
    pub fn lost(&mut self, peer: ServerId) {
        self.claims.remove(&peer);
    }

    /// A role has ended, so the claims that led to it are out of date.
    pub fn restart(&mut self) {
        self.claims.clear();
        self.stance = Stance::Waiting;
    }

    /// Applies the rules to what was heard. Returns a warning if the operator should know the outcome.
    pub fn decide(&mut self, me: ServerId, quorums: &Quorums, now: Instant) -> Option<Warning> {
        // The wait ends only once, so its warning is given only once.
        let wait_ends = self.wait_until.take_if(|until| now >= *until).is_some();
        // A reconfiguration may have removed a voter.
        self.claims.retain(|voter, _| quorums.votes(*voter));
        let mut silent = quorums.voters();
        silent.retain(|voter| *voter != me && !self.claims.contains_key(voter));
        let before = self.stance;
        self.stance = self.next_stance(me, quorums, silent.is_empty());
        match self.stance {
            // An observer's stance decides nothing.
            _ if !quorums.votes(me) => None,
            Stance::Waiting if wait_ends && !silent.is_empty() => Some(Warning::WaitsForVoters(silent)),
            stance if stance == before => None,
            Stance::Founding if !silent.is_empty() => Some(Warning::NewEnsemble(silent)),
            Stance::Supporting(vote) if vote.zxid > Zxid::ZERO => Some(Warning::BestCopy(vote)),
            _ => None,
        }
    }

    fn next_stance(&self, me: ServerId, quorums: &Quorums, heard_all: bool) -> Stance {
        // Others may have counted this vote already, so it is kept for as long as the candidate is reachable and votes.
        if let Stance::Supporting(vote) = self.stance
            && matches!(self.claims.get(&vote.leader), Some(Claim::For(_)))
        {
            return self.stance;
        }
        let holders: BTreeSet<ServerId> =
            self.claims.iter().filter(|(_, claim)| **claim != Claim::Empty).map(|(id, _)| *id).collect();
        if holders.is_empty() {
            // Rules 1 and 2. Having heard every voter proves that no data is left anywhere. The end of the wait proves
            // nothing, so it counts only if no voter was ever seen with data.
            let has_waited = self.wait_until.is_none()
                || self.stance == Stance::Founding
                || mutant::on("empty-members-elect");
            let is_new = heard_all || (has_waited && !self.knows_of_data);
            return if is_new { Stance::Founding } else { Stance::Waiting };
        }
        // Rule 3. If the holders are a quorum they elect a leader themselves, and this vote would only add a risk.
        let is_needed = quorums.votes(me) && !quorums.holds(&holders) && !mutant::on("last-copy-unelected");
        let is_withheld = self.claims.values().any(|claim| *claim == Claim::Withheld);
        let votes = self.claims.values().filter_map(|claim| match claim {
            Claim::For(vote) => Some(*vote),
            _ => None,
        });
        // The order is the election's: by epoch, then by zxid, then by id. The candidate must claim data itself, because a
        // vote for it may be left over from before it lost its disk.
        match votes.max_by_key(|vote| (vote.peer_epoch, vote.zxid, vote.leader)) {
            Some(best) if heard_all && is_needed && !is_withheld && holders.contains(&best.leader) => {
                Stance::Supporting(best)
            }
            _ => Stance::Waiting,
        }
    }
}

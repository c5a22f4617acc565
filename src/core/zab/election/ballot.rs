//! Stores received votes, and defines how votes are ranked and when two of them are equal.
//!
//! The ranking is ZooKeeper's `FastLeaderElection.totalOrderPredicate`, and the equality is its
//! `Vote.equals`.

use super::Vote;
use crate::peer_proto::{Notification, PeerState};
use crate::types::{ServerId, Zxid, mutant};
use std::collections::{BTreeMap, BTreeSet};

/// The member that a vote is for, and how recent its history is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Candidate {
    pub leader: ServerId,
    pub zxid: Zxid,
    pub epoch: i64,
}

impl Candidate {
    pub(crate) fn of(note: &Notification) -> Candidate {
        Candidate { leader: note.leader, zxid: note.zxid, epoch: note.peer_epoch }
    }

    /// Whether this candidate ranks higher than `other`.
    pub(crate) fn beats(&self, other: &Candidate) -> bool {
        if mutant::on("vote-by-number") {
            return self.leader > other.leader;
        }
        // The ZAB paper picks the new leader's history by the highest `f.a` (`currentEpoch`) and then by the
        // highest zxid. Ranking candidates in the same order elects a member that already has that history.
        // The epoch comes first because a longer log from an older epoch may end with proposals that a later
        // leader discarded. The server id only breaks ties.
        (self.epoch, self.zxid, self.leader) > (other.epoch, other.zxid, other.leader)
    }

    pub(crate) fn vote(&self, round: i64) -> Vote {
        Vote { leader: self.leader, zxid: self.zxid, peer_epoch: self.epoch, election_epoch: round }
    }
}

/// A vote, together with the state of its sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ReceivedVote {
    pub vote: Vote,
    pub state: PeerState,
    /// Whether the notification had the format of ZooKeeper 3.5 or later. If the sender is settled,
    /// `peer_epoch` is then known to be the epoch of the established leader.
    pub versioned: bool,
}

impl ReceivedVote {
    pub(crate) fn of(note: &Notification) -> ReceivedVote {
        let vote = Candidate::of(note).vote(note.election_epoch);
        ReceivedVote { vote, state: note.state, versioned: note.config.is_some() }
    }

    pub(crate) fn looking(vote: Vote) -> ReceivedVote {
        ReceivedVote { vote, state: PeerState::Looking, versioned: false }
    }

    /// Whether two votes support the same leader.
    fn same(&self, other: &ReceivedVote) -> bool {
        // If either sender is LOOKING, the candidate, zxid, round and epoch must all match.
        if self.state == PeerState::Looking || other.state == PeerState::Looking {
            return self.vote == other.vote;
        }
        // Settled members may have joined the same leader at different times, so their zxids and rounds can
        // differ. Servers older than ZooKeeper 3.5 do not update the epoch in their vote, so the epochs are
        // not compared if one vote has the old format and the other has the new one.
        self.vote.leader == other.vote.leader
            && (self.versioned != other.versioned || self.vote.peer_epoch == other.vote.peer_epoch)
    }
}

/// The latest vote of each member.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct VoteSet(BTreeMap<ServerId, ReceivedVote>);

impl VoteSet {
    pub(crate) fn put(&mut self, from: ServerId, heard: ReceivedVote) {
        self.0.insert(from, heard);
    }

    /// Returns whether there was a vote.
    pub(crate) fn remove(&mut self, from: ServerId) -> bool {
        self.0.remove(&from).is_some()
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// The members whose vote equals `heard`.
    pub(crate) fn agreeing(&self, heard: &ReceivedVote) -> BTreeSet<ServerId> {
        self.0.iter().filter(|(_, other)| heard.same(other)).map(|(&id, _)| id).collect()
    }

    /// Whether member `id` has itself reported that it is LEADING.
    pub(crate) fn is_leading(&self, id: ServerId) -> bool {
        self.0.get(&id).is_some_and(|heard| heard.state == PeerState::Leading)
    }
}

//! Verifies the leader's invariants. The simulator and the unit tests call this after every step; a server does not.

use super::peers::PeerStage;
use super::{Leader, LeaderStage};
use crate::types::{Zxid, invariant};
use crate::zab::window::follows;
use std::collections::BTreeSet;

impl Leader {
    /// Panics if an invariant does not hold.
    pub(crate) fn check(&self) {
        if self.stage != LeaderStage::SteppedDown {
            self.check_epoch();
            self.check_proposals();
            self.check_learners();
        }
    }

    fn has_persisted_epoch(&self) -> bool {
        !matches!(self.stage, LeaderStage::CollectingEpochs { .. } | LeaderStage::PersistingEpoch { .. })
    }

    fn check_epoch(&self) {
        let epoch = self.epoch;
        let accepted = *self.durable.accepted_epoch.get();
        let current = *self.durable.current_epoch.get();
        if self.has_persisted_epoch() {
            invariant!(accepted >= epoch, "epoch {epoch} is in use, but acceptedEpoch is {accepted}");
        }
        if self.is_serving() {
            invariant!(current == epoch, "epoch {epoch} is established, but currentEpoch is {current}");
        }
    }

    fn check_proposals(&self) {
        if !self.is_serving() {
            invariant!(self.outstanding.is_empty(), "a leader that is not established has proposals");
            return;
        }
        let mut last = self.committed();
        for zxid in self.outstanding.iter().map(|entry| entry.proposal.zxid) {
            invariant!(follows(last, zxid), "proposal {zxid} does not directly follow {last}");
            last = zxid;
        }
        let proposed = self.proposed;
        let expected = last.max(Zxid::new(self.epoch, 0));
        invariant!(proposed == expected, "{proposed} was proposed, but the history ends at {last}");
        invariant!(
            proposed.epoch() == self.epoch && proposed.counter() < self.config.epoch_end,
            "{proposed} is outside epoch {}",
            self.epoch
        );
        let logged = *self.durable_end().get();
        invariant!(logged <= proposed, "the leader has logged {logged}, but proposed only {proposed}");
    }

    fn check_learners(&self) {
        let mut servers = BTreeSet::from([self.config.me]);
        let furthest = match self.stage {
            LeaderStage::Serving => PeerStage::Active,
            LeaderStage::Synchronising { .. } => PeerStage::Synced,
            LeaderStage::ProposingEpoch { .. } => PeerStage::EpochAcked,
            _ => PeerStage::Identified,
        };
        for (link, peer) in self.peers.iter().filter(|(_, peer)| peer.stage >= PeerStage::Identified) {
            let server = peer.server;
            invariant!(servers.insert(server), "{server} could count twice towards a quorum");
            invariant!(
                peer.stage <= furthest,
                "{server} is {:?} while the leader is {:?}",
                peer.stage,
                self.stage
            );
            invariant!(
                peer.acked <= self.proposed || self.is_extra_txn(link, peer.acked),
                "{server} is credited with {}, which was never proposed",
                peer.acked
            );
        }
    }
}

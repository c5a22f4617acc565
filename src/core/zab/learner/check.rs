//! Verifies the learner's invariants. The simulator and the unit tests call this after every step; a server does not.

use super::{Learner, LearnerStage};
use crate::types::invariant;
use crate::zab::window::follows;

impl Learner {
    /// Panics if an invariant does not hold.
    pub(crate) fn check(&self) {
        if self.stage == LearnerStage::Left {
            return;
        }
        self.check_epoch();
        self.check_history();
        self.check_acknowledgements();
        invariant!(self.held.is_empty() || self.must_hold_packets(), "packets are held in {:?}", self.stage);
        let bytes: usize = self.held.iter().map(Self::held_size).sum();
        invariant!(bytes == self.held_bytes, "{bytes} bytes are held, but {} are counted", self.held_bytes);
    }

    fn has_acked_newleader(&self) -> bool {
        matches!(self.stage, LearnerStage::AwaitingUpToDate | LearnerStage::Serving)
    }

    /// A member whose tree is ahead of its log, and cannot be rebuilt, asks for a snapshot that replaces both.
    fn awaits_requested_snapshot(&self) -> bool {
        let is_synchronizing = matches!(self.stage, LearnerStage::Syncing | LearnerStage::Adopting { .. });
        self.config.request_snapshot && !is_synchronizing && !self.has_acked_newleader()
    }

    fn check_epoch(&self) {
        let epoch = self.epoch;
        let accepted = *self.durable.accepted_epoch.get();
        let current = *self.durable.current_epoch.get();
        if !matches!(self.stage, LearnerStage::Registering | LearnerStage::PersistingEpoch { .. }) {
            invariant!(accepted >= epoch, "epoch {epoch} was acknowledged, but acceptedEpoch is {accepted}");
        }
        if self.has_acked_newleader() {
            invariant!(
                current == epoch,
                "NEWLEADER of epoch {epoch} was acknowledged, but currentEpoch is {current}"
            );
        }
    }

    fn check_history(&self) {
        let mut last = self.window.end();
        invariant!(self.reported_commit <= last, "{} was delivered before its commit", self.reported_commit);
        for zxid in self.uncommitted.iter().map(|proposal| proposal.zxid) {
            invariant!(follows(last, zxid), "proposal {zxid} does not directly follow {last}");
            invariant!(zxid.epoch() <= self.epoch, "proposal {zxid} is later than epoch {}", self.epoch);
            last = zxid;
        }
        invariant!(
            last == self.last_appended || self.awaits_requested_snapshot(),
            "the history ends at {last}, but the log at {}",
            self.last_appended
        );
    }

    fn check_acknowledgements(&self) {
        let synced = *self.durable.last_zxid.get();
        invariant!(self.to_ack.iter().is_sorted_by(|a, b| follows(**a, **b)), "an ACK would be left out");
        if self.config.observer {
            invariant!(self.to_ack.is_empty(), "an observer is about to acknowledge a proposal");
        } else if self.has_acked_newleader() {
            // Exactly the proposals that are not on disk yet still need their ACK.
            match self.to_ack.front() {
                Some(&next) => {
                    invariant!(follows(synced, next), "the next ACK is {next}, but the disk has {synced}")
                }
                None => invariant!(
                    self.last_appended <= synced,
                    "proposals after {synced} were acknowledged early"
                ),
            }
        }
    }
}

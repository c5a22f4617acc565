//! The stages of a leader, each with the state that exists only while it lasts.

use crate::types::{Instant, ServerId};
use std::collections::BTreeSet;

/// The leader's progress through the protocol. It steps down unless it completes a stage by its `deadline`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum LeaderStage {
    /// Discovery: waiting for a quorum to report its accepted epochs (FOLLOWERINFO).
    CollectingEpochs {
        deadline: Instant,
        elected_at: Instant,
        /// The members that voted for this leader in the election.
        supporters: BTreeSet<ServerId>,
        /// The voters whose accepted epoch is known, including the leader.
        reported_by: BTreeSet<ServerId>,
    },
    /// Discovery: writing the new epoch to `acceptedEpoch`.
    PersistingEpoch { deadline: Instant },
    /// Discovery: waiting for a quorum to accept the new epoch (ACKEPOCH).
    ProposingEpoch {
        deadline: Instant,
        /// The voters that have accepted the new epoch, including the leader.
        accepted_by: BTreeSet<ServerId>,
    },
    /// Synchronization: waiting for a quorum to acknowledge NEWLEADER.
    Synchronising { deadline: Instant },
    /// Broadcast: the leader is established.
    Serving,
    /// The leader has stepped down, and ignores all further input.
    SteppedDown,
}

impl LeaderStage {
    pub(super) fn deadline(&self) -> Option<Instant> {
        match *self {
            LeaderStage::CollectingEpochs { deadline, .. }
            | LeaderStage::PersistingEpoch { deadline }
            | LeaderStage::ProposingEpoch { deadline, .. }
            | LeaderStage::Synchronising { deadline } => Some(deadline),
            LeaderStage::Serving | LeaderStage::SteppedDown => None,
        }
    }

    pub(super) fn phase_name(&self) -> &'static str {
        match self {
            LeaderStage::CollectingEpochs { .. }
            | LeaderStage::PersistingEpoch { .. }
            | LeaderStage::ProposingEpoch { .. } => "discovery",
            LeaderStage::Synchronising { .. } => "synchronization",
            LeaderStage::Serving | LeaderStage::SteppedDown => "broadcast",
        }
    }
}

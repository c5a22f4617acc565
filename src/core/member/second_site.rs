//! Answers the questions that the phases of a member have about the second site. If the ensemble has no
//! second site, every method returns a value that imposes no restriction.
//!
//! Each promotion of a site starts a new [`Generation`], which is a range of epochs. A member moves to a new
//! generation in three steps:
//!
//! 1. It learns that the generation exists, usually from a heartbeat.
//! 2. It *writes* the generation's first epoch to disk as `acceptedEpoch`.
//! 3. It *adopts* the generation by synchronizing with one of its leaders.
//!
//! The protocol between the sites is implemented in [`Sites`].

use super::config::MemberConfig;
use super::last_copy::HistoryState;
use crate::peer_proto::HistoryPosition;
use crate::types::random::SplitMix64;
use crate::types::{Generation, Instant};
use crate::zab::DurableState;
use crate::zab::sites::Sites;

#[derive(Debug)]
pub(super) struct SecondSite {
    sites: Option<Box<Sites>>,
}

/// The reason why the winner of an election must not become the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MustNotLead {
    #[error(
        "this member cannot lead because all epochs of this generation are used up; promote the other site"
    )]
    EpochsUsedUp,
    #[error(
        "this member won the election but cannot lead, because another member has newer transactions; \
         start that member, or run oxkeeper promote --dry-run for details"
    )]
    Outdated,
}

impl SecondSite {
    pub(crate) fn new(config: &MemberConfig, promises: &DurableState, now: Instant) -> SecondSite {
        // The generation is not stored separately. It is the one that contains `acceptedEpoch`.
        let generation = Generation::of(*promises.accepted_epoch.get());
        let run = SplitMix64::new(config.seed).below(u64::MAX);
        let sites = (!config.second_site.is_empty()).then(|| {
            Box::new(Sites::new(config.me, &config.ensemble, &config.second_site, generation, run, now))
        });
        SecondSite { sites }
    }

    /// Returns `None` if there is no second site.
    pub(crate) fn get(&self) -> Option<&Sites> {
        self.sites.as_deref()
    }

    /// Returns whether committed transactions must survive between this member's epoch and `epoch`. They
    /// need not if a site was promoted in between.
    pub(crate) fn must_keep_commits(&self, promises: &DurableState, epoch: u32) -> bool {
        let epochs = [epoch, *promises.current_epoch.get()];
        self.get().is_none_or(|sites| epochs.map(Generation::of) == [sites.generation(); 2])
    }

    /// Returns whether a site was promoted between the two epochs.
    pub(crate) fn is_promoted_between(&self, earlier: u32, later: u32) -> bool {
        self.get().is_some() && Generation::of(earlier) != Generation::of(later)
    }

    pub(crate) fn get_mut(&mut self) -> Option<&mut Sites> {
        self.sites.as_deref_mut()
    }

    /// Returns whether this member belongs to the standby site.
    pub(crate) fn is_standby(&self) -> bool {
        self.get().is_some_and(Sites::is_standby)
    }

    /// Returns whether the other site may have been promoted without this member's knowledge.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.get().is_some_and(|sites| !sites.is_confirmed())
    }

    /// Returns the current generation if its first epoch has not been written to disk yet.
    pub(crate) fn unwritten_generation(
        &self,
        promises: &DurableState,
        history: &HistoryState,
    ) -> Option<Generation> {
        // Writing an epoch makes the disk move damaged files aside. That must not happen until there is a
        // leader that can replace them.
        if matches!(history, HistoryState::Missing | HistoryState::Damaged) {
            return None;
        }
        let generation = self.get()?.generation();
        (*promises.accepted_epoch.get() < generation.first_epoch()).then_some(generation)
    }

    /// Returns the current generation if this member has not yet synchronized with one of its leaders.
    pub(crate) fn unadopted_generation(&self, promises: &DurableState) -> Option<Generation> {
        let generation = self.get()?.generation();
        (*promises.current_epoch.get() < generation.first_epoch()).then_some(generation)
    }

    /// Checks whether this member may lead after it has won an election.
    pub(crate) fn check_may_lead(&self, promises: &DurableState) -> Result<(), MustNotLead> {
        let Some(sites) = self.get() else { return Ok(()) };
        if *promises.accepted_epoch.get() >= sites.generation().last_epoch() {
            // The next epoch would belong to the next generation, so other members would mistake it for a
            // promotion of the other site.
            return Err(MustNotLead::EpochsUsedUp);
        }
        // An election compares only the members that take part in it. After a promotion, the most recent copy
        // of the data may be on a member that did not take part.
        if sites.may_lead(position(promises)) { Ok(()) } else { Err(MustNotLead::Outdated) }
    }
}

/// Returns the durable `currentEpoch` and last zxid, which together show how recent this member's history is.
pub(super) fn position(promises: &DurableState) -> HistoryPosition {
    HistoryPosition { epoch: *promises.current_epoch.get(), last: *promises.last_zxid.get() }
}

//! What the phases need to know about a second site. Every question has a neutral answer in an ensemble without one.
//!
//! Each promotion of a site begins a new [`Generation`], which is a range of epochs. A member goes through three steps
//! with it: it *hears* of the generation, it *writes* the generation's first epoch as `acceptedEpoch`, and it *adopts*
//! the generation by synchronizing with one of its leaders. [`Sites`] has the protocol.

use super::config::MemberConfig;
use super::last_copy::History;
use crate::peer::Position;
use crate::types::{Generation, Instant};
use crate::zab::Promises;
use crate::zab::sites::Sites;

#[derive(Debug)]
pub(super) struct SecondSite {
    sites: Option<Box<Sites>>,
}

/// Why the winner of an election must not lead.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum MustNotLead {
    #[error("the epochs of this generation are used up: promote the other site")]
    EpochsUsedUp,
    #[error(
        "elected, but another member has newer transactions: start it, or see oxkeeper promote --dry-run"
    )]
    Outdated,
}

impl SecondSite {
    pub fn new(config: &MemberConfig, promises: &Promises, now: Instant) -> SecondSite {
        let generation = Generation::of(*promises.accepted.get());
        let sites = (!config.second_site.is_empty())
            .then(|| Box::new(Sites::new(config.me, &config.ensemble, &config.second_site, generation, now)));
        SecondSite { sites }
    }

    /// `None` without a second site.
    pub fn get(&self) -> Option<&Sites> {
        self.sites.as_deref()
    }

    pub fn get_mut(&mut self) -> Option<&mut Sites> {
        self.sites.as_deref_mut()
    }

    /// Whether this member belongs to the standby site.
    pub fn stands_by(&self) -> bool {
        self.get().is_some_and(Sites::stands_by)
    }

    /// Whether the other site may have been promoted without this member's knowledge.
    pub fn is_unconfirmed(&self) -> bool {
        self.get().is_some_and(|sites| !sites.is_confirmed())
    }

    /// The current generation, if it still has to be written to disk.
    pub fn unwritten_generation(&self, promises: &Promises, history: &History) -> Option<Generation> {
        // Writing an epoch moves damaged files aside, which must wait until there is a leader to replace them.
        if matches!(history, History::Missing | History::Damaged) {
            return None;
        }
        let generation = self.get()?.generation();
        (*promises.accepted.get() < generation.first_epoch()).then_some(generation)
    }

    /// The current generation, if this member has not yet synchronized with one of its leaders.
    pub fn unadopted_generation(&self, promises: &Promises) -> Option<Generation> {
        let generation = self.get()?.generation();
        (*promises.current.get() < generation.first_epoch()).then_some(generation)
    }

    /// Checks whether this member may lead after it has won an election.
    pub fn check_may_lead(&self, promises: &Promises) -> Result<(), MustNotLead> {
        let Some(sites) = self.get() else { return Ok(()) };
        if *promises.accepted.get() >= sites.generation().last_epoch() {
            // The next epoch would belong to the next generation, and look like a promotion of the other site.
            return Err(MustNotLead::EpochsUsedUp);
        }
        // An election compares only the members that take part in it, and the newest copy may be on another one.
        if sites.may_lead(position(promises)) { Ok(()) } else { Err(MustNotLead::Outdated) }
    }
}

/// How far this member's durable history reaches.
pub(super) fn position(promises: &Promises) -> Position {
    Position { epoch: *promises.current.get(), last: *promises.last.get() }
}

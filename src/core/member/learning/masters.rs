//! Chooses the *master* of a learner, which is the member that it connects to.
//!
//! A follower's master is always the leader. If `observerMasterPort` is set, an observer connects to a
//! follower instead, which reduces the load on the leader.

use crate::member::context::MemberContext;
use crate::types::ServerId;
use std::collections::VecDeque;
use std::time::Duration;

/// Remembers which masters have been tried. This state is kept across attempts to follow a leader.
#[derive(Debug, Default)]
pub(crate) struct MasterSelector {
    /// The voters that an observer has not tried yet in the current pass, in the order in which it will try
    /// them.
    untried: VecDeque<ServerId>,
    /// The master of the previous attempt, if that attempt ended before synchronization had finished.
    failed: Option<ServerId>,
    /// The master and the epoch under which this member last served clients as a learner.
    served: Option<(ServerId, u32)>,
}

/// The member to connect to, and how long to wait before connecting.
#[derive(Clone, Copy, Debug)]
pub(super) struct MasterChoice {
    pub master: ServerId,
    pub pause: Duration,
}

impl MasterSelector {
    pub(crate) fn set_failed(&mut self, master: Option<ServerId>) {
        self.failed = master;
    }

    pub(crate) fn set_served(&mut self, master: ServerId, epoch: u32) {
        self.served = Some((master, epoch));
    }

    /// Returns the epoch in which this member last served clients, if it did so through another master.
    pub(super) fn epoch_served_elsewhere(&self, master: ServerId) -> Option<u32> {
        self.served.filter(|(previous, _)| *previous != master).map(|(_, epoch)| epoch)
    }

    pub(super) fn has_just_failed(&self, master: ServerId) -> bool {
        self.failed == Some(master)
    }

    pub(super) fn choose_for_observer(&mut self, leader: ServerId, cx: &mut MemberContext) -> MasterChoice {
        if !cx.config.relays {
            return MasterChoice { master: leader, pause: cx.random.pause(cx.config.reconnect_delay) };
        }
        // In a standby site, one member connects to the leader and relays to the others, so that each
        // transaction is sent between the sites only once.
        if let Some(sites) = cx.second_site.get().filter(|sites| sites.is_standby()) {
            return MasterChoice {
                master: sites.relay(self.failed).unwrap_or(leader),
                pause: Duration::ZERO,
            };
        }
        let active = cx.membership.active();
        // A reconfiguration may have removed a voter since the pass started.
        self.untried.retain(|id| active.is_voter(*id));
        // The leader may have changed too, and must still be the last resort.
        self.untried.make_contiguous().sort_by_key(|id| *id == leader);
        let mut pause = Duration::ZERO;
        if self.untried.is_empty() {
            // Start a new pass over the voters. The random order spreads the observers over the followers.
            // The leader comes last, as a fallback in case no follower is relaying.
            pause = cx.random.pause(cx.config.reconnect_delay);
            let mut followers: Vec<ServerId> =
                active.voters().iter().copied().filter(|id| *id != leader).collect();
            cx.random.shuffle(&mut followers);
            self.untried = followers.into_iter().chain([leader]).collect();
        }
        MasterChoice { master: self.untried.pop_front().unwrap_or(leader), pause }
    }
}

//! Chooses the *master* of a learner: the member that it connects to.
//!
//! A follower's master is the leader. With `observerMasterPort`, an observer connects to a follower instead, which takes
//! load off the leader.

use crate::replica::member::context::Context;
use crate::types::ServerId;
use std::collections::VecDeque;
use std::time::Duration;

/// What a member remembers from one attempt at learning to the next.
#[derive(Debug, Default)]
pub struct Masters {
    /// The voters that an observer has not tried in this pass, in the order in which it will.
    untried: VecDeque<ServerId>,
    /// The master of the last attempt, if that attempt ended before this member served clients.
    failed: Option<ServerId>,
}

/// Whom to connect to, and how long to wait first.
#[derive(Clone, Copy, Debug)]
pub(super) struct Choice {
    pub master: ServerId,
    pub pause: Duration,
}

impl Masters {
    pub fn set_failed(&mut self, master: Option<ServerId>) {
        self.failed = master;
    }

    pub(super) fn has_just_failed(&self, master: ServerId) -> bool {
        self.failed == Some(master)
    }

    pub(super) fn choose_for_observer(&mut self, leader: ServerId, cx: &mut Context) -> Choice {
        if !cx.config.relays {
            return Choice { master: leader, pause: cx.random.pause(cx.config.reconnect_delay) };
        }
        // One member of a standby site learns from the leader and the others learn from that member, so that each
        // transaction travels between the sites only once.
        if let Some(sites) = cx.second_site.get().filter(|sites| sites.stands_by()) {
            return Choice { master: sites.relay(self.failed).unwrap_or(leader), pause: Duration::ZERO };
        }
        let active = cx.membership.active();
        self.untried.retain(|id| active.votes(*id));
        let mut pause = Duration::ZERO;
        if self.untried.is_empty() {
            // A new pass. The random order spreads the observers over the followers. The leader comes last, in case no
            // follower relays.
            pause = cx.random.pause(cx.config.reconnect_delay);
            let mut followers: Vec<ServerId> =
                active.voters().iter().copied().filter(|id| *id != leader).collect();
            cx.random.shuffle(&mut followers);
            self.untried = followers.into_iter().chain([leader]).collect();
        }
        Choice { master: self.untried.pop_front().unwrap_or(leader), pause }
    }
}

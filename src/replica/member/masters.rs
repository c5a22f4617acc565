//! Whom an observer connects to: followers that serve observers, one after the other, or the leader.
//!
//! # Invariants
//!
//! * Every follower with a vote is tried once, in an order of chance, before one is tried again; then the leader is, as
//!   nobody may serve observers but it.
//! * Who is no member with a vote any more is not tried.
//! * One member of a standby site learns from the leader and the others through it: a transaction crosses once.

use super::Member;
use crate::types::ServerId;
use std::time::Duration;

impl Member {
    /// Does this member serve observers while it learns?
    pub(super) fn relays(&self) -> bool {
        let stands_by = self.sites.as_ref().is_some_and(|sites| sites.stands_by());
        self.config.relays && (stands_by || !self.membership.observes())
    }

    /// Whom to connect to, and how long to wait before: everybody was tried, so that it is the same ones again.
    pub(super) fn next_master(&mut self, leader: ServerId) -> (ServerId, Duration) {
        let millis = u64::try_from(self.config.reconnect_delay.as_millis()).unwrap_or(u64::MAX);
        if !self.config.relays {
            return (leader, Duration::from_millis(self.draw(millis)));
        }
        if let Some(sites) = self.sites.as_ref().filter(|sites| sites.stands_by()) {
            return (sites.relay(self.left).unwrap_or(leader), Duration::ZERO);
        }
        let quorum = self.membership.active().clone();
        self.masters.left.retain(|id| quorum.votes(*id));
        let mut pause = 0;
        if self.masters.left.is_empty() {
            pause = self.draw(millis);
            let mut followers: Vec<ServerId> =
                quorum.voters().iter().copied().filter(|id| *id != leader).collect();
            for end in (1..followers.len()).rev() {
                let at = self.draw(end as u64 + 1);
                followers.swap(end, usize::try_from(at).unwrap_or_default());
            }
            self.masters.left = followers.into_iter().chain([leader]).collect();
        }
        let next = self.masters.left.pop_front().unwrap_or(leader);
        (next, Duration::from_millis(pause))
    }
}

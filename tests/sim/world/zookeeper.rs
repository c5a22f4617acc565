//! Makes a member behave like a ZooKeeper server, as far as its peers and clients can tell from its timing.
//!
//! Such a member detects no silence, holds no clients, has no lease, and pings twice per tick. Probes, the history in
//! a vote and the data of a ping are removed from what it sends and receives. It still runs Oxkeeper's election,
//! storage and session tracker, so it has none of ZooKeeper's own bugs. `tests/interop` covers the real server.

use super::World;
use crate::leases::Failover;
use crate::net::MemberIndex;
use oxkeeper_core::member::MemberConfig;
use std::time::Duration;

pub(super) fn configure(config: &mut MemberConfig) {
    config.peer_silence = None;
    config.ping_interval = config.tick / 2;
    config.election_hold = Duration::ZERO;
    config.empty_wait = Some(Duration::ZERO);
    config.record_commits = false;
}

impl World {
    /// Returns whether both members understand Oxkeeper's extensions of the protocol.
    pub(super) fn are_native(&self, a: MemberIndex, b: MemberIndex) -> bool {
        !self.plan.shape.is_zookeeper(a) && !self.plan.shape.is_zookeeper(b)
    }

    /// Returns whether the member's clients are promised to notice a lost session in time (I16).
    pub(super) fn protects_clients(&self, who: MemberIndex) -> bool {
        let page = &self.book.members[who];
        page.failover != Failover::WithoutLeases && self.are_native(who, page.leader.unwrap_or(who))
    }
}

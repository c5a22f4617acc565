//! I17: a majority of voters that can all reach each other has a working leader within a bound, whatever else is
//! cut.
//!
//! The bound is `Plan::leader_within`. The conditions are sampled once per tick, and the bound starts again whenever
//! the network or the set of running members changes.

use super::{Check, Observation, View};
use crate::heap::{SECOND, Time};
use crate::net::{MemberIndex, Port};
use oxkeeper::types::ServerRole;

#[derive(Default)]
pub struct LeaderInTime {
    /// For each two voters, whether both are running and can connect to each other on both ports.
    connected: Vec<Vec<bool>>,
    /// When `connected` last changed, or a leader last had a majority.
    since: Time,
}

impl Check for LeaderInTime {
    fn number(&self) -> u8 {
        17
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let &Observation::Network { net, voters, bound } = seen else { return Ok(()) };
        let pages = &view.book.members[..voters];
        let can_connect = |a: MemberIndex, b: MemberIndex| {
            let is_open = net.connects(a, b, Port::Election) && net.accepts(a, b) && net.accepts(b, a);
            pages[a].up && pages[b].up && (a == b || is_open)
        };
        let connected: Vec<Vec<bool>> =
            (0..voters).map(|a| (0..voters).map(|b| can_connect(a, b)).collect()).collect();
        let works = |leader: MemberIndex| {
            let follows = |who: &MemberIndex| {
                let page = &pages[*who];
                page.serving && page.epoch == pages[leader].epoch && net.connects(*who, leader, Port::Quorum)
            };
            pages[leader].role == ServerRole::Leader && (0..voters).filter(follows).count() * 2 > voters
        };
        if connected != self.connected || (0..voters).any(works) || !has_connected_majority(&connected) {
            self.since = view.now;
        }
        self.connected = connected;
        if view.now - self.since > bound {
            return Err(format!(
                "a connected majority has had no leader for {} s",
                (view.now - self.since) / SECOND
            ));
        }
        Ok(())
    }
}

fn has_connected_majority(connected: &[Vec<bool>]) -> bool {
    let voters = connected.len();
    (0..1u32 << voters).filter(|set| set.count_ones() as usize * 2 > voters).any(|set| {
        let members = || (0..voters).filter(move |who| set >> who & 1 == 1);
        members().all(|a| members().all(|b| connected[a][b]))
    })
}

//! I17: a majority of healthy voters that can all reach each other has a working leader within a bound, whatever
//! else is cut.
//!
//! The bound is `Plan::leader_within`. The conditions are sampled once per second, and the bound starts again whenever
//! the network or the set of healthy members changes. After a reconfiguration, the members must be a majority of
//! every configuration that may be in effect.
//!
//! No inquiry shows that only a candidate's quorum port is unreachable. Several candidates may then have to fail, each
//! with twice the patience of the one before, so the bound is doubled. The members keep that patience until they serve.
//!
//! ZooKeeper leaves a role only after `syncLimit` or `initLimit`, and so do its learners. If the majority needs a
//! member in such a role, these limits are added to the bound. A connection to ZooKeeper is not renewed after a
//! partition either, so a majority that needs one may wait for TCP for as long as the partition had lasted. The same
//! holds for a member with `peerSilenceMs=0`, which turning leases off requires.

use super::{Check, Observation, Survey, View};
use crate::book::voters;
use crate::heap::{SECOND, Time};
use crate::net::{MemberIndex, Port};
use oxkeeper_core::types::ServerRole;

/// A set of members, with one bit for each index.
type Members = u32;

#[derive(Default)]
pub struct LeaderInTime {
    /// For each healthy member, the healthy members to which it can connect on both ports.
    connected: Vec<Members>,
    /// When `connected` last changed, or a leader last had a majority.
    since: Time,
    /// When a majority last depended on ZooKeeper's timeouts.
    delayed_until: Time,
    /// When a majority was last connected.
    connected_at: Time,
    /// When TCP has resumed all connections after the last time without a connected majority.
    resumed_at: Time,
    /// Whether a quorum port has been unreachable since a leader last had a majority.
    had_deaf_candidates: bool,
}

impl Check for LeaderInTime {
    fn number(&self) -> u8 {
        17
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let Observation::Survey(survey) = seen else { return Ok(()) };
        let all = || 0..view.book.members.len();
        let connected: Vec<Members> =
            all().map(|a| set_of(all().filter(|b| can_connect(survey, a, *b)))).collect();
        let has_changed = std::mem::replace(&mut self.connected, connected) != self.connected;
        if !all().any(|who| view.lacks_fast_failover(who))
            || has_connected_majority(view, &self.connected, set_of(all()))
        {
            self.connected_at = view.now;
        } else if view.shape.tcp_backoff {
            self.resumed_at = view.now + (view.now - self.connected_at);
        }
        let is_led = has_working_leader(view, survey);
        let is_deaf =
            |a, b| survey.net.connects(a, b, Port::Election) && !survey.net.connects(a, b, Port::Quorum);
        let has_deaf_candidates = all().any(|a| all().any(|b| is_deaf(a, b)));
        self.had_deaf_candidates = !is_led && (self.had_deaf_candidates || has_deaf_candidates);
        let Some(bound) = survey.leader_within.filter(|_| !has_changed && !is_led) else {
            self.since = view.now;
            return Ok(());
        };
        if !has_connected_majority(view, &self.connected, set_of(all())) {
            self.since = view.now;
        }
        let awaits_tcp = |who| view.lacks_fast_failover(who) && view.now < self.resumed_at;
        let prompt = set_of(all().filter(|who| !awaits_timeout(view, *who) && !awaits_tcp(*who)));
        if !has_connected_majority(view, &self.connected, prompt) {
            self.delayed_until = view.now;
        }
        let ticks = view.shape.ticks;
        let start = self.delayed_until.clamp(self.since, self.since + ticks.sync_time() + ticks.init_time());
        if view.now > start + if self.had_deaf_candidates { 2 * bound } else { bound } {
            return Err(format!(
                "a connected majority has had no leader for {} s",
                (view.now - self.since) / SECOND
            ));
        }
        Ok(())
    }
}

/// Returns whether a quorum serves under a leader that it can reach.
pub(super) fn has_working_leader(view: &View<'_>, survey: &Survey<'_>) -> bool {
    let pages = &view.book.members;
    let Some(leader) = view.book.leader().filter(|leader| pages[*leader].resumes_at <= view.now) else {
        return false;
    };
    let follows = |who: &MemberIndex| {
        let page = &pages[*who];
        page.serving && page.epoch == pages[leader].epoch && survey.net.connects(*who, leader, Port::Quorum)
    };
    view.book.is_quorum(&(0..pages.len()).filter(follows).collect())
}

fn can_connect(survey: &Survey<'_>, a: MemberIndex, b: MemberIndex) -> bool {
    let net = survey.net;
    let is_open = net.connects(a, b, Port::Election) && net.accepts(a, b) && net.accepts(b, a);
    survey.healthy[a] && survey.healthy[b] && (a == b || is_open)
}

/// Returns whether the member has a role that it gives up only after `syncLimit` or `initLimit`.
pub(super) fn awaits_timeout(view: &View<'_>, who: MemberIndex) -> bool {
    let page = &view.book.members[who];
    page.role != ServerRole::Looking
        && page.leader.into_iter().chain([who]).any(|member| view.lacks_fast_failover(member))
}

fn set_of(members: impl IntoIterator<Item = MemberIndex>) -> Members {
    members.into_iter().map(|who| 1 << who).sum()
}

fn has_connected_majority(view: &View<'_>, connected: &[Members], among: Members) -> bool {
    let configurations: Vec<Members> = view.book.ensembles.iter().map(|e| set_of(voters(e))).collect();
    (1..=among).filter(|set| set & among == *set).any(|set| {
        configurations.iter().all(|voters| (set & voters).count_ones() * 2 > voters.count_ones())
            && connected.iter().enumerate().all(|(who, peers)| set >> who & 1 == 0 || peers & set == set)
    })
}

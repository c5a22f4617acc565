//! The liveness phase: faults have ended, everything has to come back in time.
//!
//! # Invariants
//!
//! * The limit is three times initLimit and a long election.
//! * At its end every request is answered, every member of the configuration serves, and all
//!   trees are equal.

use super::{INIT_LIMIT, TICK, World};
use crate::book::id;
use crate::check::Seen;
use crate::clients::Phase;
use crate::heap::{SECOND, Time};
use crate::history::dump;
use crate::net::Who;
use crate::plan::Expect;
use oxkeeper::types::ServerRole;

/// An election with its back-off.
const ELECTION: Time = 4 * SECOND;

impl World {
    /// Heals everything and waits for it.
    pub(super) fn live(&mut self) {
        self.heal();
        let limit = self.heap.now() + 3 * (Time::from(INIT_LIMIT) * TICK + ELECTION);
        let mut what = self.unsettled();
        while what.is_some() && self.heap.now() < limit {
            self.until(self.heap.now() + SECOND / 2);
            what = self.unsettled();
        }
        self.must(what);
        // Traffic as it should be, then silence: what is under way ends.
        let limit = self.heap.now() + 60 * SECOND;
        self.until(self.heap.now() + 2 * SECOND);
        while self.acknowledged() < self.plan.writes && self.heap.now() < limit {
            self.until(self.heap.now() + SECOND);
        }
        self.asking = false;
        let limit = self.heap.now() + 3 * (Time::from(INIT_LIMIT) * TICK + ELECTION);
        let mut what = self.open_requests();
        while what.is_some() && self.heap.now() < limit {
            self.until(self.heap.now() + SECOND / 2);
            what = self.open_requests();
        }
        self.must(what);
        self.until(self.heap.now() + 2 * TICK);
        let differs = self.differences();
        self.must(differs);
    }

    pub(super) fn must(&mut self, what: Option<String>) {
        if let Some(what) = what {
            self.see(&Seen::Stuck { what: &what });
        }
    }

    /// Holds every running member to [`Plan::longest_outage`](crate::plan::Plan::longest_outage), to within a tick.
    pub(super) fn check_outages(&mut self) {
        let Some(limit) = self.plan.longest_outage else { return };
        let now = self.heap.now();
        for who in 0..self.machines.len() {
            let page = &self.book.pages[who];
            let since = &mut self.machines[who].outage_since;
            *since = (page.up && !page.serving).then(|| since.unwrap_or(now));
            if since.is_some_and(|since| now - since > limit) {
                self.must(Some(format!("{} has not served for more than {} s", id(who), limit / SECOND)));
            }
        }
    }

    /// Runs up to each of the plan's expectations in turn, and checks it.
    pub(super) fn check_expectations(&mut self) {
        for (at, expected) in self.plan.expectations.clone() {
            self.until(at);
            let committed = self.history.last();
            if matches!(expected, Expect::Writes) {
                self.until(at + 2 * SECOND);
            }
            let pages = &self.book.pages;
            let leaders = &self.book.leaders;
            let is_met = match expected {
                Expect::Leaders(count) => {
                    let latest = leaders.keys().max().copied();
                    let serving =
                        pages.iter().filter(|page| page.serving && Some(page.epoch) == latest).count();
                    leaders.len() == count && serving * 2 > self.plan.shape.voters
                }
                Expect::Writes => self.history.last() > committed,
                Expect::Serves(who) => pages[who].serving,
                Expect::Away(who) => !pages[who].serving,
            };
            let failure = (!is_met).then(|| format!("{expected:?} is not met; the leaders were {leaders:?}"));
            self.must(failure);
        }
    }

    /// Members of the configuration in force.
    fn core(&self) -> Vec<Who> {
        let e = self.book.leader().map_or(&self.machines[0].ensemble, |w| &self.machines[w].ensemble);
        e.members.keys().map(|id| *id as Who - 1).collect()
    }

    /// What has not come back yet.
    fn unsettled(&self) -> Option<String> {
        let Some(leader) = self.book.leader() else { return Some("no leader serves".to_owned()) };
        let epoch = self.book.pages[leader].epoch;
        for who in self.core() {
            let p = &self.book.pages[who];
            if !p.serving || p.epoch != epoch {
                return Some(format!(
                    "{} is {:?} in epoch {}, the leader's is {epoch}",
                    id(who),
                    p.role,
                    p.epoch
                ));
            }
            // The leader's files do not say who votes after a promotion, or if they could not be written.
            let process = self.machines[leader].process.as_ref();
            let votes = process.is_some_and(|leader| leader.member.membership().active().is_voter(id(who)));
            if votes && p.role == ServerRole::Observer {
                return Some(format!("{} is a voter, and observes", id(who)));
            }
        }
        let away = self.clients.iter().find(|c| c.phase != Phase::There || c.peeking);
        away.map(|c| format!("client {} has no session", c.number))
    }

    fn open_requests(&self) -> Option<String> {
        if let Some(left) = self.left_of_crowd() {
            return Some(left);
        }
        let waits = self.clients.iter().find(|c| !c.sent.is_empty() || c.phase != Phase::There);
        waits.map(|c| format!("client {} waits for {:?}", c.number, c.sent.front()))
    }

    /// Members whose state is not that of the history.
    fn differences(&self) -> Option<String> {
        let wanted = dump(&self.history.tree, &self.history.sessions);
        for who in self.core() {
            let Some(p) = &self.machines[who].process else { return Some(format!("{} is down", id(who))) };
            if self.book.pages[who].role == ServerRole::Stopped {
                return Some(format!("{} is out", id(who)));
            }
            let store = p.shared.store();
            if dump(&store.tree, &store.sessions) != wanted {
                let (own, all) = (store.tree.last_zxid(), self.history.last());
                return Some(format!(
                    "the state of {} after {own} is not that of the history, {all:x}",
                    id(who)
                ));
            }
        }
        None
    }
}

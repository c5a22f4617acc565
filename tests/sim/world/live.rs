//! The liveness phase, in which all faults have ended and the ensemble must recover (I15).
//!
//! Every member of the configuration must return to service, and every request must be answered. Each of
//! these has a deadline of three times the sum of `initLimit` and a slow election. Finally, all trees must
//! equal the reference tree.
//!
//! This module also checks the liveness requirements that scripted scenarios have during their fault phase.

use super::{TICK, World};
use crate::book::{id, voters};
use crate::check::{Observation, Survey, View};
use crate::clients::Phase;
use crate::faults::FaultKind;
use crate::heap::{SECOND, Time};
use crate::history::dump;
use crate::net::{MemberIndex, Port};
use crate::plan::Expect;
use oxkeeper_core::types::ServerRole;

/// The time allowed for one election, including its back-off.
const ELECTION: Time = 4 * SECOND;

impl World {
    /// Ends all faults, and checks that the ensemble recovers.
    pub(super) fn run_liveness_phase(&mut self) {
        self.heal();
        let limit = self.heap.now() + 3 * (self.plan.shape.ticks.init_time() + ELECTION);
        let mut what = self.unsettled();
        while what.is_some() && self.heap.now() < limit {
            self.run_until(self.heap.now() + SECOND / 2);
            what = self.unsettled();
        }
        self.report_stuck(what);
        // Run normal traffic until enough writes have been acknowledged. Then stop sending requests, and wait
        // for the pending ones to be answered.
        let limit = self.heap.now() + 60 * SECOND;
        self.run_until(self.heap.now() + 2 * SECOND);
        while self.acknowledged() < self.plan.min_writes && self.heap.now() < limit {
            self.run_until(self.heap.now() + SECOND);
        }
        self.await_protections();
        self.clients_active = false;
        let limit = self.heap.now() + 3 * (self.plan.shape.ticks.init_time() + ELECTION);
        let mut what = self.open_requests();
        while what.is_some() && self.heap.now() < limit {
            self.run_until(self.heap.now() + SECOND / 2);
            what = self.open_requests();
        }
        self.report_stuck(what);
        self.run_until(self.heap.now() + 2 * TICK);
        // A link that was cut for long resumes only at TCP's next retransmission, or ends at `syncLimit`.
        let limit = self.heap.now() + self.plan.shape.ticks.sync_time() + ELECTION;
        while self.plan.shape.tcp_backoff && self.is_any_member_lagging() && self.heap.now() < limit {
            self.run_until(self.heap.now() + TICK);
        }
        let differs = self.differences();
        self.report_stuck(differs);
    }

    /// Reports `what`, if it is set, as a violation of I15.
    pub(super) fn report_stuck(&mut self, what: Option<String>) {
        if let Some(what) = what {
            self.see(&Observation::Stuck { what: &what });
        }
    }

    /// Checks that no running member has been out of service for longer than
    /// [`Plan::longest_outage`](crate::plan::Plan::longest_outage). The check runs once per second, which
    /// limits its precision.
    pub(super) fn check_outages(&mut self) {
        let Some(limit) = self.plan.longest_outage else { return };
        let now = self.heap.now();
        for who in 0..self.machines.len() {
            let page = &self.book.members[who];
            let since = &mut self.machines[who].outage_since;
            *since = (page.up && !page.serving).then(|| since.unwrap_or(now));
            if since.is_some_and(|since| now - since > limit) {
                self.report_stuck(Some(format!(
                    "{} has not served for more than {} s",
                    id(who),
                    limit / SECOND
                )));
            }
        }
    }

    /// Gives I17 to I25 their periodic observations.
    pub(super) fn check_availability(&mut self) {
        let now = self.heap.now();
        if self.plan.stable_from.is_some_and(|from| now >= from) {
            self.see(&Observation::Stable);
        }
        let denies_readers = (0..self.machines.len()).map(|who| self.denies_readers(who)).collect();
        let active = || self.schedule.iter().filter(|fault| fault.is_active(now)).map(|fault| &fault.what);
        let is_slow = active().any(|what| {
            matches!(
                what,
                FaultKind::Slow { .. }
                    | FaultKind::Stall { .. }
                    | FaultKind::Freeze { .. }
                    | FaultKind::DiskFull { .. }
                    | FaultKind::DiskStaysFull { .. }
                    | FaultKind::DiskFails { .. }
            )
        });
        let survey = Survey {
            net: &self.net,
            clients: &self.clients,
            healthy: (0..self.machines.len()).map(|who| self.is_healthy(who)).collect(),
            denies_readers,
            needless_full_leader: self.needless_full_leader(),
            is_calm: self.is_calm(),
            leader_within: self.plan.leader_within.filter(|_| !is_slow),
        };
        let view =
            View { book: &self.book, history: &self.history, now, shape: &self.plan.shape, image: None };
        let seen = Observation::Survey(&survey);
        if let Err(what) = self.checks.see(&view, &seen) {
            panic!("{what}");
        }
    }

    /// Returns the leader if its disk is full, one of its followers has room, and no fault hinders a hand-over.
    fn needless_full_leader(&self) -> Option<MemberIndex> {
        use FaultKind::{Crash, CrashLeader, DiskFull, DiskStaysFull, KillLeader};
        let room = self.rules.room;
        let leader = self.book.leader().filter(|who| self.free_space(*who) < room.full_below)?;
        let pages = &self.book.members;
        let could_lead = |who: MemberIndex| {
            pages[who].serving
                && (pages[who].role, pages[who].epoch) == (ServerRole::Follower, pages[leader].epoch)
                && self.book.ensembles.iter().all(|ensemble| voters(ensemble).contains(&who))
                && self.free_space(who) >= room.good_from + room.reserve
        };
        let mut active = self.schedule.iter().filter(|fault| fault.is_active(self.heap.now()));
        let is_calm = active.all(|fault| {
            matches!(
                fault.what,
                Crash { .. } | CrashLeader | KillLeader | DiskFull { .. } | DiskStaysFull { .. }
            )
        });
        (is_calm && (0..pages.len()).any(could_lead)).then_some(leader)
    }

    /// Returns whether a member turns read-only clients away although it hears no other member.
    fn denies_readers(&mut self, who: MemberIndex) -> bool {
        let pages = &self.book.members;
        let hears = |other: MemberIndex| {
            other != who
                && pages[other].up
                && [Port::Election, Port::Quorum].iter().any(|port| self.net.reaches(other, who, *port))
        };
        let is_due = self.plan.shape.read_only
            && self.plan.leader_within.is_some()
            && self.is_healthy(who)
            && !self.plan.shape.is_zookeeper(who)
            && !(0..pages.len()).any(hears);
        let listens = pages[who].serving || pages[who].serves_read_only;
        is_due && !(listens && self.admits_reader(who))
    }

    /// Returns whether a member is running with intact files of this ensemble.
    fn is_healthy(&self, who: MemberIndex) -> bool {
        let page = &self.book.members[who];
        let has_lost_data = page.wiped || page.damaged || page.doubtful_since.is_some();
        let is_misplaced = self.mistake_on(who).is_some() || self.machines[who].clone_of.is_some();
        page.up && page.resumes_at <= self.heap.now() && page.current > 0 && !has_lost_data && !is_misplaced
    }

    /// Runs the simulation up to the time of each of the plan's expectations, and checks that expectation.
    pub(super) fn check_expectations(&mut self) {
        for (at, expected) in self.plan.expectations.clone() {
            self.run_until(at);
            let committed = self.history.last();
            if matches!(expected, Expect::Writes) {
                self.run_until(at + 2 * SECOND);
            }
            let is_refused =
                matches!(expected, Expect::RefusesClients(who) if self.refuses_client(self.roles[who]));
            let pages = &self.book.members;
            let leaders = &self.book.leaders;
            let is_met = match expected {
                Expect::Leaders(count) => {
                    let latest = leaders.keys().max().copied();
                    let serving =
                        pages.iter().filter(|page| page.serving && Some(page.epoch) == latest).count();
                    leaders.len() == count && serving * 2 > self.plan.shape.voters
                }
                Expect::Writes => self.history.last() > committed,
                Expect::Serves(who) => pages[self.roles[who]].serving,
                Expect::NotServing(who) => !pages[self.roles[who]].serving,
                Expect::Follows(who) => {
                    pages[self.roles[who]].serving && pages[self.roles[who]].role == ServerRole::Follower
                }
                Expect::RefusesClients(_) => is_refused,
                Expect::Resumed => {
                    self.clients.iter().filter(|c| c.session.is_some() && c.phase != Phase::Connected).count()
                        <= 1
                }
                Expect::Secret(stage) => (0..pages.len())
                    .all(|who| self.is_old(who) || self.secret_of(who).map(|secret| secret.stage) == stage),
                Expect::NoClients(who) => {
                    self.clients.iter().all(|c| c.at != self.roles[who] || c.phase != Phase::Connected)
                }
            };
            let failure = (!is_met).then(|| format!("{expected:?} is not met; the leaders were {leaders:?}"));
            self.report_stuck(failure);
        }
    }

    /// Returns the members of the current configuration.
    pub(super) fn configured_members(&self) -> Vec<MemberIndex> {
        let e = self.book.leader().map_or(&self.machines[0].ensemble, |w| &self.machines[w].ensemble);
        e.members.keys().map(|id| *id as MemberIndex - 1).collect()
    }

    /// Describes a member or client that has not recovered yet. Returns `None` if all have recovered.
    fn unsettled(&self) -> Option<String> {
        let Some(leader) = self.book.leader() else { return Some("no leader serves".to_owned()) };
        let epoch = self.book.members[leader].epoch;
        for who in self.configured_members() {
            let p = &self.book.members[who];
            if !p.serving || p.epoch != epoch {
                return Some(format!(
                    "{} is {:?} in epoch {}, the leader's is {epoch}",
                    id(who),
                    p.role,
                    p.epoch
                ));
            }
            // Ask the leader itself who votes. Its configuration file is out of date after a promotion, or if
            // it could not be written.
            let process = self.machines[leader].process.as_ref();
            let votes = process.is_some_and(|leader| leader.member.membership().active().is_voter(id(who)));
            if votes && p.role == ServerRole::Observer {
                return Some(format!("{} is a voter, but runs as an observer", id(who)));
            }
        }
        let away = self.clients.iter().find(|c| c.phase != Phase::Connected || c.wants_read_only);
        away.map(|c| format!("client {} has no session", c.number))
    }

    /// Describes a client that is still waiting, or sessions that should have expired. Returns `None` if
    /// there are none.
    fn open_requests(&self) -> Option<String> {
        if let Some(left) = self.leftover_crowd_sessions() {
            return Some(left);
        }
        let waits = self.clients.iter().find(|c| !c.sent.is_empty() || c.phase != Phase::Connected);
        waits.map(|c| format!("client {} waits for {:?}", c.number, c.sent.front()))
    }

    fn is_any_member_lagging(&self) -> bool {
        let mut processes =
            self.configured_members().into_iter().filter_map(|who| self.machines[who].process.as_ref());
        processes.any(|process| process.shared.store().tree.last_zxid().0 < self.history.last())
    }

    /// Describes a member that is not running, or whose state differs from the reference state. Returns
    /// `None` if all members match.
    fn differences(&self) -> Option<String> {
        let wanted = dump(&self.history.tree, &self.history.sessions);
        for who in self.configured_members() {
            let Some(p) = &self.machines[who].process else { return Some(format!("{} is down", id(who))) };
            if self.book.members[who].role == ServerRole::Stopped {
                return Some(format!("{} has stopped", id(who)));
            }
            let store = p.shared.store();
            if dump(&store.tree, &store.sessions) != wanted {
                let own = store.tree.last_zxid();
                let all = self.history.last();
                return Some(format!(
                    "the state of {} at {own} differs from the reference state at {all:x}",
                    id(who)
                ));
            }
        }
        None
    }
}

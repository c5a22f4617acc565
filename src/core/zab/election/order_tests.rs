//! Property tests: exactly one leader is elected, regardless of the order in which notifications arrive.
//!
//! The members are real `Election` instances. The network is a set of queues, from which a seeded random
//! generator picks the next delivery. As on a real connection, notifications between two members stay in
//! order, and a newer one may replace an older one. Time advances only when no notification is in flight.
//! This models the assumption that delivery is faster than the wait for a better vote.

use super::*;
use crate::disk::{Durable, Synced};
use crate::types::Zxid;
use crate::zab::Quorum;
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::sync::Arc;

struct Net {
    members: BTreeMap<ServerId, Election>,
    promises: BTreeMap<ServerId, DurableState>,
    in_flight: BTreeMap<(ServerId, ServerId), VecDeque<Notification>>,
    elected: BTreeMap<ServerId, (PeerState, Vote)>,
    asleep: BTreeSet<ServerId>,
    /// Crashes that have not been noticed yet, as pairs of the surviving member and the crashed member.
    losses: Vec<(ServerId, ServerId)>,
    now: Instant,
    seed: u64,
}

impl Net {
    fn new(logs: &[(u32, u32)], observers: usize, seed: u64) -> Net {
        let voters = logs.len() - observers;
        let line = |i: usize| {
            let role = if i < voters { "participant" } else { "observer" };
            format!("server.{0}=h{0}:1:2:{role}\n", i + 1)
        };
        let text: String = (0..logs.len()).map(line).collect();
        let quorum = Arc::new(Quorum::new(&Ensemble::parse(&text, false).expect("a configuration")));
        let durable = |(epoch, counter): (u32, u32)| DurableState {
            last_zxid: Durable::new(Zxid::new(epoch, counter), &Synced::by_disk()),
            current_epoch: Durable::new(epoch, &Synced::by_disk()),
            accepted_epoch: Durable::new(epoch, &Synced::by_disk()),
        };
        let ids = || (1..).map(ServerId);
        let member = |id| Election::new(ElectionConfig::new(id), quorum.clone().into());
        Net {
            members: ids().take(logs.len()).map(|id| (id, member(id))).collect(),
            promises: ids().zip(logs.iter().map(|&log| durable(log))).collect(),
            in_flight: BTreeMap::new(),
            elected: BTreeMap::new(),
            asleep: ids().take(logs.len()).collect(),
            losses: Vec::new(),
            now: Instant(0),
            seed,
        }
    }

    fn below(&mut self, n: usize) -> usize {
        self.seed = self.seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.seed >> 33) as usize % n
    }

    fn look(&mut self, id: ServerId) {
        self.asleep.remove(&id);
        self.elected.remove(&id);
        let promises = self.promises[&id];
        if let Some(member) = self.members.get_mut(&id) {
            member.start_round(promises, self.now);
        }
        self.collect(id);
    }

    fn collect(&mut self, id: ServerId) {
        let Some(member) = self.members.get_mut(&id) else { return };
        while let Some(output) = member.poll_output() {
            match output {
                ElectionOutput::Send { to, note } => {
                    self.in_flight.entry((id, to)).or_default().push_back(note);
                }
                ElectionOutput::Elected { state, vote } => {
                    assert!(self.elected.insert(id, (state, vote)).is_none(), "elected twice");
                }
                ElectionOutput::NewerConfig(_) => panic!("no configuration is newer"),
            }
        }
        self.establish();
    }

    /// Once a quorum follows a leader, replaces the epoch in their votes with the leader's new epoch.
    fn establish(&mut self) {
        for (&id, (state, vote)) in &self.elected {
            let leader = vote.leader;
            let leads = self.elected.get(&leader).is_some_and(|(state, _)| *state == PeerState::Leading);
            if leads && self.members[&id].quorums.contains_quorum(&self.followers(leader)) {
                let peer_epoch = self.elected[&leader].1.peer_epoch + 1;
                self.members.get_mut(&id).expect("a member").settle(*state, Vote { peer_epoch, ..*vote });
            }
        }
    }

    fn followers(&self, leader: ServerId) -> BTreeSet<ServerId> {
        self.elected.iter().filter(|(_, (_, vote))| vote.leader == leader).map(|(&id, _)| id).collect()
    }

    /// Performs one randomly chosen step. Returns `false` if there is nothing left to do.
    fn step(&mut self) -> bool {
        self.in_flight.retain(|_, words| !words.is_empty());
        let sleepers = self.asleep.len();
        let words = self.in_flight.len();
        let losses = self.losses.len();
        let events = sleepers + words + losses;
        // Time may pass before a member starts, so the others may be waiting or may have elected a leader
        // already.
        if words + losses == 0 && (sleepers == 0 || self.below(2) == 0) && self.pass_time() {
            return true;
        }
        if events == 0 {
            return false;
        }
        let event = self.below(events);
        if event < sleepers {
            let id = *self.asleep.iter().nth(event).expect("a sleeper");
            self.look(id);
        } else if event < sleepers + losses {
            let (who, whose) = self.losses.swap_remove(event - sleepers);
            let now = self.now;
            self.members.get_mut(&who).expect("a survivor").lost(whose, now);
            self.look(who);
        } else {
            let link = *self.in_flight.keys().nth(event - sleepers - losses).expect("a link");
            self.deliver(link);
        }
        true
    }

    fn deliver(&mut self, link: (ServerId, ServerId)) {
        let replace = self.below(4) == 0;
        let Some(words) = self.in_flight.get_mut(&link) else { return };
        if replace && words.len() > 1 {
            words.pop_front();
        }
        let Some(note) = words.pop_front() else { return };
        let now = self.now;
        let asleep = self.asleep.contains(&link.1);
        if let Some(member) = self.members.get_mut(&link.1).filter(|_| !asleep) {
            member.handle(link.0, &note, now);
            self.collect(link.1);
        }
    }

    fn pass_time(&mut self) -> bool {
        let due = self.members.iter().filter_map(|(&id, m)| m.poll_timeout().map(|at| (at, id))).min();
        let Some((at, id)) = due else { return false };
        self.now = at;
        self.members.get_mut(&id).expect("a member").timeout(at);
        self.collect(id);
        true
    }

    fn run(&mut self) {
        for step in 1..20_000 {
            let content = !self.step();
            if content || step % 500 == 0 {
                let astray = self.misled_members();
                if content && astray.is_empty() {
                    return;
                }
                astray.into_iter().for_each(|id| self.look(id));
            }
        }
        panic!("no end: {:?}", self.elected);
    }

    /// The members that follow a non-leader, or lead without a quorum. A real member would soon give up such
    /// a role.
    fn misled_members(&self) -> Vec<ServerId> {
        let leads =
            |id: ServerId| self.elected.get(&id).is_some_and(|(state, _)| *state == PeerState::Leading);
        let content = |id: ServerId, leader: ServerId| {
            leads(leader) && (leader != id || self.members[&id].quorums.contains_quorum(&self.followers(id)))
        };
        self.elected.iter().filter(|&(&id, (_, vote))| !content(id, vote.leader)).map(|(&id, _)| id).collect()
    }

    /// Asserts that all members agree on one leader and that only that member is LEADING. Returns its id.
    fn leader(&self) -> ServerId {
        let leaders: BTreeSet<ServerId> = self.elected.values().map(|(_, vote)| vote.leader).collect();
        assert_eq!(leaders.len(), 1, "{:?}", self.elected);
        assert_eq!(self.elected.len(), self.members.len(), "{:?}", self.elected);
        let leader = *leaders.first().expect("one");
        for (&id, (state, _)) in &self.elected {
            assert_eq!(*state == PeerState::Leading, id == leader, "{:?}", self.elected);
        }
        leader
    }

    fn crash(&mut self, id: ServerId) {
        self.members.remove(&id);
        self.elected.remove(&id);
        self.in_flight.retain(|(from, to), _| *from != id && *to != id);
        self.losses.extend(self.members.keys().map(|&other| (other, id)));
    }

    fn best(&self) -> ServerId {
        let claim = |id: &ServerId| (*self.promises[id].last_zxid.get(), *id);
        let voters = self.members.keys().filter(|id| self.members[id].quorums.is_voter(**id));
        *voters.max_by_key(|id| claim(id)).expect("a voter")
    }
}

fn logs() -> impl Strategy<Value = (Vec<(u32, u32)>, usize)> {
    let log = (0u32..3, 0u32..3);
    (prop::collection::vec(log, 3..8), 0usize..3).prop_map(|(logs, observers)| {
        let observers = observers.min(logs.len() - 3);
        (logs, observers)
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn members_that_start_together_elect_the_best_of_them((logs, observers) in logs(), seed: u64) {
        let mut net = Net::new(&logs, observers, seed);
        for id in net.asleep.clone() {
            net.look(id);
        }
        net.run();
        prop_assert_eq!(net.leader(), net.best());
    }

    #[test]
    fn members_that_start_at_any_moment_elect_one_leader((logs, observers) in logs(), seed: u64) {
        let mut net = Net::new(&logs, observers, seed);
        net.run();
        net.leader();
    }

    #[test]
    fn after_a_leader_crashes_the_best_survivor_leads((logs, observers) in logs(), seed: u64) {
        let mut net = Net::new(&logs, observers, seed);
        net.run();
        let fallen = net.leader();
        net.crash(fallen);
        net.run();
        prop_assert_eq!(net.leader(), net.best());
    }
}

//! Draws a sequence from a seed: some history, an outage with one or two interventions, and a return.
//!
//! The interventions share one outage, because the cost of a sequence is the number of JVMs that it starts.

use crate::action::Action::{self, *};
use crate::action::FileKind::*;
use crate::action::Files::{self, *};
use crate::action::{ALL, ALL_FIVE, Id, Layout, Members, Method, Sequence, Solo, Source, Usage, quorum};
use crate::support::rng::Rng;

const ORDERS: [Members; 6] = [&[1, 2, 3], &[1, 3, 2], &[2, 1, 3], &[2, 3, 1], &[3, 1, 2], &[3, 2, 1]];
const ORDERS_OF_FIVE: [Members; 6] = [
    &[1, 2, 3, 4, 5],
    &[5, 4, 3, 2, 1],
    &[2, 4, 1, 5, 3],
    &[3, 5, 1, 4, 2],
    &[4, 1, 5, 2, 3],
    &[2, 5, 3, 1, 4],
];

#[derive(Clone, Copy, PartialEq)]
pub enum Family {
    ThreeVoters,
    FiveVoters,
    Rollback,
}

impl Family {
    pub const ALL: [Family; 3] = [Family::ThreeVoters, Family::FiveVoters, Family::Rollback];

    /// Returns the part of a sequence's name that precedes its seed.
    pub fn prefix(self) -> &'static str {
        match self {
            Family::ThreeVoters => "seed-",
            Family::FiveVoters => "five-",
            Family::Rollback => "rollback-",
        }
    }
}

pub fn sequence(family: Family, seed: u64) -> Sequence {
    let mut rng = Rng::new(seed + ((family as u64) << 32));
    let layout = *rng.pick(&[Layout::DataDirOnly, Layout::WithDataLogDir]);
    let voters = match family {
        Family::ThreeVoters => ALL,
        Family::FiveVoters => ALL_FIVE,
        Family::Rollback => rng.weighted(&[(2, ALL), (1, ALL_FIVE)]),
    };
    let mut draw = Draw { rng, layout, voters, actions: Vec::new() };
    let last_copy = if family == Family::Rollback {
        Some(draw.rollback())
    } else {
        draw.interventions();
        None
    };
    let name = format!("{}{seed}", family.prefix());
    Sequence { last_copy, ..Sequence::new(&name, layout, voters, &draw.actions) }
}

#[derive(Clone, Copy)]
enum Share {
    Minority,
    /// A quorum, but not all voters.
    Majority,
    Whole,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Empty,
    CopyFromPeer,
    Restore,
    Delete,
    Prune,
    Alone,
    Java,
}

struct Intervention {
    kind: Kind,
    members: Members,
}

struct Draw {
    rng: Rng,
    layout: Layout,
    voters: Members,
    actions: Vec<Action>,
}

impl Draw {
    fn members(&mut self, share: Share) -> Members {
        let order = *self.rng.pick(if self.voters == ALL { &ORDERS } else { &ORDERS_OF_FIVE });
        let extra = usize::from(self.voters == ALL_FIVE && self.rng.chance(50));
        match share {
            Share::Minority => &order[..1 + extra],
            Share::Majority => &order[..quorum(order) + extra],
            Share::Whole => order,
        }
    }

    /// Reverts a majority of the hosts to an earlier image. The others are several epochs ahead, and start only
    /// when that majority serves. Returns one of them.
    fn rollback(&mut self) -> Id {
        let order = self.members(Share::Whole);
        let reverted = &order[..self.members(Share::Majority).len()];
        self.actions.extend([Start(order), Write, Pause, Backup(reverted, Everything, Method::Copies)]);
        for _ in 0..2 + self.rng.below(3) {
            self.stop(order);
            self.actions.extend([Start(&order[order.len() - quorum(order)..]), Write]);
        }
        self.actions.extend([
            Pause,
            Stop(order),
            Replace(reverted, Everything, Source::OwnBackup),
            Start(reverted),
        ]);
        self.actions.push(self.rng.weighted(&[(1, Write), (3, Read)]));
        if self.rng.chance(40) {
            self.actions.extend([Start(order), Read]);
            let restarted = self.members(Share::Whole);
            self.restart(restarted);
        }
        order[order.len() - 1]
    }

    fn interventions(&mut self) {
        let count = self.rng.weighted(&[(3, 1), (2, 2)]);
        let interventions: Vec<_> = (0..count).map(|_| self.intervention()).collect();
        self.history(&interventions);
        self.outage(&interventions);
        self.return_to_service();
    }

    fn intervention(&mut self) -> Intervention {
        use Kind::*;
        use Share::*;
        let kinds =
            [(3, Empty), (3, CopyFromPeer), (5, Restore), (4, Delete), (2, Prune), (4, Alone), (2, Java)];
        let kind = self.rng.weighted(&kinds);
        let share = self.rng.weighted(match kind {
            CopyFromPeer => &[(1, Minority), (2, Majority)],
            Alone => &[(6, Minority), (2, Majority), (1, Whole)],
            Empty | Java => &[(3, Minority), (4, Majority), (1, Whole)],
            Restore | Delete | Prune => &[(2, Minority), (3, Majority), (3, Whole)],
        });
        Intervention { kind, members: self.members(share) }
    }

    fn history(&mut self, interventions: &[Intervention]) {
        let order = self.members(Share::Whole);
        self.actions.extend([Start(order), Write]);
        let find = |kind| interventions.iter().find(|intervention| intervention.kind == kind);
        // A restart begins a new log, without which there would be nothing to prune.
        if let Some(prune) = find(Kind::Prune) {
            self.restart(prune.members);
            self.actions.push(Write);
        } else if self.rng.chance(25) {
            let member = self.members(Share::Minority);
            self.restart(member);
            self.actions.push(Write);
        }
        if let Some(restore) = find(Kind::Restore) {
            self.backup(restore.members);
        }
        if self.rng.chance(30) {
            let lagging = self.members(Share::Minority);
            self.stop(lagging);
            self.use_ensemble();
        }
    }

    fn backup(&mut self, members: Members) {
        if self.rng.chance(35) {
            let [first, second] = *self.rng.pick(&[[Version2, OutsideVersion2], [OutsideVersion2, Version2]]);
            let copy = |files| Backup(self.voters, files, Method::Copies);
            self.actions.extend([copy(first), Write, Pause, copy(second)]);
            return;
        }
        let backup = Backup(self.voters, Everything, *self.rng.pick(&[Method::Copies, Method::HardLinks]));
        if self.rng.chance(50) {
            self.stop(members);
            self.actions.extend([backup, Start(members)]);
        } else {
            self.actions.push(backup);
        }
        self.use_ensemble();
    }

    fn outage(&mut self, interventions: &[Intervention]) {
        let is_total = self.rng.chance(60);
        if is_total {
            self.stop(self.voters);
        }
        for intervention in interventions {
            if !is_total {
                self.stop(intervention.members);
            }
            self.intervene(intervention);
        }
    }

    fn intervene(&mut self, &Intervention { kind, members }: &Intervention) {
        let extent = *self.rng.pick(&[Version2, Everything]);
        match kind {
            Kind::Empty => self.actions.push(Remove(members, extent)),
            Kind::CopyFromPeer => {
                let peer = self.voters.iter().find(|id| !members.contains(id)).expect("not all are replaced");
                self.actions.push(Replace(members, Version2, Source::Peer(*peer)));
            }
            Kind::Restore => {
                let source = self.rng.weighted(&[(3, Source::OwnBackup), (1, Source::BackupOf(members[0]))]);
                self.actions.push(Replace(members, extent, source));
            }
            Kind::Delete => {
                let files = self.deleted_files();
                self.actions.push(Remove(members, files));
            }
            Kind::Prune => self.actions.push(Remove(members, AllButNewest(*self.rng.pick(&[1, 1, 2])))),
            Kind::Alone => {
                for &id in members {
                    let solo = *self.rng.pick(&[Solo::Standalone, Solo::EnsembleOfOne]);
                    let usage =
                        self.rng.weighted(&[(1, Usage::Idle), (3, Usage::Sessions), (4, Usage::Znodes)]);
                    self.actions.push(RunAlone(id, solo, usage));
                }
            }
            Kind::Java => {
                self.actions.push(StartJava(members));
                self.use_ensemble();
                self.stop(members);
            }
        }
    }

    fn deleted_files(&mut self) -> Files {
        let logs = if self.layout == Layout::WithDataLogDir { LogDisk } else { Every(Log) };
        let kind = *self.rng.pick(&[Log, Snapshot]);
        let epoch = *self.rng.pick(&[CurrentEpoch, AcceptedEpoch]);
        self.rng.weighted(&[
            (3, Newest(kind)),
            (2, Oldest(kind)),
            (3, Every(epoch)),
            (2, logs),
            (1, OutsideVersion2),
        ])
    }

    fn return_to_service(&mut self) {
        let order = self.members(Share::Whole);
        if self.rng.chance(35) {
            self.actions.push(Start(&order[..quorum(order)]));
            if self.rng.chance(40) {
                self.restart(&order[1..2]);
            } else {
                self.use_ensemble();
            }
        }
        self.actions.extend([Start(order), Write]);
        if self.rng.chance(15) {
            let member = self.members(Share::Minority);
            self.restart(member);
        }
    }

    fn use_ensemble(&mut self) {
        self.actions.push(self.rng.weighted(&[(2, Write), (1, Read)]));
    }

    fn stop(&mut self, members: Members) {
        if self.rng.chance(50) {
            self.actions.push(Pause);
        }
        self.actions.push(*self.rng.pick(&[Stop(members), Kill(members)]));
    }

    fn restart(&mut self, members: Members) {
        self.stop(members);
        self.actions.push(Start(members));
    }
}

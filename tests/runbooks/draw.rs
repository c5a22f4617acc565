//! Draws a sequence from a seed: some history, an outage with one or two interventions, and a return.
//!
//! The interventions share one outage, because the cost of a sequence is the number of JVMs that it starts.

use crate::action::Action::{self, *};
use crate::action::FileKind::*;
use crate::action::Files::{self, *};
use crate::action::{ALL, Layout, Members, Method, Sequence, Solo, Source, Usage};
use crate::support::rng::Rng;

const ORDERS: [Members; 6] = [&[1, 2, 3], &[1, 3, 2], &[2, 1, 3], &[2, 3, 1], &[3, 1, 2], &[3, 2, 1]];

pub fn sequence(seed: u64) -> Sequence {
    let mut rng = Rng::new(seed);
    let layout = *rng.pick(&[Layout::DataDirOnly, Layout::WithDataLogDir]);
    let mut draw = Draw { rng, layout, actions: Vec::new() };
    let count = draw.rng.weighted(&[(3, 1), (2, 2)]);
    let interventions: Vec<_> = (0..count).map(|_| draw.intervention()).collect();
    draw.history(&interventions);
    draw.outage(&interventions);
    draw.return_to_service();
    Sequence::new(&format!("seed-{seed}"), layout, &draw.actions)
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
    actions: Vec<Action>,
}

impl Draw {
    fn members(&mut self, count: usize) -> Members {
        &self.rng.pick(&ORDERS)[..count]
    }

    fn intervention(&mut self) -> Intervention {
        use Kind::*;
        let kinds =
            [(3, Empty), (3, CopyFromPeer), (5, Restore), (4, Delete), (2, Prune), (4, Alone), (2, Java)];
        let kind = self.rng.weighted(&kinds);
        let count = self.rng.weighted(match kind {
            CopyFromPeer => &[(1, 1), (2, 2)],
            Alone => &[(6, 1), (2, 2), (1, 3)],
            Empty | Java => &[(3, 1), (4, 2), (1, 3)],
            Restore | Delete | Prune => &[(2, 1), (3, 2), (3, 3)],
        });
        Intervention { kind, members: self.members(count) }
    }

    fn history(&mut self, interventions: &[Intervention]) {
        let order = self.members(3);
        self.actions.extend([Start(order), Write]);
        let find = |kind| interventions.iter().find(|intervention| intervention.kind == kind);
        // A restart begins a new log, without which there would be nothing to prune.
        if let Some(prune) = find(Kind::Prune) {
            self.restart(prune.members);
            self.actions.push(Write);
        } else if self.rng.chance(25) {
            let member = self.members(1);
            self.restart(member);
            self.actions.push(Write);
        }
        if let Some(restore) = find(Kind::Restore) {
            self.backup(restore.members);
        }
        if self.rng.chance(30) {
            let lagging = self.members(1);
            self.stop(lagging);
            self.use_ensemble();
        }
    }

    fn backup(&mut self, members: Members) {
        if self.rng.chance(35) {
            let [first, second] = *self.rng.pick(&[[Version2, OutsideVersion2], [OutsideVersion2, Version2]]);
            let copy = |files| Backup(ALL, files, Method::Copies);
            self.actions.extend([copy(first), Write, Pause, copy(second)]);
            return;
        }
        let backup = Backup(ALL, Everything, *self.rng.pick(&[Method::Copies, Method::HardLinks]));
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
            self.stop(ALL);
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
                let peer = ALL.iter().find(|id| !members.contains(id)).expect("at most two are replaced");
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
        let order = self.members(3);
        if self.rng.chance(35) {
            self.actions.push(Start(&order[..2]));
            if self.rng.chance(40) {
                self.restart(&order[1..2]);
            } else {
                self.use_ensemble();
            }
        }
        self.actions.extend([Start(order), Write]);
        if self.rng.chance(15) {
            let member = self.members(1);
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

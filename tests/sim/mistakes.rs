//! Scenarios in which an operator makes a mistake on one member, and corrects it only much later.
//!
//! Meanwhile the leader changes and all members restart together. No acknowledged write may be lost, and the
//! other members must commit writes after each of these events.

use crate::faults::{Fault, FaultKind, partition};
use crate::heap::{MS, SECOND, Time};
use crate::last_copy::{run_each, scripted};
use crate::plan::{Expect, Plan};
use crate::silence::add;
use oxkeeper_core::types::random::SplitMix64;

/// What happens to a member's files while it is stopped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mistake {
    /// It runs as a standalone server, and logs fewer or many more transactions than the ensemble.
    Standalone,
    /// It runs as a standalone server of a release that keeps no lineage, and gets far ahead.
    UnmarkedStandalone,
    /// It runs with only its own server line, and so starts an epoch by itself.
    EnsembleOfOne,
    /// It gets the directories of another ensemble.
    ForeignDirectory,
    /// Like `ForeignDirectory`, but that ensemble's files begin at a much later epoch.
    LateForeignDirectory,
    /// It gets an old copy of its own directories.
    OldCopy,
    /// It gets the directories and the id of another member, which keeps running.
    ClonedId,
    /// A restore is interrupted after it has raised the epoch.
    InterruptedRestore,
    /// It gets a snapshot to which its log does not belong.
    WrongSnapshot,
}

const ALL: [Mistake; 9] = [
    Mistake::Standalone,
    Mistake::UnmarkedStandalone,
    Mistake::EnsembleOfOne,
    Mistake::ForeignDirectory,
    Mistake::LateForeignDirectory,
    Mistake::OldCopy,
    Mistake::ClonedId,
    Mistake::InterruptedRestore,
    Mistake::WrongSnapshot,
];

const STOPS_AT: Time = 10 * SECOND;
const RETURNS_AT: Time = 22 * SECOND;

/// The time from one disturbance to the next, by the end of which writes must succeed again.
const INTERVAL: Time = 20 * SECOND;

/// Scripts a run in which one voter returns to the ensemble after `mistake`.
pub fn with(plan: &mut Plan, mistake: Mistake) {
    let mut rng = SplitMix64::new(plan.seed ^ 0x0095);
    let who = rng.below(plan.shape.voters.min(5) as u64) as usize;
    let mut faults = vec![
        Fault { at: STOPS_AT / 2, lasts: 0, what: FaultKind::CopyDisk { who } },
        Fault { at: STOPS_AT, lasts: RETURNS_AT - STOPS_AT, what: FaultKind::Crash { who, op: None } },
        Fault { at: RETURNS_AT - MS, lasts: 4 * INTERVAL, what: FaultKind::Mistake { who, mistake } },
    ];
    for n in 0..4 {
        let at = RETURNS_AT + n * INTERVAL;
        let what = match rng.below(4) {
            0 => FaultKind::CrashLeader,
            1 => FaultKind::Transfer { to: None },
            2 => FaultKind::Disconnect,
            _ => FaultKind::RestartAll,
        };
        faults.push(Fault { at, lasts: MS + rng.below(2 * SECOND), what });
        plan.expectations.push((at + INTERVAL - 3 * SECOND, Expect::Writes));
    }
    let length = plan.length;
    scripted(plan, faults);
    plan.length = length;
    // The simulated election connections cannot lead to two machines with one id.
    plan.shape.dials = mistake != Mistake::ClonedId;
    plan.shape.epoch_end = None;
    plan.shape.read_only = false;
    // These two are noticed only in the transactions that a member reads at startup.
    if matches!(mistake, Mistake::UnmarkedStandalone | Mistake::WrongSnapshot) {
        plan.shape.snap_count = 100_000;
        plan.shape.window = 500;
    }
}

/// Like [`with`], for a mistake that the seed selects.
pub fn any(plan: &mut Plan) {
    with(plan, ALL[plan.seed as usize % ALL.len()]);
}

/// Like [`any`]. In two seeds out of three, a partition also lasts through one of the disturbances, and another
/// member's disk is damaged if the ensemble can spare it.
pub fn among_other_faults(plan: &mut Plan) {
    any(plan);
    let mut rng = SplitMix64::new(plan.seed ^ 0x07e2);
    if rng.below(3) == 0 {
        return;
    }
    let voters = plan.shape.voters;
    let turn = rng.below(3);
    let at = RETURNS_AT + turn * INTERVAL;
    add(plan, at, INTERVAL, FaultKind::Cut { directions: partition(&mut rng, voters), port: None });
    plan.expectations.remove(turn as usize);
    let who = rng.below(voters as u64) as usize;
    add(plan, at + rng.below(INTERVAL), SECOND, FaultKind::Flip { who, log: rng.below(3) != 0, dies: true });
    plan.shape.tcp_backoff = true;
}

#[test]
fn a_mistake_on_one_member_loses_no_write_and_stops_no_other_member() {
    run_each(&[any]);
}

//! Scenarios in which other programs keep disks full. I22 checks who leads.

use crate::faults::{Fault, FaultKind};
use crate::heap::{SECOND, Time};
use crate::last_copy::run_each;
use crate::plan::{Expect, Plan, Shape};
use crate::silence::{AT, add, healthy};

/// Free space with which a disk counts as full, although the log can grow.
const LITTLE: u64 = 7 << 10;
/// The time between two changes of the leader. It exceeds the limit of I22.
const TERM: Time = 10 * SECOND;

/// Leaves the other members little space while a disk is full. The leader then has no successor, and admits the writes
/// of clients' elections for as long as its log has room for them.
pub fn fill_together(faults: Vec<Fault>, shape: &Shape) -> Vec<Fault> {
    let mut all = Vec::new();
    for fault in faults {
        if let FaultKind::DiskFull { who: full } = fault.what {
            let others = (0..shape.members()).filter(|who| *who != full);
            all.extend(
                others.map(|who| Fault { what: FaultKind::DiskStaysFull { who, free: LITTLE }, ..fault }),
            );
        }
        all.push(fault);
    }
    all
}

/// A minority has full disks while the leader changes twelve times, so that an epoch needs a new file.
///
/// The two `crashes` take turns with a transfer. Each comes with the extra time that the next election may take.
fn full_minority(plan: &mut Plan, free: u64, crashes: [(FaultKind, Time); 2]) {
    let leader = healthy(plan);
    let changes = crashes.into_iter().chain([(FaultKind::Transfer { to: None }, 0)]);
    let mut at = AT + TERM;
    for (change, delay) in changes.cycle().take(12) {
        add(plan, at, SECOND, change);
        plan.expectations.push((at + delay + 7 * SECOND, Expect::Writes));
        at += delay + TERM;
    }
    plan.length = at;
    let voters = plan.shape.voters;
    for number in 0..voters / 2 {
        let who = leader - (plan.seed as usize + number) % voters;
        add(plan, AT, plan.length - AT, FaultKind::DiskStaysFull { who, free });
    }
}

pub fn little_space(plan: &mut Plan) {
    full_minority(plan, LITTLE, [(FaultKind::CrashLeader, 0), (FaultKind::CrashLeader, 0)]);
}

/// A power failure can tear the leader's lineage file. The restarted member then gives the other voters a head start
/// of `initLimit`, which they cannot use if one of them has no space to record the epoch.
fn no_space(plan: &mut Plan) {
    let head_start = plan.shape.ticks.init_time();
    full_minority(plan, 0, [(FaultKind::KillLeader, 0), (FaultKind::CrashLeader, head_start)]);
}

/// The leader's disk is the last to fill up, so it has no reason to hand over.
fn all_full(plan: &mut Plan) {
    let leader = healthy(plan);
    plan.length = 40 * SECOND;
    for who in 0..=leader {
        let at = if who == leader { 2 * AT } else { AT };
        add(plan, at, plan.length - at, FaultKind::DiskStaysFull { who, free: LITTLE });
    }
    plan.expectations = vec![(30 * SECOND, Expect::Writes), (35 * SECOND, Expect::Leaders(1))];
}

#[test]
fn writes_continue_while_a_minority_has_full_disks() {
    run_each(&[little_space, no_space]);
}

#[test]
fn the_leadership_does_not_circulate_if_all_disks_are_full() {
    run_each(&[all_full]);
}

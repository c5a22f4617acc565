//! Runs in which few copies of the data exist: growth from one member, and the loss of disks.
//!
//! # Invariants
//!
//! * All checkers are on, and in the end every member serves the same history. [`abandoned_last_copy`] is the exception.

use crate::faults::{Fault, What};
use crate::heap::{MS, SECOND};
use crate::outcome::number;
use crate::plan::Plan;
use crate::runs::{report, run};

/// Three or five voters with separate log directories and real dials, and only these faults.
pub fn scripted(plan: &mut Plan, faults: Vec<Fault>) {
    let shape = &mut plan.shape;
    shape.voters = shape.voters.min(5);
    shape.observers = 0;
    shape.reconfigures = false;
    shape.left = None;
    shape.crowd = 0;
    shape.separate_log_dir = true;
    shape.guards_data = true;
    shape.dials = true;
    plan.length = 40 * SECOND;
    plan.faults = Some(faults);
}

/// A standalone server is grown. One new member starts late, and the old server is away for longer than it waits.
pub fn growth(plan: &mut Plan) {
    let late = 1 + plan.seed as usize % 2;
    let faults = vec![
        Fault {
            at: 0,
            lasts: 3 * SECOND,
            what: What::Cut { directions: vec![(late, 0), (late, 3 - late)], port: None },
        },
        Fault {
            at: 2500 * MS,
            lasts: (1 + (plan.seed + 19) % 20) * SECOND,
            what: What::Crash { who: 0, op: None },
        },
        Fault {
            at: 25 * SECOND,
            lasts: 2 * SECOND,
            what: What::Crash { who: late, op: Some(1 + plan.seed % 12) },
        },
    ];
    scripted(plan, faults);
    plan.shape.voters = 3;
    plan.shape.grows = true;
}

/// Every disk but one is emptied. The member with the data is heard some seconds after the others have met.
pub fn emptied_majority(plan: &mut Plan) {
    let unheard = (3 + plan.seed % 5) * SECOND;
    scripted(plan, vec![Fault { at: 15 * SECOND, lasts: unheard, what: What::WipeMajority }]);
}

/// Every disk but one is emptied, and the member with the data starts only after the others have founded a new ensemble.
pub fn abandoned_last_copy(plan: &mut Plan) {
    let delay = (12 + plan.seed % 4) * SECOND;
    scripted(plan, vec![Fault { at: 8 * SECOND, lasts: delay, what: What::LastCopyStartsLate }]);
    plan.shape.epoch_end = None;
}

/// One member lags, another loses its log disk, and the remaining one is the last to come back.
pub fn lost_log_disk(plan: &mut Plan) {
    let [lags, loses, complete] = [0, 1, 2].map(|n| (plan.seed as usize + n) % 3);
    let faults = vec![
        Fault { at: 8 * SECOND, lasts: 13 * SECOND, what: What::Crash { who: lags, op: None } },
        Fault { at: 20 * SECOND, lasts: 15 * SECOND, what: What::Crash { who: complete, op: None } },
        Fault { at: 20 * SECOND, lasts: SECOND, what: What::LoseLogDisk { who: loses } },
    ];
    scripted(plan, faults);
    plan.shape.voters = 3;
}

/// A record goes bad in a log that has been written steadily and was never idle.
pub fn old_damage(plan: &mut Plan) {
    let who = plan.seed as usize % 3;
    scripted(plan, vec![Fault { at: 15 * SECOND, lasts: 0, what: What::FlipOldRecord { who } }]);
    plan.shape.snap_count = 100_000;
    plan.shape.epoch_end = None;
}

/// Runs some seeds of each kind of plan.
pub fn run_each(shapes: &[fn(&mut Plan)]) {
    let from = number("OXKEEPER_SIM_FROM").unwrap_or(0) as u64;
    let seeds = number("OXKEEPER_SIM_SCRIPTED").unwrap_or(10) as u64;
    for seed in from..from + seeds {
        for shape in shapes {
            let mut plan = Plan { print: std::env::var_os("OXKEEPER_SIM_PRINT").is_some(), ..Plan::of(seed) };
            shape(&mut plan);
            if let Err(what) = run(&plan) {
                plan.print = false;
                panic!(
                    "{}\nreplay this test with OXKEEPER_SIM_PRINT=1 OXKEEPER_SIM_FROM={seed}",
                    report(&plan, &what)
                );
            }
        }
    }
}

#[test]
fn a_standalone_server_grows_without_losing_its_data() {
    run_each(&[growth]);
}

#[test]
fn the_last_copy_survives_the_loss_of_all_other_disks() {
    run_each(&[emptied_majority]);
}

#[test]
fn the_last_copy_refuses_a_new_ensemble() {
    run_each(&[abandoned_last_copy]);
}

#[test]
fn a_lost_log_disk_and_old_damage_are_noticed() {
    run_each(&[lost_log_disk, old_damage]);
}

/// The faults of the ordinary seeds, with separate directories and with the guards that a real server has.
#[test]
fn the_guards_refuse_no_correct_leader() {
    run_each(&[|plan| {
        plan.shape.separate_log_dir = true;
        plan.shape.guards_data = true;
    }]);
}

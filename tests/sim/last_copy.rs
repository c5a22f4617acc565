//! Scenarios in which only a few members have the data: a standalone server that grows into an ensemble, and
//! the loss of disks.
//!
//! All checkers are enabled, and every member must serve the same history at the end of a run. The exception
//! is [`abandoned_last_copy`], which has two histories.
//!
//! This module also provides [`scripted`] and [`run_each`], which the other scripted scenarios use.

use crate::faults::{Fault, FaultKind};
use crate::heap::{MS, SECOND};
use crate::outcome::env_number;
use crate::plan::Plan;
use crate::runs::run;

/// Sets up three or five voters with separate log directories and a server's default settings. `faults` replaces the
/// random fault schedule.
pub fn scripted(plan: &mut Plan, faults: Vec<Fault>) {
    let shape = &mut plan.shape;
    shape.voters = shape.voters.min(5);
    shape.observers = 0;
    shape.reconfigures = false;
    shape.zxids_left = None;
    shape.crowd = 0;
    shape.separate_log_dir = true;
    plan.use_server_defaults();
    plan.length = 40 * SECOND;
    plan.faults = Some(faults);
}

/// A standalone server grows into an ensemble of three. Messages from one of the new members are blocked for
/// the first three seconds. The original server crashes during that time and, in some seeds, stays down for
/// longer than `initLimit`.
pub fn growth(plan: &mut Plan) {
    let late = 1 + plan.seed as usize % 2;
    let faults = vec![
        Fault {
            at: 0,
            lasts: 3 * SECOND,
            what: FaultKind::Cut { directions: vec![(late, 0), (late, 3 - late)], port: None },
        },
        Fault {
            at: 2500 * MS,
            lasts: (1 + (plan.seed + 19) % 20) * SECOND,
            what: FaultKind::Crash { who: 0, op: None },
        },
        Fault {
            at: 25 * SECOND,
            lasts: 2 * SECOND,
            what: FaultKind::Crash { who: late, op: Some(1 + plan.seed % 12) },
        },
    ];
    scripted(plan, faults);
    plan.shape.voters = 3;
    plan.shape.grows = true;
    // With `emptyMemberWait`, only what the new members have heard of the data keeps them from founding an ensemble.
    plan.shape.limits_empty_wait = plan.seed % 4 < 2;
}

/// All disks but one are emptied. The empty members can reach each other for several seconds before they hear
/// from the member that has the data.
pub fn emptied_majority(plan: &mut Plan) {
    let unheard = (3 + plan.seed % 5) * SECOND;
    scripted(plan, vec![Fault { at: 15 * SECOND, lasts: unheard, what: FaultKind::WipeMajority }]);
}

/// Like [`emptied_majority`], but the member that has the data is not heard for longer than `initLimit`.
pub fn awaited_last_copy(plan: &mut Plan) {
    let unheard = plan.shape.ticks.init_time() + (3 + plan.seed % 4) * SECOND;
    scripted(plan, vec![Fault { at: 8 * SECOND, lasts: unheard, what: FaultKind::WipeMajority }]);
}

/// All disks but one are emptied, and the member that has the data starts only after `emptyMemberWait` has let the
/// others form a new ensemble.
pub fn abandoned_last_copy(plan: &mut Plan) {
    let delay = (12 + plan.seed % 4) * SECOND;
    scripted(plan, vec![Fault { at: 8 * SECOND, lasts: delay, what: FaultKind::LastCopyStartsLate }]);
    plan.shape.limits_empty_wait = true;
    plan.shape.epoch_end = None;
}

/// One member is down and falls behind. A second member then loses its log disk, and the third, which has the
/// only complete log, crashes and is the last to restart.
pub fn lost_log_disk(plan: &mut Plan) {
    let [lags, loses, complete] = [0, 1, 2].map(|n| (plan.seed as usize + n) % 3);
    let faults = vec![
        Fault { at: 8 * SECOND, lasts: 13 * SECOND, what: FaultKind::Crash { who: lags, op: None } },
        Fault { at: 20 * SECOND, lasts: 15 * SECOND, what: FaultKind::Crash { who: complete, op: None } },
        Fault { at: 20 * SECOND, lasts: SECOND, what: FaultKind::LoseLogDisk { who: loses } },
    ];
    scripted(plan, faults);
    plan.shape.voters = 3;
}

/// An old record is corrupted in a log that has been written continuously, without an idle period.
pub fn old_damage(plan: &mut Plan) {
    let who = plan.seed as usize % 3;
    scripted(plan, vec![Fault { at: 15 * SECOND, lasts: 0, what: FaultKind::FlipOldRecord { who } }]);
    plan.shape.snap_count = 100_000;
    plan.shape.epoch_end = None;
}

/// Runs a range of seeds with each of the given scenarios. `OXKEEPER_SIM_FROM` sets the first seed, and
/// `OXKEEPER_SIM_SCRIPTED` the number of seeds.
pub fn run_each(shapes: &[fn(&mut Plan)]) {
    let from = env_number("OXKEEPER_SIM_FROM").unwrap_or(0) as u64;
    let seeds = env_number("OXKEEPER_SIM_SCRIPTED").unwrap_or(10) as u64;
    run_seeds(from..from + seeds, shapes);
}

/// Runs the given seeds with each of the scenarios.
pub fn run_seeds(seeds: impl IntoIterator<Item = u64>, shapes: &[fn(&mut Plan)]) {
    let mut failures = Vec::new();
    for seed in seeds {
        for (number, shape) in shapes.iter().enumerate() {
            let mut plan = Plan { print: std::env::var_os("OXKEEPER_SIM_PRINT").is_some(), ..Plan::of(seed) };
            shape(&mut plan);
            if let Err(what) = run(&plan) {
                failures.push(format!("seed {seed}, scenario {number}: {what}"));
            }
        }
    }
    assert!(
        failures.is_empty(),
        "{}\nreplay this test with OXKEEPER_SIM_PRINT=1 OXKEEPER_SIM_SCRIPTED=1 OXKEEPER_SIM_FROM=<seed>",
        failures.join("\n")
    );
}

#[test]
fn a_standalone_server_grows_without_losing_its_data() {
    run_each(&[growth]);
}

#[test]
fn the_last_copy_survives_the_loss_of_all_other_disks() {
    run_each(&[emptied_majority, awaited_last_copy]);
}

#[test]
fn a_late_last_copy_keeps_its_data_and_leaves_the_new_ensemble_alone() {
    run_each(&[abandoned_last_copy]);
}

#[test]
fn a_lost_log_disk_and_old_damage_are_noticed() {
    run_each(&[lost_log_disk, old_damage]);
}

/// Runs the random fault schedules with separate log directories and with the data loss guards that a real
/// server has. The guards must never make a member refuse a legitimate leader.
#[test]
fn the_guards_refuse_no_correct_leader() {
    run_each(&[|plan| {
        plan.shape.separate_log_dir = true;
        plan.use_server_defaults();
    }]);
}

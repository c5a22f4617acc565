//! Runs that depend on how members dial each other: the redial back-off, a silent address, a wrong leader.
//!
//! # Invariants
//!
//! * All checkers are on, and in the end every member serves the same history.

use crate::faults::{Fault, What};
use crate::heap::{MS, SECOND};
use crate::last_copy::{run_each, scripted};
use crate::plan::Plan;

/// Three voters on a fast network with fast disks, so that a delay of a second can only come from dialling.
fn fast(plan: &mut Plan, faults: Vec<Fault>) {
    scripted(plan, faults);
    plan.shape.voters = 3;
    plan.shape.way = plan.shape.way.min(MS);
    plan.shape.sync = plan.shape.sync.min(2 * MS);
    plan.shape.epoch_end = None;
    plan.length = 15 * SECOND;
    plan.writes = 100;
}

/// Two disks are replaced, and the member with the data is started first. When the empty members start, it is pausing
/// between two dials or, if their machines were off, waiting to retransmit a SYN.
fn last_copy_sleeps(plan: &mut Plan) {
    let head_start = (1700 + plan.seed % 8 * 400) * MS;
    let what = What::LastCopyStartsFirst { power: plan.seed % 2 == 1 };
    fast(plan, vec![Fault { at: 6 * SECOND, lasts: head_start, what }]);
}

/// The same, but empty members do not wait for silent voters. Only a prompt call-back then saves the data.
pub fn last_copy_sleeps_unawaited(plan: &mut Plan) {
    last_copy_sleeps(plan);
    plan.shape.guards_data = false;
}

/// Every member has a second address that never answers, and leaders crash.
pub fn silent_address(plan: &mut Plan) {
    let crash = |at| Fault { at: at * SECOND, lasts: 2 * SECOND, what: What::CrashLeader };
    fast(plan, vec![crash(4), crash(9), crash(14)]);
    plan.length = 20 * SECOND;
    plan.shape.silent_address = Some(plan.seed as usize % 2);
    plan.longest_outage = Some(3 * SECOND);
}

/// The same addresses, and the first leader opens its port late, so that the working address refuses at first.
pub fn silent_address_and_late_leader(plan: &mut Plan) {
    silent_address(plan);
    plan.shape.guards_data = false;
    // Members 1 and 2 agree, and wait 200 ms for a better vote of member 3. Member 2 stands still during that wait.
    plan.starts = vec![0, 0, 1200 * MS];
    let unheard = What::Cut { directions: vec![(2, 0), (2, 1)], port: None };
    plan.faults = Some(vec![
        Fault { at: 0, lasts: SECOND, what: unheard },
        Fault { at: 190 * MS, lasts: 500 * MS, what: What::Pause { who: 1 } },
    ]);
}

/// Member 1 elects member 2. While its vote is on the way, member 3 starts and wins member 2 over.
pub fn wrong_leader(plan: &mut Plan) {
    let slow = What::Slow { from: 0, to: 1, extra: 200 * MS };
    fast(plan, vec![Fault { at: 0, lasts: 2 * SECOND, what: slow }]);
    // Without the wait for silent voters, two new members are a quorum at once.
    plan.shape.guards_data = false;
    plan.starts = vec![100 * MS, 0, (300 + plan.seed % 10 * 50) * MS];
    plan.longest_outage = Some(3 * SECOND);
}

#[test]
fn a_member_in_its_redial_back_off_is_heard_before_empty_members_elect() {
    run_each(&[last_copy_sleeps, last_copy_sleeps_unawaited]);
}

#[test]
fn a_silent_address_does_not_delay_a_change_of_leader() {
    run_each(&[silent_address, silent_address_and_late_leader]);
}

#[test]
fn a_member_leaves_a_leader_that_has_changed_its_vote() {
    run_each(&[wrong_leader]);
}

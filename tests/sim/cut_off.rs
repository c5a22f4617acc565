//! Runs in which members are cut off while their clients can still reach them.
//!
//! No client may trust a session that has expired (I16), and no read after a sync may be stale (I12).

use crate::faults::{Fault, What};
use crate::heap::{MS, SECOND, Time};
use crate::last_copy::{run_each, scripted};
use crate::net::Who;
use crate::plan::Plan;

/// Three voters and their clients, on a fast network with fast disks.
fn small(plan: &mut Plan, observers: usize) {
    scripted(plan, Vec::new());
    let shape = &mut plan.shape;
    shape.voters = 3;
    shape.observers = observers;
    shape.dials = false;
    shape.silent_address = None;
    shape.way = shape.way.min(MS);
    shape.sync = shape.sync.min(2 * MS);
    shape.epoch_end = None;
    shape.read_only = false;
    shape.linear = true;
    plan.writes = 100;
}

/// Drops everything that `who` sends and, unless `one_way`, everything that is sent to it.
fn isolate(plan: &Plan, who: Who, one_way: bool, at: Time, lasts: Time) -> Fault {
    let others = (0..plan.shape.members()).filter(|other| *other != who);
    let mut directions: Vec<_> = others.clone().map(|other| (who, other)).collect();
    if !one_way {
        directions.extend(others.map(|other| (other, who)));
    }
    Fault { at, lasts, what: What::Cut { directions, port: None } }
}

/// The clients create ephemerals and watches. Then all but one only ping, while these groups of members are cut off in turn.
fn idle_clients(plan: &mut Plan, groups: &[&[Who]]) {
    plan.shape.clients = 16;
    plan.shape.think = 150 * MS;
    plan.shape.mix.watches = 50;
    plan.shape.mix.registers = 2;
    plan.shape.idle_from = Some(10 * SECOND);
    let mut faults = Vec::new();
    for (group, turn) in groups.iter().zip(0..) {
        let at = (14 + 12 * turn) * SECOND + (plan.seed + turn) * 370 * MS % SECOND;
        // The previous turn has driven the clients away from its members.
        faults.push(Fault { at: at - 2500 * MS, lasts: 0, what: What::Disconnect });
        faults.extend(group.iter().map(|who| isolate(plan, *who, plan.seed % 4 >= 2, at, 8 * SECOND)));
    }
    plan.faults = Some(faults);
    plan.length = (12 + 12 * groups.len() as Time) * SECOND;
}

/// Each voter is cut off once, the leader among them.
pub fn cut_off_voters(plan: &mut Plan) {
    small(plan, 0);
    idle_clients(plan, &[&[0], &[1], &[2]]);
}

/// As [`cut_off_voters`], but every session has been resumed with a longer timeout than it was opened with.
pub fn cut_off_with_longer_timeouts(plan: &mut Plan) {
    cut_off_voters(plan);
    plan.shape.timeouts_grow = true;
}

/// Only observers are cut off. In four seeds of five they learn from followers, so the leader does not see it happen.
pub fn cut_off_observers(plan: &mut Plan) {
    small(plan, 2);
    plan.shape.relays = plan.seed % 5 != 4;
    idle_clients(plan, &[&[3, 4], &[3, 4], &[3, 4]]);
}

/// The others notice at once that a member is gone, and replace it if it leads. It keeps serving its busy clients.
pub fn deposed_leader(plan: &mut Plan) {
    small(plan, 0);
    plan.shape.clients = 6;
    plan.shape.think = 30 * MS;
    // A write that cannot commit would keep the syncs after it from being answered, even by a faulty leader.
    plan.shape.single_writer = true;
    plan.writes = 20;
    let mut faults = Vec::new();
    for turn in 0..3 {
        let who = 2 - turn as usize;
        let at = (4 + 6 * turn) * SECOND + (plan.seed + 1) * 130 * MS % SECOND;
        faults.push(Fault { at, lasts: 0, what: What::Reset { who } });
        faults.push(isolate(plan, who, false, at, 3 * SECOND));
    }
    plan.faults = Some(faults);
    plan.length = 22 * SECOND;
}

#[test]
fn clients_of_a_member_that_is_cut_off_give_up_before_their_sessions_expire() {
    run_each(&[cut_off_voters, cut_off_with_longer_timeouts, cut_off_observers]);
}

#[test]
fn a_deposed_leader_answers_no_sync() {
    run_each(&[deposed_leader]);
}

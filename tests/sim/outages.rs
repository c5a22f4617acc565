//! Scenarios with MRS's ticks, in which members keep their roles through an outage that is longer than a session
//! timeout. I19 to I21 judge them.

use crate::faults::FaultKind;
use crate::heap::{MS, SECOND, Time};
use crate::last_copy::run_each;
use crate::net::MemberIndex;
use crate::plan::{Plan, Ticks};
use crate::silence::{AT, add, healthy, isolate};

/// The time of the main fault.
const LATER: Time = AT + 12 * SECOND;

/// Sets up three voters with mostly idle clients. Returns the leader.
fn at_mrs(plan: &mut Plan) -> MemberIndex {
    plan.shape.voters = 3;
    let leader = healthy(plan);
    let shape = &mut plan.shape;
    shape.ticks = Ticks::MRS;
    shape.session_timeouts = [10_000; 3];
    shape.clients = 12;
    shape.idlers = 10;
    shape.think_time = 300 * MS;
    shape.local_sessions = false;
    shape.read_only = false;
    plan.length = LATER + 45 * SECOND;
    plan.leader_within = Some(7 * SECOND);
    leader
}

/// Like `at_mrs`, with a ZooKeeper observer, and a leader that loses power.
pub fn stranded_observer(plan: &mut Plan) {
    let leader = at_mrs(plan);
    plan.shape.observers = 1;
    plan.shape.zookeepers = 1 << 3;
    add(plan, AT, 0, FaultKind::Disconnect);
    add(plan, LATER, 40 * SECOND, FaultKind::PowerOff { who: leader });
}

/// Like `stranded_observer`, but the observer has lost power earlier, and a client dies with the leader.
pub fn absent_observer(plan: &mut Plan) {
    stranded_observer(plan);
    add(plan, AT, 55 * SECOND, FaultKind::PowerOff { who: 3 });
    add(plan, LATER, 0, FaultKind::ClientDies { number: 0 });
}

/// One member is in maintenance, and the other two lose contact.
fn outage_during_maintenance(plan: &mut Plan) {
    let leader = at_mrs(plan);
    add(plan, AT, 50 * SECOND, FaultKind::Crash { who: 0, op: None });
    add(plan, LATER + plan.seed % 8 * 500 * MS, 30 * SECOND, isolate(leader, 3));
}

/// One member is in maintenance, and the other follower is paused, so it does not even refuse its clients.
pub fn pause_during_maintenance(plan: &mut Plan) {
    at_mrs(plan);
    add(plan, AT, 50 * SECOND, FaultKind::Crash { who: 0, op: None });
    add(plan, LATER, 30 * SECOND, FaultKind::Pause { who: 1 });
}

/// One member is in maintenance, the link between the other two flaps, and a client dies.
pub fn flapping_during_maintenance(plan: &mut Plan) {
    let leader = at_mrs(plan);
    plan.shape.session_timeouts = [20_000; 3];
    plan.length = LATER + 80 * SECOND;
    let directions = vec![(1, leader), (leader, 1)];
    add(plan, AT, 90 * SECOND, FaultKind::Crash { who: 0, op: None });
    add(plan, LATER - 3 * SECOND, 0, FaultKind::ClientDies { number: 0 });
    add(plan, LATER, 75 * SECOND, FaultKind::Flap { directions, down: 3500 * MS, up: 500 * MS });
}

/// A client dies, and each leader in turn loses its link for two seconds.
pub fn flapping_leaders(plan: &mut Plan) {
    at_mrs(plan);
    plan.shape.session_timeouts = [20_000; 3];
    plan.length = LATER + 80 * SECOND;
    add(plan, LATER - 3 * SECOND, 0, FaultKind::ClientDies { number: 0 });
    add(
        plan,
        LATER,
        75 * SECOND,
        FaultKind::FlapLeader { down: 2 * SECOND, up: (2 + (plan.seed + 6) % 7) * SECOND },
    );
}

/// A follower or the leader is cut off, with `readonlymode.enabled`.
pub fn cut_off_with_read_only_mode(plan: &mut Plan) {
    at_mrs(plan);
    plan.shape.local_sessions = true;
    plan.shape.read_only = true;
    add(plan, LATER, 30 * SECOND, isolate(plan.seed as usize % 3, 3));
}

/// The only ZooKeeper member becomes the leader, and loses power.
pub fn lost_zookeeper_leader(plan: &mut Plan) {
    at_mrs(plan);
    plan.roles_from.clear();
    plan.shape.zookeepers = 1;
    add(plan, AT, 0, FaultKind::Transfer { to: Some(0) });
    add(plan, LATER, 30 * SECOND, FaultKind::PowerOff { who: 0 });
}

#[test]
fn live_sessions_survive_while_the_ensemble_cannot_hear_them() {
    run_each(&[outage_during_maintenance, pause_during_maintenance, stranded_observer]);
}

#[test]
fn dead_sessions_end_although_a_link_flaps_or_a_member_stays_down() {
    run_each(&[flapping_during_maintenance, flapping_leaders, absent_observer]);
}

#[test]
fn reads_continue_without_a_leader() {
    run_each(&[cut_off_with_read_only_mode, lost_zookeeper_leader]);
}

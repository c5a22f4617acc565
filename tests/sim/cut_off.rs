//! Scenarios in which members are cut off from the ensemble while their clients can still reach them.
//!
//! No client may still trust a session that has expired (I16), and a read that follows a sync must not return
//! stale data (I12).

use crate::faults::{Fault, FaultKind};
use crate::heap::{MS, SECOND, Time};
use crate::last_copy::{run_each, scripted};
use crate::net::MemberIndex;
use crate::plan::Plan;

/// Sets up three voters and the given number of observers, with a fast network and fast disks.
fn small(plan: &mut Plan, observers: usize) {
    scripted(plan, Vec::new());
    let shape = &mut plan.shape;
    shape.voters = 3;
    shape.observers = observers;
    shape.silent_address = None;
    shape.network_delay = shape.network_delay.min(MS);
    shape.sync_time = shape.sync_time.min(2 * MS);
    shape.epoch_end = None;
    shape.read_only = false;
    plan.min_writes = 100;
}

/// Returns a fault that blocks all traffic from `who` to the other members. Unless `one_way` is set, it also
/// blocks the traffic to `who`.
fn isolate(plan: &Plan, who: MemberIndex, one_way: bool, at: Time, lasts: Time) -> Fault {
    let others = (0..plan.shape.members()).filter(|other| *other != who);
    let mut directions: Vec<_> = others.clone().map(|other| (who, other)).collect();
    if !one_way {
        directions.extend(others.map(|other| (other, who)));
    }
    Fault { at, lasts, what: FaultKind::Cut { directions, port: None } }
}

/// The clients first create ephemerals and watches. After that, all clients but one only send pings, while
/// each of the `groups` of members is cut off in turn.
fn idle_clients(plan: &mut Plan, groups: &[&[MemberIndex]]) {
    plan.shape.clients = 16;
    plan.shape.think_time = 150 * MS;
    plan.shape.mix.watches = 50;
    plan.shape.mix.registers = 2;
    plan.shape.idle_from = Some(10 * SECOND);
    let mut faults = Vec::new();
    for (group, turn) in groups.iter().zip(0..) {
        let at = (14 + 12 * turn) * SECOND + (plan.seed + turn) * 370 * MS % SECOND;
        // The previous turn made the clients leave the members that were cut off. Disconnecting all clients
        // spreads them over the ensemble again.
        faults.push(Fault { at: at - 2500 * MS, lasts: 0, what: FaultKind::Disconnect });
        faults.extend(group.iter().map(|who| isolate(plan, *who, plan.seed % 4 >= 2, at, 8 * SECOND)));
    }
    plan.faults = Some(faults);
    plan.length = (12 + 12 * groups.len() as Time) * SECOND;
}

/// Each voter, including the leader, is cut off once.
pub fn cut_off_voters(plan: &mut Plan) {
    small(plan, 0);
    idle_clients(plan, &[&[0], &[1], &[2]]);
}

/// As [`cut_off_voters`], but every session has been resumed with a longer timeout than it was opened with.
pub fn cut_off_with_longer_timeouts(plan: &mut Plan) {
    cut_off_voters(plan);
    plan.shape.timeouts_grow = true;
}

/// Members crash and are back at once. A client whose member has lost power does not notice that.
pub fn restarts_beside_idle_clients(plan: &mut Plan) {
    small(plan, 0);
    idle_clients(plan, &[&[0], &[1], &[2], &[0], &[1], &[2]]);
    for fault in plan.faults.iter_mut().flatten() {
        if let FaultKind::Cut { directions, .. } = &fault.what {
            *fault =
                Fault { lasts: 50 * MS, what: FaultKind::Crash { who: directions[0].0, op: None }, ..*fault };
        }
    }
}

/// Only observers are cut off. In four out of five seeds they are connected to followers, so the leader
/// cannot detect this directly.
pub fn cut_off_observers(plan: &mut Plan) {
    small(plan, 2);
    plan.shape.relays = plan.seed % 5 != 4;
    idle_clients(plan, &[&[3, 4], &[3, 4], &[3, 4]]);
}

/// Each member in turn is cut off, and its connections are reset so that the others notice at once. If it was
/// the leader, they elect a new one while it continues to serve its busy clients.
pub fn deposed_leader(plan: &mut Plan) {
    small(plan, 0);
    plan.shape.clients = 6;
    plan.shape.think_time = 30 * MS;
    // Only one client writes, and it avoids the isolated member. A write that cannot commit would block the
    // syncs queued after it, which would hide a faulty leader that answers them.
    plan.shape.single_writer = true;
    plan.min_writes = 20;
    let mut faults = Vec::new();
    for turn in 0..3 {
        let who = 2 - turn as usize;
        let at = (4 + 6 * turn) * SECOND + (plan.seed + 1) * 130 * MS % SECOND;
        faults.push(Fault { at, lasts: 0, what: FaultKind::Reset { who } });
        faults.push(isolate(plan, who, false, at, 3 * SECOND));
    }
    plan.faults = Some(faults);
    plan.length = 22 * SECOND;
}

/// Plays `scenario` with the seed's own pings and silence limits, and without dialling. By default, a member that is cut
/// off closes its connections in time, which would hide a defect of the lease.
pub fn varied(plan: &mut Plan, scenario: fn(&mut Plan)) {
    let drawn = plan.shape.liveness;
    scenario(plan);
    plan.shape.liveness = drawn;
    plan.shape.dials = false;
}

#[test]
fn the_lease_protects_clients_with_any_silence_limit() {
    run_each(&[
        |plan| varied(plan, restarts_beside_idle_clients),
        |plan| varied(plan, cut_off_voters),
        |plan| varied(plan, cut_off_observers),
    ]);
}

#[test]
fn clients_of_a_member_that_is_cut_off_give_up_before_their_sessions_expire() {
    run_each(&[
        restarts_beside_idle_clients,
        cut_off_voters,
        cut_off_with_longer_timeouts,
        cut_off_observers,
    ]);
}

#[test]
fn a_deposed_leader_answers_no_sync() {
    run_each(&[deposed_leader]);
}

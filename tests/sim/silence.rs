//! Scenarios in which a member or its disk stops responding, and scenarios in which it only appears to.
//!
//! The scenarios name roles: the followers are numbered from 0, and the leader comes after them.
//! All checkers are enabled.

use crate::faults::{Fault, FaultKind};
use crate::heap::{MS, SECOND, Time};
use crate::last_copy::{run_each, scripted};
use crate::net::{MemberIndex, Port};
use crate::plan::{Expect, Plan};

/// The time at which the fault begins in most scenarios.
pub const AT: Time = 5 * SECOND;

/// Sets up a fast network, fast disks and the default settings of a server. Returns the number that
/// stands for the leader at the time of the first fault.
pub fn healthy(plan: &mut Plan) -> MemberIndex {
    scripted(plan, Vec::new());
    let shape = &mut plan.shape;
    shape.network_delay = shape.network_delay.min(MS);
    shape.sync_time = shape.sync_time.min(MS);
    shape.epoch_end = None;
    shape.drifts = false;
    shape.silent_address = None;
    plan.roles_from = vec![0];
    plan.starts = (0..shape.voters).rev().map(|later| later as Time * 20 * MS).collect();
    plan.length = 20 * SECOND;
    plan.min_writes = 100;
    shape.voters - 1
}

pub fn add(plan: &mut Plan, at: Time, lasts: Time, what: FaultKind) {
    plan.faults.get_or_insert_default().push(Fault { at, lasts, what });
}

pub fn isolate(who: MemberIndex, voters: usize) -> FaultKind {
    let others = (0..voters).filter(|other| *other != who);
    FaultKind::Cut { directions: others.flat_map(|other| [(who, other), (other, who)]).collect(), port: None }
}

/// The leader is cut off in both directions. The other members must replace it without waiting for
/// `syncLimit` or for its vote, and the leader must join them when it is back.
pub fn isolated_leader(plan: &mut Plan) {
    let leader = healthy(plan);
    plan.shape.local_sessions = false;
    plan.shape.read_only = false;
    add(plan, AT, 4 * SECOND, isolate(leader, plan.shape.voters));
    plan.expectations = vec![
        (AT, Expect::Leaders(1)),
        (AT + 1090 * MS, Expect::Leaders(2)),
        (AT + 2 * SECOND, Expect::RefusesClients(leader)),
        // The next SYN after the partition can take a second.
        (AT + 5500 * MS, Expect::Follows(leader)),
        (plan.length, Expect::Leaders(2)),
    ];
}

/// The leader's process is paused, and the members have different values of `peerSilenceMs`.
fn stopped_leader(plan: &mut Plan) {
    healthy(plan);
    plan.shape.liveness.silence = Some([Some(500 * MS), Some(1500 * MS)]);
    add(plan, AT, 4 * SECOND, FaultKind::PauseLeader);
    plan.expectations = vec![(AT + 2 * SECOND, Expect::Leaders(2)), (plan.length, Expect::Leaders(2))];
}

/// With `peerSilenceMs` turned off, a leader survives a pause that is shorter than `syncLimit`.
fn silence_detection_off(plan: &mut Plan) {
    healthy(plan);
    plan.shape.liveness.silence = Some([None, None]);
    add(plan, AT, 3 * SECOND, FaultKind::PauseLeader);
    plan.expectations = vec![(plan.length, Expect::Leaders(1))];
}

/// One follower cannot hear the leader. In even seeds the leader cannot hear it either.
pub fn deaf_follower(plan: &mut Plan) {
    let leader = healthy(plan);
    plan.shape.local_sessions = false;
    plan.shape.read_only = false;
    let mut directions = vec![(leader, 0)];
    if plan.seed.is_multiple_of(2) {
        directions.push((0, leader));
    }
    add(plan, AT, 8 * SECOND, FaultKind::Cut { directions, port: None });
    plan.expectations = vec![
        (AT + 2 * SECOND, Expect::RefusesClients(0)),
        (AT + 7 * SECOND, Expect::NotServing(0)),
        (plan.length, Expect::Leaders(1)),
    ];
}

/// The leader receives nothing on its quorum port, while the election port still works in both directions.
pub fn deaf_leader(plan: &mut Plan) {
    let leader = healthy(plan);
    let directions = (0..leader).map(|follower| (follower, leader)).collect();
    add(plan, AT, 8 * SECOND, FaultKind::Cut { directions, port: Some(Port::Quorum) });
    plan.expectations = vec![(AT + 2500 * MS, Expect::Leaders(2)), (plan.length, Expect::Leaders(2))];
}

/// One follower of an idle ensemble is cut off. Half a second later, the leader is asked to transfer
/// leadership to a follower of its own choice.
fn silent_successor(plan: &mut Plan) {
    let leader = healthy(plan);
    plan.shape.mix.writes = 0;
    plan.min_writes = 0;
    add(plan, AT, 4 * SECOND, isolate(leader - 1, plan.shape.voters));
    add(plan, AT + 500 * MS, 0, FaultKind::Transfer { to: None });
    plan.expectations = vec![(AT + SECOND, Expect::Leaders(2))];
}

/// All members are paused at the same time, as on an overloaded host, and resume in quick succession.
pub fn common_pause(plan: &mut Plan) {
    healthy(plan);
    for who in 0..plan.shape.voters {
        add(plan, AT, 3 * SECOND + who as Time * 50 * MS, FaultKind::Pause { who });
    }
    plan.expectations = vec![(plan.length, Expect::Leaders(1))];
}

/// The member that wins the first election cannot write its epoch, because its disk is frozen. Another member
/// must take over, and the first one joins when its disk recovers.
pub fn frozen_winner(plan: &mut Plan) {
    let winner = healthy(plan);
    // All members start with the same data, because empty ones would wait for every voter.
    plan.shape.zxids_left = Some(1000);
    add(plan, 0, 12 * SECOND, FaultKind::Freeze { who: winner });
    plan.expectations = vec![
        (2 * SECOND, Expect::Leaders(1)),
        (11 * SECOND, Expect::NotServing(winner)),
        (14 * SECOND, Expect::Serves(winner)),
        (plan.length, Expect::Leaders(1)),
    ];
}

/// The leader is asked to transfer leadership to a follower whose disk has just frozen. If that follower is
/// fully caught up, the leader steps down and a new leader is elected. Otherwise the leader keeps its role.
/// In both cases writes must resume soon.
pub fn frozen_successor(plan: &mut Plan) {
    healthy(plan);
    add(plan, AT - plan.seed % 2 * 400 * MS, 10 * SECOND, FaultKind::Freeze { who: 0 });
    add(plan, AT, 0, FaultKind::Transfer { to: Some(0) });
    plan.expectations = vec![(AT + 2500 * MS, Expect::Writes)];
}

/// The leader's disk freezes. Its followers keep committing without it, and no client notices.
pub fn frozen_leader(plan: &mut Plan) {
    let leader = healthy(plan);
    add(plan, AT, 8 * SECOND, FaultKind::Freeze { who: leader });
    plan.expectations = vec![(AT + 5 * SECOND, Expect::Writes), (plan.length, Expect::Leaders(1))];
}

/// A follower that has restarted needs the log of a leader whose disk is frozen, so the others elect a new one.
pub fn frozen_leader_with_joiner(plan: &mut Plan) {
    plan.shape.voters = 5;
    let leader = healthy(plan);
    plan.shape.window = 5;
    add(plan, AT - SECOND, 3 * SECOND, FaultKind::Crash { who: 0, op: None });
    add(plan, AT, 12 * SECOND, FaultKind::Freeze { who: leader });
    plan.expectations = vec![
        (AT + 4 * SECOND, Expect::Leaders(1)),
        (AT + 8 * SECOND, Expect::Leaders(2)),
        (plan.length, Expect::Serves(leader)),
    ];
}

/// With three members, nothing is committed until that follower has joined, so it gets a snapshot from memory.
pub fn frozen_leader_with_needed_joiner(plan: &mut Plan) {
    plan.shape.voters = 3;
    let leader = healthy(plan);
    plan.shape.window = 5;
    add(plan, AT - 2 * SECOND, 4 * SECOND, FaultKind::Crash { who: 0, op: None });
    add(plan, AT, 12 * SECOND, FaultKind::Freeze { who: leader });
    plan.expectations = vec![(AT + 7 * SECOND, Expect::Writes)];
}

/// An observer's disk freezes. Observers send no acknowledgements, so only the observer's own limit on queued
/// transactions can make it give up its role.
pub fn frozen_observer(plan: &mut Plan) {
    let observer = healthy(plan) + 1;
    plan.shape.observers = 1;
    plan.shape.liveness.stalled_backlog = Some(4096);
    add(plan, AT, 10 * SECOND, FaultKind::Freeze { who: observer });
    plan.expectations =
        vec![(AT + 9 * SECOND, Expect::NotServing(observer)), (plan.length, Expect::Serves(observer))];
}

/// All disks stall at the same time, for longer than a leader would tolerate if only its own disk were
/// stalled.
pub fn common_stall(plan: &mut Plan) {
    healthy(plan);
    plan.shape.liveness.silence = Some([Some(500 * MS); 2]);
    for who in 0..plan.shape.voters {
        add(plan, AT, 4 * SECOND, FaultKind::Freeze { who });
    }
    plan.expectations = vec![(plan.length, Expect::Leaders(1))];
}

/// On every disk, each write takes longer than a newly elected leader is willing to wait. The ensemble must
/// still establish a leader.
pub fn slow_disks_elect(plan: &mut Plan) {
    plan.shape.voters = 5;
    healthy(plan);
    plan.shape.liveness.silence = Some([Some(400 * MS); 2]);
    for who in 0..plan.shape.voters {
        add(plan, 0, 19 * SECOND, FaultKind::Stall { who, extra: 500 * MS });
    }
    plan.expectations = vec![(18 * SECOND, Expect::Leaders(1))];
}

#[test]
fn a_silent_leader_is_replaced_in_about_a_second() {
    run_each(&[isolated_leader, stopped_leader, silence_detection_off]);
}

#[test]
fn neither_one_deaf_follower_nor_a_common_pause_deposes_the_leader() {
    run_each(&[deaf_follower, common_pause]);
}

#[test]
fn a_member_with_a_frozen_disk_neither_wins_nor_leads() {
    run_each(&[
        frozen_winner,
        frozen_leader,
        frozen_leader_with_joiner,
        frozen_leader_with_needed_joiner,
        frozen_observer,
    ]);
}

#[test]
fn a_transfer_to_a_frozen_disk_does_not_wait_for_sync_limit() {
    run_each(&[frozen_successor]);
}

#[test]
fn disks_that_are_all_slow_cause_no_loop_of_elections() {
    run_each(&[common_stall, slow_disks_elect]);
}

#[test]
fn a_member_that_cannot_be_reached_does_not_become_the_next_leader() {
    run_each(&[deaf_leader, silent_successor]);
}

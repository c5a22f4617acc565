//! Runs in which a member or its disk falls silent, and runs in which that only seems so.
//!
//! The members start in quick succession, and the first of them, which has the highest id, becomes the leader.
//! All checkers are on.

use crate::faults::{Fault, What};
use crate::heap::{MS, SECOND, Time};
use crate::last_copy::{run_each, scripted};
use crate::net::{Port, Who};
use crate::plan::{Expect, Liveness, Plan};

/// When the fault of most runs begins.
const AT: Time = 5 * SECOND;

/// A fast network and fast disks, and the default settings of a server. Returns the first leader.
fn healthy(plan: &mut Plan) -> Who {
    scripted(plan, Vec::new());
    let shape = &mut plan.shape;
    shape.way = shape.way.min(MS);
    shape.sync = shape.sync.min(MS);
    shape.epoch_end = None;
    shape.drifts = false;
    shape.silent_address = None;
    // Call-backs and the survey of empty members can let another member win the first election.
    shape.dials = false;
    shape.guards_data = false;
    shape.liveness = Liveness::DEFAULT;
    plan.starts = (0..shape.voters).rev().map(|later| later as Time * 20 * MS).collect();
    plan.length = 20 * SECOND;
    plan.writes = 100;
    shape.voters - 1
}

fn add(plan: &mut Plan, at: Time, lasts: Time, what: What) {
    plan.faults.get_or_insert_default().push(Fault { at, lasts, what });
}

fn isolate(who: Who, voters: usize) -> What {
    let others = (0..voters).filter(|other| *other != who);
    What::Cut { directions: others.flat_map(|other| [(who, other), (other, who)]).collect(), port: None }
}

/// The leader's packets are dropped. The others wait neither for `syncLimit` nor for its vote, and it steps down.
pub fn isolated_leader(plan: &mut Plan) {
    let leader = healthy(plan);
    add(plan, AT, 4 * SECOND, isolate(leader, plan.shape.voters));
    plan.expectations = vec![
        (AT, Expect::Leaders(1)),
        (AT + 1090 * MS, Expect::Leaders(2)),
        (AT + 1090 * MS, Expect::Away(leader)),
        (plan.length, Expect::Leaders(2)),
    ];
}

/// The leader's process stands still, and the members have different settings.
fn stopped_leader(plan: &mut Plan) {
    healthy(plan);
    plan.shape.dials = true;
    plan.shape.liveness.silence = [Some(500 * MS), Some(1500 * MS)];
    add(plan, AT, 4 * SECOND, What::PauseLeader);
    plan.expectations = vec![(AT + 2 * SECOND, Expect::Leaders(2)), (plan.length, Expect::Leaders(2))];
}

/// With the key turned off, a leader survives a pause that is shorter than `syncLimit`.
fn turned_off(plan: &mut Plan) {
    healthy(plan);
    plan.shape.liveness.silence = [None, None];
    add(plan, AT, 3 * SECOND, What::PauseLeader);
    plan.expectations = vec![(plan.length, Expect::Leaders(1))];
}

/// One follower cannot hear the leader. In even seeds the leader cannot hear it either.
pub fn deaf_follower(plan: &mut Plan) {
    let leader = healthy(plan);
    let mut directions = vec![(leader, 0)];
    if plan.seed.is_multiple_of(2) {
        directions.push((0, leader));
    }
    add(plan, AT, 8 * SECOND, What::Cut { directions, port: None });
    plan.expectations = vec![(AT + 2 * SECOND, Expect::Away(0)), (plan.length, Expect::Leaders(1))];
}

/// The leader's quorum port receives nothing, while its votes and those of the others still arrive.
pub fn deaf_leader(plan: &mut Plan) {
    let leader = healthy(plan);
    let directions = (0..leader).map(|follower| (follower, leader)).collect();
    add(plan, AT, 8 * SECOND, What::Cut { directions, port: Some(Port::Quorum) });
    plan.expectations = vec![(AT + 2 * SECOND, Expect::Leaders(2)), (plan.length, Expect::Leaders(2))];
}

/// A follower of an idle ensemble has been silent for a while when the leader hands over to whichever is best.
fn silent_successor(plan: &mut Plan) {
    let leader = healthy(plan);
    plan.shape.mix.writes = 0;
    plan.writes = 0;
    add(plan, AT, 4 * SECOND, isolate(leader - 1, plan.shape.voters));
    add(plan, AT + 500 * MS, 0, What::Transfer { to: None });
    plan.expectations = vec![(AT + SECOND, Expect::Leaders(2))];
}

/// All members stand still together, as on one overloaded host, and resume one shortly after the other.
pub fn common_pause(plan: &mut Plan) {
    healthy(plan);
    for who in 0..plan.shape.voters {
        add(plan, AT, 3 * SECOND + who as Time * 50 * MS, What::Pause { who });
    }
    plan.expectations = vec![(plan.length, Expect::Leaders(1))];
}

/// The member that wins the first election cannot write its epoch. It joins when its disk answers.
pub fn frozen_winner(plan: &mut Plan) {
    let winner = healthy(plan);
    plan.shape.dials = plan.seed % 2 == 1;
    add(plan, 0, 12 * SECOND, What::Freeze { who: winner });
    plan.expectations = vec![
        (2 * SECOND, Expect::Leaders(1)),
        (11 * SECOND, Expect::Away(winner)),
        (14 * SECOND, Expect::Serves(winner)),
        (plan.length, Expect::Leaders(1)),
    ];
}

/// The leader hands over to a follower whose disk has just frozen. If that follower lacks nothing, the leader steps down
/// and another one is elected. Otherwise it keeps leading. Writes resume soon in either case.
pub fn frozen_successor(plan: &mut Plan) {
    healthy(plan);
    add(plan, AT - plan.seed % 2 * 400 * MS, 10 * SECOND, What::Freeze { who: 0 });
    add(plan, AT, 0, What::Transfer { to: Some(0) });
    plan.expectations = vec![(AT + 2500 * MS, Expect::Writes)];
}

/// The leader's disk freezes. Its followers commit without it, and then take over.
pub fn frozen_leader(plan: &mut Plan) {
    let leader = healthy(plan);
    add(plan, AT, 12 * SECOND, What::Freeze { who: leader });
    plan.expectations = vec![
        (AT + 4 * SECOND, Expect::Leaders(1)),
        (AT + 8 * SECOND, Expect::Leaders(2)),
        (plan.length, Expect::Serves(leader)),
    ];
}

/// An observer's disk freezes. It acknowledges nothing, so only its own bound ends its role.
pub fn frozen_observer(plan: &mut Plan) {
    let observer = healthy(plan) + 1;
    plan.shape.observers = 1;
    plan.shape.liveness.stalled_backlog = Some(4096);
    add(plan, AT, 10 * SECOND, What::Freeze { who: observer });
    plan.expectations =
        vec![(AT + 9 * SECOND, Expect::Away(observer)), (plan.length, Expect::Serves(observer))];
}

/// All disks stall together, for longer than a leader waits for its own disk alone.
pub fn common_stall(plan: &mut Plan) {
    healthy(plan);
    plan.shape.liveness.silence = [Some(500 * MS); 2];
    for who in 0..plan.shape.voters {
        add(plan, AT, 4 * SECOND, What::Freeze { who });
    }
    plan.expectations = vec![(plan.length, Expect::Leaders(1))];
}

/// Every write of every disk takes longer than an elected leader waits for it. The elections end all the same.
pub fn slow_disks_elect(plan: &mut Plan) {
    plan.shape.voters = 5;
    healthy(plan);
    plan.shape.liveness.silence = [Some(400 * MS); 2];
    for who in 0..plan.shape.voters {
        add(plan, 0, 19 * SECOND, What::Stall { who, extra: 500 * MS });
    }
    plan.expectations = vec![(18 * SECOND, Expect::Leaders(1))];
}

#[test]
fn a_silent_leader_is_replaced_in_about_a_second() {
    run_each(&[isolated_leader, stopped_leader, turned_off]);
}

#[test]
fn neither_one_deaf_follower_nor_a_common_pause_deposes_the_leader() {
    run_each(&[deaf_follower, common_pause]);
}

#[test]
fn a_member_with_a_frozen_disk_neither_wins_nor_leads() {
    run_each(&[frozen_winner, frozen_leader, frozen_observer]);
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

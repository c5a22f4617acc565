//! Runs in which members keep their clients connected through a change of leader.
//!
//! # Invariants
//!
//! * All checkers are on. I11 finds a write that is applied twice, out of order or after its client has moved, I12 a
//!   reply that belongs to no committed transaction, and I13 an event that is missed or should not have been sent.

use crate::faults::{Fault, What};
use crate::heap::{MS, SECOND, Time};
use crate::last_copy::{run_each, scripted};
use crate::plan::{Disruption, Plan};

/// Clients that always have several requests in flight, on a network and disks that allow a quick election.
fn busy(plan: &mut Plan, faults: Vec<Fault>) {
    scripted(plan, faults);
    let shape = &mut plan.shape;
    shape.way = MS;
    shape.sync = 2 * MS;
    shape.depth = 6;
    shape.think = 12 * MS;
    shape.window = 5000;
    shape.read_only = false;
    shape.silent_address = None;
    shape.epoch_end = None;
    plan.length = 11 * SECOND;
}

fn at_ms(at: Time, lasts: Time, what: What) -> Fault {
    Fault { at: at * MS, lasts: lasts * MS, what }
}

/// Leaders crash, hand over and use up their counters. No member that keeps running may close a connection.
pub fn changes_of_leader(plan: &mut Plan) {
    let faults = vec![
        at_ms(3000, 1000, What::CrashLeader),
        at_ms(6000, 0, What::Transfer { to: None }),
        at_ms(8000, 1000, What::CrashLeader),
    ];
    busy(plan, faults);
    plan.shape.epoch_end = Some(500);
    // The upgrade of a local session is not submitted again.
    plan.shape.local = false;
    plan.clients_notice = Disruption::Nothing;
}

/// Each member in turn is cut off with a follower, and then loses its connections. If it leads, the two have logged
/// transactions that the other three lack.
pub fn minority_with_longer_log(plan: &mut Plan) {
    let mut faults = Vec::new();
    for who in 0..5 {
        let at = 2000 + 2000 * who as Time;
        let minority = [who, (who + 1) % 5];
        let majority = (0..5).filter(|other| !minority.contains(other));
        let directions =
            majority.flat_map(|far| minority.map(|near| [(near, far), (far, near)])).flatten().collect();
        faults.push(at_ms(at, 450, What::Cut { directions, port: None }));
        faults.extend((0..5).map(|member| at_ms(at + 100, 0, What::Reset { who: member })));
    }
    busy(plan, faults);
    plan.shape.voters = 5;
    plan.clients_notice = Disruption::Disconnects;
}

/// The leader keeps forwarded requests waiting, for a transfer to a slow follower that then fails. Meanwhile the other
/// follower loses its connection to the leader and returns.
pub fn followers_rejoin(plan: &mut Plan) {
    let mut faults = Vec::new();
    for slow in 0..3 {
        let at = 1500 + 1500 * slow as Time;
        faults.push(at_ms(at, 500, What::Stall { who: slow, extra: 500 * MS }));
        faults.push(at_ms(at + 50, 0, What::Transfer { to: Some(slow) }));
        faults.push(at_ms(at + 100, 0, What::Reset { who: 1 - slow.min(1) }));
        faults.push(at_ms(at + 400, 0, What::Reset { who: slow }));
    }
    busy(plan, faults);
    plan.shape.voters = 3;
}

/// Clients leave a member that is cut off and still has their writes. Then the leader changes, and the member returns.
pub fn clients_move_before_an_election(plan: &mut Plan) {
    let mut faults = Vec::new();
    for round in 0..6 {
        let at = 2000 + 1500 * round as Time;
        let who = round % 3;
        let others = (0..3).filter(|other| *other != who);
        let directions = others.flat_map(|other| [(who, other), (other, who)]).collect();
        faults.push(at_ms(at, 450, What::Cut { directions, port: None }));
        faults.push(at_ms(at + 50, 0, What::Disconnect));
        faults.push(at_ms(at + 300, 0, What::Transfer { to: None }));
        faults.push(at_ms(at + 400, 0, What::Reset { who }));
    }
    busy(plan, faults);
    plan.shape.voters = 3;
    plan.shape.clients = 8;
    plan.shape.think = 30 * MS;
    plan.shape.small_steps = false;
}

#[test]
fn no_connection_is_closed_when_the_leader_changes() {
    run_each(&[changes_of_leader]);
}

#[test]
fn held_clients_see_nothing_of_transactions_that_are_truncated() {
    run_each(&[minority_with_longer_log]);
}

#[test]
fn a_write_is_not_sent_to_the_same_leader_twice() {
    run_each(&[followers_rejoin]);
}

#[test]
fn the_writes_of_a_client_that_has_moved_are_not_submitted_again() {
    run_each(&[clients_move_before_an_election]);
}

//! Scenarios in which members keep their clients connected during a change of leader.
//!
//! All checkers are enabled. The most relevant ones are:
//!
//! * I11, which detects a write that is applied twice, out of order, or after its client has moved to another
//!   member.
//! * I12, which detects a reply that does not correspond to a committed transaction.
//! * I13, which detects a watch event that is missing or should not have been sent.

use crate::faults::{Fault, FaultKind};
use crate::heap::{MS, SECOND, Time};
use crate::last_copy::{run_each, scripted};
use crate::plan::{Disruption, Plan};

/// Sets up clients that always have several requests in flight. The network and the disks are fast enough for
/// a quick election.
fn busy(plan: &mut Plan, faults: Vec<Fault>) {
    scripted(plan, faults);
    let shape = &mut plan.shape;
    shape.network_delay = MS;
    shape.sync_time = 2 * MS;
    shape.pipeline_depth = 6;
    shape.think_time = 12 * MS;
    shape.window = 5000;
    shape.read_only = false;
    shape.silent_address = None;
    shape.epoch_end = None;
    plan.length = 11 * SECOND;
}

fn at_ms(at: Time, lasts: Time, what: FaultKind) -> Fault {
    Fault { at: at * MS, lasts: lasts * MS, what }
}

/// The leader changes because of crashes, a leadership transfer and exhausted zxid counters. A member that
/// keeps running must not close any client connection.
pub fn changes_of_leader(plan: &mut Plan) {
    let faults = vec![
        at_ms(3000, 1000, FaultKind::CrashLeader),
        at_ms(6000, 0, FaultKind::Transfer { to: None }),
        at_ms(8000, 1000, FaultKind::CrashLeader),
    ];
    busy(plan, faults);
    plan.shape.epoch_end = Some(500);
    // Local sessions are turned off because a member does not resubmit a session upgrade after an election.
    plan.shape.local_sessions = false;
    plan.allowed_disruption = Disruption::Nothing;
}

/// Each of five members in turn is cut off together with one other member, and then all connections are
/// reset. If the pair includes the leader, it has logged transactions that the other three members lack.
pub fn minority_with_longer_log(plan: &mut Plan) {
    let mut faults = Vec::new();
    for who in 0..5 {
        let at = 2000 + 2000 * who as Time;
        let minority = [who, (who + 1) % 5];
        let majority = (0..5).filter(|other| !minority.contains(other));
        let directions =
            majority.flat_map(|far| minority.map(|near| [(near, far), (far, near)])).flatten().collect();
        faults.push(at_ms(at, 450, FaultKind::Cut { directions, port: None }));
        faults.extend((0..5).map(|member| at_ms(at + 100, 0, FaultKind::Reset { who: member })));
    }
    busy(plan, faults);
    plan.shape.voters = 5;
    plan.allowed_disruption = Disruption::Disconnects;
}

/// The leader queues forwarded requests during a transfer to a slow follower, and the transfer then fails. In
/// the meantime the other follower loses its connection and rejoins the same leader.
pub fn followers_rejoin(plan: &mut Plan) {
    let mut faults = Vec::new();
    for slow in 0..3 {
        let at = 1500 + 1500 * slow as Time;
        faults.push(at_ms(at, 500, FaultKind::Stall { who: slow, extra: 500 * MS }));
        faults.push(at_ms(at + 50, 0, FaultKind::Transfer { to: Some(slow) }));
        faults.push(at_ms(at + 100, 0, FaultKind::Reset { who: 1 - slow.min(1) }));
        faults.push(at_ms(at + 400, 0, FaultKind::Reset { who: slow }));
    }
    busy(plan, faults);
    plan.shape.voters = 3;
}

/// Clients leave a member that is cut off and still holds their pending writes. The leader then changes, and
/// the member rejoins.
pub fn clients_move_before_an_election(plan: &mut Plan) {
    let mut faults = Vec::new();
    for round in 0..6 {
        let at = 2000 + 1500 * round as Time;
        let who = round % 3;
        let others = (0..3).filter(|other| *other != who);
        let directions = others.flat_map(|other| [(who, other), (other, who)]).collect();
        faults.push(at_ms(at, 450, FaultKind::Cut { directions, port: None }));
        faults.push(at_ms(at + 50, 0, FaultKind::Disconnect));
        faults.push(at_ms(at + 300, 0, FaultKind::Transfer { to: None }));
        faults.push(at_ms(at + 400, 0, FaultKind::Reset { who }));
    }
    busy(plan, faults);
    plan.shape.voters = 3;
    plan.shape.clients = 8;
    plan.shape.think_time = 30 * MS;
    plan.shape.small_steps = false;
}

/// Clients leave observers whose packets to their relays are delayed, and may resume their sessions there.
fn clients_move_to_a_relay(plan: &mut Plan) {
    let mut faults = Vec::new();
    for round in 0..6 {
        let at = 3000 + 1200 * round as Time;
        let directions = (0..3).map(|voter| (3 + round % 2, voter)).collect();
        faults.push(at_ms(at, 450, FaultKind::Cut { directions, port: None }));
        faults.push(at_ms(at + 100, 0, FaultKind::Disconnect));
    }
    busy(plan, faults);
    plan.shape.voters = 3;
    plan.shape.observers = 2;
    plan.shape.relays = true;
    plan.shape.clients = 8;
    plan.shape.think_time = 30 * MS;
    plan.shape.small_steps = false;
}

/// Like `clients_move_to_a_relay`, but the observers are connected to the leader.
pub fn clients_leave_delayed_writes(plan: &mut Plan) {
    clients_move_to_a_relay(plan);
    plan.shape.relays = false;
}

#[test]
fn a_write_that_was_left_at_an_observer_is_refused() {
    run_each(&[clients_move_to_a_relay, clients_leave_delayed_writes]);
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

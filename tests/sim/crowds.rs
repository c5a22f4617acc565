//! Worlds in which clients hold or ask for more than one step may do.

use crate::faults::{Fault, What};
use crate::heap::{MS, SECOND};
use crate::outcome::Summary;
use crate::plan::{Load, Plan};
use crate::runs::run;

/// A crowd of sessions ends together, and nothing else goes wrong.
pub fn crowds(plan: &mut Plan) {
    (plan.shape.crowd, plan.shape.reconfigures, plan.shape.left, plan.shape.epoch_end) =
        (700, false, None, None);
    (plan.faults, plan.length) = (Some(Vec::new()), 40 * SECOND);
}

/// One session of a crowd has many ephemerals.
pub fn large_session(plan: &mut Plan) {
    crowds(plan);
    (plan.shape.crowd, plan.shape.large_session) = (2, true);
}

/// One transaction has 150,000 notifications.
pub fn fan_out(plan: &mut Plan) {
    crowds(plan);
    (plan.shape.crowd, plan.shape.fan_out) = (300, true);
}

/// One multi makes 10,000 ephemerals.
pub fn long_multi(plan: &mut Plan) {
    crowds(plan);
    (plan.shape.crowd, plan.shape.long_multi) = (2, true);
}

/// A follower's client fills every table, and that member misses the end of the long log afterwards.
pub fn large_tables(plan: &mut Plan) {
    crowds(plan);
    let shape = &mut plan.shape;
    (shape.voters, shape.observers, shape.crowd, shape.large_tables) = (3, 0, 1, true);
    (shape.window, shape.snap_count, shape.local, shape.read_only) = (5, 100_000, false, false);
    let what = What::Crash { who: 0, op: None };
    plan.faults = Some(vec![Fault { at: 26 * SECOND, lasts: 3 * SECOND, what }]);
}

/// The leader dies while that client has its watches.
pub fn large_tables_and_a_lost_leader(plan: &mut Plan) {
    large_tables(plan);
    plan.faults = Some(vec![Fault { at: 21_900 * MS, lasts: 3 * SECOND, what: What::CrashLeader }]);
}

/// Three voters without faults, and clients with long requests. Each part of a multi is a step that takes time.
fn with_load(plan: &mut Plan, load: Load) {
    crowds(plan);
    let shape = &mut plan.shape;
    (shape.voters, shape.observers, shape.crowd, shape.local, shape.read_only) = (3, 0, 0, false, false);
    (shape.load, shape.small_steps) = (Some(load), true);
}

pub fn closed_loop(plan: &mut Plan) {
    with_load(plan, Load::ClosedLoop);
}

pub fn large_close(plan: &mut Plan) {
    with_load(plan, Load::LargeClose);
}

pub fn long_acl(plan: &mut Plan) {
    with_load(plan, Load::LongAcl);
    plan.shape.small_steps = false;
}

pub fn sequence_overflow(plan: &mut Plan) {
    with_load(plan, Load::SequenceOverflow);
}

/// The seed decides at which step of the close the leader dies.
fn large_close_and_a_lost_leader(plan: &mut Plan) {
    large_close(plan);
    let at = 22 * SECOND + plan.seed * 25 * MS;
    plan.faults = Some(vec![Fault { at, lasts: 3 * SECOND, what: What::CrashLeader }]);
}

fn summary_of(seed: u64, shape: fn(&mut Plan)) -> Summary {
    let mut plan = Plan::of(seed);
    shape(&mut plan);
    run(&plan).unwrap_or_else(|what| panic!("seed {seed}: {what}"))
}

#[test]
fn a_crowd_of_sessions_ends_without_an_election() {
    for seed in 0..2 {
        let summary = summary_of(seed, crowds);
        assert!(summary.leaders == 1 && summary.expired >= 700, "seed {seed}: {summary:?}");
        assert!(summary.longest_wait_ms < 1000, "seed {seed}: {summary:?}");
    }
}

/// In even seeds its client closes it, in odd ones it expires.
#[test]
fn a_session_with_many_ephemerals_ends_in_bounded_steps() {
    for seed in 0..2 {
        let summary = summary_of(seed, large_session);
        assert!(summary.leaders == 1 && summary.expired > seed, "{summary:?}");
    }
}

#[test]
fn no_later_request_of_a_link_overtakes_a_large_close() {
    assert_eq!(summary_of(2, large_session).leaders, 1);
}

#[test]
fn the_notifications_of_one_transaction_are_queued_in_bounded_steps() {
    let summary = summary_of(0, fan_out);
    assert!(summary.leaders == 1 && summary.longest_wait_ms < 1000, "{summary:?}");
}

#[test]
fn a_long_multi_is_admitted_and_applied_in_bounded_steps() {
    let summary = summary_of(0, long_multi);
    assert!(summary.leaders == 1 && summary.longest_wait_ms < 1000, "{summary:?}");
}

#[test]
fn large_tables_are_gone_through_in_bounded_steps() {
    assert_eq!(summary_of(0, large_tables).leaders, 1);
    assert_eq!(summary_of(0, large_tables_and_a_lost_leader).leaders, 2);
}

#[test]
fn expiry_makes_progress_and_memory_stays_bounded_under_load() {
    for seed in 0..3 {
        let summary = summary_of(seed, closed_loop);
        assert!(summary.leaders == 1 && summary.longest_wait_ms < 2000, "seed {seed}: {summary:?}");
    }
}

#[test]
fn a_large_close_keeps_its_place_and_is_atomic_when_the_leader_dies() {
    assert_eq!(summary_of(0, large_close).leaders, 1);
    for seed in 0..10 {
        assert!(summary_of(seed, large_close_and_a_lost_leader).leaders >= 2, "seed {seed}");
    }
}

#[test]
fn a_multi_against_a_long_acl_is_admitted_in_bounded_steps() {
    assert_eq!(summary_of(0, long_acl).leaders, 1);
}

#[test]
fn a_multi_of_create2_crosses_the_overflow_of_the_sequence_counter() {
    assert_eq!(summary_of(0, sequence_overflow).leaders, 1);
}

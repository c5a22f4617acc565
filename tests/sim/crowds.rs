//! Scenarios in which clients cause more work than a member may do in one step.
//!
//! Each function here adjusts a plan. The extra clients are implemented in `world/crowd.rs` and
//! `world/load.rs`.

use crate::faults::{Fault, FaultKind};
use crate::heap::{MS, SECOND};
use crate::outcome::Summary;
use crate::plan::{Load, Plan};
use crate::runs::run;

/// 700 sessions expire at the same time. There are no faults.
pub fn crowds(plan: &mut Plan) {
    plan.use_server_defaults();
    (plan.shape.crowd, plan.shape.reconfigures, plan.shape.zxids_left, plan.shape.epoch_end) =
        (700, false, None, None);
    (plan.faults, plan.length) = (Some(Vec::new()), 40 * SECOND);
}

/// One session owns more ephemerals than a single step may delete.
pub fn large_session(plan: &mut Plan) {
    crowds(plan);
    (plan.shape.crowd, plan.shape.large_session) = (2, true);
}

/// One transaction triggers 150,000 watch notifications.
pub fn fan_out(plan: &mut Plan) {
    crowds(plan);
    (plan.shape.crowd, plan.shape.fan_out) = (300, true);
}

/// One multi creates 10,000 ephemerals.
pub fn long_multi(plan: &mut Plan) {
    crowds(plan);
    (plan.shape.crowd, plan.shape.long_multi) = (2, true);
}

/// A client of a follower creates thousands of children, containers, ACLs and watches. A member then crashes
/// and misses the end of the log, so the leader has to find that member's position in a long log.
pub fn large_tables(plan: &mut Plan) {
    crowds(plan);
    let shape = &mut plan.shape;
    (shape.voters, shape.observers, shape.crowd, shape.large_tables) = (3, 0, 1, true);
    (shape.window, shape.snap_count, shape.local_sessions, shape.read_only) = (5, 100_000, false, false);
    let what = FaultKind::Crash { who: 0, op: None };
    plan.faults = Some(vec![Fault { at: 26 * SECOND, lasts: 3 * SECOND, what }]);
}

/// Like `large_tables`, but the leader crashes while the client's watches are still set.
pub fn large_tables_and_a_lost_leader(plan: &mut Plan) {
    large_tables(plan);
    plan.faults = Some(vec![Fault { at: 21_900 * MS, lasts: 3 * SECOND, what: FaultKind::CrashLeader }]);
}

/// Sets up three voters, no faults, and extra clients that send long requests. Each part of a multi is a
/// separate step that takes virtual time.
fn with_load(plan: &mut Plan, load: Load) {
    crowds(plan);
    let shape = &mut plan.shape;
    (shape.voters, shape.observers, shape.crowd, shape.local_sessions, shape.read_only) =
        (3, 0, 0, false, false);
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

/// The leader crashes while a large session is being closed. The seed determines the step at which it
/// crashes.
fn large_close_and_a_lost_leader(plan: &mut Plan) {
    large_close(plan);
    let at = 22 * SECOND + plan.seed * 25 * MS;
    plan.faults = Some(vec![Fault { at, lasts: 3 * SECOND, what: FaultKind::CrashLeader }]);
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

/// With an even seed the client closes the session. With an odd seed the session expires.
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
fn large_tables_are_processed_in_bounded_steps() {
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

//! Tests learners that join while clients keep writing, so that the leader has to send the missing
//! transactions from its log in several rounds.
//!
//! A learner must receive every transaction exactly once and in order, whether it comes from the log or from
//! memory, and must eventually catch up.

use crate::outcome::env_number;
use crate::plan::Plan;
use crate::runs::{report, run};
use oxkeeper_core::zab::leader::LagLimits;

/// The leader may queue almost nothing in memory for a learner. It therefore keeps sending ranges of the log
/// until no new write has arrived during a round.
#[test]
fn learners_catch_up_from_the_log() {
    for seed in 0..env_number("OXKEEPER_SIM_LAGGING").unwrap_or(20) as u64 {
        let mut plan =
            Plan { pace: Some(LagLimits { queue: 200, gap: 0, ..LagLimits::default() }), ..Plan::of(seed) };
        (plan.shape.window, plan.shape.snap_count) = (5, 20);
        if let Err(what) = run(&plan) {
            panic!("{}", report(&plan, &what));
        }
    }
}

//! Learners that join while others write: what they lack comes from the log, piece by piece.
//!
//! # Invariants
//!
//! * A learner is sent everything once and in order, wherever it comes from, and follows in the end.

use crate::plan::Plan;
use crate::runs::{report, run};
use oxkeeper::zab::leader::LagLimits;

/// Hardly anything may wait in memory, and a stretch of the log follows the other as long as anybody writes.
#[test]
fn learners_catch_up_from_the_log() {
    for seed in 0..20 {
        let mut plan =
            Plan { pace: LagLimits { queue: 200, gap: 0, ..LagLimits::default() }, ..Plan::of(seed) };
        (plan.shape.window, plan.shape.snap_count) = (5, 20);
        if let Err(what) = run(&plan) {
            panic!("{}", report(&plan, &what));
        }
    }
}

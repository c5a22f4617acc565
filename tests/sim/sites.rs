//! Two sites: planned switches and losses of a whole site, among the faults of any other run.
//!
//! # Invariants
//!
//! * All checkers are on, and in the end the members of both sites serve the same history.

use crate::faults::{Fault, What};
use crate::heap::{MS, SECOND};
use crate::outcome::{Summary, number};
use crate::plan::Plan;
use crate::runs::{report, run};
use oxkeeper::driver::SplitMix64;

/// Gives a plan a second site at some distance, and up to four promotions.
pub fn two_sites(plan: &mut Plan) {
    let shape = &mut plan.shape;
    (shape.voters, shape.observers, shape.second_site, shape.reconfigures) = (3, 3, true, false);
    let mut faults = plan.schedule();
    // The world knows which disk it can spare only as long as the voters stay the same.
    faults.retain(|fault| !matches!(fault.what, What::Wipe { .. } | What::Flip { .. }));
    let mut rng = SplitMix64::new(plan.seed ^ 0x517e);
    let extra = [0, 20, 100][rng.below(3) as usize] * MS;
    for (a, b) in (0..3).flat_map(|a| (3..6).map(move |b| (a, b))) {
        let slow = |(from, to)| Fault { at: 0, lasts: plan.length, what: What::Slow { from, to, extra } };
        faults.extend([(a, b), (b, a)].map(slow));
    }
    for n in 0..4 {
        let what = if rng.below(2) == 0 { What::SwitchSites } else { What::LoseSite };
        let at = (4 + 25 * n) * SECOND + rng.below(10_000) * MS;
        faults.push(Fault { at, lasts: rng.below(8000) * MS, what });
    }
    plan.faults = Some(faults);
}

/// Two sites with only these faults.
fn scripted(plan: &mut Plan, faults: Vec<Fault>) {
    two_sites(plan);
    plan.length = 60 * SECOND;
    plan.faults = Some(faults);
}

/// One follower outlives the loss of its site, and is still running when the others start again behind the broken link.
pub fn lone_survivor(plan: &mut Plan) {
    scripted(plan, vec![Fault { at: 10 * SECOND, lasts: 20 * SECOND, what: What::LoseSiteButOne }]);
}

/// Two standby members stop answering just before the third is asked to promote. The old site comes back, and so does
/// the member that was asked.
pub fn failed_promotion(plan: &mut Plan) {
    let fault = |at: u64, lasts: u64, what| Fault { at: at * MS, lasts: lasts * MS, what };
    let mut faults: Vec<Fault> =
        (0..3).map(|who| fault(10_000, 10_000, What::Crash { who, op: None })).collect();
    for who in [4, 5] {
        faults.push(fault(15_000, 2000, What::Pause { who }));
        faults.push(fault(16_900, 3000, What::Crash { who, op: None }));
    }
    faults.push(fault(15_500, 0, What::FailPromotion { who: 3 }));
    faults.push(fault(18_000, 20_000, What::Crash { who: 3, op: None }));
    scripted(plan, faults);
}

#[test]
fn neither_a_lone_survivor_nor_a_failed_promotion_makes_a_second_history() {
    crate::last_copy::run_each(&[lone_survivor, failed_promotion]);
}

#[test]
fn promotions_keep_one_history() {
    let mut total = Summary::default();
    let (from, seeds) =
        (number("OXKEEPER_SIM_FROM").unwrap_or(0) as u64, number("OXKEEPER_SIM_SITES").unwrap_or(20) as u64);
    for seed in from..from + seeds {
        let mut plan = Plan { print: std::env::var_os("OXKEEPER_SIM_PRINT").is_some(), ..Plan::of(seed) };
        two_sites(&mut plan);
        let replay = format!(
            "with two sites: OXKEEPER_SIM_PRINT=1 OXKEEPER_SIM_FROM={seed} cargo test --test sim sites::"
        );
        let outcome = run(&plan);
        plan.print = false;
        total.add(&outcome.unwrap_or_else(|what| panic!("{}\n{replay}", report(&plan, &what))));
    }
    println!("{seeds} seeds: {total:?}");
    assert!(total.promotions >= seeds && total.lost_with_sites > 0, "too little happened: {total:?}");
}

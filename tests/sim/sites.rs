//! Scenarios with two sites: planned switchovers and the loss of a whole site, in addition to the usual
//! random faults.
//!
//! All checkers are enabled, and the members of both sites must serve the same history at the end of a run.

use crate::faults::{Fault, FaultKind};
use crate::heap::{MS, SECOND};
use crate::outcome::{Summary, env_number};
use crate::plan::Plan;
use crate::runs::{report, run};
use oxkeeper::driver::SplitMix64;

/// Adds a standby site, network latency between the sites, and up to four promotions to a plan.
pub fn two_sites(plan: &mut Plan) {
    let shape = &mut plan.shape;
    (shape.voters, shape.observers, shape.second_site, shape.reconfigures) = (3, 3, true, false);
    let mut faults = plan.schedule();
    // The simulator can tell whether it is safe to destroy a member's data only while the set of voters stays
    // the same, and promotions change that set.
    faults.retain(|fault| !matches!(fault.what, FaultKind::Wipe { .. } | FaultKind::Flip { .. }));
    let mut rng = SplitMix64::new(plan.seed ^ 0x517e);
    let extra = [0, 20, 100][rng.below(3) as usize] * MS;
    for (a, b) in (0..3).flat_map(|a| (3..6).map(move |b| (a, b))) {
        let slow =
            |(from, to)| Fault { at: 0, lasts: plan.length, what: FaultKind::Slow { from, to, extra } };
        faults.extend([(a, b), (b, a)].map(slow));
    }
    for n in 0..4 {
        let what = if rng.below(2) == 0 { FaultKind::SwitchSites } else { FaultKind::LoseSite };
        let at = (4 + 25 * n) * SECOND + rng.below(10_000) * MS;
        faults.push(Fault { at, lasts: rng.below(8000) * MS, what });
    }
    plan.faults = Some(faults);
}

/// Sets up two sites with only the given faults.
fn scripted(plan: &mut Plan, faults: Vec<Fault>) {
    two_sites(plan);
    plan.length = 60 * SECOND;
    plan.faults = Some(faults);
}

/// One follower survives the loss of its site. It is still running when the other members of that site
/// restart, while the link between the sites is still down.
pub fn lone_survivor(plan: &mut Plan) {
    scripted(plan, vec![Fault { at: 10 * SECOND, lasts: 20 * SECOND, what: FaultKind::LoseSiteButOne }]);
}

/// Like [`lone_survivor`], but the survivor is frozen from before the loss until after the restart. It then
/// reads heartbeats that were sent before the promotion.
pub fn frozen_survivor(plan: &mut Plan) {
    let freeze = Fault { at: 6 * SECOND, lasts: 34 * SECOND, what: FaultKind::Pause { who: 0 } };
    let loss = Fault { at: 14 * SECOND, lasts: 30 * SECOND, what: FaultKind::LoseSiteButOne };
    scripted(plan, vec![freeze, loss]);
}

/// Two standby members stop responding just before an operator asks the third one for a promotion. The old
/// site then comes back, and later so does the member that was asked.
pub fn failed_promotion(plan: &mut Plan) {
    let fault = |at: u64, lasts: u64, what| Fault { at: at * MS, lasts: lasts * MS, what };
    let mut faults: Vec<Fault> =
        (0..3).map(|who| fault(10_000, 10_000, FaultKind::Crash { who, op: None })).collect();
    for who in [4, 5] {
        faults.push(fault(15_000, 2000, FaultKind::Pause { who }));
        faults.push(fault(16_900, 3000, FaultKind::Crash { who, op: None }));
    }
    faults.push(fault(15_500, 0, FaultKind::FailPromotion { who: 3 }));
    faults.push(fault(18_000, 20_000, FaultKind::Crash { who: 3, op: None }));
    scripted(plan, faults);
}

#[test]
fn neither_a_lone_survivor_nor_a_failed_promotion_makes_a_second_history() {
    crate::last_copy::run_each(&[lone_survivor, frozen_survivor, failed_promotion]);
}

#[test]
fn promotions_keep_one_history() {
    let mut total = Summary::default();
    let from = env_number("OXKEEPER_SIM_FROM").unwrap_or(0) as u64;
    let seeds = env_number("OXKEEPER_SIM_SITES").unwrap_or(8) as u64;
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
    assert!(
        total.promotions >= seeds && total.lost_with_sites > 0,
        "too few promotions, or no site loss discarded a transaction: {total:?}"
    );
}

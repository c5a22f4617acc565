//! Tests members that repair themselves while further faults occur.
//!
//! One member's disk is damaged or emptied. While that member is fetching the data from the leader, it
//! crashes again, and so does the leader. All checkers are enabled, and every member must serve the same
//! history at the end of a run.

use crate::faults::{Fault, FaultKind};
use crate::heap::{MS, SECOND};
use crate::outcome::{Summary, env_number};
use crate::plan::Plan;
use crate::runs::{report, run};

/// Returns the plan for a seed. The seed determines the kind of damage and the timing of the crashes.
fn plan(seed: u64) -> Plan {
    let mut plan = Plan::of(seed);
    plan.use_server_defaults();
    let who = seed as usize % plan.shape.voters;
    (plan.shape.reconfigures, plan.length) = (false, 40 * SECOND);
    (plan.shape.snap_count, plan.shape.window) =
        if seed.is_multiple_of(2) { (100_000, 500) } else { (20, 5) };
    let what = match seed % 5 {
        0 => FaultKind::Wipe { who },
        n => FaultKind::Flip { who, log: n != 1, dies: true },
    };
    let begins = 20 * SECOND;
    let learns = begins + SECOND + seed * 37 % 900 * MS;
    plan.faults = Some(vec![
        Fault { at: begins, lasts: SECOND, what },
        Fault {
            at: begins + 900 * MS,
            lasts: 10 * SECOND,
            what: FaultKind::Stall { who, extra: seed % 4 * 50 * MS },
        },
        Fault { at: learns, lasts: 2 * SECOND, what: FaultKind::Crash { who, op: Some(1 + seed % 40) } },
        Fault { at: learns + seed * 13 % 500 * MS, lasts: 3 * SECOND, what: FaultKind::CrashLeader },
    ]);
    plan
}

#[test]
fn a_member_that_repairs_itself_never_votes_too_early() {
    let mut total = Summary::default();
    let seeds = env_number("OXKEEPER_SIM_REPAIRS").unwrap_or(40) as u64;
    for seed in 0..seeds {
        let plan = plan(seed);
        let summary = run(&plan).unwrap_or_else(|what| panic!("{}", report(&plan, &what)));
        total.add(&summary);
    }
    println!("{seeds} seeds: {total:?}");
    assert!(total.repaired * 10 >= seeds, "too few members repaired themselves: {total:?}");
}

//! A smaller simulator for one standalone server. It runs the production replica, disk worker, storage and codecs on
//! virtual time.
//!
//! A single seed determines the client requests, when the log is synced, when the process crashes, and what
//! is left on its disk. After every crash, the production recovery code runs and its result is compared with
//! the reference history. The checks in [`check`] do the same for every reply. A failing run prints its seed
//! and the command that replays it.
//!
//! # Invariants
//!
//! * The same seed produces the same trace, byte for byte.

mod check;
mod client;
mod history;
mod world;

use crate::outcome::{env_number, panic_message};
use std::panic::{AssertUnwindSafe, catch_unwind};
use world::{Plan, World};

/// Runs one plan. On a violation, panics with the seed and the replay command.
fn run(plan: Plan) -> world::Summary {
    let outcome = catch_unwind(AssertUnwindSafe(|| World::new(plan).run()));
    match outcome {
        Ok(summary) => summary,
        Err(cause) => {
            let what = panic_message(&*cause);
            let crash = plan.crash_at.map_or(-1, |c| c as i64);
            let Plan { seed, events, crashes, faults, .. } = plan;
            panic!(
                "seed {seed}: {what}\nreplay: \
                 OXKEEPER_SIM={seed},{events},{crash},{crashes},{faults} cargo test --test sim standalone::replay -- --nocapture"
            );
        }
    }
}

/// `OXKEEPER_SIM=seed,events,crash,crashes,faults` replays one run and prints its trace.
#[test]
fn replay() {
    let text = std::env::var("OXKEEPER_SIM").unwrap_or_default();
    let mut fields = text.split(',');
    let mut field = || fields.next().filter(|f| !f.is_empty());
    let plan = Plan {
        seed: field().and_then(|f| f.parse().ok()).unwrap_or(1),
        events: field().and_then(|f| f.parse().ok()).unwrap_or(400),
        crash_at: field().and_then(|f| f.parse().ok()),
        crashes: field() == Some("true"),
        faults: field() == Some("true"),
        print: !text.is_empty(),
    };
    let summary = run(plan);
    println!("{summary:?}");
    assert!(summary.acknowledged > 0);
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for seed in 0..20 {
        let plan = Plan { seed, events: 600, crashes: true, ..Plan::default() };
        assert_eq!(run(plan).trace, run(plan).trace, "seed {seed}");
    }
}

/// For several seeds, crashes the server after each event of the run in turn.
#[test]
fn a_crash_at_every_event_loses_nothing_that_was_answered() {
    let mut images = 0;
    for seed in 0..12 {
        for crash_at in 0..150 {
            images += run(Plan { seed, events: 150, crash_at: Some(crash_at), ..Plan::default() }).crashes;
        }
    }
    println!("{images} crashes recovered");
    assert!(images >= 12 * 150);
}

/// Runs long simulations with random crashes and faults, each followed by a liveness phase.
#[test]
fn swarms_of_faults_break_no_invariant() {
    let seeds = env_number("OXKEEPER_SIM_SEEDS").unwrap_or(300) as u64;
    let mut total = world::Summary::default();
    for seed in 1000..1000 + seeds {
        total.add(&run(Plan { seed, events: 1500, crashes: true, faults: true, ..Plan::default() }));
    }
    println!("{seeds} seeds: {total:?}");
    assert!(
        total.acknowledged > seeds * 100,
        "too few writes were acknowledged for a meaningful test: {total:?}"
    );
    assert!(total.crashes > seeds && total.snapshots > seeds && total.expired > 0 && total.full > 0);
}

/// Each mutant that affects ordering, durability, sessions or watches must be detected by the expected check.
#[cfg(feature = "mutants")]
#[test]
fn every_mutant_is_caught() {
    use oxkeeper_core::types::mutant;
    const CAUGHT: &[(&str, &str)] = &[
        ("reply-before-sync", "I"),
        ("read-overtakes-write", "I1"),
        ("event-lost", "I13"),
        ("one-shot-stays", "I13"),
        ("multi-partial", "I"),
        ("pause-expires", "I10"),
        ("ephemeral-stays", "I9"),
        ("session-forgotten", "I8"),
        ("digest-stale", "I9"),
    ];
    for (name, invariant) in CAUGHT {
        assert!(mutant::ALL.iter().any(|(n, _)| n == name), "{name} is not in the table");
        let found = (0..200).find_map(|seed| {
            mutant::here(Some(name));
            let plan = Plan { seed, events: 1500, crashes: true, faults: true, ..Plan::default() };
            let outcome = catch_unwind(AssertUnwindSafe(|| World::new(plan).run()));
            mutant::here(None);
            let cause = outcome.err()?;
            Some((seed, panic_message(&*cause)))
        });
        let (seed, what) = found.unwrap_or_else(|| panic!("{name} is not noticed"));
        println!("{name}: seed {seed}: {}", what.lines().next().unwrap_or_default());
        assert!(what.contains(invariant), "{name} is noticed by another checker: {what}");
    }
}

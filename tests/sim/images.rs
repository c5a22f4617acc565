//! Tests that one member of three recovers from a crash at any disk operation, and from damage to any of its
//! files.
//!
//! A *crash image* is one of the states in which a power loss can leave a disk, depending on which unsynced
//! operations reached the medium. Whatever the member finds on its disk, it must return to service without an
//! operator's help, and the ensemble must not lose data. All checkers are enabled, and every member must
//! serve the same history at the end of a run.

use crate::clients::Mix;
use crate::faults::{Fault, FaultKind};
use crate::heap::{MS, SECOND, Time};
use crate::net::MemberIndex;
use crate::outcome::{Summary, env_number};
use crate::plan::{Plan, Shape};
use crate::runs::run;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// What the member is doing when it crashes.
#[derive(Clone, Copy, Debug)]
enum Activity {
    /// The member is following or leading, and takes snapshots regularly.
    Serving,
    /// The member has just restarted, and the leader is sending it the missing transactions.
    CatchingUp,
    /// The member has just restarted, and the leader is sending it a snapshot.
    InstallingSnapshot,
}

const ALL: [Activity; 3] = [Activity::Serving, Activity::CatchingUp, Activity::InstallingSnapshot];

/// The number of consecutive disk operations at which a crash is tested. This is more than a member performs
/// between two snapshots.
const OPERATIONS: u64 = 80;

/// The time at which the fault under test begins. A member that has to catch up restarts at this time.
const AT: Time = 4 * SECOND;

/// Returns a plan with three members under a load of small writes, in which the member `who` is in the given
/// activity at time [`AT`].
fn base_plan(doing: Activity, who: MemberIndex) -> Plan {
    let mut plan = Plan::of(1);
    plan.use_server_defaults();
    let (snap_count, window) = match doing {
        Activity::Serving => (20, 500),
        Activity::CatchingUp => (100_000, 500),
        Activity::InstallingSnapshot => (20, 5),
    };
    let shape = Shape {
        voters: 3,
        observers: 0,
        reconfigures: false,
        clients: 2,
        pipeline_depth: 4,
        think_time: 2 * SECOND / 40,
        network_delay: MS / 10,
        sync_time: MS / 5,
        mix: Mix { writes: 100, watches: 0, registers: 3 },
        snap_count,
        window,
        zxids_left: None,
        epoch_end: None,
        drifts: false,
        local_sessions: false,
        read_only: false,
        ..plan.shape
    };
    // To have something to catch up on, the member must first be down while the others keep writing.
    let away = Fault { at: AT - SECOND, lasts: SECOND, what: FaultKind::Crash { who, op: None } };
    let faults = if matches!(doing, Activity::Serving) { Vec::new() } else { vec![away] };
    Plan { shape, length: AT + 2 * SECOND, min_writes: 0, faults: Some(faults), ..plan }
}

/// Runs the base plan with one additional `Image` or `Damage` fault.
fn run_case(doing: Activity, what: FaultKind) -> Result<Summary, String> {
    let (FaultKind::Image { who, .. } | FaultKind::Damage { who, .. }) = what else {
        unreachable!("{what:?}")
    };
    let mut plan = base_plan(doing, who);
    let fault = Fault { at: AT, lasts: SECOND, what };
    plan.faults.get_or_insert_default().push(fault);
    run(&plan).map_err(|why| format!("{doing:?}, {:?}: {why}", plan.faults))
}

/// Runs up to `most` variants (crash images or kinds of damage) of each case, using all cores. Returns the
/// number of runs.
fn run_variants(most: u64, cases: &[(Activity, FaultKind)]) -> u64 {
    let next = AtomicU64::new(0);
    let runs = AtomicU64::new(0);
    let failed = Mutex::new(Vec::new());
    let try_one = |doing, what: &FaultKind, number: u64| {
        let number = number as usize;
        let what = match what.clone() {
            FaultKind::Image { who, op, .. } => FaultKind::Image { who, op, number },
            FaultKind::Damage { who, .. } => FaultKind::Damage { who, number },
            other => other,
        };
        runs.fetch_add(1, Ordering::Relaxed);
        let outcome =
            run_case(doing, what).map_err(|why| failed.lock().expect("no panic holds it").push(why));
        outcome.map_or(0, |summary| summary.choices)
    };
    let work = || {
        loop {
            let case = next.fetch_add(1, Ordering::Relaxed);
            let Some((doing, what)) = cases.get(case as usize) else { return };
            // Running variant 0 reveals how many variants exist. The remaining runs are spread evenly over
            // them, with a different offset for each case.
            let others = try_one(*doing, what, 0).saturating_sub(1);
            let tried = others.min(most - 1);
            for n in 0..tried {
                try_one(*doing, what, 1 + (case + n * others / tried) % others);
            }
        }
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|s| (0..cores).for_each(|_| drop(s.spawn(work))));
    let failed = failed.into_inner().expect("no panic holds it");
    assert!(failed.is_empty(), "{} failed:\n{}", failed.len(), failed.join("\n"));
    runs.into_inner()
}

/// `OXKEEPER_SIM_IMAGES` sets the number of crash images that are tested for each disk operation.
#[test]
fn a_member_of_three_serves_again_from_crash_images_of_every_operation() {
    let most = env_number("OXKEEPER_SIM_IMAGES").unwrap_or(2).max(1) as u64;
    for doing in ALL {
        let of = |who| (1..=OPERATIONS).map(move |op| (doing, FaultKind::Image { who, op, number: 0 }));
        let images = run_variants(most, &(0..3).flat_map(of).collect::<Vec<_>>());
        println!("{doing:?}: {images} images");
        assert!(images >= 3 * OPERATIONS);
    }
}

#[test]
fn a_member_of_three_serves_again_from_every_damage_of_a_file() {
    let cases = [0, 1, 2].map(|who| (Activity::Serving, FaultKind::Damage { who, number: 0 }));
    let damages = run_variants(u64::MAX, &cases);
    println!("{damages} damages");
    assert!(damages > 150);
}

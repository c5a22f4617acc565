//! Runs one variant of one case.
//!
//! Each run is a copy of this program in its own network, mount and PID namespaces. No packet can leave
//! them, and the kernel removes the run's processes, links and mounts however it ends.

use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use rustix::time::{ClockId, clock_gettime};

use crate::cases::{self, Case};
use crate::clients::Clients;
use crate::defects::DEFECTS;
use crate::ensemble::Ensemble;
use crate::fault::{LEAD_IN, Millis};
use crate::outcome::{EventKind, Outcome, now};
use crate::release::Variant;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::process::Process;
use crate::{Result, injector, locks, output_of, store};

/// The environment variable that passes the variant, the case, its defect and the directory to the copy.
pub const TASK: &str = "OXKEEPER_FAULTS_TASK";
const RUN_LIMIT: Duration = Duration::from_secs(600);
/// The time that clients get to find a member that serves.
const RECONNECT_LIMIT: Millis = 15_000;
/// Starting up takes far more processor time than the rest of a run, so runs take turns. A turn ends when the
/// run prints [`STARTED`], or after this time.
const START_TURN: Duration = Duration::from_secs(5);
const STARTED: &str = "all members are serving";
/// A run raises its priority once it has started up, so that the start of other runs does not distort it.
const STARTING_NICENESS: i32 = 0;
const MEASURING_NICENESS: i32 = -18;

/// Runs the case, and replaces the outcome and the logs in `dir`.
pub fn execute(case: &Case, variant: Variant, dir: &Path) -> Result<Outcome> {
    store::remove(dir)?;
    fs::create_dir_all(dir)?;
    let scratch = Dir::new("faults");
    let mut command = Command::new("setpriv");
    command.args([
        "--pdeathsig",
        "KILL",
        "unshare",
        "--net",
        "--uts",
        "--pid",
        "--mount-proc",
        "--kill-child",
    ]);
    command.arg(env::current_exe()?).args(["--exact", "matrix::compare", "--nocapture"]);
    let defect = case.defect.map_or("-", |defect| defect.name);
    command
        .env(TASK, format!("{} {} {defect} {}", variant.name(), case.name(), dir.display()))
        .env("TMPDIR", scratch.path());
    command.env("PATH", format!("{}:/usr/sbin:/sbin", env::var("PATH")?));
    let mut process = start_in_turn(command, &dir.join("run.log"))?;
    process.wait(RUN_LIMIT);
    process.kill();
    store::load(dir).ok_or_else(|| format!("no result in {}:\n{}", dir.display(), process.log()).into())
}

fn start_in_turn(command: Command, log: &Path) -> Result<Process> {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().expect("no thread panics during its turn");
    let mut process = Process::start(command, log)?;
    let deadline = Instant::now() + START_TURN;
    while process.ended().is_none() && Instant::now() < deadline && !process.log().contains(STARTED) {
        process.wait(Duration::from_millis(100));
    }
    Ok(process)
}

/// The entry point of the copy that [`execute`] starts.
pub fn in_namespaces(task: &str) -> Result<()> {
    let [variant, case, defect, dir] = task.splitn(4, ' ').collect::<Vec<_>>()[..] else {
        return Err("malformed task".into());
    };
    let variant = Variant::ALL.into_iter().find(|known| known.name() == variant).ok_or("unknown variant")?;
    let defect = DEFECTS.iter().find(|known| known.name == defect);
    let case = Case { defect, ..cases::select(case)?.remove(0) };
    let dir = Path::new(dir);
    prepare_namespaces()?;
    let mut ensemble = Ensemble::new(&case, variant)?;
    let outcome = ensemble.start().and_then(|()| {
        println!("{STARTED}: {}", case.scenario.setup);
        ensemble.age_tickets();
        let mut clients = Clients::start(&case, &ensemble)?;
        let outcome = measure(&case, dir, &mut ensemble, &mut clients).or_else(|error| {
            // A run that fails is repeated, which must not hide a crash or a lost write.
            let exited = ensemble.count_exited();
            let lost_writes =
                clients.events()?.iter().filter(|event| matches!(event.kind, EventKind::LostWrite)).count();
            if exited + lost_writes == 0 || variant != Variant::Tested {
                return Err(error);
            }
            println!("the run did not finish: {error}");
            Ok(Outcome { exited, lost_writes, ..Outcome::default() })
        });
        clients.finish(dir)?;
        outcome
    });
    ensemble.finish(dir)?;
    store::save(dir, &outcome?)
}

fn prepare_namespaces() -> Result<()> {
    assert_eq!(std::process::id(), 1, "a run must not change the machine's own namespaces");
    rustix::process::setsid()?;
    set_niceness(STARTING_NICENESS)?;
    rustix::system::sethostname(b"localhost")?;
    // Concurrent runs give their members' namespaces the same names. Data is kept in memory, so that only
    // the scenario determines how long a sync takes.
    for dir in [Path::new("/run/netns"), Path::new("/etc/netns"), &env::temp_dir()] {
        fs::create_dir_all(dir)?;
        output_of(Command::new("mount").args(["-t", "tmpfs", "tmpfs"]).arg(dir))?;
    }
    output_of(Command::new("ip").args(["link", "set", "lo", "up"])).map(drop)
}

/// Sets the priority of all processes of this run.
fn set_niceness(niceness: i32) -> Result<()> {
    // A kernel with autogroups shares the processors between sessions first, each with its own niceness.
    let autogroup = Path::new("/proc/self/autogroup");
    if autogroup.exists() {
        fs::write(autogroup, niceness.to_string())?;
    }
    Ok(rustix::process::setpriority_pgrp(None, niceness)?)
}

/// Waits until the outcome is known. Returns false if that takes longer than noticing a dead leader and giving
/// up on one successor, which caps the outages that never end.
fn wait_for_recovery(case: &Case, clients: &mut Clients) -> Result<bool> {
    let ticks = case.scenario.setup.ticks;
    // With TLS, a ZooKeeper member takes twice `syncLimit` to leave a silent leader.
    let deadline = now() + 2 * ticks.sync_limit() + ticks.init_limit() + RECONNECT_LIMIT;
    // A leader can commit expiries just after service has resumed, which the second round of requests shows.
    Ok(clients.wait_served(deadline)?
        && clients.wait_until(deadline, locks::are_released)?
        && clients.wait_served(deadline)?)
}

/// Waits for a position within the tick that depends only on the case and on the round, which names `dir`.
///
/// ZooKeeper expires sessions when the monotonic clock reaches a multiple of the tick, so the position of a fault
/// decides whether a late client keeps its session. A round ends with an expiry, and the variants of the next one
/// start in a fixed order. Without this wait, the same variant could get the bad position in every round.
fn align_with_tick(case: &Case, dir: &Path) -> Result<()> {
    let round = dir.file_name().unwrap_or_default().to_string_lossy();
    let position = Millis::from(crc32fast::hash(format!("{} {round}", case.name()).as_bytes()));
    let clock = Duration::try_from(clock_gettime(ClockId::Monotonic))?;
    let wait =
        (position - Millis::try_from(clock.as_millis())?).rem_euclid(case.scenario.setup.ticks.length());
    thread::sleep(Duration::from_millis(wait.try_into()?));
    Ok(())
}

fn measure(case: &Case, dir: &Path, ensemble: &mut Ensemble, clients: &mut Clients) -> Result<Outcome> {
    if !clients.wait_served(now() + Millis::try_from(SETTLE.as_millis())?)? {
        return Err("the clients were not served before the first fault".into());
    }
    set_niceness(MEASURING_NICENESS)?;
    ensemble.prepare_defect()?;
    ensemble.verify_roles()?;
    let snapshots_before = ensemble.snapshots_sent();
    align_with_tick(case, dir)?;
    let origin = injector::play(&case.scenario.steps, ensemble, clients)?;
    let has_recovered = wait_for_recovery(case, clients)?;
    // The lead-in counts, because a background fault can disturb the clients by itself.
    let window = origin - LEAD_IN..now();
    let snapshots = ensemble.snapshots_sent().into_iter().zip(snapshots_before);
    Ok(Outcome {
        snapshots: snapshots.map(|(after, before)| after.saturating_sub(before)).sum(),
        exited: ensemble.count_exited(),
        has_recovered,
        ..Outcome::of(clients.events()?, &window)
    })
}

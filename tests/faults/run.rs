//! Runs one case on one server.
//!
//! Each run is a copy of this program in its own network, mount and PID namespaces. No packet can leave
//! them, and the kernel removes the run's processes, links and mounts however it ends.

use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use crate::cases::{self, Case};
use crate::clients::Clients;
use crate::ensemble::Ensemble;
use crate::fault::LEAD_IN;
use crate::outcome::{Outcome, now};
use crate::store::{self, Server};
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::process::Process;
use crate::{Result, injector, output_of};

/// The environment variable that passes the server and the case to the copy.
pub const TASK: &str = "OXKEEPER_FAULTS_TASK";
const RUN_LIMIT: Duration = Duration::from_secs(300);
/// How long to wait for service after the last fault has ended. This caps outages that never end.
const RECOVERY_LIMIT: Duration = Duration::from_secs(15);
/// A run raises its priority once it has started up, so that the start of other runs does not distort it.
const STARTING_NICENESS: i32 = 0;
const MEASURING_NICENESS: i32 = -18;

/// Runs the case, and replaces its stored result and logs.
pub fn execute(case: &Case, server: Server) -> Result<Outcome> {
    let dir = store::dir(case, server);
    if dir.exists() {
        fs::remove_dir_all(&dir)?;
    }
    fs::create_dir_all(&dir)?;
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
    command.env(TASK, format!("{} {}", server.name(), case.name())).env("TMPDIR", scratch.path());
    command.env("PATH", format!("{}:/usr/sbin:/sbin", env::var("PATH")?));
    let mut process = Process::start(command, &dir.join("run.log"))?;
    process.wait(RUN_LIMIT);
    process.kill();
    store::load(case, server)
        .ok_or_else(|| format!("no result in {}:\n{}", dir.display(), process.log()).into())
}

/// The entry point of the copy that [`execute`] starts.
pub fn in_namespaces(task: &str) -> Result<()> {
    let (server, case) = task.split_once(' ').ok_or("malformed task")?;
    let server = Server::BOTH.into_iter().find(|known| known.name() == server).ok_or("unknown server")?;
    let case = cases::all().into_iter().find(|known| known.name() == case).ok_or("unknown case")?;
    prepare_namespaces()?;
    let dir = store::dir(&case, server);
    let mut ensemble = Ensemble::new(&case, server)?;
    let outcome = ensemble.start(case.scenario.setup).and_then(|()| {
        let mut clients = Clients::start(&ensemble)?;
        let outcome = measure(&case, &mut ensemble, &mut clients);
        clients.finish(&dir)?;
        outcome
    });
    ensemble.finish(&dir)?;
    store::save(&case, server, outcome?)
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

fn measure(case: &Case, ensemble: &mut Ensemble, clients: &mut Clients) -> Result<Outcome> {
    if !clients.wait_served(SETTLE)? {
        return Err("the clients were not served before the first fault".into());
    }
    set_niceness(MEASURING_NICENESS)?;
    ensemble.verify_roles()?;
    let snapshots_before = ensemble.snapshots_sent();
    let origin = injector::play(&case.scenario.steps, ensemble)?;
    let has_recovered = clients.wait_served(RECOVERY_LIMIT)?;
    // The lead-in counts, because a background fault can disturb the clients by itself.
    let window = origin - LEAD_IN..now();
    let snapshots = ensemble.snapshots_sent().into_iter().zip(snapshots_before);
    Ok(Outcome {
        snapshots: snapshots.map(|(after, before)| after.saturating_sub(before)).sum(),
        exited: ensemble.count_exited(),
        has_recovered,
        ..Outcome::of(&clients.events()?, &window)
    })
}

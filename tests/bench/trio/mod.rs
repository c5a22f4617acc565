//! The ensemble rows, which run three servers of one kind on this machine.
//!
//! # Invariants
//!
//! * The load is spread over all members. Latencies are measured at a client of a follower, for both kinds of
//!   server.
//! * The client that measures an outage retries without backoff, so the result reflects the servers and not
//!   the client.

pub mod hard_disks;
pub mod members;
mod moves;

use std::io;
use std::path::Path;

use crate::alone::RealtimeGuard;
use crate::load::{self, Shape, Template};
use crate::perf;
use crate::results::Results;
use crate::rows::{Group, Measurement};
use crate::scenes::Scale;
use crate::servers::{Kind, Programs};
use crate::session::Session;
use crate::tree::flush_file_system;
use crate::turns::{self, FixedRateLoad, Target};
use crate::warm::{Times, WarmUp};
use crate::wire::{self, op};
use members::{Provider, Trio};

/// 16 sessions on threads of their own, with one request in flight each.
const WRITERS: Shape = Shape { threads: 16, conns: 1, block: 1, ahead: 1 };
/// 16 sessions with 16 requests in flight each. Every request is sent separately.
const SHALLOW: Shape = Shape { ahead: 16, ..WRITERS };
const SINGLE_WRITER: Shape = Shape { threads: 1, conns: 1, block: 1, ahead: 1 };
/// Size of an encoded `Stat`, in bytes.
const STAT: usize = 68;
const NODE_EXISTS: i32 = -110;

/// Runs the pending rows on one ensemble of `kind`. The rows that restart members come last.
pub fn run(programs: &Programs, kind: Kind, times: Times, results: &mut Results) -> io::Result<()> {
    let mut trio = start(programs, kind, Provider::Default, None)?;
    results.measure_all(["3-calls", "3-wake-ups", "3-writers"], kind, || {
        let cpu = writers(programs, "3-writers", &trio, times)?;
        Ok([cpu.derive(cpu.system_calls), cpu.derive(cpu.wake_ups), cpu])
    })?;
    results.measure("3-set-16", kind, || {
        perf::profile(programs, "3-set-16", kind, &trio.pids(), || {
            Ok(sets(&trio, SHALLOW, times, set)?.into())
        })
    })?;
    results.measure_all(["3-writer", "3-writer-cpu"], kind, || single_writer(&trio, times))?;
    results.measure_all(["3-kill", "3-closed"], kind, || moves::kills(&mut trio, times))?;
    results.measure_all(["3-handover"], kind, || moves::hand_overs(&mut trio, times))?;
    results.measure_all(["3-silent"], kind, || moves::silences(&mut trio, times))
}

/// Sends sets at a fixed rate to the ensembles of all servers in turn.
pub fn run_fixed_rate(programs: &Programs, scale: &Scale, results: &mut Results) -> io::Result<()> {
    let mut ensembles = Vec::new();
    let targets = turns::start_all(Group::FixedRate, results, |kind| {
        let trio = start(programs, kind, Provider::Default, None)?;
        let target = warm_follower(&trio, scale.times)?;
        ensembles.push(trio);
        Ok(target)
    })?;
    // Otherwise the kernel would write back what the warm-ups have left during another server's turn.
    flush_file_system(&programs.base)?;
    turns::run("3-open", FixedRateLoad::sets(scale.set_open), &targets, results)
}

/// Repeats the row of the synchronous writers with the other metrics providers.
pub fn run_metrics(programs: &Programs, kind: Kind, times: Times, results: &mut Results) -> io::Result<()> {
    for (id, provider) in [("3-prometheus", Provider::Prometheus), ("3-null", Provider::Null)] {
        results
            .measure(id, kind, || writers(programs, id, &start(programs, kind, provider, None)?, times))?;
    }
    Ok(())
}

pub fn run_rejoin(
    programs: &Programs,
    kind: Kind,
    seed: &Path,
    times: Times,
    results: &mut Results,
) -> io::Result<()> {
    let mut trio = start(programs, kind, Provider::Default, Some(seed))?;
    results.measure_all(["3-rejoin"], kind, || moves::rejoin(&mut trio, times))
}

/// Starts an ensemble, and creates the znodes that the loads use.
fn start(programs: &Programs, kind: Kind, provider: Provider, seed: Option<&Path>) -> io::Result<Trio> {
    let trio = Trio::start(programs, kind, provider, seed)?;
    create_znodes(&trio)?;
    Ok(trio)
}

fn create_znodes(trio: &Trio) -> io::Result<()> {
    let mut s = Session::open(trio.addresses()?[0])?;
    s.expect(&wire::create("/bench", b""), &[NODE_EXISTS])?;
    for n in 0..16 {
        s.expect(&wire::create(&format!("/bench/s{n}"), b""), &[NODE_EXISTS])?;
    }
    s.close()
}

fn set(n: usize) -> Template {
    Template::fixed(wire::set(&format!("/bench/s{n}"), &[b's'; 100]), STAT)
}

fn set_1_kib(n: usize) -> Template {
    Template::fixed(wire::set(&format!("/bench/s{n}"), &[b's'; 1024]), STAT)
}

/// Runs a closed loop of sets on all members.
fn sets(
    trio: &Trio,
    shape: Shape,
    times: Times,
    template: fn(usize) -> Template,
) -> io::Result<load::Outcome> {
    load::run(&trio.addresses()?, &trio.pids(), shape, trio.warm_ups.begin(op::SET, times), template)
}

fn writers(programs: &Programs, id: &str, trio: &Trio, times: Times) -> io::Result<Measurement> {
    perf::profile(programs, id, trio.kind, &trio.pids(), || Ok(sets(trio, WRITERS, times, set_1_kib)?.into()))
}

/// Runs synchronous writers on all members until they are warm.
fn warm_up(trio: &Trio, times: Times) -> io::Result<WarmUp> {
    Ok(sets(trio, WRITERS, times.warm_up_only(), set)?.series.warm_up)
}

/// Prepares an ensemble for a light load, which alone would need minutes to make the JVMs compile their code.
fn warm_follower(trio: &Trio, times: Times) -> io::Result<Target> {
    let warm_up = warm_up(trio, times)?;
    Ok(Target { addr: trio.follower()?, pids: trio.pids(), warm_up })
}

/// Returns the median latency and the CPU time.
fn single_writer(trio: &Trio, times: Times) -> io::Result<[Measurement; 2]> {
    let Target { addr, pids, warm_up: first } = warm_follower(trio, times)?;
    let _alone = RealtimeGuard::acquire(&pids);
    let outcome = load::run(&[addr], &pids, SINGLE_WRITER, times.continued(), set)?;
    let warm_up = Some(first.followed_by(outcome.series.warm_up));
    let cpu = Measurement { warm_up, ..outcome.into() };
    Ok([cpu.clone().with_median_latency(), cpu])
}

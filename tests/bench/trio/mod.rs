//! The ensemble rows, which run three servers of one kind on this machine.
//!
//! # Invariants
//!
//! * The load is spread over all members. Latencies are measured at a client of a follower, for both kinds of
//!   server.
//! * The client that measures an outage retries without backoff, so the result reflects the servers and not
//!   the client.

pub mod members;
mod moves;

use std::io;
use std::path::Path;

use crate::alone::RealtimeGuard;
use crate::load::{self, DIGITS, Shape, Template};
use crate::rows::Measurement;
use crate::scenes::{self, Scale};
use crate::servers::{Kind, Programs};
use crate::session::Session;
use crate::tree::Measurements;
use crate::turns::{self, FixedRateLoad};
use crate::warm::{Times, WarmUp};
use crate::wire;
use members::Trio;

/// Two connections per server with two blocks of 100 requests each, or 1,200 requests in flight.
const PIPELINED: Shape = Shape { threads: 6, conns: 1, block: 100, ahead: 2 };
/// 16 sessions with one request in flight each.
const SYNCHRONOUS: Shape = Shape { threads: 4, conns: 4, block: 1, ahead: 1 };
/// 16 sessions on threads of their own, with one request in flight each.
const WRITERS: Shape = Shape { threads: 16, conns: 1, block: 1, ahead: 1 };
/// 16 sessions with 16 requests in flight each. Every request is sent separately.
const SHALLOW: Shape = Shape { ahead: 16, ..WRITERS };
const SINGLE_WRITER: Shape = Shape { threads: 1, conns: 1, block: 1, ahead: 1 };
/// Size of an encoded `Stat`, in bytes.
const STAT: usize = 68;
const NODE_EXISTS: i32 = -110;

/// Runs the rows that `wanted` selects on ensembles of `kind`.
pub fn run(
    programs: &Programs,
    kind: Kind,
    pace: &Scale,
    wanted: &dyn Fn(&str) -> bool,
    results: &mut Measurements,
) -> io::Result<()> {
    let steady = ["3-set-16", "3-writers", "3-set", "3-create", "3-sync", "3-writer", "3-open"];
    if steady.iter().any(|id| wanted(id)) {
        let trio = start(programs, kind, None)?;
        for id in steady.into_iter().filter(|id| wanted(id)) {
            results.push((id, row(&trio, pace, id)?));
        }
    }
    // The floor has neither elections nor a tree.
    if kind == Kind::Floor {
        return Ok(());
    }
    let losses: [(&str, moves::LeaderLoss); 4] = [
        ("3-kill", moves::kills),
        ("3-handover", moves::hand_overs),
        ("3-silent", moves::silences),
        ("3-closed", moves::disconnects),
    ];
    for (id, measure) in losses.into_iter().filter(|(id, _)| wanted(id)) {
        results.push((id, measure(&mut start(programs, kind, None)?, pace.times)?));
    }
    if wanted("3-rejoin") {
        let seed = crate::tree::write_seed(&programs.base, pace.leaves)?;
        results.push(("3-rejoin", moves::rejoin(&mut start(programs, kind, Some(&seed))?, pace.times)?));
        std::fs::remove_file(seed)?;
    }
    Ok(())
}

/// Starts an ensemble, and creates the znodes that the loads use.
fn start(programs: &Programs, kind: Kind, seed: Option<&Path>) -> io::Result<Trio> {
    let trio = Trio::start(programs, kind, seed)?;
    let mut s = Session::open(trio.addresses()?[0])?;
    s.expect(&wire::create("/bench", b""), &[NODE_EXISTS])?;
    for n in 0..16 {
        s.expect(&wire::create(&format!("/bench/s{n}"), b""), &[NODE_EXISTS])?;
        s.expect(&wire::create(&format!("/bench/c{n}"), b""), &[NODE_EXISTS])?;
    }
    s.close()?;
    Ok(trio)
}

fn set(n: usize) -> Template {
    Template::fixed(wire::set(&format!("/bench/s{n}"), &[b's'; 100]), STAT)
}

fn create(n: usize) -> Template {
    let marker = [b'#'; DIGITS];
    let path = format!("/bench/c{n}/{}", String::from_utf8_lossy(&marker));
    Template::numbered(wire::create(&path, &[b'c'; 100]), 4 + path.len(), &marker)
}

fn set_1_kib(n: usize) -> Template {
    Template::fixed(wire::set(&format!("/bench/s{n}"), &[b's'; 1024]), STAT)
}

/// Runs synchronous writers on all members until they are warm.
fn warm_up(trio: &Trio, times: Times) -> io::Result<WarmUp> {
    Ok(load::run(&trio.addresses()?, &trio.pids(), WRITERS, times.warm_up_only(), set)?.series.warm_up)
}

fn row(trio: &Trio, pace: &Scale, id: &str) -> io::Result<Measurement> {
    let addresses = trio.addresses()?;
    let pids = trio.pids();
    let times = pace.times;
    let closed_loop = |shape, template: fn(usize) -> Template| {
        load::run(&addresses, &pids, shape, times, template).map(Measurement::from)
    };
    match id {
        "3-writers" => closed_loop(WRITERS, set_1_kib),
        "3-set-16" => closed_loop(SHALLOW, set),
        "3-set" => closed_loop(PIPELINED, set),
        "3-create" => {
            let clean_up = |counts: &[u64]| scenes::remove_created(addresses[0], counts);
            Ok(load::run_in_bursts(&addresses, &pids, PIPELINED, times, create, clean_up)?.into())
        }
        "3-sync" => Ok(closed_loop(SYNCHRONOUS, set)?.with_time_per_operation()),
        "3-writer" => {
            // A single writer alone would need minutes to make the JVMs compile their code.
            let first = warm_up(trio, times)?;
            let follower = [trio.follower()?];
            let _alone = RealtimeGuard::acquire(&pids);
            let outcome = load::run(&follower, &pids, SINGLE_WRITER, times, set)?;
            let warm_up = Some(first.and(outcome.series.warm_up));
            Ok(Measurement { warm_up, ..Measurement::from(outcome).with_median_latency() })
        }
        _ => {
            let warm_up = warm_up(trio, times)?;
            let _alone = RealtimeGuard::acquire(&pids);
            let (latency, left_out) = FixedRateLoad::sets(pace.set_open).run(trio.follower()?)?;
            Ok(turns::to_measurement(latency, 0.99, left_out, warm_up))
        }
    }
}

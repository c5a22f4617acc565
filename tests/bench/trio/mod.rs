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

use crate::alone::RealtimeGuard;
use crate::load::{self, DIGITS, Shape, Template};
use crate::rows::Measurement;
use crate::scenes::Scale;
use crate::servers::{Kind, Programs};
use crate::session::Session;
use crate::tree::Measurements;
use crate::turns::{self, FixedRateLoad};
use crate::wire;
use members::Trio;

/// Two connections per server with two blocks of 100 requests each, or 1,200 requests in flight.
const PIPELINED: Shape = Shape { threads: 6, conns: 1, block: 100, ahead: 2 };
/// 16 sessions with one request in flight each.
const SYNCHRONOUS: Shape = Shape { threads: 4, conns: 4, block: 1, ahead: 1 };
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
) -> io::Result<Measurements> {
    let mut results = Vec::new();
    let steady = ["3-set", "3-create", "3-sync", "3-writer", "3-open"];
    if steady.iter().any(|id| wanted(id)) {
        let trio = Trio::start(programs, kind, None)?;
        prepare(&trio)?;
        closed_loop(&trio, pace, "3-set", PIPELINED)?; // warm up the JIT compiler before measuring
        for id in steady.into_iter().filter(|id| wanted(id)) {
            results.push((id, row(&trio, pace, id)?));
        }
    }
    if wanted("3-kill") {
        results.push(("3-kill", moves::kills(&mut Trio::start(programs, kind, None)?)?));
    }
    if wanted("3-handover") {
        results.push(("3-handover", moves::hand_overs(&mut Trio::start(programs, kind, None)?)?));
    }
    if wanted("3-silent") {
        results.push(("3-silent", moves::silences(&mut Trio::start(programs, kind, None)?)?));
    }
    if wanted("3-closed") {
        results.push(("3-closed", moves::disconnects(&mut Trio::start(programs, kind, None)?)?));
    }
    if wanted("3-rejoin") {
        let seed = crate::tree::write_seed(&programs.base, pace.leaves)?;
        results.push(("3-rejoin", moves::rejoin(&mut Trio::start(programs, kind, Some(&seed))?)?));
        std::fs::remove_file(seed)?;
    }
    Ok(results)
}

fn prepare(trio: &Trio) -> io::Result<()> {
    let mut s = Session::open(trio.addresses()?[0])?;
    s.expect(&wire::create("/bench", b""), &[NODE_EXISTS])?;
    for n in 0..16 {
        s.expect(&wire::create(&format!("/bench/s{n}"), b""), &[NODE_EXISTS])?;
        s.expect(&wire::create(&format!("/bench/c{n}"), b""), &[NODE_EXISTS])?;
    }
    s.close()
}

fn set(n: usize) -> Template {
    Template::fixed(wire::set(&format!("/bench/s{n}"), &[b's'; 100]), STAT)
}

fn create(n: usize) -> Template {
    let marker = [b'#'; DIGITS];
    let path = format!("/bench/c{n}/{}", String::from_utf8_lossy(&marker));
    Template::numbered(wire::create(&path, &[b'c'; 100]), 4 + path.len(), &marker)
}

fn closed_loop(trio: &Trio, pace: &Scale, id: &str, shape: Shape) -> io::Result<load::Outcome> {
    let template = if id == "3-create" { create } else { set };
    load::run_over(&trio.addresses()?, &trio.pids(), shape, pace.times, template)
}

fn row(trio: &Trio, pace: &Scale, id: &str) -> io::Result<Measurement> {
    match id {
        "3-set" | "3-create" => {
            let outcome = closed_loop(trio, pace, id, PIPELINED)?;
            Ok(Measurement {
                values: outcome.windows.iter().map(|w| w.cpu_per_million).collect(),
                rates: outcome.windows.iter().map(|w| w.rate).collect(),
                latency: Some(outcome.latency),
            })
        }
        "3-sync" => {
            let outcome = closed_loop(trio, pace, id, SYNCHRONOUS)?;
            let rates: Vec<f64> = outcome.windows.iter().map(|w| w.rate).collect();
            Ok(Measurement {
                values: rates.iter().map(|r| 1e6 / r).collect(),
                rates,
                latency: Some(outcome.latency),
            })
        }
        "3-writer" => {
            let follower = [trio.follower()?];
            let _alone = RealtimeGuard::acquire(&trio.pids());
            let outcome = load::run_over(&follower, &trio.pids(), SINGLE_WRITER, pace.times, set)?;
            let values = outcome.latency.quantile_us(0.5).into_iter().collect();
            Ok(Measurement { values, rates: Vec::new(), latency: Some(outcome.latency) })
        }
        _ => {
            let _alone = RealtimeGuard::acquire(&trio.pids());
            let (latency, left_out) = FixedRateLoad::sets(pace.set_open).run(trio.follower()?)?;
            Ok(turns::to_measurement(latency, 0.99, left_out))
        }
    }
}

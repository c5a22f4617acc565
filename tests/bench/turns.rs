//! The latency rows, which send requests at a fixed rate to each server in turn.
//!
//! The performance of a shared host and its disk varies from minute to minute. Tail latencies measured ten
//! minutes apart say more about the machine than about the servers. All servers therefore run at the same
//! time, and take turns receiving load for a few seconds while the others are idle.
//!
//! # Invariants
//!
//! * Every server gets the same number of turns, of the same length and with the same load. The result of a
//!   run is the quantile over the requests of all its turns.
//! * A server that fails in any turn is reported as failed and gets no result.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use crate::Results;
use crate::alone::RealtimeGuard;
use crate::hiccup::{self, Hiccups, Sensitivity};
use crate::open::{self, Schedule};
use crate::rows::Measurement;
use crate::scenes::{self, Scale};
use crate::servers::{self, Kind, Programs, RunningServer};
use crate::stats::Histogram;
use crate::warm::{Times, WarmUp};
use crate::wire::{self, op};

/// Number of turns per server in one run.
const TURNS: u32 = 6;
/// Unmeasured load at the start of each turn.
const WARM: Duration = Duration::from_secs(1);

/// A load of requests at a fixed rate.
pub struct FixedRateLoad {
    /// Requests per second.
    rate: u32,
    /// Duration of the measured part.
    length: Duration,
    /// The requests, which are sent round-robin over the connections.
    frames: Vec<Vec<u8>>,
    /// Sensitivity of the detection of host pauses.
    sensitivity: Sensitivity,
    /// The closed-loop row that warms a standalone server up for this load.
    warm_up_row: &'static str,
}

impl FixedRateLoad {
    /// Reads of 1 KiB at 5,000 per second.
    fn gets(length: Duration) -> FixedRateLoad {
        let frames = vec![wire::read(op::GET, "/bench/get", false)];
        FixedRateLoad { rate: 5000, length, frames, sensitivity: hiccup::FOR_READS, warm_up_row: "get" }
    }

    /// Writes of 100 bytes at 500 per second.
    pub fn sets(length: Duration) -> FixedRateLoad {
        let frames = (0..16).map(|n| wire::set(&format!("/bench/s{n}"), &[b'o'; 100])).collect();
        FixedRateLoad { rate: 500, length, frames, sensitivity: hiccup::FOR_WRITES, warm_up_row: "writer" }
    }

    /// Runs the load. Returns the latencies of the requests that no host pause affected (see
    /// [`crate::hiccup`]), and the share of requests that were discarded.
    pub fn run(&self, addr: SocketAddr) -> io::Result<(Histogram, f64)> {
        let schedule = Schedule { rate: self.rate, length: self.length + WARM, warm: WARM, conns: 16 };
        let hiccups = Hiccups::start(self.sensitivity);
        let mut outcome = open::run(addr, schedule, &self.frames, |_| {})?;
        let share = hiccups.discard_affected(&mut outcome);
        Ok((outcome.histogram(), share))
    }
}

/// Builds the measurement for a run, and prints the share of requests that were discarded.
pub fn to_measurement(latency: Histogram, quantile: f64, left_out: f64, warm_up: WarmUp) -> Measurement {
    println!("             discarded because of host pauses: {:.2} %", left_out * 100.0);
    Measurement { warm_up: Some(warm_up), ..Measurement::quantile(latency, quantile) }
}

/// Runs the selected rows once, on a fresh server of each kind.
pub fn run(
    programs: &Programs,
    kinds: &[Kind],
    pace: &Scale,
    wants: &dyn Fn(&str) -> bool,
    results: &mut Results,
) {
    let mut running = Vec::new();
    for kind in kinds.iter().filter(|kind| **kind != Kind::Etcd) {
        match start(programs, *kind) {
            Ok(server) => running.push(server),
            Err(e) => results.fail(["get-open", "set-open"].into_iter().filter(|id| wants(id)), *kind, &e),
        }
    }
    if wants("get-open") {
        row("get-open", &FixedRateLoad::gets(pace.get_open / TURNS), 0.999, pace.times, &running, results);
    }
    if wants("set-open") {
        row("set-open", &FixedRateLoad::sets(pace.set_open / TURNS), 0.99, pace.times, &running, results);
    }
}

fn start(programs: &Programs, kind: Kind) -> io::Result<RunningServer> {
    let server = servers::start(programs, kind, "")?;
    scenes::prepare(server.addr)?;
    Ok(server)
}

fn row(
    id: &'static str,
    beat: &FixedRateLoad,
    quantile: f64,
    times: Times,
    running: &[RunningServer],
    results: &mut Results,
) {
    let mut all = Vec::new();
    for server in running {
        let warm_up = scenes::warm_up(server, beat.warm_up_row, times);
        let warm_up = warm_up.inspect_err(|e| results.fail([id], server.kind, e)).ok();
        all.push(warm_up.map(|warm_up| (Histogram::default(), 0.0, warm_up)));
    }
    for _ in 0..TURNS {
        for (server, so_far) in running.iter().zip(&mut all) {
            let Some((latency, left_out, _)) = so_far else { continue };
            let _alone = RealtimeGuard::acquire(&[server.pid()]);
            match beat.run(server.addr) {
                Ok((more, share)) => {
                    latency.merge(&more);
                    *left_out += share / f64::from(TURNS);
                }
                Err(e) => {
                    results.fail([id], server.kind, &e);
                    *so_far = None;
                }
            }
        }
    }
    for (server, so_far) in running.iter().zip(all) {
        if let Some((latency, left_out, warm_up)) = so_far {
            results.add(id, server.kind, to_measurement(latency, quantile, left_out, warm_up));
        }
    }
}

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

use crate::alone::RealtimeGuard;
use crate::hiccup::{self, Hiccups, Sensitivity};
use crate::open::{self, Schedule};
use crate::results::Results;
use crate::rows::Measurement;
use crate::scenes;
use crate::servers::RunningServer;
use crate::stats::Histogram;
use crate::warm::{Times, WarmUp};
use crate::wire::{self, op};

/// Number of turns per server in one run.
const TURNS: u32 = 3;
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
    /// The quantile of the latency that is the row's value.
    quantile: f64,
}

impl FixedRateLoad {
    /// Reads of 1 KiB at 5,000 per second.
    pub fn gets(length: Duration) -> FixedRateLoad {
        let frames = vec![wire::read(op::GET, "/bench/get", false)];
        FixedRateLoad {
            rate: 5000,
            length,
            frames,
            sensitivity: hiccup::FOR_READS,
            warm_up_row: "get",
            quantile: 0.999,
        }
    }

    /// Writes of 100 bytes at 500 per second.
    pub fn sets(length: Duration) -> FixedRateLoad {
        let frames = (0..16).map(|n| wire::set(&format!("/bench/s{n}"), &[b'o'; 100])).collect();
        FixedRateLoad {
            rate: 500,
            length,
            frames,
            sensitivity: hiccup::FOR_WRITES,
            warm_up_row: "writer",
            quantile: 0.99,
        }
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
    hiccup::print_discarded(left_out);
    Measurement { warm_up: Some(warm_up), ..Measurement::quantile(latency, quantile) }
}

/// Runs the row `id` on those of the `running` servers that need it.
pub fn run(
    id: &str,
    load: FixedRateLoad,
    times: Times,
    running: &[RunningServer],
    results: &mut Results,
) -> io::Result<()> {
    let turn = FixedRateLoad { length: load.length / TURNS, ..load };
    let mut all = Vec::new();
    for server in running {
        if results.wants(&[id], server.kind) {
            let warm_up = scenes::warm_up(server, turn.warm_up_row, times);
            let warm_up = warm_up.inspect_err(|e| results.fail(&[id], server.kind, e))?;
            all.push((server, Histogram::default(), 0.0, warm_up));
        }
    }
    for _ in 0..TURNS {
        for (server, latency, left_out, _) in &mut all {
            let _alone = RealtimeGuard::acquire(&[server.pid()]);
            let (more, share) = turn.run(server.addr).inspect_err(|e| results.fail(&[id], server.kind, e))?;
            latency.merge(&more);
            *left_out += share / f64::from(TURNS);
        }
    }
    for (server, latency, left_out, warm_up) in all {
        results.add(id, server.kind, &to_measurement(latency, turn.quantile, left_out, warm_up));
    }
    Ok(())
}

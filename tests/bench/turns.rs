//! The rows for tail latencies, which send requests to each server in turn.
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
use crate::kind::Kind;
use crate::open::{self, Schedule};
use crate::results::Results;
use crate::rows::{Group, Measurement};
use crate::stats::Histogram;
use crate::warm::WarmUp;
use crate::wire::{self, op};

/// Number of turns per server in one run.
pub const TURNS: u32 = 3;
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
    pub warm_up_row: &'static str,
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
    fn run(&self, addr: SocketAddr) -> io::Result<(Histogram, f64)> {
        let schedule = Schedule { rate: self.rate, length: self.length + WARM, warm: WARM, conns: 16 };
        let hiccups = Hiccups::start(self.sensitivity);
        let mut outcome = open::run(addr, schedule, &self.frames, |_| {})?;
        let share = hiccups.discard_affected(&mut outcome);
        Ok((outcome.histogram(), share))
    }
}

/// A warm server or ensemble that receives a load at a fixed rate.
pub struct Target {
    pub addr: SocketAddr,
    pub pids: Vec<u32>,
    pub warm_up: WarmUp,
}

/// Calls `start` for each kind of server that has pending rows in `group`.
pub fn start_all<S>(
    group: Group,
    results: &mut Results,
    mut start: impl FnMut(Kind) -> io::Result<S>,
) -> io::Result<Vec<(Kind, S)>> {
    let mut running = Vec::new();
    for kind in Kind::ALL {
        let pending = results.pending(group, kind);
        if !pending.is_empty() {
            running.push((kind, start(kind).inspect_err(|e| results.fail(&pending, kind, e))?));
        }
    }
    Ok(running)
}

/// Calls `turn` for each of the `servers` in rotation, [`TURNS`] times. Returns the outcomes of each server.
pub fn alternate<S, T>(
    ids: &[&str],
    servers: &[(Kind, S)],
    results: &mut Results,
    mut turn: impl FnMut(&S) -> io::Result<T>,
) -> io::Result<Vec<Vec<T>>> {
    let mut outcomes: Vec<Vec<T>> = servers.iter().map(|_| Vec::new()).collect();
    for _ in 0..TURNS {
        for ((kind, server), outcomes) in servers.iter().zip(&mut outcomes) {
            outcomes.push(turn(server).inspect_err(|e| results.fail(ids, *kind, e))?);
        }
    }
    Ok(outcomes)
}

/// Measures the row `id` on all `targets`, and prints the share of requests that were discarded.
pub fn run(
    id: &str,
    load: FixedRateLoad,
    targets: &[(Kind, Target)],
    results: &mut Results,
) -> io::Result<()> {
    let turn = FixedRateLoad { length: load.length / TURNS, ..load };
    let outcomes = alternate(&[id], targets, results, |target| {
        let _alone = RealtimeGuard::acquire(&target.pids);
        turn.run(target.addr)
    })?;
    for ((kind, target), turns) in targets.iter().zip(outcomes) {
        hiccup::print_discarded(turns.iter().map(|(_, share)| share).sum::<f64>() / f64::from(TURNS));
        let latency = Measurement::quantile(turns.iter().map(|(latency, _)| latency).sum(), turn.quantile);
        results.add(id, *kind, &Measurement { warm_up: Some(target.warm_up), ..latency });
    }
    Ok(())
}

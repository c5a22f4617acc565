//! Rows of latency: requests at a fixed rate, to all servers by turns.
//!
//! Host and disk of a shared machine are others from one minute to the next: a tail that was measured ten
//! minutes after another's says more of them than of the servers. So all servers are up at once, and each is
//! loaded for some seconds while the others rest, over and over.
//!
//! # Invariants
//!
//! * Every server has as many turns as the others, equally long and by the same rule; a run's figure is the quantile
//!   of all requests of its turns together.
//! * A server that fails once is reported, and has no figure.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use crate::Results;
use crate::alone::Alone;
use crate::hiccup::{self, Ear, Hiccups};
use crate::open::{self, Schedule};
use crate::rows::Seen;
use crate::scenes::{self, Pace};
use crate::servers::{self, Kind, Programs, Running};
use crate::stats::Histogram;
use crate::wire::{self, op};

/// Turns of each server in a run.
const TURNS: u32 = 6;
/// Sent before each turn and not counted.
const WARM: Duration = Duration::from_secs(1);

/// Requests at a fixed rate.
pub struct Beat {
    /// Requests a second.
    rate: u32,
    /// How long they are counted.
    length: Duration,
    /// Sent in turn, each by a connection of its own.
    frames: Vec<Vec<u8>>,
    /// How the host's pauses are heard.
    ear: Ear,
}

impl Beat {
    /// Gets of 1 KiB.
    fn gets(length: Duration) -> Beat {
        let frames = vec![wire::read(op::GET, "/bench/get", false)];
        Beat { rate: 5000, length, frames, ear: hiccup::FOR_READS }
    }

    /// Sets of 100 bytes.
    pub fn sets(length: Duration) -> Beat {
        let frames = (0..16).map(|n| wire::set(&format!("/bench/s{n}"), &[b'o'; 100])).collect();
        Beat { rate: 500, length, frames, ear: hiccup::FOR_WRITES }
    }

    /// The latencies of all requests that no pause of the host touched (see [`crate::hiccup`]), and the share of those
    /// that one did.
    pub fn run(&self, addr: SocketAddr) -> io::Result<(Histogram, f64)> {
        let schedule = Schedule { rate: self.rate, length: self.length + WARM, warm: WARM, conns: 16 };
        let hiccups = Hiccups::listen(self.ear);
        let mut outcome = open::run(addr, schedule, &self.frames, |_| {})?;
        let share = hiccups.leave_out(&mut outcome);
        Ok((outcome.histogram(), share))
    }
}

/// A run's figure, and how much of it was left out.
pub fn seen(latency: Histogram, quantile: f64, left_out: f64) -> Seen {
    println!("             left out for pauses of the host: {:.2} %", left_out * 100.0);
    Seen {
        values: latency.quantile_us(quantile).into_iter().collect(),
        rates: Vec::new(),
        latency: Some(latency),
    }
}

/// One run of the rows that are wanted, on fresh servers of these kinds.
pub fn run(
    programs: &Programs,
    kinds: &[Kind],
    pace: &Pace,
    wants: &dyn Fn(&str) -> bool,
    results: &mut Results,
) {
    let mut running = Vec::new();
    for kind in kinds.iter().filter(|kind| **kind != Kind::Etcd) {
        match start(programs, *kind, pace) {
            Ok(server) => running.push(server),
            Err(e) => results.fail("rows of latency", *kind, &e),
        }
    }
    if wants("get-open") {
        row("get-open", &Beat::gets(pace.get_open / TURNS), 0.999, &running, results);
    }
    if wants("set-open") {
        row("set-open", &Beat::sets(pace.set_open / TURNS), 0.99, &running, results);
    }
}

fn start(programs: &Programs, kind: Kind, pace: &Pace) -> io::Result<Running> {
    let server = servers::start(programs, kind, "")?;
    scenes::prepare(server.addr)?;
    scenes::warm_up(&server, pace.warm)?;
    Ok(server)
}

fn row(id: &'static str, beat: &Beat, quantile: f64, running: &[Running], results: &mut Results) {
    let mut all: Vec<_> = running.iter().map(|_| Some((Histogram::default(), 0.0))).collect();
    for _ in 0..TURNS {
        for (server, so_far) in running.iter().zip(&mut all) {
            let Some((latency, left_out)) = so_far else { continue };
            let _alone = Alone::with(&[server.pid()]);
            match beat.run(server.addr) {
                Ok((more, share)) => {
                    latency.merge(&more);
                    *left_out += share / f64::from(TURNS);
                }
                Err(e) => {
                    results.fail(id, server.kind, &e);
                    *so_far = None;
                }
            }
        }
    }
    for (server, so_far) in running.iter().zip(all) {
        if let Some((latency, left_out)) = so_far {
            results.add(id, server.kind, seen(latency, quantile, left_out));
        }
    }
}

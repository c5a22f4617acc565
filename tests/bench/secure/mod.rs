//! The security rows: Kerberos authentication, TLS handshakes, reads over TLS, and a flood of unauthenticated
//! clients.
//!
//! # Invariants
//!
//! * Both servers get the same realm, keytab, certificate (2048-bit RSA) and `zoo.cfg` settings. Java uses
//!   Netty, which it requires for TLS.
//! * A refused authentication fails the row.
//! * On Oxkeeper, a handshake that should have resumed a TLS session but did not also fails the row. The Java
//!   server has not been observed to resume sessions for this client, so its result covers whichever
//!   handshake it performs.

mod crowd;
mod environment;
mod flood;
mod login;
mod tls;

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use crate::load::{Times, Window};
use crate::procfs::Cpu;
use crate::rows::{Group, Measurement, ROWS};
use crate::scenes::{self, Scale};
use crate::servers::{self, Kind, Programs};
use crate::stats::Histogram;
use crate::support::ports;
use crate::tree::Measurements;

pub use crowd::crowd;
pub use environment::SecureEnv;
pub use flood::flood;
pub use login::Clients;

/// Number of client threads, each of which performs one operation at a time.
const THREADS: usize = 4;

/// Starts a server of `kind` with Kerberos and TLS, and runs the rows that `wanted` selects.
pub fn run(
    programs: &Programs,
    kind: Kind,
    secure_env: &SecureEnv,
    pace: &Scale,
    wanted: &dyn Fn(&str) -> bool,
) -> io::Result<Measurements> {
    let port = ports::free();
    let server = servers::start_with(programs, kind, &secure_env.zoo_cfg(port), &secure_env.java_flags())?;
    let secure = SocketAddr::from((server.addr.ip(), port));
    scenes::prepare(server.addr)?;
    scenes::warm_up(&server, pace.warm)?;
    let mut results = Vec::new();
    for row in ROWS.iter().filter(|r| r.group == Group::Secure && wanted(r.id)) {
        let pid = server.pid();
        let seen = match row.id {
            "krb-login" => {
                let clients = login::Clients::new(secure_env);
                repeat(pid, pace.times, || clients.log_in(server.addr))
            }
            "tls-full" => {
                let client = tls::Client::new(secure_env, false)?;
                repeat(pid, pace.times, || client.handshake(secure, true))
            }
            "tls-resumed" => {
                let client = tls::Client::new(secure_env, true)?;
                client.prime(secure)?;
                repeat(pid, pace.times, || client.handshake(secure, kind != Kind::Java))
            }
            "tls-get" => tls::gets(&tls::Client::new(secure_env, false)?, secure, pid, pace.times),
            other => Err(io::Error::other(format!("no row {other} in this group"))),
        };
        results.push((row.id, seen?));
    }
    Ok(results)
}

/// Calls `once` in a loop on several threads, and measures the server's CPU time per call.
fn repeat(pid: u32, times: Times, once: impl Fn() -> io::Result<()> + Sync) -> io::Result<Measurement> {
    let count = AtomicU64::new(0);
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        let workers: Vec<_> = (0..THREADS)
            .map(|_| {
                scope.spawn(|| -> io::Result<Histogram> {
                    let mut latency = Histogram::default();
                    while !stop.load(Relaxed) {
                        let begun = Instant::now();
                        once().inspect_err(|_| stop.store(true, Relaxed))?;
                        latency.record(begun.elapsed());
                        count.fetch_add(1, Relaxed);
                    }
                    Ok(latency)
                })
            })
            .collect();
        let windows = windows(pid, times, &count, &stop);
        stop.store(true, Relaxed);
        let mut latency = Histogram::default();
        for worker in workers {
            match worker.join() {
                Ok(seen) => latency.merge(&seen?),
                Err(_) => return Err(io::Error::other("a client thread panicked")),
            }
        }
        let windows = windows?;
        Ok(Measurement {
            values: windows.iter().map(|w| w.cpu_per_million).collect(),
            rates: windows.iter().map(|w| w.rate).collect(),
            latency: Some(latency),
        })
    })
}

/// Samples the server's CPU time and the operation counter once per window.
fn windows(pid: u32, times: Times, count: &AtomicU64, stop: &AtomicBool) -> io::Result<Vec<Window>> {
    let pause = |length: Duration| {
        let end = Instant::now() + length;
        while Instant::now() < end && !stop.load(Relaxed) {
            thread::sleep(Duration::from_millis(10).min(end - Instant::now().min(end)));
        }
    };
    pause(times.warm);
    let mut cpu = Cpu::of(pid)?;
    let mut done = count.load(Relaxed);
    let mut at = Instant::now();
    let mut windows = Vec::new();
    for _ in 0..times.windows {
        pause(times.window);
        let cpu2 = Cpu::of(pid)?;
        let done2 = count.load(Relaxed);
        let at2 = Instant::now();
        let n = done2.saturating_sub(done).max(1) as f64;
        windows
            .push(Window { cpu_per_million: cpu2.since(&cpu) / n * 1e6, rate: n / (at2 - at).as_secs_f64() });
        (cpu, done, at) = (cpu2, done2, at2);
    }
    Ok(windows)
}

//! The fair-share rows: how much other clients slow down when one Kerberos principal sends ten times the
//! writes that its limit allows.
//!
//! # Invariants
//!
//! * The greedy client is a separate process at normal priority, so its own CPU use does not affect the
//!   result.
//! * The baseline is the median of the per-second p99 values, while the p99 beside the greedy client covers
//!   its whole phase. A brief disturbance of the machine can therefore only make the result worse.
//! * Phases with and without the greedy client alternate on the same server, because the host's performance
//!   varies from minute to minute.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use crate::alone::RealtimeGuard;
use crate::hiccup::without_long_pauses;
use crate::open::{self, Outcome, Schedule};
use crate::results::Results;
use crate::rows::Measurement;
use crate::scenes;
use crate::secure::{Clients, SecureEnv};
use crate::servers::{self, Kind, Programs, RunningServer};
use crate::session::Session;
use crate::stats::{Histogram, median};
use crate::support::ports;
use crate::wire::{self, op};

/// Writes per second that the limit allows. `ASKED` is the rate that the greedy client attempts.
const ALLOWED: usize = 100;
const ASKED: usize = 10 * ALLOWED;
/// Each row with its write size in bytes. The first size keeps the log constantly busy unless there is a
/// limit, and the second is a typical size.
const SIZES: [(&str, usize); 2] = [("greedy", 50_000), ("greedy-small", 1000)];
/// Number of connections of the greedy client. Each sends up to `BLOCKS` batches of requests per second.
const CONNS: usize = 4;
const BLOCKS: usize = 50;
/// Reads per second that the other clients send.
const RATE: u32 = 2000;
/// Rounds per run. Several are needed because single rounds vary by more than the goal allows.
const ROUNDS: usize = 3;

/// Runs the rows. Their floor is a client that stays at the allowed rate, on Oxkeeper without a limit. With it
/// comes a second control, which is only printed: the greedy client without a limit.
pub fn run(
    programs: &Programs,
    kind: Kind,
    secure_env: &SecureEnv,
    quick: bool,
    results: &mut Results,
) -> io::Result<()> {
    let limit = format!("limit.greedy.who=sasl:{}\nlimit.greedy.writes={ALLOWED}\n", secure_env.client());
    let ratios = |kind, limit: &str, writes| -> io::Result<Measurement> {
        let server = servers::start(programs, kind, &(secure_env.zoo_cfg(ports::free()) + limit))?;
        scenes::prepare(server.addr)?;
        let mut latency = Histogram::default();
        let rounds =
            (0..if quick { 1 } else { ROUNDS }).map(|_| slowdown(&server, secure_env, writes, &mut latency));
        let values = rounds.collect::<io::Result<_>>()?;
        Ok(Measurement { values, latency: Some(latency), ..Measurement::default() })
    };
    for (id, size) in SIZES {
        results.measure(id, kind, || {
            if kind == Kind::Floor {
                let unlimited =
                    median(&ratios(Kind::Oxkeeper, "", (ASKED, size))?.values).unwrap_or(f64::NAN);
                println!("  without a limit, the greedy client multiplies the p99 by {unlimited:.2}");
                ratios(Kind::Oxkeeper, "", (ALLOWED, size))
            } else {
                ratios(kind, &limit, (ASKED, size))
            }
        })?;
    }
    Ok(())
}

/// Returns the p99 of the other clients while one client sends `rate` writes of `size` bytes per second,
/// divided by their p99 without that client. Adds the latencies beside that client to `latency`.
fn slowdown(
    server: &RunningServer,
    secure_env: &SecureEnv,
    (rate, size): (usize, usize),
    latency: &mut Histogram,
) -> io::Result<f64> {
    let opened: io::Result<Vec<Session>> = (0..16).map(|_| Session::open(server.addr)).collect();
    let mut sessions = opened?;
    let calm = measure(server.pid(), &mut sessions)?.steady_p99();
    let mut greedy = Command::new(std::env::current_exe()?)
        .args([
            "--greedy",
            &server.addr.to_string(),
            &rate.to_string(),
            &size.to_string(),
            &secure_env.client(),
        ])
        .arg(&secure_env.client_keytab)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut says = BufReader::new(
        greedy.stdout.take().ok_or_else(|| io::Error::other("the greedy client has no stdout"))?,
    );
    says.read_line(&mut String::new())?;
    let beside = measure(server.pid(), &mut sessions);
    drop(greedy.stdin.take());
    let mut printed = String::new();
    says.read_to_string(&mut printed)?;
    if !greedy.wait()?.success() {
        return Err(io::Error::other("the greedy client failed"));
    }
    let beside = beside?.histogram();
    latency.merge(&beside);
    let beside = beside.quantile_us(0.99).unwrap_or(f64::NAN);
    print!("  p99 {calm:.0} µs at baseline, {beside:.0} µs with the {printed}");
    Ok(beside / calm)
}

fn measure(pid: u32, sessions: &mut [Session]) -> io::Result<Outcome> {
    let _alone = RealtimeGuard::acquire(&[pid]);
    let warm = Duration::from_secs(1);
    let schedule =
        Schedule { rate: RATE, length: Duration::from_secs(3) + warm, warm, conns: sessions.len() };
    let frames = [wire::read(op::GET, "/bench/get", false)];
    without_long_pauses(|| open::run_on(sessions, schedule, &frames, |_| {}))
}

/// The main function of the greedy client, which writes until its standard input is closed.
pub fn greedy(address: &str, rate: &str, size: &str, clients: &Clients) -> io::Result<()> {
    let rate = rate.parse().map_err(io::Error::other)?;
    let size = size.parse().map_err(io::Error::other)?;
    let address: SocketAddr = address.parse().map_err(|_| io::Error::other("--greedy needs an address"))?;
    let sessions = (0..CONNS).map(|_| clients.open(address, 8 << 10)).collect::<io::Result<Vec<_>>>()?;
    println!("ready");
    let begun = Instant::now();
    let clients: Vec<_> =
        sessions.into_iter().map(|session| thread::spawn(move || send_writes(session, rate, size))).collect();
    io::stdin().read_to_end(&mut Vec::new())?;
    let per_second = |count: &AtomicU64| count.load(Relaxed) as f64 / begun.elapsed().as_secs_f64();
    // The client threads return only on an error. They do not close their sessions, because a close would
    // wait for the backlog of writes.
    if let Some(client) = clients.into_iter().find(thread::JoinHandle::is_finished) {
        return client.join().map_err(|_| io::Error::other("a client panicked"))?;
    }
    println!("greedy client: {:.0} writes/s done", per_second(&DONE));
    io::stdout().flush()
}

static DONE: AtomicU64 = AtomicU64::new(0);

/// Sends batches of writes on a fixed schedule, blocking only when the server stops reading.
fn send_writes(session: Session, rate: usize, size: usize) -> io::Result<()> {
    let mut writer = session.stream.try_clone()?;
    let blocks = BLOCKS.min(rate / CONNS);
    let block = wire::set("/bench/s0", &vec![b'x'; size]).repeat(rate / CONNS / blocks);
    let reader = thread::spawn(move || count_replies(session));
    let mut due = Instant::now();
    while !reader.is_finished() {
        thread::sleep(due.saturating_duration_since(Instant::now()));
        writer.write_all(&block)?;
        due += Duration::from_secs(1) / blocks as u32;
    }
    reader.join().map_err(|_| io::Error::other("a reader panicked"))?
}

/// Counts completed writes until one fails.
fn count_replies(mut session: Session) -> io::Result<()> {
    loop {
        session.replies.fill(&mut session.stream)?;
        while let Some(reply) = session.replies.next() {
            if reply.err != 0 {
                return Err(io::Error::other(format!("a write failed with code {}", reply.err)));
            }
            DONE.fetch_add(u64::from(reply.xid >= 0), Relaxed);
        }
    }
}

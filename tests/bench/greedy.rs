//! The rows of fair shares: what others notice of a Kerberos principal that asks for ten times what its limit allows.
//!
//! # Invariants
//!
//! * The greedy client is a process of its own in the ordinary class, so that its own work does not count.
//! * Both p99 are those of the median second: the greedy client asks all the time, a pause of the host comes once.
//! * Calm and greedy phases alternate on one server, because the host changes within a minute.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use crate::alone::Alone;
use crate::open::{self, Outcome, Schedule};
use crate::rows::Seen;
use crate::scenes;
use crate::secure::{Clients, Place};
use crate::servers::{self, Kind, Programs, Running};
use crate::session::Session;
use crate::stats::median;
use crate::support::ports;
use crate::tree::Results;
use crate::wire::{self, op};

/// Writes a second that the limit allows, and that the client asks for.
const ALLOWED: usize = 100;
const ASKED: usize = 10 * ALLOWED;
/// The rows, and the bytes of each write: a size with which the log has no rest without a limit, and a usual one.
const SIZES: [(&str, usize); 2] = [("greedy", 50_000), ("greedy-small", 1000)];
/// Its connections, and how often each sends a block.
const CONNS: usize = 4;
const BLOCKS: usize = 50;
/// Gets a second of the others.
const RATE: u32 = 2000;
/// Rounds of the row, and of each figure beside it. Single rounds differ by more than the target allows.
const ROUNDS: usize = 15;
const ROUNDS_BESIDE: usize = 5;

/// Runs the rows. Beside each stand a client without a limit, and one that keeps to the limit by itself.
pub fn run(
    programs: &Programs,
    place: &Place,
    quick: bool,
    wanted: &dyn Fn(&str) -> bool,
) -> io::Result<Results> {
    let limit = format!("limit.greedy.who=sasl:{}\nlimit.greedy.writes={ALLOWED}\n", place.client());
    let ratios = |limit: &str, writes| -> io::Result<Vec<f64>> {
        let server = servers::start(programs, Kind::Oxkeeper, &(place.zoo_cfg(ports::free()) + limit))?;
        scenes::prepare(server.addr)?;
        let rounds = if limit.is_empty() { ROUNDS_BESIDE } else { ROUNDS };
        (0..if quick { 1 } else { rounds }).map(|_| others(&server, place, writes)).collect()
    };
    let row = |(id, size)| {
        let values = ratios(&limit, (ASKED, size))?;
        let all = [&values, &ratios("", (ASKED, size))?, &ratios("", (ALLOWED, size))?];
        let [limited, free, modest] = all.map(|ratios| median(ratios).unwrap_or(f64::NAN));
        println!(
            "  get p99 over calm beside {ASKED} writes/s of {size} bytes: {free:.2} without a limit, {limited:.2} with \
             one of {ALLOWED}; beside {ALLOWED} writes/s: {modest:.2}"
        );
        Ok((id, Seen { values, rates: Vec::new(), latency: None }))
    };
    SIZES.into_iter().filter(|(id, _)| wanted(id)).map(row).collect()
}

/// The p99 of the others beside a client with so many writes a second of this size, over their calm one.
fn others(server: &Running, place: &Place, (rate, size): (usize, usize)) -> io::Result<f64> {
    let opened: io::Result<Vec<Session>> = (0..16).map(|_| Session::open(server.addr)).collect();
    let mut sessions = opened?;
    let calm = measure(server.pid(), &mut sessions)?.steady_p99();
    let mut greedy = Command::new(std::env::current_exe()?)
        .args(["--greedy", &server.addr.to_string(), &rate.to_string(), &size.to_string(), &place.client()])
        .arg(&place.client_keytab)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut says = BufReader::new(greedy.stdout.take().ok_or_else(|| io::Error::other("it has no output"))?);
    says.read_line(&mut String::new())?;
    let beside = measure(server.pid(), &mut sessions);
    drop(greedy.stdin.take());
    let mut told = String::new();
    says.read_to_string(&mut told)?;
    if !greedy.wait()?.success() {
        return Err(io::Error::other("the greedy client failed"));
    }
    let beside = beside?.steady_p99();
    print!("  p99 {calm:.0} µs calm, {beside:.0} µs beside the {told}");
    Ok(beside / calm)
}

fn measure(pid: u32, sessions: &mut [Session]) -> io::Result<Outcome> {
    let _alone = Alone::with(&[pid]);
    let warm = Duration::from_secs(1);
    let schedule =
        Schedule { rate: RATE, length: Duration::from_secs(3) + warm, warm, conns: sessions.len() };
    open::run_on(sessions, schedule, &[wire::read(op::GET, "/bench/get", false)], |_| {})
}

/// The greedy client: writes until its standard input ends.
pub fn greedy(address: &str, rate: &str, size: &str, clients: &Clients) -> io::Result<()> {
    let (rate, size) = (rate.parse().map_err(io::Error::other)?, size.parse().map_err(io::Error::other)?);
    let address: SocketAddr = address.parse().map_err(|_| io::Error::other("--greedy needs an address"))?;
    let sessions = (0..CONNS).map(|_| clients.open(address, 8 << 10)).collect::<io::Result<Vec<_>>>()?;
    println!("ready");
    let begun = Instant::now();
    let clients: Vec<_> =
        sessions.into_iter().map(|session| thread::spawn(move || ask(session, rate, size))).collect();
    io::stdin().read_to_end(&mut Vec::new())?;
    let per_second = |count: &AtomicU64| count.load(Relaxed) as f64 / begun.elapsed().as_secs_f64();
    // The clients only return on an error. They do not close their sessions, because a close waits for the backlog.
    if let Some(client) = clients.into_iter().find(thread::JoinHandle::is_finished) {
        return client.join().map_err(|_| io::Error::other("a client panicked"))?;
    }
    println!("greedy client: {:.0} writes/s done", per_second(&DONE));
    io::stdout().flush()
}

static DONE: AtomicU64 = AtomicU64::new(0);

/// Sends blocks on a schedule, as far as the server reads them.
fn ask(session: Session, rate: usize, size: usize) -> io::Result<()> {
    let mut writer = session.stream.try_clone()?;
    let blocks = BLOCKS.min(rate / CONNS);
    let block = wire::set("/bench/s0", &vec![b'x'; size]).repeat(rate / CONNS / blocks);
    let reader = thread::spawn(move || take_answers(session));
    let mut due = Instant::now();
    while !reader.is_finished() {
        thread::sleep(due.saturating_duration_since(Instant::now()));
        writer.write_all(&block)?;
        due += Duration::from_secs(1) / blocks as u32;
    }
    reader.join().map_err(|_| io::Error::other("a reader panicked"))?
}

/// Counts completed writes until one fails.
fn take_answers(mut session: Session) -> io::Result<()> {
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

//! The flood row: how much authenticated clients slow down during a flood of unauthenticated connections.
//!
//! # Invariants
//!
//! * Every authenticated session must respond on its original connection before, between and after the two
//!   measurements. A lost session fails the row.
//! * The row also fails if the flood was smaller or slower than intended.
//! * The baseline is the median of the per-second p99 values, while the flood's p99 covers all of its
//!   samples. Noise on the machine can therefore only make the result worse.

use std::io::{self, BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use super::crowd::{BAD_LOGINS, HALF_OPEN};
use super::environment::SecureEnv;
use super::login::Clients;
use crate::alone::RealtimeGuard;
use crate::hiccup::without_long_pauses;
use crate::open::{self, Outcome, Schedule};
use crate::procfs::Meter;
use crate::rows::Measurement;
use crate::servers::{self, Kind, Programs};
use crate::session::Session;
use crate::stats::Histogram;
use crate::support::ports;
use crate::warm::{self, Times, WarmUp};
use crate::wire::{self, op};

/// Number of sessions that send reads. Another `IDLE` sessions only stay connected.
const READERS: usize = 16;
const IDLE: usize = 100;
/// Reads per second.
const RATE: u32 = 2000;
const NODE_EXISTS: i32 = -110;

/// Runs the row on a fresh server that requires authentication.
pub fn flood(
    programs: &Programs,
    kind: Kind,
    secure_env: &SecureEnv,
    times: Times,
    quick: bool,
) -> io::Result<Measurement> {
    let port = ports::free();
    let cfg = secure_env.zoo_cfg(port) + "sessionRequireClientSASLAuth=true\n";
    let mut flags = secure_env.java_flags();
    flags.push("-Dzookeeper.sessionRequireClientSASLAuth=true".to_owned());
    let server = servers::start_with(programs, kind, &cfg, &flags)?;
    let secure = SocketAddr::from((server.addr.ip(), port));

    let clients = Clients::new(secure_env);
    let opened: io::Result<Vec<Session>> = (0..READERS + IDLE)
        .map(|n| clients.open(server.addr, if n < READERS { 64 << 10 } else { 1 << 10 }))
        .collect();
    let mut sessions = opened?;
    for (path, data) in [("/bench", &b""[..]), ("/bench/get", &[b'g'; 100])] {
        if let Some(session) = sessions.first_mut() {
            session.expect(&wire::create(path, data), &[NODE_EXISTS])?;
        }
    }
    let recorded = secure_env.write("token", &clients.record_token(server.addr)?)?;
    let mut crowd = FloodProcess::new(server.addr, secure, &recorded)?;

    let length = Duration::from_secs(if quick { 5 } else { 15 });
    let warm_up = warm_up(server.pid(), &mut sessions, times)?;
    check_sessions_alive(&mut sessions)?;
    let calm = measure_realtime(server.pid(), &mut sessions, length)?.steady_p99();
    crowd.ramp_up(&mut sessions)?;
    check_sessions_alive(&mut sessions)?;
    let since = Instant::now();
    let flooded = measure_realtime(server.pid(), &mut sessions, length)?.histogram();
    let crowd_report = crowd.end(since.elapsed())?;
    check_sessions_alive(&mut sessions)?;
    let flood = p99(&flooded);
    println!(
        "  {} get p99 {calm:.0} us at baseline, {flood:.0} us during the flood; {crowd_report}",
        kind.name()
    );
    Ok(Measurement { latency: Some(flooded), warm_up: Some(warm_up), ..Measurement::one(flood / calm) })
}

/// Reads through all sessions in turn until the server is warm.
fn warm_up(pid: u32, sessions: &mut [Session], times: Times) -> io::Result<WarmUp> {
    let series = warm::series(times.warm_up_only(), |_, length| {
        let meter = Meter::start(&[pid])?;
        let begun = Instant::now();
        let mut reads = 0;
        while begun.elapsed() < length {
            check_sessions_alive(sessions)?;
            reads += sessions.len() as u64;
        }
        meter.finish(reads)
    })?;
    Ok(series.warm_up)
}

fn p99(h: &Histogram) -> f64 {
    h.quantile_us(0.99).unwrap_or(f64::NAN)
}

fn check_sessions_alive(sessions: &mut [Session]) -> io::Result<()> {
    let get = wire::read(op::GET, "/bench/get", false);
    let lost = sessions.iter_mut().filter_map(|session| session.expect(&get, &[]).err()).collect::<Vec<_>>();
    match lost.first() {
        None => Ok(()),
        Some(e) => Err(io::Error::other(format!("{} authenticated sessions were lost: {e}", lost.len()))),
    }
}

fn measure_realtime(pid: u32, sessions: &mut [Session], length: Duration) -> io::Result<Outcome> {
    let _alone = RealtimeGuard::acquire(&[pid]);
    let warm = Duration::from_secs(1);
    let schedule = Schedule { rate: RATE, length: length + warm, warm, conns: READERS };
    let readers = sessions.get_mut(..READERS).unwrap_or_default();
    let frames = [wire::read(op::GET, "/bench/get", false)];
    without_long_pauses(|| open::run_on(readers, schedule, &frames, |_| {}))
}

/// A handle to the helper process in `crowd.rs`.
struct FloodProcess {
    child: Child,
    stdout: BufReader<std::process::ChildStdout>,
}

impl FloodProcess {
    fn new(plain: SocketAddr, secure: SocketAddr, token: &std::path::Path) -> io::Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("--crowd").arg(plain.to_string()).arg(secure.to_string()).arg(token);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        match child.stdout.take() {
            Some(out) => Ok(Self { child, stdout: BufReader::new(out) }),
            None => Err(io::Error::other("the flood process has no stdout")),
        }
    }

    /// Starts the flood and returns once it has ramped up. Keeps using the sessions in the meantime, so that
    /// they do not expire.
    fn ramp_up(&mut self, sessions: &mut [Session]) -> io::Result<()> {
        if let Some(stdin) = &mut self.child.stdin {
            stdin.write_all(b"go\n")?;
        }
        let line = thread::scope(|scope| {
            let waits = scope.spawn(|| self.line());
            while !waits.is_finished() {
                check_sessions_alive(sessions)?;
                thread::sleep(Duration::from_millis(500));
            }
            waits.join().unwrap_or_else(|_| Err(io::Error::other("a thread panicked")))
        })?;
        match line.as_str() {
            "ready" => Ok(()),
            other => Err(io::Error::other(format!("the flood process did not report ready: {other}"))),
        }
    }

    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.stdout.read_line(&mut line)?;
        Ok(line.trim().to_owned())
    }

    /// Stops the flood, checks that it was strong enough for a duration of `length`, and returns a summary.
    fn end(&mut self, length: Duration) -> io::Result<String> {
        drop(self.child.stdin.take());
        let line = self.line()?;
        self.child.wait()?;
        let counts: Vec<u64> = line.split(' ').filter_map(|n| n.parse().ok()).collect();
        let [open, opened, logins] = counts[..] else {
            return Err(io::Error::other(format!("unexpected output from the flood process: {line}")));
        };
        let crowd_report = format!(
            "{open} half-open connections on average, {opened} opened in total, {logins} bad logins rejected"
        );
        let enough = length.as_secs() * BAD_LOGINS * 9 / 10;
        if open < HALF_OPEN * 9 / 10 || logins < enough {
            return Err(io::Error::other(format!("the flood was too weak: {crowd_report}")));
        }
        Ok(crowd_report)
    }
}

impl Drop for FloodProcess {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        // The process exits by itself when its stdin is closed. Kill it in case it is still running.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

//! Measures the outage that a client sees when the leader dies or shuts down, and how long a follower takes
//! to rejoin.
//!
//! After a failure, the client retries immediately on the next server. Each attempt times out after 200 ms.

use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::members::Trio;
use crate::rows::Measurement;
use crate::session::{SESSION_MS, Session};
use crate::warm::Times;
use crate::wire::{self, Replies};

/// How many times the leader is killed or shut down.
const TIMES: usize = 7;
/// How many times the leader is frozen.
const SILENCES: usize = 3;
/// Number of idle sessions on the followers while the leader is killed.
const BYSTANDERS: usize = 100;
/// Number of writes that a follower misses before it rejoins. This is more than a leader keeps in memory.
const MISSED: usize = 2000;
/// How long all members serve writes between two restarts.
const LOAD_BETWEEN: Duration = Duration::from_secs(1);
/// Timeout for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(200);
/// Delay after a failed attempt, so that immediate refusals do not cause a busy loop.
const PAUSE: Duration = Duration::from_millis(1);

/// Calls `once`, which restarts a member and returns a value for each of `N` rows, `count` times. Java gets a
/// single call, because each restarted JVM would need a whole warm-up.
fn repeat<const N: usize>(
    trio: &mut Trio,
    times: Times,
    count: usize,
    once: impl Fn(&mut Trio) -> io::Result<[f64; N]>,
) -> io::Result<[Measurement; N]> {
    let warm_up = Some(super::warm_up(trio, times)?);
    let mut calls = vec![once(trio)?];
    while !trio.kind.is_java() && calls.len() < count {
        super::warm_up(trio, Times { warm_up_limit: LOAD_BETWEEN, window: LOAD_BETWEEN, ..times })?;
        calls.push(once(trio)?);
    }
    let values = |row: usize| calls.iter().map(|values| values[row]).collect();
    Ok(std::array::from_fn(|row| Measurement { values: values(row), warm_up, ..Measurement::default() }))
}

/// Measures the time from the leader's SIGSTOP to the next acknowledged write, in milliseconds.
pub fn silences(trio: &mut Trio, times: Times) -> io::Result<[Measurement; 1]> {
    repeat(trio, times, SILENCES, |trio| {
        let leader = trio.leader()?;
        let mut writer = Writer::open(&follower_addresses(trio, leader)?)?;
        writer.until_acknowledged(Instant::now())?;
        let silenced = Instant::now();
        trio.silence(leader)?;
        // The signal takes effect a moment later, and a write that slipped through would measure nothing.
        std::thread::sleep(Duration::from_millis(50));
        writer.until_acknowledged(silenced)?;
        let value = silenced.elapsed().as_secs_f64() * 1e3;
        trio.kill(leader)?;
        trio.launch(leader)?;
        trio.wait(leader)?;
        Ok([value])
    })
}

/// Measures the time from the leader's SIGKILL to the next acknowledged write, in milliseconds, and counts how
/// many client connections to the followers are closed.
pub fn kills(trio: &mut Trio, times: Times) -> io::Result<[Measurement; 2]> {
    repeat(trio, times, TIMES, |trio| {
        let leader = trio.leader()?;
        let followers = follower_addresses(trio, leader)?;
        let mut writer = Writer::open(&followers)?;
        let sessions = followers.iter().cycle().take(BYSTANDERS).map(|at| Session::open_sized(*at, 4096));
        let sessions = sessions.collect::<io::Result<Vec<_>>>()?;
        writer.until_acknowledged(Instant::now())?;
        let killed = Instant::now();
        trio.kill(leader)?;
        writer.until_acknowledged(killed)?;
        let outage = killed.elapsed();
        let mut closed = 0;
        for mut session in sessions {
            match session.call(&wire::set("/gap", b"")) {
                Ok(0) => session.close()?,
                _ => closed += 1,
            }
        }
        trio.launch(leader)?;
        trio.wait(leader)?;
        Ok([outage.as_secs_f64() * 1e3, f64::from(closed)])
    })
}

/// Measures the longest time between two acknowledged writes around the leader's SIGTERM, in milliseconds.
/// The client is connected to another member.
pub fn hand_overs(trio: &mut Trio, times: Times) -> io::Result<[Measurement; 1]> {
    repeat(trio, times, TIMES, |trio| {
        let leader = trio.leader()?;
        let others = follower_addresses(trio, leader)?;
        let stop = AtomicBool::new(false);
        let gap = std::thread::scope(|scope| -> io::Result<Duration> {
            let client = scope.spawn(|| longest_gap(&others, &stop));
            std::thread::sleep(Duration::from_millis(300));
            trio.terminate(leader)?;
            let ended = trio.wait_for_exit(leader);
            std::thread::sleep(Duration::from_millis(300));
            stop.store(true, Relaxed);
            let gap = client.join().map_err(|_| io::Error::other("the client panicked"))?;
            ended.and(gap)
        })?;
        let value = gap.as_secs_f64() * 1e3;
        trio.launch(leader)?;
        trio.wait(leader)?;
        Ok([value])
    })
}

/// Measures the time from starting a follower until it serves, in seconds. The follower already has the large
/// tree, but has missed some writes.
pub fn rejoin(trio: &mut Trio, times: Times) -> io::Result<[Measurement; 1]> {
    repeat(trio, times, 3, |trio| {
        let leader = trio.leader()?;
        let away = (leader + 1) % 3;
        trio.terminate(away)?;
        trio.wait_for_exit(away)?;
        let address = trio.addresses()?.get(leader).copied();
        let address = address.ok_or_else(|| io::Error::other("the leader has no address"))?;
        let sets = (0..MISSED).map(|_| wire::set("/tree", &[b'm'; 100]));
        crate::session::bulk(address, sets, &[])?;
        let begun = Instant::now();
        trio.launch(away)?;
        trio.wait(away)?;
        Ok([begun.elapsed().as_secs_f64()])
    })
}

fn follower_addresses(trio: &Trio, leader: usize) -> io::Result<Vec<SocketAddr>> {
    let all = trio.addresses()?;
    Ok(all.into_iter().enumerate().filter(|(n, _)| *n != leader).map(|(_, address)| address).collect())
}

/// Writes continuously until `stop` is set, and returns the longest time between two acknowledgements.
fn longest_gap(servers: &[SocketAddr], stop: &AtomicBool) -> io::Result<Duration> {
    let mut writer = Writer::open(servers)?;
    let mut last = Instant::now();
    let mut longest = Duration::ZERO;
    while !stop.load(Relaxed) {
        writer.until_acknowledged(last)?;
        longest = longest.max(last.elapsed());
        last = Instant::now();
    }
    Ok(longest)
}

/// A client that writes to one znode and reconnects immediately after a failure.
struct Writer {
    servers: Vec<SocketAddr>,
    turn: usize,
    session: Option<(TcpStream, Replies)>,
}

impl Writer {
    fn open(servers: &[SocketAddr]) -> io::Result<Writer> {
        let mut writer = Writer { servers: servers.to_vec(), turn: 0, session: None };
        let begun = Instant::now();
        loop {
            match writer.call(&wire::create("/gap", b"")) {
                Ok(0 | super::NODE_EXISTS) => return Ok(writer),
                Ok(err) => return Err(io::Error::other(format!("/gap was answered with error {err}"))),
                Err(e) if begun.elapsed() > Duration::from_secs(60) => return Err(e),
                Err(_) => std::thread::sleep(PAUSE),
            }
        }
    }

    fn set(&mut self) -> io::Result<()> {
        match self.call(&wire::set("/gap", &[b'g'; 100]))? {
            0 => Ok(()),
            err => Err(io::Error::other(format!("a set was answered with error {err}"))),
        }
    }

    /// Retries until a write is acknowledged, for at most a minute after `since`.
    fn until_acknowledged(&mut self, since: Instant) -> io::Result<()> {
        loop {
            match self.set() {
                Ok(()) => return Ok(()),
                Err(e) if since.elapsed() > Duration::from_secs(60) => return Err(e),
                Err(_) => std::thread::sleep(PAUSE),
            }
        }
    }

    /// Sends one request. On failure, drops the connection so that the next call tries the next server.
    fn call(&mut self, frame: &[u8]) -> io::Result<i32> {
        let outcome = self.exchange(frame);
        if outcome.is_err() {
            self.session = None;
            self.turn += 1;
        }
        outcome
    }

    fn exchange(&mut self, frame: &[u8]) -> io::Result<i32> {
        if self.session.is_none() {
            self.session = Some(self.connect()?);
        }
        let Some((stream, replies)) = &mut self.session else {
            return Err(io::ErrorKind::NotConnected.into());
        };
        stream.write_all(frame)?;
        loop {
            if let Some(reply) = replies.next() {
                return Ok(reply.err);
            }
            replies.fill(stream)?;
        }
    }

    fn connect(&self) -> io::Result<(TcpStream, Replies)> {
        let servers = self.servers.len().max(1);
        let server = self.servers.get(self.turn % servers).ok_or(io::ErrorKind::NotFound)?;
        let mut stream = TcpStream::connect_timeout(server, ATTEMPT_TIMEOUT)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(ATTEMPT_TIMEOUT))?;
        stream.write_all(&wire::connect(SESSION_MS))?;
        let mut replies = Replies::with_capacity(4096);
        loop {
            if let Some(frame) = replies.frame() {
                let refused = frame.get(8..16).unwrap_or_default().iter().all(|b| *b == 0);
                return if refused {
                    Err(io::ErrorKind::ConnectionRefused.into())
                } else {
                    Ok((stream, replies))
                };
            }
            replies.fill(&mut stream)?;
        }
    }
}

//! Open-loop load, which sends requests on a schedule whether or not the server keeps up.
//!
//! # Invariants
//!
//! * The server cannot delay a request: the sender never waits for a reply, and a full socket buffer is an
//!   error. A stall of the server therefore shows up in the latency of every request that was due during it.
//! * A latency runs from the send call until the kernel receives the reply. It excludes the load generator's
//!   own wake-up delays.
//! * A request that is never answered is an error.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::SendFlags;

use crate::arrival::{self, TimestampedReader};
use crate::session::{REPLY_TIMEOUT, Session};
use crate::stats::{Histogram, median};
use crate::wire;

/// A schedule of requests at a fixed rate.
#[derive(Clone, Copy)]
pub struct Schedule {
    /// Requests per second, over all connections.
    pub rate: u32,
    /// How long to send, including the warm-up.
    pub length: Duration,
    /// Warm-up time. Requests that are due during it are sent but not counted.
    pub warm: Duration,
    /// Number of connections, which are used round-robin.
    pub conns: usize,
}

impl Schedule {
    /// Returns when request `i` is due. Each request gets an offset within its time slot, spread evenly using
    /// multiples of the golden ratio. Strictly periodic requests would either always or never coincide with
    /// the machine's periodic work, which would bias a whole run.
    pub fn due(&self, i: u64) -> Duration {
        let slot = 1_000_000_000 / u64::from(self.rate.max(1));
        let within = ((i.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) * slot) >> 32;
        Duration::from_nanos(i * slot + within)
    }

    pub fn count(&self) -> u64 {
        (self.length.as_secs_f64() * f64::from(self.rate)) as u64
    }
}

/// One answered request.
#[derive(Clone, Copy)]
pub struct Sample {
    /// When the request was sent, relative to the start of the schedule.
    pub sent: Duration,
    /// Time from sending the request until its reply arrived.
    pub latency: Duration,
}

/// The result of a run.
pub struct Outcome {
    /// The start of the schedule.
    pub begun: Instant,
    /// The requests that were due after the warm-up, in the order of their replies.
    pub samples: Vec<Sample>,
}

impl Outcome {
    /// All samples as a histogram.
    pub fn histogram(&self) -> Histogram {
        let mut h = Histogram::default();
        for s in &self.samples {
            h.record(s.latency);
        }
        h
    }

    /// Computes the p99 of each second and returns the median of those, in µs.
    pub fn steady_p99(&self) -> f64 {
        let mut seconds: Vec<Histogram> = Vec::new();
        for sample in &self.samples {
            let n = sample.sent.as_secs() as usize;
            if seconds.len() <= n {
                seconds.resize_with(n + 1, Histogram::default);
            }
            if let Some(second) = seconds.get_mut(n) {
                second.record(sample.latency);
            }
        }
        let all: Vec<f64> = seconds.iter().filter_map(|second| second.quantile_us(0.99)).collect();
        median(&all).unwrap_or(f64::NAN)
    }
}

/// Sends `frames` round-robin according to the schedule. A separate thread calls `on_tick` about every 10 ms
/// with the time since the start.
pub fn run(
    addr: SocketAddr,
    schedule: Schedule,
    frames: &[Vec<u8>],
    on_tick: impl FnMut(Duration) + Send,
) -> io::Result<Outcome> {
    let opened: io::Result<Vec<Session>> = (0..schedule.conns).map(|_| Session::open(addr)).collect();
    let mut sessions = opened?;
    let outcome = run_on(&mut sessions, schedule, frames, on_tick)?;
    for session in sessions {
        session.close()?;
    }
    Ok(outcome)
}

/// Like [`run`], but uses existing sessions and leaves them open.
pub fn run_on(
    sessions: &mut [Session],
    schedule: Schedule,
    frames: &[Vec<u8>],
    mut on_tick: impl FnMut(Duration) + Send,
) -> io::Result<Outcome> {
    for session in sessions.iter() {
        arrival::enable_timestamps(&session.stream)?;
    }
    let writers: io::Result<Vec<_>> = sessions.iter().map(|session| session.stream.try_clone()).collect();
    let mut writers = writers?;
    let done = AtomicBool::new(false);
    let begun = Instant::now() + Duration::from_millis(20);
    let (sent, answered) = thread::scope(|scope| {
        let sender = scope.spawn(|| send(&schedule, frames, &mut writers, begun));
        scope.spawn(|| {
            while !done.load(Relaxed) {
                on_tick(begun.elapsed());
                thread::sleep(Duration::from_millis(10));
            }
        });
        let answered = receive(schedule.count(), sessions);
        done.store(true, Relaxed);
        match sender.join() {
            Ok(sent) => Ok((sent?, answered?)),
            Err(_) => Err(io::Error::other("the sending thread panicked")),
        }
    })?;
    let sample = |(number, at): (usize, Instant)| {
        let sent = *sent.get(number)?;
        let counts = schedule.due(number as u64) >= schedule.warm;
        counts.then(|| Sample { sent: sent - begun, latency: at.saturating_duration_since(sent) })
    };
    Ok(Outcome { begun, samples: answered.into_iter().filter_map(sample).collect() })
}

/// Sends all requests of the schedule and returns the time at which each was sent.
fn send(
    schedule: &Schedule,
    frames: &[Vec<u8>],
    writers: &mut [TcpStream],
    begun: Instant,
) -> io::Result<Vec<Instant>> {
    let mut frames = frames.to_vec();
    let mut sent = Vec::with_capacity(schedule.count() as usize);
    let conns = writers.len().max(1);
    let shapes = frames.len().max(1);
    for i in 0..schedule.count() {
        let due = begun + schedule.due(i);
        thread::sleep(due.saturating_duration_since(Instant::now()));
        let (Some(frame), Some(writer)) =
            (frames.get_mut(i as usize % shapes), writers.get(i as usize % conns))
        else {
            break;
        };
        wire::put_xid(frame, i as i32 + 1);
        sent.push(Instant::now());
        if rustix::net::send(writer, frame, SendFlags::DONTWAIT)? < frame.len() {
            return Err(io::Error::other(
                "the socket buffer is full because the server is not reading requests",
            ));
        }
    }
    Ok(sent)
}

/// Receives `count` replies. Returns the zero-based index of each request with the arrival time of its reply.
fn receive(count: u64, sessions: &mut [Session]) -> io::Result<Vec<(usize, Instant)>> {
    let mut answered = Vec::with_capacity(count as usize);
    let limit = Timespec { tv_sec: REPLY_TIMEOUT.as_secs() as i64, tv_nsec: 0 };
    while (answered.len() as u64) < count {
        let ready = ready(sessions, &limit)?;
        if ready.is_empty() {
            let text = format!("{} of {count} requests were never answered", count - answered.len() as u64);
            return Err(io::Error::other(text));
        }
        for n in ready {
            let Some(session) = sessions.get_mut(n) else { continue };
            let mut stream = TimestampedReader::new(&session.stream);
            session.replies.fill(&mut stream)?;
            while let Some(reply) = session.replies.next() {
                if reply.err != 0 {
                    let text = format!("a request was answered with error {}", reply.err);
                    return Err(io::Error::other(text));
                }
                answered.push(((reply.xid as usize).saturating_sub(1), stream.arrived));
            }
        }
    }
    Ok(answered)
}

/// Waits up to `limit` and returns the indexes of the sessions that are readable.
fn ready(sessions: &[Session], limit: &Timespec) -> io::Result<Vec<usize>> {
    let mut fds: Vec<PollFd<'_>> = sessions.iter().map(|s| PollFd::new(&s.stream, PollFlags::IN)).collect();
    match poll(&mut fds, Some(limit)) {
        // Interrupted by a signal such as `SIGCHLD`. Readiness is level-triggered, so polling again loses
        // nothing.
        Err(rustix::io::Errno::INTR) => return self::ready(sessions, limit),
        polled => polled?,
    };
    Ok(fds.iter().enumerate().filter(|(_, fd)| !fd.revents().is_empty()).map(|(n, _)| n).collect())
}

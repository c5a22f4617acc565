//! Closed-loop load, which keeps a fixed number of requests in flight.
//!
//! # Invariants
//!
//! * The load runs without interruption from the warm-up to the last window. Windows are formed by sampling
//!   the server's CPU time and the operation counters.
//! * Every reply is checked for the expected xid, an error code of 0 and a minimum length.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use crate::multiplex;
use crate::procfs::Meter;
use crate::rows::Measurement;
use crate::session::Session;
use crate::stats::{Histogram, median};
use crate::syscalls;
use crate::warm::{self, Phase, Series, Times};
use crate::wire;

/// A request frame that is sent repeatedly.
pub struct Template {
    /// The frame, including its length prefix. The xid is filled in later.
    pub frame: Vec<u8>,
    /// Minimum length of the reply body, in bytes.
    pub reply: usize,
    /// Offset at which a 12-digit sequence number is written before each send, if any.
    pub digits_at: Option<usize>,
}

/// Number of digits in the sequence number of a [`Template`].
pub const DIGITS: usize = 12;

impl Template {
    /// Creates a template whose frame never changes.
    pub fn fixed(frame: Vec<u8>, reply: usize) -> Self {
        Self { frame, reply, digits_at: None }
    }

    /// Creates a template in which a sequence number replaces `marker`.
    pub fn numbered(frame: Vec<u8>, reply: usize, marker: &[u8; DIGITS]) -> Self {
        let digits_at = frame.windows(DIGITS).position(|w| w == marker);
        Self { frame, reply, digits_at }
    }
}

/// The concurrency of a closed loop.
#[derive(Clone, Copy)]
pub struct Shape {
    /// Number of client threads.
    pub threads: usize,
    /// Connections per thread. If there are several, each has exactly one request in flight.
    pub conns: usize,
    /// Number of requests in a block, which is sent with one system call.
    pub block: usize,
    /// Number of blocks in flight per connection.
    pub ahead: usize,
}

/// The length of a burst in [`run_in_bursts`].
const BURST: Duration = Duration::from_secs(1);

/// The result of a closed-loop run.
pub struct Outcome {
    pub series: Series,
    /// Round-trip times of the blocks, over all measured windows.
    pub latency: Histogram,
    /// System calls of the servers per operation, if they could be counted.
    pub system_calls: Option<f64>,
}

/// Converts an outcome for a row whose unit is CPU time.
impl From<Outcome> for Measurement {
    fn from(outcome: Outcome) -> Self {
        let windows = outcome.series.windows;
        Self {
            values: windows.iter().map(|window| window.cpu_per_million).collect(),
            rates: windows.iter().map(|window| window.rate).collect(),
            latency: Some(outcome.latency),
            wake_ups: median(&windows.iter().map(|window| window.wake_ups).collect::<Vec<_>>()),
            system_calls: outcome.system_calls,
            warm_up: Some(outcome.series.warm_up),
        }
    }
}

/// State that the client threads share with the thread that samples the windows.
#[derive(Default)]
pub struct Progress {
    pub stop: AtomicBool,
    /// Whether latencies are being recorded.
    pub measuring: AtomicBool,
    pub completed: AtomicU64,
}

impl Progress {
    /// Warms the servers up under the running load, and measures them. Returns the windows and the system calls
    /// per operation.
    pub fn sample(&self, pids: &[u32], times: Times) -> io::Result<(Series, Option<f64>)> {
        let series = warm::series(times, |phase, length| self.window(pids, length, phase))?;
        self.measuring.store(false, Relaxed);
        let completed = || self.completed.load(Relaxed);
        let system_calls = (times.windows > 0).then(|| syscalls::per_operation(pids, completed)).flatten();
        Ok((series, system_calls))
    }

    fn window(&self, pids: &[u32], length: Duration, phase: Phase) -> io::Result<warm::Window> {
        if self.stop.load(Relaxed) {
            return Err(io::Error::other("a client has stopped"));
        }
        self.measuring.store(phase == Phase::Measured, Relaxed);
        // Sampling many threads takes a while. Both counts precede a sample, so that this time cancels out.
        let before = self.completed.load(Relaxed);
        let meter = Meter::start(pids)?;
        thread::sleep(length);
        meter.finish(self.completed.load(Relaxed) - before)
    }
}

/// Runs `client` on `threads` threads until `observe` returns. Returns the result of `observe` and the merged
/// latencies of the clients.
pub fn drive<T>(
    threads: usize,
    client: impl Fn(usize, &Progress) -> io::Result<Histogram> + Sync,
    observe: impl FnOnce(&Progress) -> io::Result<T>,
) -> io::Result<(T, Histogram)> {
    let progress = Progress::default();
    let run = |n| client(n, &progress).inspect_err(|_| progress.stop.store(true, Relaxed));
    thread::scope(|scope| {
        let clients: Vec<_> = (0..threads).map(|n| scope.spawn(move || run(n))).collect();
        let observed = observe(&progress);
        progress.stop.store(true, Relaxed);
        let mut latency = Histogram::default();
        // A client's error comes first, because it is the cause if the observer has failed too.
        for client in clients {
            latency.merge(&client.join().map_err(|_| io::Error::other("a client thread panicked"))??);
        }
        Ok((observed?, latency))
    })
}

/// Runs a closed loop. The client threads are assigned to `addrs` round-robin, and the CPU time is summed over
/// all `pids`. `template` is called once for each client thread.
pub fn run(
    addrs: &[SocketAddr],
    pids: &[u32],
    shape: Shape,
    times: Times,
    template: impl Fn(usize) -> Template + Sync,
) -> io::Result<Outcome> {
    let client = |n: usize, progress: &Progress| {
        Worker { shape, progress }.run(addrs[n % addrs.len()], &template(n)).map(|(latency, _)| latency)
    };
    let ((series, system_calls), latency) =
        drive(shape.threads, client, |progress| progress.sample(pids, times))?;
    Ok(Outcome { series, latency, system_calls })
}

/// Like [`run`], but for creates, which would fill the memory during a long warm-up. Each window is a short
/// burst, after which `clean_up` is called with the number of requests that each client thread has sent.
pub fn run_in_bursts(
    addrs: &[SocketAddr],
    pids: &[u32],
    shape: Shape,
    times: Times,
    template: impl Fn(usize) -> Template + Sync,
    clean_up: impl Fn(&[u64]) -> io::Result<()>,
) -> io::Result<Outcome> {
    let mut latency = Histogram::default();
    let series = warm::series(times, |phase, _| {
        let counts: Vec<AtomicU64> = (0..shape.threads).map(|_| AtomicU64::new(0)).collect();
        let client = |n: usize, progress: &Progress| {
            let (latency, sent) = Worker { shape, progress }.run(addrs[n % addrs.len()], &template(n))?;
            counts[n].store(sent, Relaxed);
            Ok(latency)
        };
        let (window, burst) = drive(shape.threads, client, |progress| progress.window(pids, BURST, phase))?;
        latency.merge(&burst);
        clean_up(&counts.into_iter().map(AtomicU64::into_inner).collect::<Vec<_>>())?;
        Ok(window)
    })?;
    Ok(Outcome { series, latency, system_calls: None })
}

/// Calls `once` in a loop on several threads, and measures the servers' CPU time per operation. Each call
/// performs `operations` of them.
pub fn repeat(
    pids: &[u32],
    threads: usize,
    operations: u64,
    times: Times,
    once: impl Fn() -> io::Result<()> + Sync,
) -> io::Result<Outcome> {
    let client = |_, progress: &Progress| {
        let mut latency = Histogram::default();
        while !progress.stop.load(Relaxed) {
            let begun = Instant::now();
            once()?;
            if progress.measuring.load(Relaxed) {
                latency.record(begun.elapsed());
            }
            progress.completed.fetch_add(operations, Relaxed);
        }
        Ok(latency)
    };
    let ((series, system_calls), latency) = drive(threads, client, |progress| progress.sample(pids, times))?;
    Ok(Outcome { series, latency, system_calls })
}

/// Like [`repeat`], but on this thread, so that a window consists of whole operations even if they are slow.
pub fn repeat_serially(
    pid: u32,
    times: Times,
    mut once: impl FnMut() -> io::Result<()>,
) -> io::Result<Outcome> {
    let mut latency = Histogram::default();
    let series = warm::series(times, |phase, length| {
        let meter = Meter::start(&[pid])?;
        let end = Instant::now() + length;
        let mut operations = 0;
        while Instant::now() < end {
            let begun = Instant::now();
            once()?;
            if phase == Phase::Measured {
                latency.record(begun.elapsed());
            }
            operations += 1;
        }
        meter.finish(operations)
    })?;
    Ok(Outcome { series, latency, system_calls: None })
}

struct Worker<'a> {
    shape: Shape,
    progress: &'a Progress,
}

impl Worker<'_> {
    /// Returns the latencies, and how many sequence numbers were used.
    fn run(&self, addr: SocketAddr, template: &Template) -> io::Result<(Histogram, u64)> {
        if self.shape.conns > 1 {
            let latency = multiplex::run(
                addr,
                self.shape.conns,
                template,
                || self.progress.stop.load(Relaxed),
                || self.progress.measuring.load(Relaxed),
                |n| {
                    self.progress.completed.fetch_add(n, Relaxed);
                },
            )?;
            return Ok((latency, 0));
        }
        let mut session = Session::open(addr)?;
        let mut latency = Histogram::default();
        let mut block = Block::new(template, self.shape.block);
        let mut sent = VecDeque::new();
        for _ in 0..self.shape.ahead {
            session.stream.write_all(block.next())?;
            sent.push_back(Instant::now());
        }
        while let Some(begun) = sent.pop_front() {
            self.receive(&mut session, template.reply)?;
            self.progress.completed.fetch_add(self.shape.block as u64, Relaxed);
            let now = Instant::now();
            if self.progress.measuring.load(Relaxed) {
                latency.record(now - begun);
            }
            if !self.progress.stop.load(Relaxed) {
                session.stream.write_all(block.next())?;
                sent.push_back(now);
            }
        }
        session.close()?;
        Ok((latency, block.number))
    }

    /// Reads and checks the replies to one block.
    fn receive(&self, session: &mut Session, least: usize) -> io::Result<()> {
        let mut due = 1i32;
        while due as usize <= self.shape.block {
            let Some(reply) = session.replies.next() else {
                session.replies.fill(&mut session.stream)?;
                continue;
            };
            reply.check(due, least)?;
            due += 1;
        }
        Ok(())
    }
}

/// Consecutive copies of a template, with the xids 1, 2, 3 and so on.
struct Block {
    bytes: Vec<u8>,
    stride: usize,
    digits_at: Option<usize>,
    number: u64,
}

impl Block {
    fn new(template: &Template, copies: usize) -> Self {
        let mut bytes = Vec::new();
        for xid in 1..=copies {
            let mut frame = template.frame.clone();
            wire::put_xid(&mut frame, xid as i32);
            bytes.extend_from_slice(&frame);
        }
        Self { bytes, stride: template.frame.len(), digits_at: template.digits_at, number: 0 }
    }

    /// Advances the sequence numbers and returns the bytes to send next.
    fn next(&mut self) -> &[u8] {
        if let Some(at) = self.digits_at {
            for frame in self.bytes.chunks_exact_mut(self.stride) {
                put_digits(frame.get_mut(at..at + DIGITS).unwrap_or_default(), self.number);
                self.number += 1;
            }
        }
        &self.bytes
    }
}

/// Writes a number in decimal, right-aligned, with leading zeros.
pub fn put_digits(slot: &mut [u8], mut number: u64) {
    for digit in slot.iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

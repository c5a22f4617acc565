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
use crate::procfs::Cpu;
use crate::session::Session;
use crate::stats::Histogram;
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

/// How long to run.
#[derive(Clone, Copy)]
pub struct Times {
    /// Warm-up time before the first window.
    pub warm: Duration,
    /// Length of a window.
    pub window: Duration,
    /// Number of windows.
    pub windows: usize,
}

/// The measurements of one window.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    /// Server CPU seconds per million operations.
    pub cpu_per_million: f64,
    /// Operations per second.
    pub rate: f64,
}

/// The result of a closed-loop run.
pub struct Outcome {
    /// One entry per window.
    pub windows: Vec<Window>,
    /// Round-trip times of the blocks, over all windows.
    pub latency: Histogram,
    /// Total operations of each client thread, including the warm-up.
    pub operations: Vec<u64>,
}

/// Runs a closed loop. `template` is called once for each client thread.
pub fn run(
    addr: SocketAddr,
    pid: u32,
    shape: Shape,
    times: Times,
    template: impl Fn(usize) -> Template,
) -> io::Result<Outcome> {
    run_over(&[addr], &[pid], shape, times, template)
}

/// Like [`run`], but for several servers. The client threads are assigned to `addrs` round-robin, and the CPU
/// time is summed over all `pids`.
pub fn run_over(
    addrs: &[SocketAddr],
    pids: &[u32],
    shape: Shape,
    times: Times,
    template: impl Fn(usize) -> Template,
) -> io::Result<Outcome> {
    let mut around = addrs.iter().copied().cycle();
    let stop = AtomicBool::new(false);
    let measuring = AtomicBool::new(false);
    let counters: Vec<AtomicU64> = (0..shape.threads).map(|_| AtomicU64::new(0)).collect();
    let total = || counters.iter().map(|c| c.load(Relaxed)).sum::<u64>();
    let mut windows = Vec::new();
    let mut latency = Histogram::default();
    thread::scope(|scope| -> io::Result<()> {
        let workers: Vec<_> = counters
            .iter()
            .enumerate()
            .map(|(n, counter)| {
                let worker = Worker { shape, counter, stop: &stop, measuring: &measuring };
                let template = template(n);
                let addr = around.next();
                scope.spawn(move || {
                    let addr = addr.ok_or_else(|| io::Error::other("no server to load"))?;
                    let outcome = worker.run(addr, &template);
                    if outcome.is_err() {
                        worker.stop.store(true, Relaxed);
                    }
                    outcome
                })
            })
            .collect();
        let sampled = sample(pids, times, &stop, &measuring, &total, &mut windows);
        stop.store(true, Relaxed);
        for worker in workers {
            match worker.join() {
                Ok(seen) => latency.merge(&seen?),
                Err(_) => return Err(io::Error::other("a client thread panicked")),
            }
        }
        sampled
    })?;
    let operations = counters.iter().map(|c| c.load(Relaxed)).collect();
    Ok(Outcome { windows, latency, operations })
}

/// Waits for the warm-up to pass, then records the CPU time and the rate of each window.
pub fn sample(
    pids: &[u32],
    times: Times,
    stop: &AtomicBool,
    measuring: &AtomicBool,
    total: &impl Fn() -> u64,
    windows: &mut Vec<Window>,
) -> io::Result<()> {
    thread::sleep(times.warm);
    measuring.store(true, Relaxed);
    let all = || pids.iter().map(|pid| Cpu::of(*pid)).collect::<io::Result<Vec<_>>>();
    let mut cpu = all()?;
    let mut ops = total();
    let mut at = Instant::now();
    for _ in 0..times.windows {
        if stop.load(Relaxed) {
            // A worker failed; its error is reported when it is joined.
            return Ok(());
        }
        thread::sleep(times.window);
        let cpu2 = all()?;
        let ops2 = total();
        let at2 = Instant::now();
        let done = ops2.saturating_sub(ops).max(1) as f64;
        let used: f64 = cpu2.iter().zip(&cpu).map(|(now, before)| now.since(before)).sum();
        windows.push(Window { cpu_per_million: used / done * 1e6, rate: done / (at2 - at).as_secs_f64() });
        (cpu, ops, at) = (cpu2, ops2, at2);
    }
    Ok(())
}

struct Worker<'a> {
    shape: Shape,
    counter: &'a AtomicU64,
    stop: &'a AtomicBool,
    measuring: &'a AtomicBool,
}

impl Worker<'_> {
    fn run(&self, addr: SocketAddr, template: &Template) -> io::Result<Histogram> {
        if self.shape.conns > 1 {
            return multiplex::run(
                addr,
                self.shape.conns,
                template,
                || self.stop.load(Relaxed),
                || self.measuring.load(Relaxed),
                |n| {
                    self.counter.fetch_add(n, Relaxed);
                },
            );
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
            self.counter.fetch_add(self.shape.block as u64, Relaxed);
            let now = Instant::now();
            if self.measuring.load(Relaxed) {
                latency.record(now - begun);
            }
            if !self.stop.load(Relaxed) {
                session.stream.write_all(block.next())?;
                sent.push_back(now);
            }
        }
        session.close()?;
        Ok(latency)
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

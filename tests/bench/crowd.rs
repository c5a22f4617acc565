//! Workloads with many sessions: watch fan-out, connection churn and idle sessions.
//!
//! The fan-out measurement covers both the `setData` and the delivery of its events. The watches are
//! persistent, so they need no re-registration, and a round ends when the last watcher has received its last
//! event.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use crate::load::Window;
use crate::procfs::{Cpu, rss};
use crate::session::Session;
use crate::stats::Histogram;
use crate::wire::{self, op};

/// Read buffer size for sessions that only receive small frames.
const SMALL_BUFFER: usize = 1 << 10;

/// Opens `count` sessions from several threads, so that the server can use group commit.
pub fn open_many(addr: SocketAddr, count: usize) -> io::Result<Vec<Session>> {
    const THREADS: usize = 16;
    let share = count.div_ceil(THREADS);
    let mut all = Vec::with_capacity(count);
    thread::scope(|scope| -> io::Result<()> {
        let hands: Vec<_> = (0..THREADS)
            .map(|h| share.min(count.saturating_sub(h * share)))
            .map(|n| {
                scope.spawn(move || -> io::Result<Vec<Session>> {
                    (0..n).map(|_| Session::open_sized(addr, SMALL_BUFFER)).collect()
                })
            })
            .collect();
        for hand in hands {
            match hand.join() {
                Ok(sessions) => all.extend(sessions?),
                Err(_) => return Err(io::Error::other("a connecting thread panicked")),
            }
        }
        Ok(())
    })?;
    Ok(all)
}

/// The result of a fan-out run.
pub struct Fanout {
    /// One entry per group of rounds.
    pub windows: Vec<Window>,
    /// Time from the `setData` to the last event, with one sample per round.
    pub latency: Histogram,
}

/// The parameters of a fan-out run.
#[derive(Clone, Copy)]
pub struct FanoutParams {
    /// Sessions with a persistent watch on the node.
    pub watchers: usize,
    /// Number of measured windows. An additional window runs first as a warm-up.
    pub groups: usize,
    /// Number of rounds per window.
    pub rounds: usize,
    /// Number of `setData` requests sent together in each round.
    pub burst: usize,
}

/// Repeatedly writes to `path` and waits until every watcher has received every event.
pub fn fan_out(addr: SocketAddr, pid: u32, path: &str, shape: FanoutParams) -> io::Result<Fanout> {
    let FanoutParams { watchers, groups, rounds, burst } = shape;
    let mut crowd = open_many(addr, watchers)?;
    let arm = wire::add_persistent_watch(path);
    for session in &mut crowd {
        session.expect(&arm, &[])?;
    }
    let mut writer = Session::open(addr)?;
    let sets = wire::set(path, &[b'x'; 100]).repeat(burst);
    let mut outcome = Fanout { windows: Vec::new(), latency: Histogram::default() };
    for group in 0..=groups {
        let before = Cpu::of(pid)?;
        let start = Instant::now();
        for _ in 0..rounds {
            let begun = Instant::now();
            writer.stream.write_all(&sets)?;
            skip_frames(&mut writer, burst)?;
            for session in &mut crowd {
                skip_frames(session, burst)?;
            }
            if group > 0 {
                outcome.latency.record(begun.elapsed());
            }
        }
        let took = start.elapsed();
        // Let the server finish any remaining work before sampling its CPU time.
        thread::sleep(Duration::from_millis(3));
        let cpu = Cpu::of(pid)?.since(&before);
        let events = (rounds * watchers * burst) as f64;
        if group > 0 {
            outcome
                .windows
                .push(Window { cpu_per_million: cpu / events * 1e6, rate: events / took.as_secs_f64() });
        }
    }
    close_all(crowd)?;
    writer.close()?;
    Ok(outcome)
}

/// Reads and discards `count` frames, whether they are events or replies.
fn skip_frames(session: &mut Session, count: usize) -> io::Result<()> {
    for _ in 0..count {
        while session.replies.frame().is_none() {
            session.replies.fill(&mut session.stream)?;
        }
    }
    Ok(())
}

/// Closes the sessions, with many close requests in flight at a time.
pub fn close_all(crowd: Vec<Session>) -> io::Result<()> {
    let mut crowd = crowd;
    let close = wire::request(1, op::CLOSE, |_| {});
    for chunk in crowd.chunks_mut(500) {
        for session in chunk.iter_mut() {
            session.stream.write_all(&close)?;
        }
        for session in chunk.iter_mut() {
            while session.replies.frame().is_none() {
                session.replies.fill(&mut session.stream)?;
            }
        }
    }
    Ok(())
}

/// The result of a connect-and-close run.
pub struct Churn {
    /// One entry per window.
    pub windows: Vec<Window>,
    /// Time from connecting until the reply to `closeSession`.
    pub latency: Histogram,
}

/// Runs `hands` client threads, each of which repeatedly connects, opens a session and closes it.
pub fn churn(addr: SocketAddr, pid: u32, hands: usize, times: crate::load::Times) -> io::Result<Churn> {
    let ops = AtomicU64::new(0);
    let end = Instant::now() + times.warm + times.window * times.windows as u32;
    let mut outcome = Churn { windows: Vec::new(), latency: Histogram::default() };
    thread::scope(|scope| -> io::Result<()> {
        let workers: Vec<_> = (0..hands)
            .map(|_| {
                scope.spawn(|| -> io::Result<Histogram> {
                    let mut latency = Histogram::default();
                    while Instant::now() < end {
                        let begun = Instant::now();
                        Session::open_sized(addr, SMALL_BUFFER)?.close()?;
                        latency.record(begun.elapsed());
                        ops.fetch_add(1, Relaxed);
                    }
                    Ok(latency)
                })
            })
            .collect();
        thread::sleep(times.warm);
        let mut cpu = Cpu::of(pid)?;
        let mut n = ops.load(Relaxed);
        let mut at = Instant::now();
        for _ in 0..times.windows {
            thread::sleep(times.window);
            let cpu2 = Cpu::of(pid)?;
            let n2 = ops.load(Relaxed);
            let at2 = Instant::now();
            let done = n2.saturating_sub(n).max(1) as f64;
            outcome.windows.push(Window {
                cpu_per_million: cpu2.since(&cpu) / done * 1e6,
                rate: done / (at2 - at).as_secs_f64(),
            });
            (cpu, n, at) = (cpu2, n2, at2);
        }
        for worker in workers {
            match worker.join() {
                Ok(seen) => outcome.latency.merge(&seen?),
                Err(_) => return Err(io::Error::other("a client thread panicked")),
            }
        }
        Ok(())
    })?;
    Ok(outcome)
}

/// Opens `count` idle sessions and returns the growth of the server's resident memory per session, in bytes.
pub fn idle(addr: SocketAddr, pid: u32, count: usize) -> io::Result<f64> {
    // Open a few sessions first, so that the server's one-time allocations are not counted.
    let first = open_many(addr, count.min(200) / 2)?;
    thread::sleep(Duration::from_millis(300));
    let before = rss(pid)?;
    let crowd = open_many(addr, count)?;
    thread::sleep(Duration::from_millis(1500));
    let after = rss(pid)?;
    close_all(crowd)?;
    close_all(first)?;
    Ok(after.saturating_sub(before) as f64 / count as f64)
}

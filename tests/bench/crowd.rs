//! Workloads with many sessions: watch fan-out, connection churn and idle sessions.
//!
//! The fan-out measurement covers both the `setData` and the delivery of its events. The watches are
//! persistent, so they need no re-registration, and a round ends when the last watcher has received its last
//! event.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use crate::load::{self, Outcome};
use crate::procfs::rss;
use crate::session::{SESSION_MS, Session};
use crate::warm::Times;
use crate::wire::{self, op};

/// Read buffer size for sessions that only receive small frames.
const SMALL_BUFFER: usize = 1 << 10;
/// Half of the session timeout.
const PING_EVERY: Duration = Duration::from_millis(SESSION_MS as u64 / 2);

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

/// Repeatedly sends `burst` sets of `path` at once, and waits until every watcher has received every event. An
/// operation is one event, and a latency runs from the sets to the last event.
pub fn fan_out(addr: SocketAddr, pid: u32, path: &str, burst: usize, times: Times) -> io::Result<Outcome> {
    const WATCHERS: usize = 1000;
    let mut crowd = open_many(addr, WATCHERS)?;
    let arm = wire::add_persistent_watch(path);
    for session in &mut crowd {
        session.expect(&arm, &[])?;
    }
    let sets = wire::set(path, &[b'x'; 100]).repeat(burst);
    let ping = wire::request(-2, op::PING, |_| {});
    let state = Mutex::new((Session::open(addr)?, crowd, Instant::now()));
    let outcome = load::repeat(&[pid], 1, (WATCHERS * burst) as u64, times, || {
        let (writer, crowd, pinged) = &mut *state.lock().expect("only one thread takes the lock");
        writer.stream.write_all(&sets)?;
        skip_frames(writer, burst)?;
        crowd.iter_mut().try_for_each(|session| skip_frames(session, burst))?;
        // Receiving events does not keep a session alive, and a warm-up can outlast the session timeout.
        if pinged.elapsed() > PING_EVERY {
            *pinged = Instant::now();
            for session in crowd {
                session.stream.write_all(&ping)?;
                skip_frames(session, 1)?;
            }
        }
        Ok(())
    })?;
    let (writer, crowd, _) = state.into_inner().expect("only one thread takes the lock");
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

/// Runs eight client threads, each of which repeatedly connects, opens a session and closes it.
pub fn churn(addr: SocketAddr, pid: u32, times: Times) -> io::Result<Outcome> {
    load::repeat(&[pid], 8, 1, times, || Session::open_sized(addr, SMALL_BUFFER)?.close())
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

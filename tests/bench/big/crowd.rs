//! Crowds of sessions, from as many loopback addresses as their ports need.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, connect, socket_with};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::session::Session;

/// Connections that leave from one loopback address.
const PER_ADDRESS: usize = 5000;
/// Threads that open sessions.
const THREADS: usize = 16;
/// Read buffer of a session that only sees small frames.
const SMALL: usize = 512;
/// Descriptors for 100,000 sessions here and in each server.
const DESCRIPTORS: u64 = 250_000;

/// Raises the limit as far as this process may, also for the servers, which inherit it.
pub fn raise_descriptor_limit() -> io::Result<()> {
    let more = Rlimit { current: Some(DESCRIPTORS), maximum: Some(DESCRIPTORS) };
    if setrlimit(Resource::Nofile, more).is_ok() {
        return Ok(());
    }
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

/// The most sessions that this process can hold.
pub fn most() -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(DESCRIPTORS);
    usize::try_from(limit).unwrap_or(usize::MAX).saturating_sub(2000)
}

/// A connection from the loopback address whose turn it is: closed ones keep their ports for a minute.
fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    static DIALED: AtomicUsize = AtomicUsize::new(0);
    let from = Ipv4Addr::new(127, 0, 1, 1 + (DIALED.fetch_add(1, Relaxed) / PER_ADDRESS % 250) as u8);
    let fd = socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    bind(&fd, &SocketAddr::from((from, 0)))?;
    connect(&fd, &address)?;
    Ok(TcpStream::from(fd))
}

/// Opens `count` sessions, spread over `addresses`, and lets `first` do something with each.
pub fn open(
    addresses: &[SocketAddr],
    count: usize,
    timeout_ms: i32,
    first: &(dyn Fn(usize, &mut Session) -> io::Result<()> + Sync),
) -> io::Result<Vec<Session>> {
    let share = count.div_ceil(THREADS);
    let mut all = Vec::with_capacity(count);
    std::thread::scope(|scope| -> io::Result<()> {
        let threads: Vec<_> = (0..THREADS)
            .map(|thread| thread * share..count.min((thread + 1) * share))
            .map(|numbers| {
                scope.spawn(move || -> io::Result<Vec<Session>> {
                    let mut sessions = Vec::with_capacity(numbers.len());
                    for n in numbers {
                        let address =
                            addresses.get(n % addresses.len().max(1)).ok_or(io::ErrorKind::NotFound)?;
                        let mut session = Session::begin(dial(*address)?, SMALL, timeout_ms)?;
                        first(n, &mut session)?;
                        sessions.push(session);
                    }
                    Ok(sessions)
                })
            })
            .collect();
        for thread in threads {
            all.extend(thread.join().map_err(|_| io::Error::other("a connecting thread panicked"))??);
        }
        Ok(())
    })?;
    Ok(all)
}

/// Sends one request and reads the answer without keeping it; its length.
pub fn read_through(session: &mut Session, request: &[u8]) -> io::Result<u64> {
    session.stream.write_all(request)?;
    let mut head = [0; 4];
    session.stream.read_exact(&mut head)?;
    let length = u64::from(u32::from_be_bytes(head));
    let read = io::copy(&mut (&mut session.stream).take(length), &mut io::sink())?;
    if read == length { Ok(length) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// Asks until `done` says so, `limit` at most; how long that took.
pub fn until(limit: Duration, mut done: impl FnMut() -> io::Result<bool>) -> io::Result<Duration> {
    let begun = Instant::now();
    while !done()? {
        if begun.elapsed() > limit {
            return Err(io::Error::other(format!("it did not happen within {limit:?}")));
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(begun.elapsed())
}

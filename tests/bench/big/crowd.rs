//! Opens large numbers of sessions, using several loopback source addresses so that the ephemeral ports do
//! not run out.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, connect, socket_with};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::session::Session;

/// Number of connections per loopback source address.
const PER_ADDRESS: usize = 5000;
/// Number of threads that open sessions.
const THREADS: usize = 16;
/// Read buffer size for sessions that only receive small frames.
const SMALL_BUFFER: usize = 512;
/// An open-file limit that is enough for 100,000 sessions, both in this process and in each server.
const DESCRIPTORS: u64 = 250_000;

/// Raises the open-file limit to `DESCRIPTORS`, or to the hard limit if that is not permitted. The servers
/// inherit it.
pub fn raise_descriptor_limit() -> io::Result<()> {
    let more = Rlimit { current: Some(DESCRIPTORS), maximum: Some(DESCRIPTORS) };
    if setrlimit(Resource::Nofile, more).is_ok() {
        return Ok(());
    }
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

/// Returns how many connected sessions the open-file limit allows.
pub fn max_sessions() -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(DESCRIPTORS);
    usize::try_from(limit).unwrap_or(usize::MAX).saturating_sub(2000)
}

/// Connects to `address`. The loopback source address changes periodically, because a closed connection keeps
/// its port for a minute.
fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    static DIALED: AtomicUsize = AtomicUsize::new(0);
    let from = Ipv4Addr::new(127, 0, 1, 1 + (DIALED.fetch_add(1, Relaxed) / PER_ADDRESS % 250) as u8);
    let fd = socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    bind(&fd, &SocketAddr::from((from, 0)))?;
    connect(&fd, &address)?;
    Ok(TcpStream::from(fd))
}

/// Opens `count` sessions, spread over `addresses`, and calls `first` on each one after it has connected.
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
                        let mut session = Session::begin(dial(*address)?, SMALL_BUFFER, timeout_ms)?;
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

/// Sends one request, discards the reply, and returns the reply's length.
pub fn call_and_discard(session: &mut Session, request: &[u8]) -> io::Result<u64> {
    session.stream.write_all(request)?;
    let mut head = [0; 4];
    session.stream.read_exact(&mut head)?;
    let length = u64::from(u32::from_be_bytes(head));
    let read = io::copy(&mut (&mut session.stream).take(length), &mut io::sink())?;
    if read == length { Ok(length) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// Polls `done` until it returns true, and returns how long that took. Fails after `limit`.
pub fn wait_until(limit: Duration, mut done: impl FnMut() -> io::Result<bool>) -> io::Result<Duration> {
    let begun = Instant::now();
    while !done()? {
        if begun.elapsed() > limit {
            return Err(io::Error::other(format!("timed out after {limit:?}")));
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(begun.elapsed())
}

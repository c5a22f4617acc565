//! Free loopback ports.
//!
//! # Invariants
//! * No port is handed out twice, neither by one process nor by two that run side by side.
//! * No port lies in the range from which the kernel picks ports of outgoing connections (Linux: 32768 and up). A
//!   server may bind its port late, or again after a restart: no client of anybody has taken it by then.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Mutex, PoisonError};

/// Above the ports that services have by habit, below those of outgoing connections.
const RANGE: Range<u16> = 10_000..30_000;

static GIVEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
/// The locks that this process holds, each for a hundred ports.
static LOCKS: Mutex<BTreeMap<u16, UnixDatagram>> = Mutex::new(BTreeMap::new());

/// A port of 127.0.0.1 that nothing listened on a moment ago.
pub fn free() -> u16 {
    block(1)
}

/// The first of `count` consecutive free ports, for programs that count upwards from one.
pub fn block(count: u16) -> u16 {
    let mut given = GIVEN.lock().unwrap_or_else(PoisonError::into_inner);
    // The next program begins elsewhere, because connections of the last one may linger.
    let start = RANGE.start + (std::process::id() % 200) as u16 * 100;
    let free = |port: u16| !given.contains(&port) && lock(port / 100).is_ok() && probe(port).is_ok();
    let mut candidates = (start..RANGE.end).chain(RANGE.start..start);
    let first = candidates.find(|first| (*first..first + count).all(free));
    let first = first.unwrap_or_else(|| panic!("no {count} consecutive free ports in {RANGE:?} on loopback"));
    given.extend(first..first + count);
    first
}

/// The lock is the name of an abstract socket: the kernel frees it however the process ends.
fn lock(hundred: u16) -> io::Result<()> {
    if let Entry::Vacant(entry) = LOCKS.lock().unwrap_or_else(PoisonError::into_inner).entry(hundred) {
        let name = SocketAddr::from_abstract_name(format!("oxkeeper-test-ports-{hundred}"))?;
        entry.insert(UnixDatagram::bind_addr(&name)?);
    }
    Ok(())
}

/// It does not listen: a process that another thread is starting holds a copy of the socket for a moment, and a listening
/// copy would block the port.
fn probe(port: u16) -> io::Result<()> {
    let socket = tokio::net::TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())
}

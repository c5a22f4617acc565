//! Allocates free loopback ports.
//!
//! # Invariants
//!
//! * No port is handed out twice, whether by one process or by two processes running concurrently.
//! * No port is in the kernel's ephemeral range (32768 and up on Linux). A server can therefore bind its port
//!   late, or again after a restart, without an outgoing connection having taken it in the meantime.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Mutex, PoisonError};

/// Above the ports that services commonly use, and below the ephemeral range.
const RANGE: Range<u16> = 10_000..30_000;

static ALLOCATED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
/// The locks that this process holds. Each reserves a block of 100 ports.
static LOCKS: Mutex<BTreeMap<u16, UnixDatagram>> = Mutex::new(BTreeMap::new());

/// Returns a port on 127.0.0.1 that was free when it was checked.
pub fn free() -> u16 {
    block(1)
}

/// Returns the first of `count` consecutive free ports, for programs that derive further ports from a base
/// port.
pub fn block(count: u16) -> u16 {
    let mut given = ALLOCATED.lock().unwrap_or_else(PoisonError::into_inner);
    // Each process starts its search at a different port, because connections of the previous test binary may
    // still linger.
    let start = RANGE.start + (std::process::id() % 200) as u16 * 100;
    let free = |port: u16| !given.contains(&port) && lock(port / 100).is_ok() && probe(port).is_ok();
    let mut candidates = (start..RANGE.end).chain(RANGE.start..start);
    let first = candidates.find(|first| (*first..first + count).all(free));
    let first = first.unwrap_or_else(|| panic!("no {count} consecutive free ports in {RANGE:?} on loopback"));
    given.extend(first..first + count);
    first
}

/// Reserves a block of 100 ports for this process. The lock is an abstract socket name, which the kernel
/// releases however the process exits.
fn lock(hundred: u16) -> io::Result<()> {
    if let Entry::Vacant(entry) = LOCKS.lock().unwrap_or_else(PoisonError::into_inner).entry(hundred) {
        let name = SocketAddr::from_abstract_name(format!("oxkeeper-test-ports-{hundred}"))?;
        entry.insert(UnixDatagram::bind_addr(&name)?);
    }
    Ok(())
}

/// Checks that `port` can be bound. The socket must not listen: a child process that another thread is
/// spawning briefly inherits a copy of it, and a listening copy would block the port.
fn probe(port: u16) -> io::Result<()> {
    let socket = tokio::net::TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())
}

//! Raises the process's limit on open files, and keeps connections from using all of it.
//!
//! Only the soft limit is changed, so the hard limit that the operator has set still applies.
//!
//! The kernel always assigns the lowest free descriptor, so the number of a new socket shows that all lower
//! ones are in use. Each kind of port closes the connections whose number reaches its *ceiling*, which keeps
//! the higher numbers for more important uses. Unlike a count of connections, this also covers descriptors
//! that libraries open. The numbers above the highest ceiling remain for files and outgoing connections.

use std::os::fd::AsRawFd;
use std::time::Duration;
use std::{io, thread};

use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

/// The reserve is the limit on open files divided by this number, within the two bounds below.
const DESCRIPTOR_RESERVE_DIVISOR: u64 = 16;

/// Minimum size of the reserve. It is enough for a change of leader in an ensemble of seven during a snapshot.
const DESCRIPTOR_RESERVE_MIN: u64 = 64;

/// Maximum size of the reserve. A quarter of it covers the connection limits of two HTTP ports, and another
/// quarter the handshake limits of the election and quorum ports.
const DESCRIPTOR_RESERVE_MAX: u64 = 1024;

/// How long a disk operation waits for a free descriptor before it fails, in milliseconds. This is shorter
/// than the unit's `WatchdogSec`, so that the server reports the cause instead of being killed.
const DESCRIPTOR_WAIT_MS: u64 = 20_000;

/// Delay between two attempts of such an operation, in milliseconds.
const DESCRIPTOR_RETRY_MS: u64 = 20;

/// The kinds of listening ports, in the order in which they stop accepting when descriptors run out.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PortClass {
    /// The plaintext and TLS client ports.
    Client,
    /// The admin and metrics ports.
    Http,
    /// The election, quorum and observer ports.
    Peer,
}

/// A connection has received a descriptor that its port may not use.
#[derive(Debug, thiserror::Error)]
#[error(
    "the limit of {limit} open files is nearly reached, and the rest is reserved for the server's own use; \
     raise LimitNOFILE, or find the clients that hold too many connections"
)]
pub(crate) struct DescriptorReserved {
    limit: u64,
}

impl PortClass {
    /// Returns the lowest descriptor that ports of this class may not use under a limit on open files.
    pub(crate) fn ceiling(self, limit: u64) -> u64 {
        let share = limit / DESCRIPTOR_RESERVE_DIVISOR;
        let reserve = share.clamp(DESCRIPTOR_RESERVE_MIN, DESCRIPTOR_RESERVE_MAX).min(limit / 4);
        match self {
            PortClass::Client => limit - reserve,
            PortClass::Http => limit - reserve * 3 / 4,
            PortClass::Peer => limit - reserve / 2,
        }
    }

    /// Returns [`PortClass::ceiling`] for the current limit, if there is one.
    pub(crate) fn current_ceiling(self) -> Option<u64> {
        getrlimit(Resource::Nofile).current.map(|limit| self.ceiling(limit))
    }

    /// Checks a socket that was just accepted. After an error, the caller must close it immediately.
    pub(crate) fn check_descriptor(self, socket: &impl AsRawFd) -> Result<(), DescriptorReserved> {
        let number = u64::from(socket.as_raw_fd().unsigned_abs());
        // The limit is read each time, so that an operator can raise it with prlimit while the server runs.
        match getrlimit(Resource::Nofile).current {
            Some(limit) if number >= self.ceiling(limit) => Err(DescriptorReserved { limit }),
            _ => Ok(()),
        }
    }
}

/// Returns whether the process or the whole system has run out of descriptors.
pub(super) fn is_shortage(e: &io::Error) -> bool {
    matches!(Errno::from_io_error(e), Some(Errno::MFILE | Errno::NFILE))
}

/// Repeats `open` while it fails for lack of descriptors, for up to [`DESCRIPTOR_WAIT_MS`]. The reserve cannot
/// prevent this, because other processes can fill the system's file table.
pub(super) fn retry_during_shortage<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for attempt in 0..DESCRIPTOR_WAIT_MS / DESCRIPTOR_RETRY_MS {
        match open() {
            Err(e) if is_shortage(&e) => {
                if attempt == 0 {
                    warn!("waiting for a free file descriptor: {e}; raise LimitNOFILE or fs.file-max");
                }
                thread::sleep(Duration::from_millis(DESCRIPTOR_RETRY_MS));
            }
            result => return result,
        }
    }
    open()
}

/// Raises the soft limit on open files to the hard limit. Returns the limit that is now in effect, or `None`
/// if there is no limit.
pub(crate) fn raise_open_files() -> Option<u64> {
    let now = getrlimit(Resource::Nofile);
    let wanted = Rlimit { current: now.maximum, maximum: now.maximum };
    match setrlimit(Resource::Nofile, wanted) {
        Ok(()) => now.maximum,
        Err(_) => now.current, // Some systems reject this, and the old limit then applies.
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_class_leaves_descriptors_for_the_next() {
        let ceilings =
            |limit| [PortClass::Client, PortClass::Http, PortClass::Peer].map(|c| c.ceiling(limit));
        assert_eq!(ceilings(64), [48, 52, 56]);
        assert_eq!(ceilings(1024), [960, 976, 992]);
        assert_eq!(ceilings(65_536), [64_512, 64_768, 65_024]);
    }

    #[test]
    fn only_a_shortage_is_retried() {
        let mut errors = [Errno::MFILE, Errno::NFILE, Errno::NOENT].into_iter();
        let result: io::Result<()> = retry_during_shortage(|| Err(errors.next().unwrap().into()));
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn open_files_may_reach_the_hard_limit() {
        let before = getrlimit(Resource::Nofile);
        let raised = raise_open_files();
        assert!(raised.is_none() || raised >= before.current);
    }
}

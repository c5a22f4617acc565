//! Reads from a socket together with the kernel's receive timestamps.
//!
//! The kernel timestamps each TCP segment on arrival. A reader that wakes up late, or is busy with other
//! sockets, can therefore still find out when a reply arrived.
//!
//! A read that spans several segments gets the timestamp of the last one, so latencies are never
//! underestimated.

use std::io::{self, IoSliceMut, Read};
use std::net::TcpStream;
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant, SystemTime};

use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg, setsockopt, sockopt};
use nix::sys::time::TimeSpec;

/// Enables receive timestamps for all data that arrives from now on.
pub fn enable_timestamps(stream: &TcpStream) -> io::Result<()> {
    Ok(setsockopt(stream, sockopt::ReceiveTimestampns, &true)?)
}

/// A reader that records when the data of each read arrived.
pub struct TimestampedReader<'a> {
    stream: &'a TcpStream,
    /// When the data of the most recent read arrived.
    pub arrived: Instant,
}

impl<'a> TimestampedReader<'a> {
    /// Wraps `stream`, on which [`enable_timestamps`] must have been called.
    pub fn new(stream: &'a TcpStream) -> TimestampedReader<'a> {
        TimestampedReader { stream, arrived: Instant::now() }
    }
}

impl Read for TimestampedReader<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let mut room = nix::cmsg_space!(TimeSpec);
        let mut parts = [IoSliceMut::new(buf)];
        let read = recvmsg::<()>(self.stream.as_raw_fd(), &mut parts, Some(&mut room), MsgFlags::empty())?;
        let stamp = read.cmsgs()?.find_map(|message| match message {
            ControlMessageOwned::ScmTimestampns(stamp) => Some(Duration::from(stamp)),
            _ => None,
        });
        // The timestamp is wall-clock time. Convert it to an `Instant` by way of its age.
        let stamp = stamp.ok_or_else(|| io::Error::other("the kernel did not provide a receive timestamp"));
        let ago = if read.bytes == 0 { Duration::ZERO } else { since(stamp?) };
        self.arrived = Instant::now() - ago;
        Ok(read.bytes)
    }
}

#[allow(clippy::disallowed_methods)] // the kernel's timestamps use the wall clock
fn since(stamp: Duration) -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH + stamp).unwrap_or_default()
}

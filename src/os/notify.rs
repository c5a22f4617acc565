//! Reports the state of the service to systemd with the `sd_notify` protocol.
//!
//! Notifications are sent only if `NOTIFY_SOCKET` is set.
//!
//! # Invariants
//!
//! * Sending a notification never blocks.
//! * A status text is always sent as a single line, because a line break would start a new protocol field.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use rustix::process::getpid;

use super::clock;

/// A socket for sending notifications to the service manager.
#[derive(Debug)]
pub(crate) struct Notify {
    socket: UnixDatagram,
    manager: SocketAddr,
    watchdog: Option<Duration>,
}

impl Notify {
    /// Creates a notifier from the environment variables that systemd sets. Returns `None` if `NOTIFY_SOCKET`
    /// is unset or invalid, or if no socket can be created.
    pub(crate) fn from_environment() -> Option<Notify> {
        let watchdog = watchdog(
            std::env::var("WATCHDOG_USEC").ok().as_deref(),
            std::env::var("WATCHDOG_PID").ok().as_deref(),
            u32::try_from(getpid().as_raw_nonzero().get()).ok(),
        );
        Notify::to(&std::env::var_os("NOTIFY_SOCKET")?, watchdog).ok()
    }

    /// Creates a notifier that sends to the socket `name`, which is either a path or an abstract name that
    /// starts with `@`.
    ///
    /// # Errors
    ///
    /// Returns an error if the name is invalid or no socket can be created.
    pub(crate) fn to(name: &OsStr, watchdog: Option<Duration>) -> io::Result<Notify> {
        let manager = match name.as_bytes().split_first() {
            Some((b'@', rest)) => SocketAddr::from_abstract_name(rest)?,
            Some(_) => SocketAddr::from_pathname(name)?,
            None => return Err(io::ErrorKind::InvalidInput.into()),
        };
        let socket = UnixDatagram::unbound()?;
        socket.set_nonblocking(true)?;
        Ok(Notify { socket, manager, watchdog })
    }

    /// Returns the watchdog timeout, if there is one. The service manager kills the process if it receives no
    /// keep-alive for this long.
    pub(crate) fn watchdog(&self) -> Option<Duration> {
        self.watchdog
    }

    /// Reports that the service is ready, either after startup or after [`Notify::reloading`].
    pub(crate) fn ready(&self, status: &str) {
        self.send(&format!("READY=1\nSTATUS={}", single_line(status)));
    }

    /// Sets the human-readable status that `systemctl status` shows.
    pub(crate) fn status(&self, status: &str) {
        self.send(&format!("STATUS={}", single_line(status)));
    }

    /// Reports that a reload has started. With `Type=notify-reload`, newer versions of systemd use the
    /// timestamp to distinguish this reload from an earlier one.
    pub(crate) fn reloading(&self) {
        let micros = clock::mono().0 / 1000;
        self.send(&format!("RELOADING=1\nMONOTONIC_USEC={micros}\nSTATUS=reloading"));
    }

    /// Sends a keep-alive to the watchdog.
    pub(crate) fn alive(&self) {
        self.send("WATCHDOG=1");
    }

    /// Reports that the service is shutting down.
    pub(crate) fn stopping(&self, status: &str) {
        self.send(&format!("STOPPING=1\nSTATUS={}", single_line(status)));
    }

    /// Sends a notification without blocking. If the service manager is unreachable or its queue is full, the
    /// notification is dropped.
    fn send(&self, state: &str) {
        let _ = self.socket.send_to_addr(state.as_bytes(), &self.manager);
    }
}

/// Parses `WATCHDOG_USEC`. Returns `None` if the watchdog is disabled, or if `WATCHDOG_PID` names a process
/// other than `own`.
fn watchdog(micros: Option<&str>, pid: Option<&str>, own: Option<u32>) -> Option<Duration> {
    let ours = pid.is_none_or(|pid| own.is_some() && pid.parse().ok() == own);
    let micros = micros?.parse().ok().filter(|&micros: &u64| micros > 0 && ours)?;
    Some(Duration::from_micros(micros))
}

/// Replaces line breaks and other control characters with spaces.
fn single_line(status: &str) -> String {
    status.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(systemd: &UnixDatagram) -> String {
        let mut state = [0; 256];
        let n = systemd.recv(&mut state).expect("received");
        String::from_utf8_lossy(state.get(..n).unwrap_or_default()).into_owned()
    }

    #[test]
    fn states_arrive_as_systemd_reads_them() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("notify");
        let systemd = UnixDatagram::bind(&path).expect("a socket");
        let notify = Notify::to(path.as_os_str(), None).expect("a notifier");
        notify.ready("leader\nREADY=0");
        assert_eq!(received(&systemd), "READY=1\nSTATUS=leader READY=0");
        notify.alive();
        assert_eq!(received(&systemd), "WATCHDOG=1");
        notify.reloading();
        let state = received(&systemd);
        let micros = state.lines().nth(1).and_then(|l| l.strip_prefix("MONOTONIC_USEC="));
        assert!(micros.is_some_and(|m| m.parse::<u64>().is_ok_and(|m| m > 0)), "{state}");
        notify.stopping("handing over");
        assert_eq!(received(&systemd), "STOPPING=1\nSTATUS=handing over");
    }

    #[test]
    fn an_abstract_name_is_reached_and_an_empty_one_refused() {
        let name = format!("oxkeeper-notify-{}", getpid().as_raw_nonzero());
        let address = SocketAddr::from_abstract_name(name.as_bytes()).expect("a name");
        let systemd = UnixDatagram::bind_addr(&address).expect("a socket");
        Notify::to(OsStr::new(&format!("@{name}")), None).expect("a notifier").alive();
        assert_eq!(received(&systemd), "WATCHDOG=1");
        assert!(Notify::to(OsStr::new(""), None).is_err());
        // Sending to a socket that does not exist is silently ignored.
        Notify::to(OsStr::new("/nowhere/at/all"), None).expect("a notifier").alive();
    }

    #[test]
    fn the_watchdog_of_another_process_is_not_ours() {
        let after = |micros, pid| watchdog(micros, pid, Some(7));
        assert_eq!(after(Some("30000000"), Some("7")), Some(Duration::from_secs(30)));
        assert_eq!(after(Some("30000000"), None), Some(Duration::from_secs(30)));
        for (micros, pid) in [
            (Some("30000000"), Some("8")),
            (Some("0"), None),
            (Some("x"), None),
            (None, None),
            (Some("5"), Some("x")),
        ] {
            assert_eq!(after(micros, pid), None, "{micros:?} {pid:?}");
        }
    }
}

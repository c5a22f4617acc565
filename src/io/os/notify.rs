//! Reports the state of the service to systemd with the `sd_notify` protocol.
//!
//! Notifications are sent only if `NOTIFY_SOCKET` is set.
//!
//! # Invariants
//!
//! * Sending a notification never blocks.
//! * The latest notification of each kind is never lost. All services share systemd's socket, whose queue can
//!   be full at boot, so a notification that cannot be sent is kept for [`Notify::flush`].
//! * A status text is always sent as a single line, because a line break would start a new protocol field.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::process::getpid;

use super::clock;

/// The kind of a notification. A notification supersedes an unsent one of the same kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NotificationKind {
    Ready,
    Status,
    Reloading,
    KeepAlive,
    Stopping,
}

/// A socket for sending notifications to the service manager.
#[derive(Debug)]
pub(crate) struct Notify {
    socket: UnixDatagram,
    manager: SocketAddr,
    watchdog: Option<Duration>,
    /// Unsent notifications, oldest first, and at most one of each kind.
    pending: Mutex<VecDeque<(NotificationKind, String)>>,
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
        Ok(Notify { socket, manager, watchdog, pending: Mutex::default() })
    }

    /// Returns the watchdog timeout, if there is one. The service manager kills the process if it receives no
    /// keep-alive for this long.
    pub(crate) fn watchdog(&self) -> Option<Duration> {
        self.watchdog
    }

    /// Reports that the service is ready, either after startup or after [`Notify::reloading`].
    pub(crate) fn ready(&self, status: &str) {
        self.send(NotificationKind::Ready, format!("READY=1\nSTATUS={}", single_line(status)));
    }

    /// Sets the human-readable status that `systemctl status` shows.
    pub(crate) fn status(&self, status: &str) {
        self.send(NotificationKind::Status, format!("STATUS={}", single_line(status)));
    }

    /// Reports that a reload has started. With `Type=notify-reload`, newer versions of systemd use the
    /// timestamp to distinguish this reload from an earlier one.
    pub(crate) fn reloading(&self) {
        let micros = clock::mono().0 / 1000;
        self.send(
            NotificationKind::Reloading,
            format!("RELOADING=1\nMONOTONIC_USEC={micros}\nSTATUS=reloading"),
        );
    }

    /// Sends a keep-alive to the watchdog.
    pub(crate) fn alive(&self) {
        self.send(NotificationKind::KeepAlive, "WATCHDOG=1".to_owned());
    }

    /// Reports that the service is shutting down.
    pub(crate) fn stopping(&self, status: &str) {
        self.send(NotificationKind::Stopping, format!("STOPPING=1\nSTATUS={}", single_line(status)));
    }

    /// Sends the pending notifications in order, as far as the service manager accepts them. This must be
    /// called periodically.
    pub(crate) fn flush(&self) {
        let mut pending = self.pending.lock();
        while let Some((_, text)) = pending.front() {
            if self.socket.send_to_addr(text.as_bytes(), &self.manager).is_err() {
                return;
            }
            pending.pop_front();
        }
    }

    fn send(&self, kind: NotificationKind, text: String) {
        let mut pending = self.pending.lock();
        pending.retain(|(unsent, _)| *unsent != kind);
        pending.push_back((kind, text));
        drop(pending);
        self.flush();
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
    fn notifications_wait_for_room_in_a_full_queue() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("notify");
        let systemd = UnixDatagram::bind(&path).expect("a socket");
        systemd.set_nonblocking(true).expect("non-blocking");
        let notify = Notify::to(path.as_os_str(), None).expect("a notifier");
        let queued = (0..1_000_000).take_while(|_| notify.socket.send_to(b"other", &path).is_ok()).count();
        notify.ready("looking");
        notify.status("follower");
        notify.alive();
        notify.status("leader");
        for _ in 0..queued {
            assert_eq!(received(&systemd), "other");
        }
        notify.flush();
        for expected in ["READY=1\nSTATUS=looking", "WATCHDOG=1", "STATUS=leader"] {
            assert_eq!(received(&systemd), expected);
        }
        notify.flush();
        assert!(systemd.recv(&mut [0]).is_err(), "nothing is sent twice");
    }

    #[test]
    fn an_abstract_name_is_reached_and_an_empty_one_refused() {
        let name = format!("oxkeeper-notify-{}", getpid().as_raw_nonzero());
        let address = SocketAddr::from_abstract_name(name.as_bytes()).expect("a name");
        let systemd = UnixDatagram::bind_addr(&address).expect("a socket");
        Notify::to(OsStr::new(&format!("@{name}")), None).expect("a notifier").alive();
        assert_eq!(received(&systemd), "WATCHDOG=1");
        assert!(Notify::to(OsStr::new(""), None).is_err());
        // Sending to a socket that does not exist is not an error.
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

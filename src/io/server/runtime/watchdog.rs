//! Sends keep-alive notifications to the systemd watchdog.
//!
//! # Invariants
//!
//! * Only the core loop sends notifications. If it is stuck, they stop, even if the rest of the process is
//!   still running.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use crate::limits::CORE_TICK_MS;
use crate::os::notify::Notify;
use crate::types::Instant;

/// Number of keep-alives sent to the service manager's watchdog per watchdog timeout. With three, two may be
/// late without triggering the watchdog.
const WATCHDOG_FEEDS: u32 = 3;

/// Sends keep-alive notifications at a fixed interval. Does nothing if systemd has no watchdog configured.
#[derive(Debug)]
pub(crate) struct Watchdog {
    /// The notification socket and the interval in milliseconds.
    watchdog: OnceLock<(Arc<Notify>, u64)>,
    /// When the next notification is due, in milliseconds on the monotonic clock. After startup, only the
    /// core loop writes this.
    due: AtomicU64,
}

impl Default for Watchdog {
    fn default() -> Self {
        Watchdog { watchdog: OnceLock::new(), due: AtomicU64::new(u64::MAX) }
    }
}

impl Watchdog {
    /// Enables notifications if systemd has configured a watchdog for this service.
    ///
    /// Returns `false` if the watchdog's timeout is too short for an idle core loop, which wakes only every
    /// [`CORE_TICK_MS`].
    pub(crate) fn enable(&self, notify: &Arc<Notify>) -> bool {
        let Some(time) = notify.watchdog() else { return true };
        let every = u64::try_from((time / WATCHDOG_FEEDS).as_millis()).unwrap_or(u64::MAX);
        if self.watchdog.set((Arc::clone(notify), every)).is_ok() {
            self.due.store(0, Ordering::Relaxed);
        }
        every >= CORE_TICK_MS
    }

    /// Sends a notification if one is due. The core loop calls this in every iteration.
    #[inline]
    pub(crate) fn beat(&self, now: Instant) {
        if now.millis() >= self.due.load(Ordering::Relaxed) {
            self.send_keep_alive(now);
        }
    }

    #[cold]
    fn send_keep_alive(&self, now: Instant) {
        if let Some((notify, every)) = self.watchdog.get() {
            self.due.store(now.millis().saturating_add(*every), Ordering::Relaxed);
            notify.alive();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixDatagram;
    use std::time::Duration;

    use super::*;

    #[test]
    fn keep_alives_are_sent_only_by_beats_and_only_when_due() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("notify");
        let systemd = UnixDatagram::bind(&path).expect("a socket");
        systemd.set_nonblocking(true).expect("set");
        let signs = || {
            let mut state = [0; 64];
            std::iter::from_fn(|| systemd.recv(&mut state).ok()).count()
        };
        let notify = Notify::to(path.as_os_str(), Some(Duration::from_secs(9))).expect("a way");
        let watchdog = Watchdog::default();
        watchdog.beat(Instant::from_millis(1));
        assert_eq!(signs(), 0, "the watchdog is not enabled yet");
        assert!(watchdog.enable(&Arc::new(notify)), "the timeout is long enough for an idle core loop");
        assert_eq!(signs(), 0, "there has been no beat since it was enabled");
        for ms in [5, 6, 3004, 3005, 3006, 60_000, 60_001] {
            watchdog.beat(Instant::from_millis(ms));
        }
        assert_eq!(signs(), 3, "at 5, 3005 and 60000");
    }

    #[test]
    fn a_timeout_too_short_for_an_idle_core_is_reported() {
        let watchdog = Watchdog::default();
        let hasty = Notify::to("/nowhere".as_ref(), Some(Duration::from_millis(2999))).expect("a way");
        assert!(!watchdog.enable(&Arc::new(hasty)));
    }
}

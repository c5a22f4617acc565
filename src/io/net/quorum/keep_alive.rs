//! Keep-alive packets, which a link sends on its own while the core loop is busy with a long step.
//!
//! They are sent only to a peer that has shown that it understands them. They stop [`KEEP_ALIVE_TICKS`] ticks
//! after the core loop's last packet, so that the peer still detects a core loop that hangs permanently.

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{io, thread};

use rustix::io::{read, retry_on_intr};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use tokio::sync::Notify;

use crate::limits::KEEP_ALIVE_TICK_MS;
use crate::peer_proto::{Packet, PacketKind, Ping, Pong};

const PERIOD: Duration = Duration::from_millis(KEEP_ALIVE_TICK_MS);

/// The shortest time between two postponements of the timer, each of which costs a system call. The first keep-alive
/// can come this much early.
const POSTPONE_INTERVAL: Duration = Duration::from_millis(50);

/// Number of timer periods, four seconds in total, for which a link sends keep-alives on behalf of a silent
/// core. It then stops, so that the peer notices a core that is stuck.
const KEEP_ALIVE_TICKS: u32 = 32;

/// Returns whether `packet` shows that its sender understands keep-alives. `learns` is true if this member is
/// the learner on the link, so that the packet came from its leader or from the follower that serves it.
pub(crate) fn is_understood(packet: &Packet, learns: bool) -> bool {
    packet.kind == PacketKind::Ping
        && if learns { Ping::from_packet(packet).is_some() } else { Pong::from_zxid(packet.zxid).is_native }
}

/// A timer that ticks only while the core loop sends nothing: first after two periods, and then once per period.
///
/// It is a thread that waits for a `timerfd`. One of tokio's timers would wake the runtime at every deadline that has
/// been postponed, which would be a third of an idle member's wake-ups. It would also not fire while the core loop
/// occupies the link thread that polls the runtime's timers and sockets.
pub(crate) struct KeepAliveTimer(Option<Arc<Ticker>>);

struct Ticker {
    fd: OwnedFd,
    ticked: Notify,
    is_stopped: AtomicBool,
}

impl Ticker {
    fn spawn() -> io::Result<Arc<Ticker>> {
        let fd = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC)?;
        let ticker = Arc::new(Ticker { fd, ticked: Notify::new(), is_stopped: AtomicBool::new(false) });
        let own = Arc::clone(&ticker);
        let run = move || {
            while retry_on_intr(|| read(&own.fd, &mut [0; 8])).is_ok() && !own.is_stopped.load(SeqCst) {
                own.ticked.notify_one();
            }
        };
        thread::Builder::new().name("keep-alive".to_owned()).spawn(run)?;
        Ok(ticker)
    }

    fn postpone(&self) {
        let timespec = |time| Timespec::try_from(time).expect("a short duration");
        let times = Itimerspec { it_value: timespec(2 * PERIOD), it_interval: timespec(PERIOD) };
        timerfd_settime(&self.fd, TimerfdTimerFlags::empty(), &times).expect("a valid timer and valid times");
    }
}

impl KeepAliveTimer {
    /// If there is no thread or file descriptor to spare, the timer is one of tokio's, and ticks in every period.
    pub(crate) fn start() -> KeepAliveTimer {
        let timer = KeepAliveTimer(Ticker::spawn().ok());
        timer.postpone();
        timer
    }

    fn postpone(&self) {
        self.0.iter().for_each(|ticker| ticker.postpone());
    }

    /// Waits for the next tick. This is cancel safe.
    pub(crate) async fn tick(&self) {
        match &self.0 {
            Some(ticker) => ticker.ticked.notified().await,
            None => tokio::time::sleep(PERIOD).await,
        }
    }
}

impl Drop for KeepAliveTimer {
    /// The thread exits at its next tick.
    fn drop(&mut self) {
        self.0.iter().for_each(|ticker| ticker.is_stopped.store(true, SeqCst));
    }
}

/// Counts the ticks of the link's timer since the core loop last sent a packet.
pub(crate) struct Idleness {
    timer: Arc<KeepAliveTimer>,
    postponed: Instant,
    ticks: u32,
}

impl Idleness {
    pub(crate) fn new(timer: Arc<KeepAliveTimer>) -> Idleness {
        Idleness { timer, postponed: Instant::now(), ticks: 0 }
    }

    /// Records that the core loop has sent a packet.
    pub(crate) fn reset(&mut self) {
        self.ticks = 0;
        let now = Instant::now();
        if now - self.postponed >= POSTPONE_INTERVAL {
            self.postponed = now;
            self.timer.postpone();
        }
    }

    /// Counts a tick and returns whether a keep-alive is due.
    pub(crate) fn tick(&mut self) -> bool {
        self.ticks = self.ticks.saturating_add(1);
        // The ticks of the fallback are not postponed, so the core loop may have sent a packet just before the first.
        let idle_periods = self.ticks.saturating_add(u32::from(self.timer.0.is_some()));
        (2..=KEEP_ALIVE_TICKS).contains(&idle_periods)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Zxid;

    #[test]
    fn keep_alives_begin_after_two_idle_periods_and_end() {
        for (timer, is_first_due) in [(KeepAliveTimer::start(), true), (KeepAliveTimer(None), false)] {
            let mut idleness = Idleness::new(Arc::new(timer));
            for _ in 0..2 {
                let due: Vec<bool> = (0..1000).map(|_| idleness.tick()).collect();
                assert_eq!(due[0], is_first_due);
                assert_eq!(due.iter().filter(|is_due| **is_due).count(), KEEP_ALIVE_TICKS as usize - 1);
                idleness.reset();
            }
        }
    }

    #[tokio::test]
    async fn the_first_tick_follows_two_periods_and_the_thread_ends_with_the_timer() {
        let started = Instant::now();
        let timer = KeepAliveTimer::start();
        timer.tick().await;
        assert!(started.elapsed() >= 2 * PERIOD);
        let ticker = Arc::downgrade(timer.0.as_ref().unwrap());
        drop(timer);
        while ticker.strong_count() > 0 {
            assert!(started.elapsed() < Duration::from_secs(60), "the thread still runs");
            tokio::time::sleep(PERIOD).await;
        }
    }

    #[test]
    fn zookeeper_peers_get_no_keep_alives() {
        assert!(!is_understood(&Packet::bare(PacketKind::Ping, Zxid::new(1 << 30, 0)), true));
        assert!(!is_understood(&Packet::bare(PacketKind::Ping, Zxid(7)), false));
    }
}

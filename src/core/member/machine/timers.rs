//! The timers of a member. Their durations are defined in [`timing`](crate::member::timing).

use super::{Member, MemberPhase};
use crate::types::{Instant, Now};
use crate::zab::sites::Sites;

#[derive(Clone, Copy, Debug)]
enum Timer {
    /// Closes the connections that have been held for too long without a leader.
    Hold,
    /// Notices a disk that completes nothing.
    DiskStall,
    /// Notices silent peers, and a lease that is not renewed.
    PeerSilence,
    /// Runs the timeouts of the election or the role, the expiry of sessions, and the replica's unfinished work.
    Phase,
    /// Sends a heartbeat in an ensemble with two sites.
    Heartbeat,
}

/// The order in which the timers run. The detectors can end a role, which must then do no further work, and the
/// heartbeat reports the state that results.
const TIMERS: [Timer; 5] =
    [Timer::Hold, Timer::DiskStall, Timer::PeerSilence, Timer::Phase, Timer::Heartbeat];

impl Member {
    /// Runs the timers that are due, and continues any unfinished work.
    pub fn timeout(&mut self, now: Now) {
        self.check_confirmation(now);
        for timer in TIMERS {
            self.run_timer(timer, now);
        }
    }

    /// Returns the latest time at which [`Member::timeout`] must be called. A time in the past means that
    /// there is unfinished work.
    pub fn poll_timeout(&self) -> Instant {
        TIMERS.into_iter().filter_map(|timer| self.deadline(timer)).min().unwrap_or(Instant(u64::MAX))
    }

    #[inline]
    fn deadline(&self, timer: Timer) -> Option<Instant> {
        match timer {
            Timer::Hold => self.cx.replica.hold_deadline(),
            Timer::DiskStall => self.disk_watchdog.poll_timeout(),
            Timer::PeerSilence => self.watch_due(),
            Timer::Phase => match &self.phase {
                MemberPhase::Electing(electing) => electing.poll_timeout(&self.cx),
                MemberPhase::Leading(leading) => Some(leading.poll_timeout(&self.cx)),
                MemberPhase::Learning(learning) => Some(learning.poll_timeout(&self.cx)),
            },
            Timer::Heartbeat => self.cx.second_site.get().map(Sites::poll_timeout),
        }
    }

    fn run_timer(&mut self, timer: Timer, now: Now) {
        match timer {
            // These three check their own deadlines.
            Timer::Hold => self.cx.replica.close_overdue(now),
            Timer::DiskStall => self.check_disk_stall(now),
            Timer::Phase => self.run_phase_timers(now),
            _ if self.deadline(timer).is_none_or(|due| now.mono < due) => {}
            Timer::PeerSilence => self.watch_peers(now),
            Timer::Heartbeat => {
                self.refresh_sites(now);
                self.process_outputs(now);
            }
        }
    }

    fn run_phase_timers(&mut self, now: Now) {
        match &mut self.phase {
            MemberPhase::Electing(electing) => {
                let readiness = electing.timeout(&mut self.cx, now);
                self.start_election_if_ready(readiness, now);
            }
            MemberPhase::Leading(leading) => leading.timeout(&mut self.cx, now),
            MemberPhase::Learning(learning) => {
                if let Err(cause) = learning.timeout(&mut self.cx, now) {
                    self.end_role(cause, now);
                }
                self.cx.replica.handle_timeout(now);
            }
        }
        self.process_outputs(now);
    }
}

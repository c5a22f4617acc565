//! Keeps a session alive while its requests are queued, but only for as long as its client is alive.
//!
//! A client pings when it has sent nothing for a third of the session timeout, and reconnects when it has
//! received nothing for two thirds of it. Queuing requests interferes with this mechanism in three ways:
//!
//! * A client that keeps sending requests never pings, so it receives nothing while the oldest request waits.
//! * When the queue is full the socket is not read, so pings do not arrive. kazoo reconnects if a ping is not
//!   answered within a third of the timeout.
//! * Processing a request renews the session, so a long queue would preserve the locks of a client that has
//!   hung.
//!
//! In the first two cases the server pings on the client's behalf, which renews the session and sends a ping
//! reply. In the third case it stops processing the queue until the client sends something.

use std::time::Duration;

use crate::types::Instant;

/// The state of the input from a client that has queued requests. It determines how the client's silence is
/// interpreted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reception {
    /// The socket is being read, so silence means that the client sends nothing.
    Reading,
    /// The queue is full and the socket is not being read.
    Paused,
    /// The client has asked to close its session. It no longer pings, but waits for the reply.
    Closing,
}

/// The action that the caller of [`KeepAlive::check`] has to take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Liveness {
    /// Process the queue.
    Alive,
    /// Ping on the client's behalf, and process the queue.
    NeedsPing,
    /// Leave the queue alone, so that the session expires unless the client sends something.
    Silent,
}

/// The times of the most recent activity on a connection, in each direction.
#[derive(Debug, Default)]
pub(crate) struct KeepAlive {
    /// When a frame was last received from the client.
    heard: Instant,
    /// When a request was last passed on, which leads to a reply.
    replied: Instant,
    /// When the server last pinged on the client's behalf.
    pinged: Instant,
    /// Whether reading has been paused since `pinged`, in which case a ping from the client may be waiting
    /// unread in the socket.
    missed_input: bool,
}

impl KeepAlive {
    /// Returns the longest allowed time between two calls of [`KeepAlive::check`].
    pub(crate) fn interval(session_timeout: Duration) -> Duration {
        session_timeout / 8
    }

    /// Records that a frame has arrived.
    pub(crate) fn heard(&mut self, now: Instant) {
        self.heard = now;
    }

    /// Records that a request has been passed on, so the client is about to receive a reply.
    pub(crate) fn replied(&mut self, now: Instant) {
        self.replied = now;
    }

    /// Records that reading has stopped because the queue is full.
    pub(crate) fn paused(&mut self) {
        self.missed_input = true;
    }

    /// Decides what the session needs. The caller must send the ping if one is needed.
    pub(crate) fn check(
        &mut self,
        reception: Reception,
        session_timeout: Duration,
        now: Instant,
    ) -> Liveness {
        // While the server is not reading, silence says nothing about the client, so assume that it is alive.
        if reception == Reception::Paused {
            self.heard = now;
        }
        // A client that is waiting for the reply to closeSession no longer pings, so it looks the same as one
        // that has hung. It may therefore be silent for a full session timeout instead of half of one. After
        // that it counts as hung, even if its queue has not been processed completely.
        let patience = if reception == Reception::Closing { session_timeout } else { session_timeout / 2 };
        if now.since(self.heard) > patience {
            return Liveness::Silent;
        }
        let interval = Self::interval(session_timeout);
        let may_have_pinged = self.missed_input && now.since(self.pinged) >= interval;
        // Three intervals (3/8 of the timeout) are longer than a client's own ping period (1/3 of it), so an
        // idle client never gets an extra ping reply.
        if !may_have_pinged && now.since(self.replied) < 3 * interval {
            return Liveness::Alive;
        }
        self.pinged = now;
        self.replied = now;
        self.missed_input = reception == Reception::Paused;
        Liveness::NeedsPing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(8);

    /// Runs a check once per second for eight seconds, and returns one character per result. Before each
    /// check, `each` reports the events of that second.
    fn checks(reception: Reception, each: impl Fn(&mut KeepAlive, Instant)) -> String {
        let mut keep_alive = KeepAlive::default();
        let check = |second: u64| {
            let now = Instant::from_millis(second * 1000);
            each(&mut keep_alive, now);
            match keep_alive.check(reception, TIMEOUT, now) {
                Liveness::Alive => '.',
                Liveness::NeedsPing => 'p',
                Liveness::Silent => 's',
            }
        };
        (1..=8).map(check).collect()
    }

    #[test]
    fn a_client_that_only_sends_gets_replies_before_its_read_timeout() {
        assert_eq!(checks(Reception::Reading, KeepAlive::heard), "..p..p..");
    }

    #[test]
    fn a_client_that_is_not_read_gets_ping_replies_among_other_replies() {
        let each = |keep_alive: &mut KeepAlive, now| {
            keep_alive.paused();
            keep_alive.replied(now);
        };
        assert_eq!(checks(Reception::Paused, each), "pppppppp");
    }

    #[test]
    fn replies_do_not_keep_a_silent_client_alive() {
        assert_eq!(checks(Reception::Reading, KeepAlive::replied), "....ssss");
    }

    #[test]
    fn a_closing_client_need_not_ping() {
        assert_eq!(checks(Reception::Closing, |_, _| ()), "..p..p..");
    }

    #[test]
    fn a_closing_client_is_kept_alive_for_one_timeout_only() {
        let later = Instant::default() + TIMEOUT + Duration::from_millis(1);
        assert_eq!(KeepAlive::default().check(Reception::Closing, TIMEOUT, later), Liveness::Silent);
    }
}

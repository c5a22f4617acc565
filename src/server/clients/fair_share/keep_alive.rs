//! Keeps a session alive while its requests are queued, but no longer than its client is alive.
//!
//! Clients ping after a third of the session timeout without sending anything, and reconnect after two thirds without
//! receiving anything. A queue breaks this in three ways:
//!
//! * A client that keeps sending requests never pings, so it receives nothing while the oldest request waits.
//! * When the queue is full the socket is not read, so pings do not arrive. kazoo reconnects if a ping is not answered
//!   within a third of the timeout.
//! * Processing a request renews the session, so a long queue would preserve the locks of a client that has hung.
//!
//! In the first two cases the server pings on the client's behalf, which renews the session and sends a ping reply.
//! In the third case it stops processing the queue until the client sends something.

use std::time::Duration;

use crate::types::Instant;

/// What the server can observe of a client with queued requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reception {
    /// The socket is being read, so silence means that the client sends nothing.
    Reading,
    /// The queue is full and the socket is not being read.
    Paused,
    /// The client has asked to close its session. It no longer pings, but waits for the reply.
    Closing,
}

/// What to do for the session now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Liveness {
    /// Process the queue.
    Alive,
    /// Ping on the client's behalf, and process the queue.
    NeedsPing,
    /// Leave the queue alone, so that the session expires unless the client sends something.
    Silent,
}

/// When a connection last showed signs of life, in each direction.
#[derive(Debug, Default)]
pub struct KeepAlive {
    heard: Instant,
    replied: Instant,
    pinged: Instant,
    /// Reading was paused since `pinged`, so a ping of the client may be stuck in the socket.
    missed_input: bool,
}

impl KeepAlive {
    /// The longest time between two calls of [`KeepAlive::check`].
    pub fn interval(session_timeout: Duration) -> Duration {
        session_timeout / 8
    }

    /// A frame has arrived.
    pub fn heard(&mut self, now: Instant) {
        self.heard = now;
    }

    /// A request has been passed on, so the client is about to receive a reply.
    pub fn replied(&mut self, now: Instant) {
        self.replied = now;
    }

    /// Reading stops because the queue is full.
    pub fn paused(&mut self) {
        self.missed_input = true;
    }

    /// Decides what the session needs. The caller must send the ping if one is needed.
    pub fn check(&mut self, reception: Reception, session_timeout: Duration, now: Instant) -> Liveness {
        if reception == Reception::Paused {
            self.heard = now;
        }
        // A client that waits for its close cannot be told from one that has hung, so it gets more time, but not
        // as much as the queue may need.
        let patience = if reception == Reception::Closing { session_timeout } else { session_timeout / 2 };
        if now.since(self.heard) > patience {
            return Liveness::Silent;
        }
        let interval = Self::interval(session_timeout);
        let may_have_pinged = self.missed_input && now.since(self.pinged) >= interval;
        // Three intervals are longer than a client's own ping period, so an idle client never gets an extra reply.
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

    /// The result of a check in each of the first eight seconds, after `each` has reported that second's events.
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

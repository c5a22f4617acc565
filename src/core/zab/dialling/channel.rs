//! One member's side of its election connection to one peer.
//!
//! Two members share one connection, which is opened by the member with the larger id, as in ZooKeeper's
//! `QuorumCnxManager`. The member with the smaller id dials too, but only to ask for a call-back: it
//! introduces itself and hangs up.
//!
//! While a notification is waiting to be sent, a failed dial is retried a few times with exponential backoff.
//! After that the channel is idle until the election resends its notification.
//!
//! A connection on which a question of the pre-vote stays unanswered is *renewed*. A firewall may have forgotten it,
//! or TCP may be pausing between two retransmissions after an outage. It stays in use until the new one is open.
//!
//! # Invariants
//!
//! * A request for a call-back is never delayed by the backoff, or by an attempt that began while the peer
//!   was down. A peer with the smaller id depends on the call-back, and would otherwise run its election
//!   without this member's vote.
//! * Only the newest notification is sent. A notification that is replaced while it is queued is dropped.

use crate::peer_proto::PeerState;
use crate::types::{Instant, Rule, ServerId, mutant};
use bytes::Bytes;
use std::time::Duration;

/// Number of times that an unreachable member is redialed, which takes about three seconds. After that, it
/// is not dialed again until there is a new notification for it.
const ELECTION_REDIALS: u32 = 5;

/// The shortest and the longest time for which a question of the pre-vote may stay unanswered before its connection
/// is renewed, in milliseconds.
const ELECTION_RENEWAL_MS: [u64; 2] = [1000, 16_000];

/// What the driver of a [`Channel`] does next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DialStep {
    /// Cancel any attempts in flight, start a new one, and poll again.
    Connect,
    /// Start a second attempt in parallel with the one in flight, and poll again. The first result of either
    /// attempt counts.
    ConnectAlso,
    /// Poll again after the next event, or at this time.
    Wait(Option<Instant>),
    /// Cancel any attempts in flight. There is nothing to do until [`Channel::is_dialling`] is true again.
    Idle,
}

/// What the driver does with a connection that the peer has opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Incoming {
    /// Use it, and report [`Channel::connected`].
    Keep,
    /// The peer is asking for a call-back. Close this connection and also the one in use, because the peer
    /// would not ask if the connection in use still worked.
    CallBack,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ConnectionState {
    Down,
    /// Connected, but nothing has been sent yet.
    Fresh,
    InUse,
}

/// The progress of a series of dials. `redials` is the number of dials in the series that failed before the
/// current one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Dial {
    Idle,
    /// A new series begins with the next poll.
    Due,
    /// Waiting for a TCP connection.
    Connecting {
        redials: u32,
        request: CallBackRequest,
    },
    /// The *greeting* is in progress: the TLS handshake, the message in which this member introduces itself,
    /// and SASL.
    Greeting {
        redials: u32,
        request: CallBackRequest,
    },
    Pausing {
        redials: u32,
        until: Instant,
    },
}

/// Whether the peer has asked for a call-back since the current dial began.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum CallBackRequest {
    None,
    /// The peer has asked, and no attempt has been started in response yet.
    New,
    /// The peer has asked, and a second attempt has been started in response.
    Attempted,
}

/// Decides when to dial a peer, and holds the messages that are waiting for the connection.
///
/// After each call that reports an event, the driver sends whatever [`Channel::next_frame`] returns. It then
/// calls [`Channel::poll`] if the channel [is dialling](Channel::is_dialling), or was dialling before the
/// event.
#[derive(Debug)]
pub struct Channel {
    has_larger_id: bool,
    first_pause: Duration,
    connection: ConnectionState,
    dial: Dial,
    /// The notification that has not been sent yet, and the state that it announces.
    unsent: Option<(Bytes, PeerState)>,
    /// The last notification that was sent, if it was a vote.
    last_vote: Option<Bytes>,
    heartbeat: Option<Bytes>,
    answer: Option<Bytes>,
    question: Option<Bytes>,
    /// When the first question since the peer's last message was posted.
    asked_at: Option<Instant>,
    /// When the latest renewal began, and how long the next one has to wait after it.
    renewal: Option<(Instant, Duration)>,
}

impl Channel {
    /// Creates an idle channel. `first_pause` is the backoff after the first failed dial of a series.
    pub fn new(me: ServerId, peer: ServerId, first_pause: Duration) -> Channel {
        Channel {
            has_larger_id: me > peer,
            first_pause,
            connection: ConnectionState::Down,
            dial: Dial::Idle,
            unsent: None,
            last_vote: None,
            heartbeat: None,
            answer: None,
            question: None,
            asked_at: None,
            renewal: None,
        }
    }

    /// Whether a connection that this member opens is kept. If not, the connection only serves to ask for a
    /// call-back, and is closed after the greeting.
    pub fn keeps_dialled(&self) -> bool {
        self.has_larger_id
    }

    pub fn is_dialling(&self) -> bool {
        self.dial != Dial::Idle
    }

    /// Queues an encoded notification that announces `state`, replacing any unsent one. This does not shorten
    /// a backoff.
    pub fn post(&mut self, frame: Bytes, state: PeerState) {
        self.unsent = Some((frame, state));
        self.dial_if_needed();
    }

    /// Queues an encoded heartbeat. It does not replace a queued notification.
    pub fn post_heartbeat(&mut self, frame: Bytes) {
        self.heartbeat = Some(frame);
        // The member with the smaller id does not dial for a heartbeat. Each of its requests for a call-back
        // closes the connection in use, so on a slow network several requests per second would close every
        // new connection before it carried anything.
        if self.has_larger_id {
            self.dial_if_needed();
        }
    }

    /// Queues an encoded answer of the pre-vote. Without a connection it is dropped, because the peer will ask again.
    pub fn post_answer(&mut self, frame: Bytes) {
        self.answer = (self.connection != ConnectionState::Down).then_some(frame);
    }

    /// Queues an encoded question of the pre-vote, and renews the connection if it is down or unresponsive.
    pub fn post_question(&mut self, frame: Bytes, now: Instant) {
        let [shortest, longest] = ELECTION_RENEWAL_MS.map(Duration::from_millis);
        self.question = Some(frame);
        let is_overdue =
            now.since(*self.asked_at.get_or_insert(now)) >= shortest && !mutant::on("silent-connection-kept");
        if self.dial != Dial::Idle || !(is_overdue || self.connection == ConnectionState::Down) {
            return;
        }
        Rule::SilentConnectionRenewed.mark_if(is_overdue);
        // A renewal replaces a connection, which may only be slow. The pause therefore doubles, until it is long
        // enough for a handshake and an answer.
        let pause = match self.renewal {
            Some((at, pause)) if now.since(at) < pause => return,
            Some((at, pause)) if now.since(at) < 2 * longest => longest.min(2 * pause),
            _ => shortest,
        };
        self.renewal = Some((now, pause));
        self.dial = Dial::Due;
    }

    /// Reports that a message has arrived from the peer.
    pub fn received(&mut self) {
        self.asked_at = None;
    }

    fn dial_if_needed(&mut self) {
        if self.connection == ConnectionState::Down && self.dial == Dial::Idle {
            self.dial = Dial::Due;
        }
    }

    /// Takes the next message for the connection in use.
    pub fn next_frame(&mut self) -> Option<Bytes> {
        if self.connection == ConnectionState::Down {
            return None;
        }
        let is_fresh =
            std::mem::replace(&mut self.connection, ConnectionState::InUse) == ConnectionState::Fresh;
        match self.unsent.take() {
            Some((frame, state)) => {
                // A vote may be lost when its connection breaks, so it is resent on the next connection. The
                // reply of a leader or follower is not resent, because it may be out of date by then, and the
                // peer will ask again.
                self.last_vote = (state == PeerState::Looking).then(|| frame.clone());
                Some(frame)
            }
            None => self.last_vote.clone().filter(|_| is_fresh).or_else(|| {
                [&mut self.answer, &mut self.question, &mut self.heartbeat].into_iter().find_map(Option::take)
            }),
        }
    }

    /// Reports that the peer has connected and introduced itself.
    pub fn incoming(&mut self) -> Incoming {
        if !self.has_larger_id {
            return Incoming::Keep;
        }
        self.connection = ConnectionState::Down;
        match &mut self.dial {
            Dial::Connecting { .. } | Dial::Pausing { .. } if mutant::on("call-back-waits") => {}
            Dial::Connecting { request, .. } | Dial::Greeting { request, .. } => {
                if *request == CallBackRequest::None {
                    *request = CallBackRequest::New;
                }
            }
            Dial::Idle | Dial::Due | Dial::Pausing { .. } => self.dial = Dial::Due,
        }
        Incoming::CallBack
    }

    /// Reports that a new connection is in use, replacing any earlier one.
    pub fn connected(&mut self) {
        self.connection = ConnectionState::Fresh;
        // A greeting in progress is not canceled, so the driver will still report its outcome.
        if !matches!(self.dial, Dial::Greeting { .. }) {
            self.dial = Dial::Idle;
        }
    }

    /// Reports that the connection in use has closed. The next queued message triggers a new dial.
    pub fn disconnected(&mut self) {
        self.connection = ConnectionState::Down;
    }

    /// Reports that an attempt has opened a TCP connection. Returns `true` if the driver should greet the
    /// peer on it and report the outcome, and `false` if the connection is no longer needed.
    pub fn reached(&mut self) -> bool {
        let Dial::Connecting { redials, request } = self.dial else { return false };
        self.dial = Dial::Greeting { redials, request };
        true
    }

    /// Reports that the greeting has succeeded. If the driver keeps the connection, it calls
    /// [`Channel::connected`] first.
    pub fn greeted(&mut self) {
        let Dial::Greeting { request, .. } = self.dial else { return };
        // A call-back request that arrived during the greeting may have closed the connection that this dial
        // opened. The peer is then still waiting, so dial again.
        let is_awaited = request != CallBackRequest::None && self.connection == ConnectionState::Down;
        self.dial = if is_awaited { Dial::Due } else { Dial::Idle };
    }

    /// Reports that an attempt or the greeting has failed. Returns `true` if the election should be notified
    /// that the peer is unreachable, and `false` if the attempt was no longer needed.
    pub fn failed(&mut self, now: Instant) -> bool {
        let (Dial::Connecting { redials, request } | Dial::Greeting { redials, request }) = self.dial else {
            return false;
        };
        // A dial that fails replaces no connection, so there is no reason to delay the next renewal further.
        if let Some((_, pause)) = &mut self.renewal {
            *pause = Duration::from_millis(ELECTION_RENEWAL_MS[0]);
        }
        self.dial = if self.connection != ConnectionState::Down {
            Dial::Idle
        } else if request != CallBackRequest::None {
            // The peer has asked for a call-back in the meantime, so it is up. Retry without a backoff.
            Dial::Due
        } else {
            Dial::Pausing { redials, until: now + self.first_pause * (1 << redials) }
        };
        true
    }

    /// Returns what the driver has to do next.
    pub fn poll(&mut self, now: Instant) -> DialStep {
        match self.dial {
            Dial::Due => self.connect(0),
            Dial::Connecting { redials, request: CallBackRequest::New } => {
                // If the peer's machine was off, the first attempt is waiting to retransmit its SYN, so a
                // second attempt is started. The first one is kept, because on a slow network repeated
                // requests would otherwise cancel every attempt.
                self.dial = Dial::Connecting { redials, request: CallBackRequest::Attempted };
                DialStep::ConnectAlso
            }
            Dial::Connecting { .. } | Dial::Greeting { .. } => DialStep::Wait(None),
            Dial::Pausing { until, .. } if now < until => DialStep::Wait(Some(until)),
            Dial::Pausing { redials, .. } if redials < ELECTION_REDIALS && self.unsent.is_some() => {
                self.connect(redials + 1)
            }
            Dial::Pausing { .. } | Dial::Idle => {
                self.dial = Dial::Idle;
                DialStep::Idle
            }
        }
    }

    fn connect(&mut self, redials: u32) -> DialStep {
        self.dial = Dial::Connecting { redials, request: CallBackRequest::None };
        DialStep::Connect
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Instant = Instant(0);

    /// Returns the channel of member `me`, which has a vote to send to member 2 and has begun to dial.
    fn dialling(me: i64) -> Channel {
        let mut channel = Channel::new(ServerId(me), ServerId(2), Duration::from_millis(50));
        channel.post(Bytes::from("vote"), PeerState::Looking);
        assert_eq!(channel.poll(START), DialStep::Connect);
        channel
    }

    #[test]
    fn the_pause_doubles_until_the_series_ends() {
        let mut channel = dialling(3);
        let mut now = START;
        for (pause, is_last) in [50, 100, 200, 400, 800, 1600].map(|ms| (ms, ms == 1600)) {
            assert!(channel.failed(now));
            let until = now + Duration::from_millis(pause);
            assert_eq!(channel.poll(now), DialStep::Wait(Some(until)));
            now = until;
            assert_eq!(channel.poll(now), if is_last { DialStep::Idle } else { DialStep::Connect });
        }
        channel.post(Bytes::from("vote"), PeerState::Looking);
        assert_eq!(channel.poll(now), DialStep::Connect);
    }

    #[test]
    fn a_request_for_a_call_back_ends_the_pause() {
        let mut channel = dialling(3);
        channel.failed(START);
        assert_eq!(channel.incoming(), Incoming::CallBack);
        assert_eq!(channel.poll(START), DialStep::Connect);
    }

    #[test]
    fn requests_during_an_attempt_start_one_more_attempt() {
        let mut channel = dialling(3);
        channel.incoming();
        assert_eq!(channel.poll(START), DialStep::ConnectAlso);
        channel.incoming();
        assert_eq!(channel.poll(START), DialStep::Wait(None));
        channel.failed(START);
        assert_eq!(channel.poll(START), DialStep::Connect);
    }

    #[test]
    fn a_request_that_closes_the_new_connection_is_answered() {
        let mut channel = dialling(3);
        assert!(channel.reached());
        channel.connected();
        channel.incoming();
        channel.greeted();
        assert_eq!(channel.poll(START), DialStep::Connect);
    }

    #[test]
    fn a_connection_from_the_peer_cancels_the_attempt() {
        let mut channel = dialling(1);
        assert_eq!(channel.incoming(), Incoming::Keep);
        channel.connected();
        assert!(!channel.failed(START));
        assert!(!channel.reached());
        assert_eq!(channel.poll(START), DialStep::Idle);
    }

    #[test]
    fn only_the_larger_id_dials_for_a_heartbeat() {
        for me in [1, 3] {
            let mut channel = Channel::new(ServerId(me), ServerId(2), Duration::ZERO);
            channel.post_heartbeat(Bytes::from("heartbeat"));
            assert_eq!(channel.is_dialling(), me == 3);
        }
    }

    #[test]
    fn the_newest_vote_is_sent_once_on_each_connection() {
        let mut channel = dialling(1);
        channel.post(Bytes::from("better vote"), PeerState::Looking);
        assert_eq!(channel.next_frame(), None);
        for _ in 0..2 {
            channel.connected();
            assert_eq!(channel.next_frame(), Some(Bytes::from("better vote")));
            assert_eq!(channel.next_frame(), None);
        }
        channel.post(Bytes::from("role"), PeerState::Following);
        assert_eq!(channel.next_frame(), Some(Bytes::from("role")));
        channel.connected();
        assert_eq!(channel.next_frame(), None, "the role may be over");
    }
}

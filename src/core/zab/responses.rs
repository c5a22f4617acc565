//! Tracks which learners have answered pings, and when those pings were sent.
//!
//! The leader needs this information to distinguish a silent client from a silent learner (see
//! `session::LearnerReports`). The arrival time of an answer is not enough, because the answer may have been
//! delayed. The list of active sessions in an answer is known to be complete only up to the time at which the
//! ping was sent.
//!
//! A relay collects the same information about its observers, and appends one entry per observer to the list
//! of sessions in its own answers. Such an entry has the observer's id in place of the session id, and a
//! negative timeout whose magnitude is the age of the ping in milliseconds. These entries are sent only to an
//! Oxkeeper leader that numbers its pings.

use crate::peer_proto::{PingRound, Touch};
use crate::types::{Instant, ServerId, SessionId};
use std::collections::BTreeMap;
use std::time::Duration;

/// Remembers when pings were sent on one link. Only one ping is timed at a time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PingTimer {
    in_flight: Option<(PingRound, Instant)>,
    /// The learner has answered a ping that was sent at this time or later.
    answered_ping_sent: Option<Instant>,
}

impl PingTimer {
    pub(crate) fn sent(&mut self, round: PingRound, now: Instant) {
        self.in_flight.get_or_insert((round, now));
    }

    /// Returns whether the learner has answered no timed ping that was sent within `limit`.
    pub(crate) fn is_late(&self, limit: Duration, now: Instant) -> bool {
        self.answered_ping_sent.is_some_and(|sent| now.since(sent) > limit)
    }

    /// Records an answer to `round`. Returns a lower bound for the time at which the latest answered ping was
    /// sent.
    pub(crate) fn answered(&mut self, round: PingRound) -> Option<Instant> {
        if let Some((_, sent)) = self.in_flight.take_if(|(timed, _)| *timed <= round) {
            self.answered_ping_sent = Some(sent);
        }
        self.answered_ping_sent
    }
}

/// The learners whose answers have not been forwarded yet, each with the result of [`PingTimer::answered`].
#[derive(Clone, Debug, Default)]
pub(super) struct Responses(BTreeMap<ServerId, Option<Instant>>);

impl Responses {
    /// Records a learner's ACK of NEWLEADER, which carries no report of sessions.
    pub(crate) fn record_join(&mut self, learner: ServerId) {
        self.0.insert(learner, None);
    }

    /// Records a learner's answer, and moves the entries for its observers out of `touches`.
    pub(crate) fn record(&mut self, learner: ServerId, asked: Option<Instant>, touches: &mut Vec<Touch>) {
        // A pending join (`None`) must not be overwritten by an answer, because the join informs the leader
        // that there is a gap in this learner's session reports.
        let entry = self.0.entry(learner).or_insert(asked);
        *entry = entry.and(asked);
        for entry in touches.extract_if(.., |touch| touch.timeout < 0) {
            let age = Duration::from_millis(entry.timeout.unsigned_abs().into());
            self.0.insert(ServerId(entry.session.0), asked.and_then(|asked| asked.checked_sub(age)));
        }
    }

    pub(crate) fn pop(&mut self) -> Option<(ServerId, Option<Instant>)> {
        self.0.pop_first()
    }

    /// Removes all answers and encodes them as entries for a relay's own answer, which is sent at `now`.
    pub(crate) fn take_entries(&mut self, now: Instant) -> impl Iterator<Item = Touch> + use<> {
        std::mem::take(&mut self.0).into_iter().map(move |(observer, asked)| {
            // Rounding up keeps the age conservative and makes the timeout strictly negative.
            let age = asked.and_then(|asked| i32::try_from(now.since(asked).as_millis() + 1).ok());
            Touch { session: SessionId(observer.0), timeout: -age.unwrap_or(i32::MAX) }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::from_millis(ms)
    }

    #[test]
    fn a_late_answer_counts_from_its_own_ping() {
        let mut timer = PingTimer::default();
        timer.sent(PingRound(1), at(100));
        timer.sent(PingRound(2), at(200));
        assert_eq!(timer.answered(PingRound::NEWLEADER), None);
        assert_eq!(timer.answered(PingRound(1)), Some(at(100)));
        timer.sent(PingRound(3), at(5000));
        assert_eq!(timer.answered(PingRound(2)), Some(at(100)));
        assert_eq!(timer.answered(PingRound(3)), Some(at(5000)));
    }

    #[test]
    fn a_relay_passes_on_its_observers_without_comparing_clocks() {
        let mut relay = Responses::default();
        relay.record(ServerId(4), Some(at(700)), &mut Vec::new());
        relay.record_join(ServerId(5));
        let session = Touch { session: SessionId(4), timeout: 4000 };
        let mut touches: Vec<Touch> = [session].into_iter().chain(relay.take_entries(at(1000))).collect();
        assert_eq!(relay.pop(), None);

        let mut leader = Responses::default();
        leader.record(ServerId(2), Some(at(50_000)), &mut touches);
        assert_eq!(touches, [session]);
        let heard: Vec<_> = std::iter::from_fn(|| leader.pop()).collect();
        let expected = [(2, Some(at(50_000))), (4, Some(at(49_699))), (5, None)];
        assert_eq!(heard, expected.map(|(id, asked)| (ServerId(id), asked)));
    }
}

//! Schedules the connection attempts for one dial to a member that may have several addresses.
//!
//! An address can be silent, for example because a firewall drops its packets. An attempt on such an address
//! neither succeeds nor fails before the dial times out, so it must not hold up the other addresses. Each
//! address therefore has its own schedule of attempts, and the first connection wins.

use crate::limits::AFTER_REFUSAL_MS;
use crate::types::{Instant, mutant};
use std::time::Duration;

/// When a name resolves to several addresses, the delay between starting to connect to one and to the next,
/// in milliseconds. This is the "connection attempt delay" of RFC 8305. The delay avoids a second connection
/// if the first address works.
const ADDRESS_HEAD_START_MS: u64 = 100;

/// Initial delay before a learner retries a failed connection to its leader, in milliseconds. The delay
/// doubles up to `leaderConnectDelayDuringRetryMs`.
const LINK_DIAL_FIRST_MS: u64 = 5;

/// Number of attempts to reach a leader that are spaced by the full `leaderConnectDelayDuringRetryMs`, as in
/// ZooKeeper's `Learner.connectToLeader`. The dial fails after the last one.
const LINK_DIALS: usize = 5;

/// Returns the pauses between failed attempts to reach a leader. `configured` is
/// `leaderConnectDelayDuringRetryMs`.
///
/// A leader may open its port a moment after a learner has elected it, so the first pauses are short. The
/// remaining pauses have the configured length, and there are as many of them as in ZooKeeper.
pub fn leader_pauses(configured: Duration) -> Vec<Duration> {
    let quick =
        (0..).map(|n| Duration::from_millis(LINK_DIAL_FIRST_MS << n)).take_while(|pause| *pause < configured);
    quick.chain(std::iter::repeat_n(configured, LINK_DIALS.saturating_sub(1))).collect()
}

/// What the driver of an [`AddressRace`] does next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RaceStep<T> {
    /// Start an attempt on this target, in parallel with those in flight, and poll again.
    Try(T),
    /// Poll again when an attempt has failed, or at this time.
    Wait(Instant),
    /// Cancel all attempts: the member is unreachable.
    GiveUp,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Attempt {
    DueAt(Instant),
    InFlight,
}

/// A target that has not used up its attempts.
#[derive(Debug)]
struct RaceTarget<T> {
    target: T,
    attempt: Attempt,
    failures: usize,
}

/// The schedule of one dial. A target `T` is an address, or a name that has yet to be resolved.
///
/// Success is not reported to the race. The driver uses the first connection, and drops the race together
/// with its other attempts.
#[derive(Debug)]
pub struct AddressRace<T> {
    targets: Vec<RaceTarget<T>>,
    pauses: Vec<Duration>,
    deadline: Instant,
}

impl<T: Clone + PartialEq> AddressRace<T> {
    /// Creates a race without targets. A target that fails is retried once after each of `pauses`.
    pub fn new(deadline: Instant, pauses: Vec<Duration>) -> AddressRace<T> {
        AddressRace { targets: Vec::new(), pauses, deadline }
    }

    /// Adds targets in order of preference. Each gets a head start over the next, which avoids a second
    /// connection if the first target works.
    pub fn add(&mut self, targets: impl IntoIterator<Item = T>, now: Instant) {
        let mut due = now;
        for target in targets {
            if self.position(&target).is_none() {
                self.targets.push(RaceTarget { target, attempt: Attempt::DueAt(due), failures: 0 });
                due = due + Duration::from_millis(ADDRESS_HEAD_START_MS);
            }
        }
    }

    /// Replaces a name by its addresses.
    pub fn resolved(&mut self, name: &T, addresses: impl IntoIterator<Item = T>, now: Instant) {
        self.targets.retain(|runner| runner.target != *name);
        self.add(addresses, now);
    }

    /// Reports that an attempt has failed. `refused` is true if the host answered that nothing is listening
    /// on the port.
    pub fn failed(&mut self, target: &T, refused: bool, now: Instant) {
        let Some(position) = self.position(target) else { return };
        let runner = &mut self.targets[position];
        if let Some(pause) = self.pauses.get(runner.failures) {
            runner.failures += 1;
            runner.attempt = Attempt::DueAt(now + *pause);
            return;
        }
        self.targets.remove(position);
        // The member is most likely down. Shorten the deadline, so that a silent address does not delay the
        // report that the member is unreachable.
        if refused {
            self.deadline = self.deadline.min(now + Duration::from_millis(AFTER_REFUSAL_MS));
        }
    }

    /// Returns what the driver has to do next.
    pub fn poll(&mut self, now: Instant) -> RaceStep<T> {
        if self.targets.is_empty() || now >= self.deadline {
            return RaceStep::GiveUp;
        }
        let is_busy = self.targets.iter().any(|runner| runner.attempt == Attempt::InFlight);
        let mut wake = self.deadline;
        for runner in &mut self.targets {
            let is_retry = runner.failures > 0;
            match runner.attempt {
                Attempt::InFlight => {}
                _ if is_busy && mutant::on("addresses-in-turn") => {}
                _ if is_busy && is_retry && mutant::on("retry-awaits-silent-address") => {}
                Attempt::DueAt(due) if due <= now => {
                    runner.attempt = Attempt::InFlight;
                    return RaceStep::Try(runner.target.clone());
                }
                Attempt::DueAt(due) => wake = wake.min(due),
            }
        }
        RaceStep::Wait(wake)
    }

    fn position(&self, target: &T) -> Option<usize> {
        self.targets.iter().position(|runner| runner.target == *target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::from_millis(ms)
    }

    #[test]
    fn the_first_attempts_at_a_leader_follow_quickly() {
        let millis = |ms| -> Vec<u128> {
            leader_pauses(Duration::from_millis(ms)).iter().map(Duration::as_millis).collect()
        };
        assert_eq!(millis(100), [5, 10, 20, 40, 80, 100, 100, 100, 100]);
        assert_eq!(millis(0), [0; 4]);
    }

    #[test]
    fn a_silent_address_delays_neither_another_address_nor_the_news_of_a_refusal() {
        let mut race = AddressRace::new(at(10_000), vec![Duration::from_millis(5)]);
        race.add(["name"], at(0));
        assert_eq!(race.poll(at(0)), RaceStep::Try("name"));
        race.resolved(&"name", ["silent", "closed"], at(0));
        assert_eq!(race.poll(at(0)), RaceStep::Try("silent"));
        assert_eq!(race.poll(at(0)), RaceStep::Wait(at(100)));
        assert_eq!(race.poll(at(100)), RaceStep::Try("closed"));
        race.failed(&"closed", true, at(101));
        assert_eq!(race.poll(at(101)), RaceStep::Wait(at(106)));
        assert_eq!(race.poll(at(106)), RaceStep::Try("closed"));
        race.failed(&"closed", true, at(107));
        assert_eq!(race.poll(at(107)), RaceStep::Wait(at(1107)));
        assert_eq!(race.poll(at(1107)), RaceStep::GiveUp);
    }

    #[test]
    fn the_race_ends_when_every_address_has_failed() {
        let mut race = AddressRace::new(at(10_000), Vec::new());
        race.add(["unroutable", "unroutable"], at(0));
        assert_eq!(race.poll(at(0)), RaceStep::Try("unroutable"));
        race.failed(&"unroutable", false, at(1));
        assert_eq!(race.poll(at(1)), RaceStep::GiveUp);
    }
}

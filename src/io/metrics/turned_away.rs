//! Counts the clients that the server turns away, and remembers the commonest of the recent ones.
//!
//! # Invariants
//!
//! * The memory and the work for one refusal are bounded, however many clients are refused.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use parking_lot::Mutex;

use crate::control::turned_away::{
    Cause, NamedCount, RECENT_MINUTES, RecentCount, RecentCounts, RefusedClients,
};
use crate::types::Instant;

/// The counter of refusals, with the label `cause`.
pub(crate) const TOTAL: &str = "oxkeeper_turned_away";
/// The gauge of the addresses that were recently refused, with the label `cause`.
pub(crate) const ADDRESSES: &str = "oxkeeper_turned_away_addresses";

/// The addresses, and the principals, that are tracked for one cause and minute. A client with more than one in
/// this many refusals is certain to be among them.
const TRACKED: usize = 64;

/// The names that a summary lists, which fit on one line.
const LISTED: usize = 5;

/// Finds the commonest keys of a stream, with the Space-Saving algorithm.
struct Commonest<K>(Vec<Candidate<K>>);

struct Candidate<K> {
    key: K,
    /// The occurrences since the key entered the table.
    count: u64,
    /// `count` plus the rank of the key that this one replaced, so that a newcomer is not the next to go.
    rank: u64,
}

impl<K: PartialEq> Commonest<K> {
    fn add(&mut self, key: K) {
        if let Some(known) = self.0.iter_mut().find(|candidate| candidate.key == key) {
            known.count += 1;
            known.rank += 1;
        } else if self.0.len() < TRACKED {
            self.0.push(Candidate { key, count: 1, rank: 1 });
        } else if let Some(rarest) = self.0.iter_mut().min_by_key(|candidate| candidate.rank) {
            *rarest = Candidate { key, count: 1, rank: rarest.rank + 1 };
        }
    }
}

struct Minute {
    number: u64,
    count: u64,
    addresses: Commonest<IpAddr>,
    principals: Commonest<String>,
}

#[derive(Default)]
struct Tally {
    total: u64,
    last: Instant,
    /// The recent minutes that had refusals, oldest first.
    minutes: VecDeque<Minute>,
}

impl Tally {
    fn sum<K: Ord + Clone>(&self, table: impl Fn(&Minute) -> &Commonest<K>) -> BTreeMap<K, u64> {
        let mut sums = BTreeMap::new();
        for candidate in self.minutes.iter().flat_map(|minute| &table(minute).0) {
            *sums.entry(candidate.key.clone()).or_default() += candidate.count;
        }
        sums
    }
}

/// The refusals of each [`Cause`].
#[derive(Default)]
pub(crate) struct TurnedAway([Mutex<Tally>; Cause::ALL.len()]);

impl TurnedAway {
    fn with_tally<R>(&self, cause: Cause, now: Instant, apply: impl FnOnce(&mut Tally) -> R) -> R {
        let mut tally = self.0[cause as usize].lock();
        tally.minutes.retain(|minute| minute.number + RECENT_MINUTES > minute_of(now));
        apply(&mut tally)
    }

    /// Records a refusal. The caller must have limited the length of `principal`.
    pub(crate) fn record(&self, cause: Cause, address: IpAddr, principal: Option<String>, now: Instant) {
        self.with_tally(cause, now, |tally| {
            tally.total += 1;
            tally.last = tally.last.max(now);
            let number = minute_of(now);
            if tally.minutes.back().is_none_or(|minute| minute.number < number) {
                let addresses = Commonest(Vec::new());
                let principals = Commonest(Vec::new());
                tally.minutes.push_back(Minute { number, count: 0, addresses, principals });
            }
            let Some(minute) = tally.minutes.back_mut() else { return };
            minute.count += 1;
            minute.addresses.add(address);
            if let Some(principal) = principal {
                minute.principals.add(principal);
            }
        });
    }

    /// Returns the number of refusals since the server started.
    pub(crate) fn total(&self, cause: Cause) -> u64 {
        self.0[cause as usize].lock().total
    }

    pub(crate) fn recent(&self, now: Instant) -> RecentCounts {
        let count = |tally: &mut Tally| RecentCount {
            count: tally.minutes.iter().map(|minute| minute.count).sum(),
            seconds_since_last: now.since(tally.last).as_secs(),
        };
        let all = Cause::ALL.into_iter().map(|cause| (cause, self.with_tally(cause, now, count)));
        RecentCounts(all.filter(|(_, recent)| recent.count > 0).collect())
    }

    /// Returns the recent refusals of the addresses that are tracked.
    pub(crate) fn addresses(&self, cause: Cause, now: Instant) -> BTreeMap<IpAddr, u64> {
        self.with_tally(cause, now, |tally| tally.sum(|minute| &minute.addresses))
    }

    /// Returns the commonest recent clients, without `holders`.
    pub(crate) fn clients(&self, cause: Cause, now: Instant) -> RefusedClients {
        let principals = self.with_tally(cause, now, |tally| tally.sum(|minute| &minute.principals));
        RefusedClients {
            addresses: commonest(self.addresses(cause, now)),
            principals: commonest(principals),
            holders: Vec::new(),
        }
    }
}

/// Returns the [`LISTED`] names with the highest counts, the highest first.
pub(crate) fn commonest<K: ToString>(counts: BTreeMap<K, u64>) -> Vec<NamedCount> {
    let mut all = Vec::from_iter(counts);
    all.sort_by_key(|(_, count)| Reverse(*count));
    all.into_iter().take(LISTED).map(|(key, count)| NamedCount { name: key.to_string(), count }).collect()
}

fn minute_of(time: Instant) -> u64 {
    time.millis() / 60_000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(n: u32) -> IpAddr {
        IpAddr::from(n.to_be_bytes())
    }

    fn at(seconds: u64) -> Instant {
        Instant::from_millis(seconds * 1000)
    }

    #[test]
    fn refusals_stop_being_recent_but_stay_in_the_total() {
        let record = TurnedAway::default();
        record.record(Cause::RequestSize, host(1), Some("rm".to_owned()), at(10));
        record.record(Cause::RequestSize, host(2), None, at(70));
        let recent = |seconds| record.recent(at(seconds)).0.into_iter().collect::<Vec<_>>();
        assert_eq!(recent(100), [(Cause::RequestSize, RecentCount { count: 2, seconds_since_last: 30 })]);
        assert_eq!(recent(RECENT_MINUTES * 60)[0].1.count, 1);
        assert_eq!(recent(RECENT_MINUTES * 60 + 60), []);
        assert_eq!(record.clients(Cause::RequestSize, at(1000)), RefusedClients::default());
        assert_eq!(record.total(Cause::RequestSize), 2);
    }

    #[test]
    fn a_late_culprit_stands_out_from_a_crowd_that_does_not_fit() {
        let record = TurnedAway::default();
        for n in 1..=10_000 {
            record.record(Cause::Keytab, host(n), Some(format!("user{n}")), at(1));
            if n > 5000 && n % 10 == 0 {
                record.record(Cause::Keytab, host(0), Some("hive".to_owned()), at(1));
            }
        }
        let clients = record.clients(Cause::Keytab, at(1));
        assert_eq!(clients.addresses[0], NamedCount { name: "0.0.0.0".to_owned(), count: 500 });
        assert_eq!(clients.principals[0], NamedCount { name: "hive".to_owned(), count: 500 });
        assert_eq!(clients.addresses.len(), LISTED);
        assert_eq!(record.addresses(Cause::Keytab, at(1)).len(), TRACKED);
    }
}

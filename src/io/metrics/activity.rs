//! Remembers, for each client, the work of its closed connections and what it was refused.
//!
//! Open connections count their own work, so a request that is served never touches this table.
//!
//! # Invariants
//!
//! * Clients with long sessions have a table of their own, which scripts and scanners cannot fill.
//! * Whatever does not fit is reported as lost, so that a reader never takes its absence for evidence.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::control::activity::{Activity, ClientActivity, ClientKey, Refusals, Work};
use crate::control::client_facts::ConnectedClient;

/// The clients in each of the two tables. An entry usually takes 500 bytes, and at most 10 kB.
const REMEMBERED: usize = 2048;
/// A full table forgets the clients that it has not heard of for this long.
const KEPT_MS: i64 = 15 * 60_000;
/// The least time between two scans of a full table.
const SCAN_INTERVAL_MS: i64 = 1000;
/// The different needs that are kept for one kind of refusal. A client that is always refused in one place must not
/// hide a new refusal in another.
const NEEDS: usize = 4;

/// How long the client's connection has lasted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Tenure {
    Brief,
    Settled,
}

struct Entry {
    activity: ClientActivity,
    touched_ms: i64,
}

#[derive(Default)]
struct Table {
    entries: BTreeMap<ClientKey, Entry>,
    scanned_ms: i64,
}

impl Table {
    fn entry(&mut self, client: ClientKey, now_ms: i64) -> Option<&mut ClientActivity> {
        if self.entries.len() >= REMEMBERED && !self.entries.contains_key(&client) {
            if (now_ms - self.scanned_ms).abs() >= SCAN_INTERVAL_MS {
                self.scanned_ms = now_ms;
                self.entries.retain(|_, entry| now_ms - entry.touched_ms < KEPT_MS);
            }
            if self.entries.len() >= REMEMBERED {
                return None;
            }
        }
        let new = |client: &ClientKey| Entry { activity: idle(client.clone()), touched_ms: now_ms };
        let entry = self.entries.entry(client).or_insert_with_key(new);
        entry.touched_ms = now_ms;
        Some(&mut entry.activity)
    }
}

pub(crate) fn idle(client: ClientKey) -> ClientActivity {
    ClientActivity { client, work: Work::default(), refusals: Vec::new(), subject: None }
}

#[derive(Default)]
struct Tables {
    by_tenure: [Table; 2],
    configured_ms: i64,
    lost_refusal_ms: i64,
    lost_work_ms: i64,
}

#[derive(Default)]
pub(crate) struct ActivityTable(Mutex<Tables>);

impl ActivityTable {
    /// Records that the server has started or reloaded.
    pub(crate) fn set_configured(&self, now_ms: i64) {
        self.0.lock().configured_ms = now_ms;
    }

    pub(crate) fn add_work(&self, client: ClientKey, tenure: Tenure, work: &Work, now_ms: i64) {
        let mut tables = self.0.lock();
        match tables.by_tenure[tenure as usize].entry(client, now_ms) {
            Some(activity) => activity.work.add(work),
            None => tables.lost_work_ms = now_ms,
        }
    }

    /// The caller must have limited the size of all arguments.
    pub(crate) fn add_refusal(
        &self,
        client: ClientKey,
        tenure: Tenure,
        mut new: Refusals,
        subject: Option<ConnectedClient>,
    ) {
        let mut tables = self.0.lock();
        let Some(activity) = tables.by_tenure[tenure as usize].entry(client, new.last_ms) else {
            tables.lost_refusal_ms = new.last_ms;
            return;
        };
        if subject.is_some() {
            activity.subject = subject;
        }
        let is_full = activity.refusals.iter().filter(|old| old.kind == new.kind).count() >= NEEDS;
        let same_kind = activity.refusals.iter_mut().filter(|old| old.kind == new.kind);
        let replaceable = same_kind.filter(|old| is_full || old.need == new.need);
        match replaceable.min_by_key(|old| (old.need != new.need, old.last_ms)) {
            Some(old) => {
                new.count += old.count;
                *old = new;
            }
            None => activity.refusals.push(new),
        }
    }

    /// Returns the contents of both tables, in which a client may appear twice.
    pub(crate) fn report(&self, now_ms: i64) -> Activity {
        let tables = self.0.lock();
        let entries = tables.by_tenure.iter().flat_map(|table| table.entries.values());
        Activity {
            taken_ms: now_ms,
            configured_ms: tables.configured_ms,
            lost_refusal_ms: tables.lost_refusal_ms,
            lost_work_ms: tables.lost_work_ms,
            clients: entries.map(|entry| entry.activity.clone()).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;
    use crate::control::activity::{Need, RefusalKind};

    fn host(n: usize) -> ClientKey {
        ClientKey::anonymous(IpAddr::from((n as u32).to_be_bytes()), None)
    }

    fn refusal(path: &str, last_ms: i64) -> Refusals {
        let need = Some(Need::Permission { path: path.to_owned(), bits: 1 });
        Refusals { kind: RefusalKind::Policy, count: 1, last_ms, detail: String::new(), need }
    }

    #[test]
    fn a_flood_of_scripts_is_reported_as_lost_and_leaves_room_for_long_sessions() {
        let table = ActivityTable::default();
        (0..=REMEMBERED).for_each(|n| table.add_refusal(host(n), Tenure::Brief, refusal("/", 5), None));
        table.add_refusal(host(9999), Tenure::Settled, refusal("/", 6), None);
        let report = table.report(7);
        assert_eq!((report.clients.len(), report.lost_refusal_ms), (REMEMBERED + 1, 5));
        table.add_work(host(9999), Tenure::Brief, &Work::default(), 8);
        assert_eq!(table.report(9).lost_work_ms, 8);
        table.add_work(host(9999), Tenure::Brief, &Work::default(), 5 + KEPT_MS);
        assert_eq!(table.report(9).clients.len(), 2);
    }

    #[test]
    fn the_latest_needs_are_kept_and_every_refusal_is_counted() {
        let table = ActivityTable::default();
        for (at, path) in (1..).zip(["/a", "/b", "/a", "/c", "/d", "/e", "/a"]) {
            table.add_refusal(host(1), Tenure::Settled, refusal(path, at), None);
        }
        let refusals = &table.report(9).clients[0].refusals;
        let kept: Vec<_> = refusals.iter().map(|refusal| (refusal.count, refusal.last_ms)).collect();
        assert_eq!(kept, [(3, 7), (2, 6), (1, 4), (1, 5)]);
    }
}

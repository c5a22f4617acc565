//! Counters and summaries with one value per key, such as a top-level znode or a server ID.
//!
//! # Invariants
//!
//! * Looking up an existing key takes no lock. Adding or removing keys replaces the whole map.
//! * The number of keys is limited by [`METRIC_SET_KEYS`] and their length by [`METRIC_KEY_BYTES`]. Values
//!   for all other keys are combined under [`OTHER_KEYS`].

use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use foldhash::HashMap;

use super::kinds::{Counter, Detail, Summary};
use crate::limits::METRIC_SET_KEYS;

/// Maximum length of a metric's key, in bytes. The limit is needed because each scrape prints the key on many
/// lines. Longer keys are counted under `*`.
const METRIC_KEY_BYTES: usize = 256;

/// The key under which values are recorded if their own key is too long or the table is full.
pub(crate) const OTHER_KEYS: &str = "*";

/// A copy-on-write map from key to metric.
struct KeyedTable<T> {
    entries: ArcSwap<HashMap<Arc<str>, Arc<T>>>,
    /// The metric for `OTHER_KEYS`, which is created on first use.
    other: OnceLock<Arc<T>>,
}

impl<T> KeyedTable<T> {
    fn new() -> Self {
        Self { entries: ArcSwap::default(), other: OnceLock::new() }
    }

    /// Calls `record` with the metric for `key`, which `make` creates if necessary. Uses the metric for
    /// `OTHER_KEYS` if the key cannot be inserted.
    #[inline]
    fn update(&self, key: &str, make: impl Fn() -> T, record: impl FnOnce(&T)) {
        let mut entries = self.entries.load();
        if let Some(metric) = entries.get(key) {
            return record(metric);
        }
        if entries.len() < METRIC_SET_KEYS && key.len() <= METRIC_KEY_BYTES && key != OTHER_KEYS {
            self.insert(key, &Arc::new(make()));
            entries = self.entries.load();
        }
        record(entries.get(key).unwrap_or_else(|| self.other.get_or_init(|| Arc::new(make()))));
    }

    #[cold]
    fn insert(&self, key: &str, metric: &Arc<T>) {
        self.entries.rcu(|entries| {
            let mut entries = HashMap::clone(entries);
            if entries.len() < METRIC_SET_KEYS {
                entries.entry(key.into()).or_insert_with(|| Arc::clone(metric));
            }
            entries
        });
    }

    /// While there is plenty of room, unused keys stay as they do in ZooKeeper, so that a znode that comes and
    /// goes keeps its counts.
    fn make_room(&self, is_in_use: impl Fn(&str) -> bool) {
        if self.entries.load().len() > METRIC_SET_KEYS / 2 {
            self.entries.rcu(|entries| {
                let mut entries = HashMap::clone(entries);
                entries.retain(|key, _| is_in_use(key));
                entries
            });
        }
    }

    /// Returns all keys with their metrics, sorted by key. `OTHER_KEYS` comes last if it has been used.
    fn all(&self) -> Vec<(String, Arc<T>)> {
        let entries = self.entries.load();
        let mut all: Vec<_> =
            entries.iter().map(|(key, metric)| (key.to_string(), Arc::clone(metric))).collect();
        all.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        all.extend(self.other.get().map(|metric| (OTHER_KEYS.to_owned(), Arc::clone(metric))));
        all
    }
}

/// One counter per key, like ZooKeeper's `SimpleCounterSet`.
pub struct CounterSet {
    table: KeyedTable<Counter>,
}

impl Default for CounterSet {
    fn default() -> Self {
        Self { table: KeyedTable::new() }
    }
}

impl CounterSet {
    /// Increments the counter for `key` by `n`.
    pub(crate) fn add(&self, key: &str, n: u64) {
        self.table.update(key, Counter::with_own_pool, |counter| counter.add(n));
    }

    /// Returns all keys with their counters, sorted by key.
    pub(crate) fn all(&self) -> Vec<(String, Arc<Counter>)> {
        self.table.all()
    }

    /// Removes the keys that are no longer in use, if the set is more than half full.
    pub(crate) fn make_room(&self, is_in_use: impl Fn(&str) -> bool) {
        self.table.make_room(is_in_use);
    }

    pub(super) fn reset(&self) {
        self.all().iter().for_each(|(_, c)| c.reset_own_pool());
    }
}

/// One summary per key, like ZooKeeper's `AvgMinMaxCounterSet` and `AvgMinMaxPercentileCounterSet`.
pub struct SummarySet {
    table: KeyedTable<Summary>,
    detail: Detail,
    quantiles: bool,
}

impl SummarySet {
    pub(super) fn new(detail: Detail, quantiles: bool) -> Self {
        Self { table: KeyedTable::new(), detail, quantiles }
    }

    fn new_summary(&self) -> Summary {
        Summary::with_own_pool(self.detail, self.quantiles)
    }

    /// Records `value` under `key`.
    #[inline]
    pub(crate) fn record(&self, key: &str, value: i64) {
        self.table.update(key, || self.new_summary(), |summary| summary.record(value));
    }

    /// Records `times` occurrences of `value` under `key`.
    #[inline]
    pub(crate) fn record_many(&self, key: &str, value: i64, times: usize) {
        self.table.update(key, || self.new_summary(), |summary| summary.record_many(value, times));
    }

    /// Returns all keys with their summaries, sorted by key.
    pub(crate) fn all(&self) -> Vec<(String, Arc<Summary>)> {
        self.table.all()
    }

    /// Removes the keys that are no longer in use, if the set is more than half full.
    pub(crate) fn make_room(&self, is_in_use: impl Fn(&str) -> bool) {
        self.table.make_room(is_in_use);
    }

    pub(super) fn reset(&self) {
        self.all().iter().for_each(|(_, s)| s.reset_own_pool());
    }
}

/// Returns the first component of `path`, or `None` for the root. This is the key of the `*_per_namespace`
/// metrics, as in ZooKeeper's `PathUtils.getTopNamespace`.
#[inline]
pub(crate) fn top_namespace(path: &str) -> Option<&str> {
    let rest = path.strip_prefix('/')?;
    let end = rest.bytes().position(|byte| byte == b'/').unwrap_or(rest.len());
    rest.get(..end).filter(|first| !first.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_has_its_own_value() {
        let set = SummarySet::new(Detail::Basic, false);
        set.record("b", 1);
        set.record("a", 2);
        set.record("b", 5);
        let all = set.all();
        let all: Vec<_> = all.iter().map(|(k, s)| (k.as_str(), s.read().count, s.read().sum)).collect();
        assert_eq!(all, [("a", 1, 2), ("b", 2, 6)]);
        set.reset();
        assert_eq!(set.all()[1].1.read().count, 0);
    }

    #[test]
    fn keys_past_the_bound_are_kept_together_until_there_is_room() {
        let set = CounterSet::default();
        let keys = METRIC_SET_KEYS + 300;
        for _ in 0..2 {
            for i in 0..keys {
                set.add(&format!("key{i}"), 1);
            }
        }
        let all = set.all();
        assert!(all.len() <= METRIC_SET_KEYS + 1, "{}", all.len());
        assert_eq!(all.last().map(|(k, _)| k.as_str()), Some(OTHER_KEYS));
        let total: u64 = all.iter().map(|(_, c)| c.get()).sum();
        assert_eq!(total, 2 * keys as u64);

        set.make_room(|key| key == "key7");
        set.add("new", 1);
        set.make_room(|_| false);
        let all: Vec<_> = set.all().iter().map(|(key, counter)| format!("{key}={}", counter.get())).collect();
        assert_eq!(all, ["key7=2", "new=1", "*=600"]);
    }

    #[test]
    fn a_long_key_is_not_kept() {
        let set = CounterSet::default();
        let longest = "k".repeat(METRIC_KEY_BYTES);
        set.add(&longest, 1);
        set.add(&format!("{longest}k"), 2);
        let all: Vec<_> = set.all().into_iter().map(|(key, counter)| (key, counter.get())).collect();
        assert_eq!(all, [(longest, 1), (OTHER_KEYS.to_owned(), 2)]);
    }

    #[test]
    fn the_namespace_is_the_first_path_component() {
        assert_eq!(top_namespace("/"), None);
        assert_eq!(top_namespace(""), None);
        assert_eq!(top_namespace("/a"), Some("a"));
        assert_eq!(top_namespace("/a/b/c"), Some("a"));
    }
}

//! Counters and summaries with one value per key, such as a top-level znode or a server ID.
//!
//! # Invariants
//!
//! * Looking up an existing key takes no lock. This works because entries are never removed or replaced.
//! * The number of keys is limited by [`METRIC_SET_KEYS`] and their length by [`METRIC_KEY_BYTES`]. Values
//!   for all other keys are combined under [`OTHER_KEYS`].

use std::hash::BuildHasher as _;
use std::sync::OnceLock;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use super::kinds::{Counter, Detail, Summary};
use crate::limits::{METRIC_KEY_BYTES, METRIC_SET_KEYS};

/// The key under which values are recorded if their own key is too long or the table is full.
pub(crate) const OTHER_KEYS: &str = "*";

/// Number of slots in the hash table. It is twice the maximum number of keys, which keeps probe sequences
/// short.
const TABLE_SLOTS: usize = METRIC_SET_KEYS * 2;
/// Maximum number of slots that a lookup examines.
const MAX_PROBES: usize = 32;

struct KeyedEntry<T> {
    key: Box<str>,
    value: T,
}

/// An insert-only hash table from key to metric, with open addressing and linear probing.
struct KeyedTable<T> {
    hasher: foldhash::fast::RandomState,
    slots: Box<[OnceLock<Box<KeyedEntry<T>>>]>,
    /// Number of occupied slots.
    keys: AtomicUsize,
    /// The metric for `OTHER_KEYS`, which is created on first use.
    other: OnceLock<T>,
}

impl<T> KeyedTable<T> {
    fn new() -> Self {
        Self {
            hasher: foldhash::fast::RandomState::default(),
            slots: (0..TABLE_SLOTS).map(|_| OnceLock::new()).collect(),
            keys: AtomicUsize::new(0),
            other: OnceLock::new(),
        }
    }

    /// Returns the metric for `key`, and creates it with `make` if necessary. Returns the metric for
    /// `OTHER_KEYS` if the key cannot be inserted.
    #[inline]
    fn entry(&self, key: &str, make: impl Fn() -> T) -> &T {
        let start = self.hasher.hash_one(key) as usize;
        for probe in 0..MAX_PROBES {
            let Some(cell) = self.slots.get(start.wrapping_add(probe) % TABLE_SLOTS) else {
                break;
            };
            let entry = match cell.get() {
                Some(entry) => entry,
                // An empty slot ends the probe sequence, so the key is new. Insert it only if the limits
                // allow.
                None if self.keys.load(Relaxed) >= METRIC_SET_KEYS || key.len() > METRIC_KEY_BYTES => break,
                None => cell.get_or_init(|| {
                    self.keys.fetch_add(1, Relaxed);
                    let key = key.into();
                    Box::new(KeyedEntry { key, value: make() })
                }),
            };
            // Compare the key even after `get_or_init`, because another thread may have filled the slot with
            // a different key first.
            if &*entry.key == key {
                return &entry.value;
            }
        }
        self.other.get_or_init(make)
    }

    /// Returns all keys with their metrics, sorted by key. `OTHER_KEYS` comes last if it has been used.
    fn all(&self) -> Vec<(&str, &T)> {
        let entries = self.slots.iter().filter_map(OnceLock::get);
        let mut all: Vec<_> = entries.map(|e| (&*e.key, &e.value)).collect();
        all.sort_unstable_by_key(|(key, _)| *key);
        all.extend(self.other.get().map(|value| (OTHER_KEYS, value)));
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
        self.table.entry(key, Counter::with_own_pool).add(n);
    }

    /// Returns all keys with their counters, sorted by key.
    pub(crate) fn all(&self) -> Vec<(&str, &Counter)> {
        self.table.all()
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

    /// Returns the summary for `key`, and creates it if necessary. A caller that records often can keep the
    /// reference to avoid repeated lookups.
    #[inline]
    pub(crate) fn entry(&self, key: &str) -> &Summary {
        self.table.entry(key, || Summary::with_own_pool(self.detail, self.quantiles))
    }

    /// Records `value` under `key`.
    #[inline]
    pub(crate) fn record(&self, key: &str, value: i64) {
        self.entry(key).record(value);
    }

    /// Records `times` occurrences of `value` under `key`.
    #[inline]
    pub(crate) fn record_many(&self, key: &str, value: i64, times: usize) {
        self.entry(key).record_many(value, times);
    }

    /// Returns all keys with their summaries, sorted by key.
    pub(crate) fn all(&self) -> Vec<(&str, &Summary)> {
        self.table.all()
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
        let all: Vec<_> = set.all().iter().map(|(k, s)| (*k, s.read().count, s.read().sum)).collect();
        assert_eq!(all, [("a", 1, 2), ("b", 2, 6)]);
        set.reset();
        assert_eq!(set.entry("b").read().count, 0);
    }

    #[test]
    fn keys_past_the_bound_are_kept_together() {
        let set = CounterSet::default();
        let keys = METRIC_SET_KEYS + 300;
        for _ in 0..2 {
            for i in 0..keys {
                set.add(&format!("key{i}"), 1);
            }
        }
        let all = set.all();
        assert!(all.len() <= METRIC_SET_KEYS + 1, "{}", all.len());
        assert_eq!(all.last().map(|(k, _)| *k), Some(OTHER_KEYS));
        let total: u64 = all.iter().map(|(_, c)| c.get()).sum();
        assert_eq!(total, 2 * keys as u64);
    }

    #[test]
    fn a_long_key_is_not_kept() {
        let set = CounterSet::default();
        let longest = "k".repeat(METRIC_KEY_BYTES);
        set.add(&longest, 1);
        set.add(&format!("{longest}k"), 2);
        let all: Vec<_> = set.all().into_iter().map(|(key, counter)| (key, counter.get())).collect();
        assert_eq!(all, [(longest.as_str(), 1), (OTHER_KEYS, 2)]);
    }

    #[test]
    fn the_namespace_is_the_first_path_component() {
        assert_eq!(top_namespace("/"), None);
        assert_eq!(top_namespace(""), None);
        assert_eq!(top_namespace("/a"), Some("a"));
        assert_eq!(top_namespace("/a/b/c"), Some("a"));
    }
}

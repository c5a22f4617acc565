//! Estimates the most frequent keys in bounded memory, to find the busiest clients and path prefixes.
//!
//! This is the Space-Saving algorithm (Metwally et al., 2005). When the sketch is full, a new key replaces
//! the key with the lowest count and inherits that count as its possible error.
//!
//! # Invariants
//!
//! * The sketch holds at most [`TOP_KEYS`] keys, and each is truncated to [`TOP_TEXT`] bytes.
//! * A key that accounts for more than one in [`TOP_KEYS`] samples is in the sketch. Its count is too high by
//!   at most its `error`.
//! * Adding a sample never blocks. If the sketch is locked, the sample is dropped.

use parking_lot::Mutex;

use crate::limits::{TOP_HALVED_AT, TOP_KEYS, TOP_TEXT};

/// A key and its estimated frequency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyCount {
    pub key: String,
    /// An upper bound on the number of occurrences.
    pub count: u64,
    /// The maximum amount by which `count` overestimates.
    pub error: u64,
}

/// A Space-Saving sketch of the most frequent keys.
#[derive(Default)]
pub struct Top {
    entries: Mutex<Vec<KeyCount>>,
}

/// Returns the longest prefix of `text` that has at most `most` bytes and ends at a character boundary.
pub(super) fn truncate(text: &str, most: usize) -> &str {
    let mut end = text.len().min(most);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
}

impl Top {
    /// Records `weight` occurrences of `key`.
    pub(crate) fn add(&self, key: &str, weight: u64) {
        let Some(mut seen) = self.entries.try_lock() else { return };
        let key = truncate(key, TOP_TEXT);
        if let Some(known) = seen.iter_mut().find(|s| s.key == key) {
            known.count += weight;
            if known.count >= TOP_HALVED_AT {
                // Halve all counts, so that old traffic gradually loses weight against recent traffic.
                seen.iter_mut().for_each(|s| (s.count, s.error) = (s.count / 2, s.error / 2));
            }
            return;
        }
        if seen.len() < TOP_KEYS {
            seen.push(KeyCount { key: key.to_owned(), count: weight, error: 0 });
        } else if let Some(least) = seen.iter_mut().min_by_key(|s| s.count) {
            // The new key may have been evicted earlier, with a count no higher than the current minimum.
            // Starting from that minimum keeps the count an upper bound.
            let error = least.count;
            *least = KeyCount { key: key.to_owned(), count: error + weight, error };
        }
    }

    /// Returns up to `most` keys, the most frequent first.
    pub(crate) fn most_frequent(&self, most: usize) -> Vec<KeyCount> {
        let mut seen = self.entries.lock().clone();
        seen.sort_unstable_by(|a, b| b.count.cmp(&a.count).then_with(|| a.key.cmp(&b.key)));
        seen.truncate(most);
        seen
    }
}

/// Returns the first two components of a path. In the znode layouts of Hadoop components, they identify the
/// owner of the data.
pub(crate) fn prefix(path: &str) -> &str {
    let second = path.char_indices().filter(|(_, c)| *c == '/').nth(2);
    second.map_or(path, |(at, _)| path.get(..at).unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequent_keys_survive_many_rare_keys() {
        let top = Top::default();
        for n in 0..20_000u64 {
            top.add(&format!("rare{n}"), 1);
            if n % 4 == 0 {
                top.add("often", 1);
            }
            if n % 8 == 0 {
                top.add("less", 1);
            }
        }
        let first = top.most_frequent(2);
        assert_eq!(first.iter().map(|s| s.key.as_str()).collect::<Vec<_>>(), ["often", "less"]);
        assert!(first[0].count >= 5000 && first[0].count - first[0].error <= 5000, "{first:?}");
        assert_eq!(top.most_frequent(usize::MAX).len(), TOP_KEYS);
    }

    #[test]
    fn keys_are_bounded_and_old_counts_fade() {
        let top = Top::default();
        top.add(&"é".repeat(TOP_TEXT), 3);
        assert!(top.most_frequent(1)[0].key.len() <= TOP_TEXT);
        top.add("a", TOP_HALVED_AT - 1);
        top.add("a", 1);
        assert_eq!(top.most_frequent(2).iter().map(|s| s.count).collect::<Vec<_>>(), [TOP_HALVED_AT / 2, 1]);
    }

    #[test]
    fn a_prefix_has_two_components() {
        let all = ["/", "/a", "/a/b", "/a/b/c/d", "", "/a//b"].map(prefix);
        assert_eq!(all, ["/", "/a", "/a/b", "/a/b", "", "/a/"]);
    }
}

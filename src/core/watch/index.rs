//! A sharded hash index that maps keys to record numbers.
//!
//! The index does not store keys. Each entry holds only the record number and a 32-bit *tag* taken from the
//! key's hash. When a tag matches, the caller compares the real key.
//!
//! Each shard grows and shrinks independently and rehashes from the stored tags alone, so no single change
//! has to rehash the whole index or read any records.

use hashbrown::HashTable;

/// Number of shards, which must be a power of two. With 10 million records, growing one shard moves about
/// 10,000 entries.
const SHARDS: usize = 1024;

/// A shard is shrunk only if its capacity is greater than this.
const SHRINK_THRESHOLD: usize = 64;

/// Number of entries that are [prefetched](Index::prefetch) together.
pub(super) const PREFETCHED: usize = 32;

#[derive(Clone, Copy, Debug)]
struct TaggedRecord {
    number: u32,
    tag: u32,
}

#[derive(Debug)]
pub(super) struct Index {
    shards: Vec<HashTable<TaggedRecord>>,
    len: usize,
}

/// Selects a shard from the upper 32 bits of a hash. The lower 32 bits are stored as the tag.
fn shard(hash: u64) -> usize {
    (hash >> 32) as usize & (SHARDS - 1)
}

/// Expands a tag to the 64-bit hash that `HashTable` expects. The table uses both the lowest and the highest
/// bits of a hash, so the tag is repeated in both halves.
fn spread(tag: u32) -> u64 {
    u64::from(tag) << 32 | u64::from(tag)
}

impl Index {
    pub(super) fn new() -> Index {
        Index { shards: (0..SHARDS).map(|_| HashTable::new()).collect(), len: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Looks up a key by its hash. `is` is called for each candidate record number and must return whether
    /// that record has the key.
    #[inline]
    pub(super) fn find(&self, hash: u64, is: impl Fn(u32) -> bool) -> Option<u32> {
        let tag = hash as u32;
        let found = self.shards[shard(hash)].find(spread(tag), |e| e.tag == tag && is(e.number));
        found.map(|e| e.number)
    }

    /// Brings an entry into the processor's cache.
    ///
    /// Connections' threads add watches and the core's thread removes them, so even in a small index most lookups
    /// miss the cache. The processor overlaps the misses of a short loop that writes nothing to the index.
    #[inline]
    pub(super) fn prefetch(&self, hash: u64) {
        std::hint::black_box(self.find(hash, |_| true));
    }

    /// Inserts a record number. The caller must ensure that its key is not in the index yet.
    pub(super) fn insert(&mut self, hash: u64, number: u32) {
        let entry = TaggedRecord { number, tag: hash as u32 };
        self.shards[shard(hash)].insert_unique(spread(entry.tag), entry, |e| spread(e.tag));
        self.len += 1;
    }

    /// Removes a record number. Panics if it is not in the index.
    pub(super) fn remove(&mut self, hash: u64, number: u32) {
        let shard = &mut self.shards[shard(hash)];
        let Ok(entry) = shard.find_entry(spread(hash as u32), |e| e.number == number) else {
            panic!("record {number} is not indexed");
        };
        entry.remove();
        self.len -= 1;
        if shard.capacity() > SHRINK_THRESHOLD && shard.len() < shard.capacity() / 8 {
            shard.shrink_to(shard.len() * 2, |e| spread(e.tag));
        }
    }
}

#[cfg(test)]
impl Index {
    /// Returns the total capacity of all shards.
    pub(super) fn capacity(&self) -> usize {
        self.shards.iter().map(HashTable::capacity).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_shrink_after_their_entries_are_removed() {
        let hash = |number: u32| u64::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut index = Index::new();
        (0..400_000).for_each(|number| index.insert(hash(number), number));
        assert!((0..400_000).all(|number| index.find(hash(number), |n| n == number) == Some(number)));
        (0..400_000).for_each(|number| index.remove(hash(number), number));
        assert!(index.len() == 0 && index.capacity() <= SHARDS * SHRINK_THRESHOLD, "{}", index.capacity());
    }
}

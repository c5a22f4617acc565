//! A sharded hash index that maps keys to 32-bit numbers. The store uses it to find a node by (parent, name),
//! and the ACL table to find a slot by ACL or by ID.
//!
//! The index does not store keys. Each entry holds only the number and a 32-bit *tag* taken from the key's
//! hash. When a tag matches, the caller compares the real key.
//!
//! Each shard grows independently and rehashes from the stored tags alone, so no single write has to rehash
//! the whole index or read any names. The hash function is seeded, so that clients cannot predict which names
//! collide.

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use std::hash::{BuildHasher, Hash, Hasher};

/// Number of shards, which must be a power of two. With 10 million nodes, growing one shard moves about
/// 10,000 entries.
const SHARDS: usize = 1024;

/// A shard shrinks when it has more than this many buckets per entry.
const SPARSE: usize = 8;

/// Number of entries that [`Index::insert_consecutive`] brings into the processor's cache together.
const PREFETCHED: usize = 64;

/// The hash of a key. The upper 32 bits select the shard, and the lower 32 bits are stored as the tag.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyHash(u64);

impl KeyHash {
    #[inline]
    pub(super) fn of_child(seed: u64, parent: u32, name: &[u8]) -> KeyHash {
        let state = FixedState::with_seed(seed);
        let mut h = state.build_hasher();
        h.write_u32(parent);
        h.write(name);
        KeyHash(h.finish())
    }

    fn shard(self) -> usize {
        (self.0 >> 32) as usize & (SHARDS - 1)
    }

    fn tag(self) -> u32 {
        self.0 as u32
    }
}

#[derive(Clone, Copy, Debug)]
struct TaggedNumber {
    number: u32,
    tag: u32,
}

/// Expands a tag to the 64-bit hash that `HashTable` expects. The table uses both the lowest and the highest
/// bits of a hash, so the tag is repeated in both halves.
fn spread(tag: u32) -> u64 {
    u64::from(tag) << 32 | u64::from(tag)
}

#[derive(Debug)]
pub(super) struct Index {
    shards: Vec<HashTable<TaggedNumber>>,
    seed: u64,
}

impl Index {
    pub(super) fn new(seed: u64) -> Index {
        Index { shards: (0..SHARDS).map(|_| HashTable::new()).collect(), seed }
    }

    #[inline]
    pub(super) fn hash(&self, parent: u32, name: &[u8]) -> KeyHash {
        KeyHash::of_child(self.seed, parent, name)
    }

    pub(super) fn hash_of(&self, key: impl Hash) -> KeyHash {
        KeyHash(FixedState::with_seed(self.seed).hash_one(key))
    }

    /// Looks up a key by its hash. `is` is called for each candidate number and must return whether that
    /// number has the key.
    #[inline]
    pub(super) fn find(&self, hash: KeyHash, is: impl Fn(u32) -> bool) -> Option<u32> {
        let tag = hash.tag();
        let found = self.shards[hash.shard()].find(spread(tag), |e| e.tag == tag && is(e.number));
        found.map(|e| e.number)
    }

    /// Inserts a number. The caller must ensure that its key is not in the index yet.
    pub(super) fn insert(&mut self, hash: KeyHash, number: u32) {
        let entry = TaggedNumber { number, tag: hash.tag() };
        self.shards[hash.shard()].insert_unique(spread(entry.tag), entry, |e| spread(e.tag));
    }

    pub(super) fn remove(&mut self, hash: KeyHash, number: u32) {
        let shard = &mut self.shards[hash.shard()];
        if let Ok(entry) = shard.find_entry(spread(hash.tag()), |e| e.number == number) {
            entry.remove();
        }
        if shard.num_buckets() > SPARSE * shard.len().max(SPARSE) {
            shard.shrink_to(2 * shard.len(), |e| spread(e.tag));
        }
    }

    /// Brings entries into the processor's cache.
    ///
    /// In a large index, nearly every lookup misses the cache. The processor overlaps the misses of a short
    /// loop that writes nothing to the index.
    pub(super) fn prefetch(&self, hashes: &[KeyHash]) {
        for &hash in hashes {
            std::hint::black_box(self.find(hash, |_| true));
        }
    }

    /// Inserts one number for each hash, counting from `first`. Skips and returns the numbers whose keys may
    /// be in the index already.
    pub(super) fn insert_consecutive(&mut self, first: u32, hashes: &[KeyHash]) -> Vec<u32> {
        let mut collisions = Vec::new();
        let mut numbers = first..;
        for group in hashes.chunks(PREFETCHED) {
            self.prefetch(group);
            for (&hash, number) in group.iter().zip(&mut numbers) {
                match self.find(hash, |_| true) {
                    Some(_) => collisions.push(number),
                    None => self.insert(hash, number),
                }
            }
        }
        collisions
    }
}

#[cfg(test)]
impl Index {
    pub(super) fn len(&self) -> usize {
        self.shards.iter().map(HashTable::len).sum()
    }
}

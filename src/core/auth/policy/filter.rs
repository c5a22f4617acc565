//! A quick test that rules out most paths before their policies are looked up.

const BUCKETS: usize = 1024;

/// A Bloom filter of subtrees, with one hash of the first eight bytes of a path's first component.
#[derive(Debug, Default)]
pub(super) struct SubtreeFilter([u64; BUCKETS / 64]);

impl SubtreeFilter {
    pub(super) fn insert(&mut self, root: &str) {
        if root == "/" {
            self.0.fill(u64::MAX);
        }
        let bucket = bucket_of(root.as_bytes());
        self.0[bucket / 64] |= 1 << (bucket % 64);
    }

    /// Returns false only if `path` is in none of the subtrees. The path need not be valid.
    #[inline]
    pub(super) fn may_contain(&self, path: &[u8]) -> bool {
        let bucket = bucket_of(path);
        self.0[bucket / 64] & (1 << (bucket % 64)) != 0
    }
}

#[inline]
fn bucket_of(path: &[u8]) -> usize {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    const SLASHES: u64 = u64::from_le_bytes([b'/'; 8]);
    /// The multiplier of Fibonacci hashing.
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;

    // A short path is padded with slashes, and then every slash becomes a zero byte.
    let name = path.get(1..).unwrap_or_default();
    let padded = match name.first_chunk() {
        Some(bytes) => u64::from_le_bytes(*bytes),
        None => name.iter().rev().fold(SLASHES, |word, byte| (word << 8) | u64::from(*byte)),
    };
    let word = padded ^ SLASHES;
    // The lowest bit that is set in `zeros` is the top bit of the first zero byte. The bytes after it are dropped.
    let zeros = word.wrapping_sub(ONES) & !word & (ONES << 7);
    let component = word & (zeros ^ zeros.wrapping_sub(1));
    (component.wrapping_mul(GOLDEN_RATIO) >> (u64::BITS - BUCKETS.ilog2())) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_root_of_any_length_covers_its_descendants_and_few_other_paths() {
        for name in ["a", ".", "0", "é", "¯"].iter().flat_map(|letter| (1..12).map(|n| letter.repeat(n))) {
            let mut filter = SubtreeFilter::default();
            filter.insert(&format!("/{name}"));
            for rest in ["", "/", "/.", "//", "/é", "/x/y", "/a-long-child/below"] {
                assert!(filter.may_contain(format!("/{name}{rest}").as_bytes()), "/{name}{rest}");
            }
            assert!((0..100).filter(|n| filter.may_contain(format!("/app{n}/x").as_bytes())).count() < 5);
        }
    }

    #[test]
    fn the_whole_tree_covers_invalid_paths_too() {
        let mut filter = SubtreeFilter::default();
        filter.insert("/");
        assert!([&b""[..], b"/", b"relative", b"/\xff"].iter().all(|path| filter.may_contain(path)));
    }
}

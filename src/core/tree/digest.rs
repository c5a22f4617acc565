//! Computes znode digests in ZooKeeper's digest version 2 (`DigestCalculator`, `AdHash`).
//!
//! A node's digest is the CRC-32 of its path, its data and its 60-byte stat. The tree digest is the wrapping
//! sum of all node digests. A change therefore only has to subtract the node's old digest and add its new
//! one, however large the tree is.
//!
//! Two special cases match ZooKeeper:
//!
//! * The root is hashed with an empty path, even when it is addressed as `/`.
//! * Nodes below `/zookeeper/` are excluded, because each server updates the quota usage there on its own,
//!   without a transaction.

use crate::types::StatPersisted;
use crc32fast::Hasher;
use std::sync::LazyLock;

/// Length of an encoded stat in the digest's input, in bytes.
const STAT_BYTES: usize = 60;
/// Inputs up to this many bytes are copied into a stack buffer and checksummed in one pass.
const BUFFER_BYTES: usize = 256;
/// Minimum input length, in bytes, for which `crc32fast` uses its SIMD implementation.
const SIMD_MIN_BYTES: usize = 128;
/// Block size of the SIMD implementation, in bytes. Input that does not fill a block is processed one byte at
/// a time.
const SIMD_BLOCK_BYTES: usize = 16;
/// The initial value that sets the CRC register to zero (`crc32fast` inverts it). Leading zero bytes do not
/// change a register that is zero.
const ZERO_REGISTER: u32 = u32::MAX;

/// Returns the digest of a node. The path `/` is hashed as the empty path.
pub(crate) fn of(path: &str, data: Option<&[u8]>, stat: &StatPersisted) -> u32 {
    let path = if path == "/" { "" } else { path };
    let path = path.as_bytes();
    let data = data.unwrap_or_default();
    let len = path.len() + data.len() + STAT_BYTES;
    if len > BUFFER_BYTES {
        let mut crc = Hasher::new();
        [path, data, &encode_stat(stat)].into_iter().for_each(|part| crc.update(part));
        return crc.finalize();
    }
    // Pad the input with leading zeros, so that all of it goes through the SIMD implementation. Standard
    // CRC-32 starts with a register of all ones, for which the padding would change the result. Starting from
    // a zero register and inverting the first four bytes of the real input gives the same checksum, and makes
    // leading zeros irrelevant.
    let padded = len.next_multiple_of(SIMD_BLOCK_BYTES).max(SIMD_MIN_BYTES);
    let mut room = [0u8; BUFFER_BYTES];
    // The input ends with the buffer, so that the stat is encoded in place at a constant offset.
    let start = BUFFER_BYTES - len;
    let (front, to_stat) = room.split_at_mut(BUFFER_BYTES - STAT_BYTES);
    to_stat.copy_from_slice(&encode_stat(stat));
    let (to_path, to_data) = front[start..].split_at_mut(path.len());
    to_path.copy_from_slice(path);
    to_data.copy_from_slice(data);
    room[start..start + 4].iter_mut().for_each(|byte| *byte = !*byte);
    sum_from_zero(&room[BUFFER_BYTES - padded..])
}

/// Returns the new digest of a node whose stat has changed while its path and data have not.
///
/// CRC-32 is linear, so the new digest follows from the old one and the XOR of the two stats. The path and
/// data do not have to be read again.
pub(crate) fn with_changed_stat(digest: u32, before: &StatPersisted, after: &StatPersisted) -> u32 {
    let mut difference = [0u8; STAT_BYTES.next_multiple_of(SIMD_BLOCK_BYTES)];
    let (_, bytes) = difference.split_at_mut(STAT_BYTES.next_multiple_of(SIMD_BLOCK_BYTES) - STAT_BYTES);
    for ((byte, a), b) in bytes.iter_mut().zip(encode_stat(before)).zip(encode_stat(after)) {
        *byte = a ^ b;
    }
    digest ^ !sum_from_zero(&difference)
}

/// Computes a CRC-32 starting from a zero register instead of the usual all-ones register.
#[inline(always)]
fn sum_from_zero(message: &[u8]) -> u32 {
    // Creating a hasher checks the processor's features, whereas cloning one does not.
    static INITIAL: LazyLock<Hasher> = LazyLock::new(|| Hasher::new_with_initial(ZERO_REGISTER));
    let mut crc = Hasher::clone(&INITIAL);
    crc.update(message);
    crc.finalize()
}

/// Encodes a stat in the field order of the digest. Here pzxid is the third field, whereas in a snapshot it
/// is the last.
#[inline(always)]
fn encode_stat(s: &StatPersisted) -> [u8; STAT_BYTES] {
    let mut b = [0u8; STAT_BYTES];
    b[0..8].copy_from_slice(&s.czxid.to_be_bytes());
    b[8..16].copy_from_slice(&s.mzxid.to_be_bytes());
    b[16..24].copy_from_slice(&s.pzxid.to_be_bytes());
    b[24..32].copy_from_slice(&s.ctime.to_be_bytes());
    b[32..40].copy_from_slice(&s.mtime.to_be_bytes());
    b[40..44].copy_from_slice(&s.version.to_be_bytes());
    b[44..48].copy_from_slice(&s.cversion.to_be_bytes());
    b[48..52].copy_from_slice(&s.aversion.to_be_bytes());
    b[52..60].copy_from_slice(&s.ephemeral_owner.to_be_bytes());
    b
}

/// Returns whether the node at `path` is excluded from the tree digest.
pub(crate) fn excluded(path: &str) -> bool {
    path.starts_with("/zookeeper/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_empty_tree_of_java_has_this_digest() {
        let zero = StatPersisted::default();
        let sum = i64::from(of("/", Some(b""), &zero)) + i64::from(of("/zookeeper", Some(b""), &zero));
        assert_eq!(sum, 0x51c6_d660);
    }

    fn stats() -> [StatPersisted; 3] {
        let one = StatPersisted { czxid: 1, pzxid: 2, version: 3, ephemeral_owner: -4, ..Default::default() };
        let two = StatPersisted { mzxid: i64::MIN, ctime: -1, cversion: i32::MAX, aversion: -1, ..one };
        [StatPersisted::default(), one, two]
    }

    #[test]
    fn it_is_the_crc_of_path_data_and_stat_whatever_their_length() {
        for (stat, path) in stats().iter().zip(["", "/a", "/a/long/path/to/somewhere"]) {
            for len in 0..400usize {
                let data: Vec<u8> = (0..len).map(|i| (i * 7) as u8).collect();
                let whole = [path.as_bytes(), &data, &encode_stat(stat)].concat();
                assert_eq!(of(path, Some(&data), stat), crc32fast::hash(&whole), "{path} and {len} bytes");
            }
            assert_eq!(of(path, None, stat), of(path, Some(b""), stat));
        }
    }

    #[test]
    fn updating_for_a_changed_stat_equals_recomputing() {
        for before in &stats() {
            for after in &stats() {
                let from = of("/a/b", Some(b"data"), before);
                let to = of("/a/b", Some(b"data"), after);
                assert_eq!(with_changed_stat(from, before, after), to);
            }
        }
    }

    #[test]
    fn only_what_is_below_zookeeper_is_excluded() {
        assert!(excluded("/zookeeper/config"));
        assert!(!excluded("/zookeeper"));
        assert!(!excluded("/zookeeperx/a"));
    }
}

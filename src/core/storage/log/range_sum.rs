//! Computes the Adler-32 checksum of any range of a segment, in amortized time that does not depend on the
//! length of the range.
//!
//! After an invalid record, recovery searches for later records by trying every position that looks like the
//! start of one. Znode data can contain such a pattern every few bytes, each with a length that spans most of
//! the file, so reading every candidate would take quadratic time. Instead, the checksum of a range is
//! derived from two prefix checksums: one up to the start of the range and one up to its end.

use std::io;

use simd_adler32::Adler32;

use crate::disk::DiskFile;

/// Spacing of the cached prefix checksums, in bytes.
const BLOCK: usize = 512;

/// The modulus of both halves of Adler-32.
const MODULUS: u64 = 65521;

pub(super) struct RangeSums<'a, F> {
    file: &'a F,
    start: u64,
    /// Element `n` is the checksum of the first `n` blocks after `start`. It grows on demand.
    prefixes: Vec<u32>,
}

impl<'a, F: DiskFile> RangeSums<'a, F> {
    /// Prepares to compute the checksums of ranges that begin at or after `start`.
    pub(crate) fn new(file: &'a F, start: u64) -> Self {
        RangeSums { file, start, prefixes: vec![Adler32::new().finish()] }
    }

    /// Returns the checksum of the `len` bytes at `offset`.
    pub(crate) fn checksum(&mut self, offset: u64, len: u64) -> io::Result<u32> {
        let halves = |sum: u32| (u64::from(sum & 0xffff), u64::from(sum >> 16));
        let (a_before, b_before) = halves(self.prefix(offset)?);
        let (a_after, b_after) = halves(self.prefix(offset + len)?);
        // In Adler-32, `a` is 1 plus the sum of all bytes, and `b` is the sum of the values of `a` after each
        // byte. The bytes before the range add their sum to `a` once, and to `b` once for each of the `len`
        // bytes in the range. Subtract both contributions. Multiples of `MODULUS` are added to avoid
        // underflow.
        let bytes_before = a_before + MODULUS - 1;
        let a = (a_after + 2 * MODULUS - bytes_before) % MODULUS;
        let raised = len % MODULUS * bytes_before % MODULUS;
        let b = (b_after + 2 * MODULUS - b_before - raised) % MODULUS;
        Ok((b << 16 | a) as u32)
    }

    /// Returns the checksum of the bytes from `start` to `end`.
    fn prefix(&mut self, end: u64) -> io::Result<u32> {
        let blocks = ((end - self.start) / BLOCK as u64) as usize;
        while self.prefixes.len() <= blocks {
            let next = self.extend(self.prefixes.len() - 1, BLOCK)?;
            self.prefixes.push(next);
        }
        self.extend(blocks, ((end - self.start) % BLOCK as u64) as usize)
    }

    /// Returns the checksum of the first `blocks` blocks plus the next `len` bytes. The checksum of those
    /// blocks must already be cached.
    fn extend(&self, blocks: usize, len: usize) -> io::Result<u32> {
        let mut buffer = [0; BLOCK];
        let (bytes, _) = buffer.split_at_mut(len);
        // If the file has shrunk, the unread part of the buffer stays zero and the checksum will not match.
        self.file.read_at(bytes, self.start + (blocks * BLOCK) as u64)?;
        let mut sum = Adler32::from_checksum(*self.prefixes.get(blocks).expect("the prefix is known"));
        sum.write(bytes);
        Ok(sum.finish())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::read::tests::segment;
    use super::*;
    use crate::disk::Disk as _;

    proptest! {
        #[test]
        fn a_range_has_the_checksum_of_its_bytes(
            seed in any::<u32>(),
            start in 0..1000usize,
            skipped in 0..3000usize,
            len in prop_oneof![0..2000usize, 65_000..67_000usize],
        ) {
            let offset = start + skipped;
            let byte = |n: u32| (n.wrapping_mul(seed) >> 13) as u8;
            let bytes: Vec<u8> = (0..(offset + len) as u32).map(byte).collect();
            let (disk, path) = segment(&[], 0);
            disk.damage(&path, |file| file.clone_from(&bytes));
            let file = disk.open_read(&path).unwrap();
            let sum = RangeSums::new(&file, start as u64).checksum(offset as u64, len as u64).unwrap();
            prop_assert_eq!(sum, simd_adler32::adler32(&&bytes[offset..]));
        }
    }
}

//! The byte layout of a log segment: its header, the framing of records, and the preallocated size.
//!
//! All three match `FileTxnLog` and `FilePadding` of ZooKeeper 3.9.5 byte for byte.

use crate::limits::LOG_ENTRY_MIN_BYTES;
use crate::types::{Zxid, mutant};

/// Size of the segment header, which holds the magic number, the format version and the database id.
pub const HEADER: usize = 16;
/// Size of the framing around an entry: the checksum, the length and the end-of-record byte.
pub const FRAME: usize = 13;
/// Size of the framing before an entry: an 8-byte checksum and a 4-byte length.
pub(crate) const FRAME_HEAD: usize = 12;
/// The magic number at the start of a segment.
pub const MAGIC: [u8; 4] = *b"ZKLG";
/// The only existing format version. ZooKeeper does not check it when reading.
pub(crate) const VERSION: i32 = 2;
/// The end-of-record byte.
pub const END: u8 = b'B';

/// Number of bytes of an entry that are copied at a time.
///
/// glibc copies more than about 2 KiB with `rep movsb`, which AMD processors run over ten times slower if the
/// destination is 1 to 31 bytes further into its page than the source. A large entry and the buffer for its record
/// both start at a page boundary, so [`FRAME_HEAD`] causes exactly that.
const COPIED_AT_ONCE: usize = 2048;

/// Returns the header for a new segment.
pub fn header() -> [u8; HEADER] {
    let mut h = [0; HEADER];
    h[..4].copy_from_slice(&MAGIC);
    h[4..8].copy_from_slice(&VERSION.to_be_bytes());
    h
}

/// Appends `entry` to `out` as a record, and returns its checksum.
pub fn frame(entry: &[u8], out: &mut Vec<u8>) -> u32 {
    let sum = simd_adler32::adler32(&entry);
    out.reserve(entry.len() + FRAME);
    // Java stores the 32-bit checksum in a `long`.
    out.extend_from_slice(&u64::from(sum).to_be_bytes());
    out.extend_from_slice(&(entry.len() as u32).to_be_bytes());
    entry.chunks(COPIED_AT_ONCE).for_each(|chunk| out.extend_from_slice(chunk));
    out.push(END);
    sum
}

/// Returns the zxid of an entry. It follows the session id and the xid in the transaction header.
pub(crate) fn entry_zxid(entry: &[u8]) -> Option<Zxid> {
    let bytes = entry.get(12..20)?;
    Some(Zxid(i64::from_be_bytes(bytes.try_into().ok()?)))
}

/// The result of [`parse`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ParsedRecord<'a> {
    /// A valid record, given as its checksum and its entry.
    Record(u32, &'a [u8]),
    /// The regular end of the segment: zero padding or the end of the file.
    End,
    /// The buffer is too short. It must hold at least this many bytes in total.
    NeedMore(usize),
    /// The bytes are not a valid record.
    Invalid(RecordFlaw),
}

/// The reason why a record is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecordFlaw {
    /// The file ends in the middle of the record.
    Short,
    /// The length is negative, or too small for a transaction.
    Length,
    /// The checksum does not match the entry.
    Checksum,
    /// The end-of-record byte is missing.
    Unclosed,
    /// The length is zero, but the checksum is not.
    Empty,
}

impl RecordFlaw {
    /// Returns a description for use in error messages.
    pub fn text(self) -> &'static str {
        match self {
            RecordFlaw::Short => "the file ends in the middle of a record",
            RecordFlaw::Length => "a record has an invalid length",
            RecordFlaw::Checksum => "the checksum of a record does not match",
            RecordFlaw::Unclosed => "a record lacks its end-of-record byte",
            RecordFlaw::Empty => "a record has a checksum but no data",
        }
    }
}

/// Parses the record at the start of `bytes`. `left` is the number of bytes from that position to the end of
/// the file.
pub(crate) fn parse(bytes: &[u8], left: u64) -> ParsedRecord<'_> {
    if left == 0 {
        return ParsedRecord::End;
    }
    if left < FRAME_HEAD as u64 {
        // The padding at the end of the file can be shorter than a checksum and length. That is still a
        // regular end.
        let Some(rest) = bytes.get(..left as usize) else { return ParsedRecord::NeedMore(left as usize) };
        return if rest.iter().all(|b| *b == 0) {
            ParsedRecord::End
        } else {
            ParsedRecord::Invalid(RecordFlaw::Short)
        };
    }
    let Some((head, body)) = bytes.split_first_chunk::<FRAME_HEAD>() else {
        return ParsedRecord::NeedMore(FRAME_HEAD);
    };
    let [s0, s1, s2, s3, c0, c1, c2, c3, l0, l1, l2, l3] = *head;
    let length = i32::from_be_bytes([l0, l1, l2, l3]);
    let sum = u64::from_be_bytes([s0, s1, s2, s3, c0, c1, c2, c3]);
    let len = match usize::try_from(length) {
        Ok(0) if sum == 0 => return ParsedRecord::End,
        Ok(0) => return ParsedRecord::Invalid(RecordFlaw::Empty),
        Ok(n) if n < LOG_ENTRY_MIN_BYTES => return ParsedRecord::Invalid(RecordFlaw::Length),
        Ok(n) => n,
        Err(_) => return ParsedRecord::Invalid(RecordFlaw::Length),
    };
    // Compare with the file size before asking for more bytes, so that a corrupt length cannot make the
    // reader allocate more than the file contains.
    if (len + FRAME) as u64 > left {
        return ParsedRecord::Invalid(RecordFlaw::Short);
    }
    let (Some(entry), Some(end)) = (body.get(..len), body.get(len)) else {
        return ParsedRecord::NeedMore(len + FRAME);
    };
    if *end != END {
        return ParsedRecord::Invalid(RecordFlaw::Unclosed);
    }
    let ours = simd_adler32::adler32(&entry);
    let same = sum == u64::from(ours) || mutant::on("record-sum-ignored");
    if same { ParsedRecord::Record(ours, entry) } else { ParsedRecord::Invalid(RecordFlaw::Checksum) }
}

/// Returns the length that a file of `size` bytes should have before a write at `pos`
/// (`FilePadding.calculateFileSizeWithPadding`).
///
/// The file grows by `step` when `pos` comes within 4096 bytes of its end. A `step` of 0 disables
/// preallocation.
pub(crate) fn padded_size(pos: u64, size: u64, step: u64) -> u64 {
    if step == 0 || pos + 4096 < size {
        return size;
    }
    // A large write has gone past the preallocated space. Round up to the next multiple of `step`.
    if pos > size {
        let grown = pos + step;
        grown - grown % step
    } else {
        size + step
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_first_file_is_as_long_as_javas() {
        let step = 64 << 20;
        assert_eq!(padded_size(16, 16, step), 67_108_880);
        assert_eq!(padded_size(67_104_784, 67_108_880, step), 2 * step + 16);
        assert_eq!(padded_size(67_104_783, 67_108_880, step), 67_108_880);
        assert_eq!(padded_size(67_200_000, 67_108_880, step), 2 * step);
        assert_eq!(padded_size(500, 100, 0), 100);
    }

    #[test]
    fn a_record_is_framed_as_java_frames_it() {
        let mut out = Vec::new();
        frame(&[1; 40], &mut out);
        assert_eq!(&out[..12], &[0, 0, 0, 0, 0x03, 0x5c, 0x00, 0x29, 0, 0, 0, 40]);
        assert_eq!((out.len(), out[52]), (53, b'B'));
    }

    proptest! {
        #[test]
        fn a_record_round_trips_and_every_bit_flip_is_detected(
            entry in proptest::collection::vec(any::<u8>(), 32..200), at in 0usize..300, bit in 0u8..8,
        ) {
            let mut out = Vec::new();
            frame(&entry, &mut out);
            let left = out.len() as u64;
            prop_assert!(matches!(parse(&out, left), ParsedRecord::Record(_, e) if e == entry));
            let at = at % out.len();
            out[at] ^= 1 << bit;
            prop_assert!(!matches!(parse(&out, left), ParsedRecord::Record(..)));
        }

        #[test]
        fn any_bytes_parse_without_panic(bytes in proptest::collection::vec(any::<u8>(), 0..100), more in 0u64..1000) {
            let _ = parse(&bytes, bytes.len() as u64 + more);
        }
    }
}

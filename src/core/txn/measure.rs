//! Determines the length of a snapshot record from a prefix of its bytes.
//!
//! A learner receives a snapshot as a byte stream without framing. It uses these functions to find out
//! whether a record has arrived completely before decoding it.
//!
//! # Invariants
//!
//! * If a record is reported as complete with `n` bytes, its decoder consumes exactly `n` bytes.
//! * The length in `Measure::NeedMore` is always greater than the number of bytes available, so a caller
//!   always waits for new input before it tries again.

use super::snapshot::{END_MARK, encode_signature};

/// The length of the record at the start of a buffer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Measure {
    /// The record is complete and has this many bytes.
    Complete(usize),
    /// The record is incomplete and has at least this many bytes in total.
    NeedMore(usize),
    /// The bytes are not a valid record. The string gives the reason.
    Invalid(String),
}

/// Steps over the fields of a record. The position may move past the end of the available bytes.
struct Cursor<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Cursor<'_> {
    /// Reads a count or length. The value -1, which encodes null, is treated as 0. ZooKeeper likewise reads
    /// no elements for a count of -1.
    fn length(&mut self) -> Result<usize, Measure> {
        let field = self.bytes.get(self.at..).and_then(|rest| rest.first_chunk::<4>());
        let Some(field) = field else { return Err(Measure::NeedMore(self.at + 4)) };
        let n = i32::from_be_bytes(*field);
        self.at += 4;
        if n < -1 {
            return Err(Measure::Invalid(format!("invalid length {n}")));
        }
        Ok(usize::try_from(n).unwrap_or(0))
    }

    /// Skips a length-prefixed string or buffer.
    fn text(&mut self) -> Result<(), Measure> {
        self.at += self.length()?;
        Ok(())
    }

    fn access_list(&mut self) -> Result<(), Measure> {
        for _ in 0..self.length()? {
            self.at += 4;
            self.text()?;
            self.text()?;
        }
        Ok(())
    }

    fn node(&mut self) -> Result<(), Measure> {
        const ACL_AND_STAT: usize = 8 + 60;
        self.text()?;
        // The end marker is only a path, without the other fields of a node.
        if self.bytes.get(4..self.at) == Some(END_MARK.as_bytes()) {
            return Ok(());
        }
        self.text()?;
        self.at += ACL_AND_STAT;
        Ok(())
    }
}

fn measure(bytes: &[u8], from: usize, walk: impl FnOnce(&mut Cursor<'_>) -> Result<(), Measure>) -> Measure {
    let mut cursor = Cursor { bytes, at: from };
    match walk(&mut cursor) {
        Err(measure) => measure,
        Ok(()) if cursor.at <= bytes.len() => Measure::Complete(cursor.at),
        Ok(()) => Measure::NeedMore(cursor.at),
    }
}

/// Measures the count that precedes the sessions and the ACL table.
pub(crate) fn count(bytes: &[u8]) -> Measure {
    measure(bytes, 0, |cursor| cursor.length().map(drop))
}

/// Measures a session, which consists of its id and its timeout.
pub(crate) fn session(bytes: &[u8]) -> Measure {
    measure(bytes, 12, |_| Ok(()))
}

/// Measures an entry of the ACL table.
pub(crate) fn acl(bytes: &[u8]) -> Measure {
    measure(bytes, 8, |cursor| cursor.access_list())
}

/// Measures a node or the end marker.
pub(crate) fn node(bytes: &[u8]) -> Measure {
    measure(bytes, 0, |cursor| cursor.node())
}

/// Measures the signature that follows the end marker, and checks that it has the expected value.
pub(crate) fn signature(bytes: &[u8]) -> Measure {
    let mut expected = Vec::new();
    encode_signature(&mut expected);
    if bytes.starts_with(&expected) {
        Measure::Complete(expected.len())
    } else if expected.starts_with(bytes) {
        Measure::NeedMore(expected.len())
    } else {
        Measure::Invalid("the signature at the end of the snapshot is missing".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::super::snapshot::{SnapshotNode, encode_end, encode_head, encode_node};
    use super::*;
    use crate::types::{Acl, StatPersisted};

    /// Asserts that every proper prefix of `record` is reported as incomplete, and the whole record as
    /// complete.
    fn measured(record: &[u8], measure: fn(&[u8]) -> Measure) {
        for end in 0..record.len() {
            match measure(&record[..end]) {
                Measure::NeedMore(need) => assert!(need > end, "{end}: {need}"),
                other => panic!("{end} of {}: {other:?}", record.len()),
            }
        }
        let mut longer = record.to_vec();
        longer.extend([0xff; 20]);
        assert_eq!(measure(record), Measure::Complete(record.len()));
        assert_eq!(measure(&longer), Measure::Complete(record.len()));
    }

    #[test]
    fn every_record_is_measured_as_it_is_written() {
        let mut head = Vec::new();
        encode_head(&[(5, 4000)], &[(3, vec![Acl::open(), Acl::open()])], &mut head);
        measured(&head[..4], count);
        measured(&head[4..16], session);
        measured(&head[16..20], count);
        measured(&head[20..], acl);
        let stat = StatPersisted::default();
        for (path, data) in [("", None), ("/a/b", Some(&b"data"[..]))] {
            let mut bytes = Vec::new();
            encode_node(&SnapshotNode { path, data, acl: 1, stat }, &mut bytes);
            measured(&bytes, node);
        }
        let mut end = Vec::new();
        encode_end(&mut end);
        measured(&end, node);
        let mut mark = Vec::new();
        encode_signature(&mut mark);
        measured(&mark, signature);
    }

    #[test]
    fn impossible_lengths_and_signatures_are_bad() {
        assert!(matches!(count(&[0xff, 0xff, 0xff, 0xf0]), Measure::Invalid(_)));
        assert!(matches!(node(&[0x80, 0, 0, 0, 0]), Measure::Invalid(_)));
        assert!(matches!(signature(b"\0\0\0\x0aBenWasThere"), Measure::Invalid(_)));
        assert_eq!(count(&[0xff; 4]), Measure::Complete(4), "a null count is read as 0");
        assert_eq!(node(&[0x7f, 0xff, 0xff, 0xff]), Measure::NeedMore(0x7fff_ffff + 8));
    }
}

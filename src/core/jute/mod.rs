//! Jute, ZooKeeper's serialization format, with limits on the memory that decoding can use.
//!
//! # Invariants
//!
//! * Every length is checked against the remaining input before anything is allocated, and a long vector is
//!   validated to its end before it is allocated. A malformed record therefore never uses more memory than
//!   its own frame plus 64 KiB.
//! * Null (length -1) and empty (length 0) remain distinct for buffers, strings and vectors.
//! * Strings are written as ZooKeeper's Java code writes them: a character outside the Basic Multilingual
//!   Plane becomes two surrogates of three bytes each.
//! * Strings are read as that code reads them: malformed UTF-8, which includes those surrogates, becomes
//!   U+FFFD.

mod read;
pub mod records;
mod write;

pub use read::Reader;
pub use write::Writer;
pub(crate) use write::{Buffer, Sink};

/// The reason why a record could not be decoded.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum JuteError {
    /// The input ends in the middle of a field.
    #[error("record ends early: {want} bytes needed, {have} left")]
    End {
        /// Number of bytes that the field needs.
        want: usize,
        /// Number of bytes that remain.
        have: usize,
    },
    /// A length is negative (other than -1 for null) or larger than the rest of the input.
    #[error("unreasonable length {0}")]
    Length(i32),
    /// The named field is null, which is not allowed.
    #[error("{0} is null")]
    Null(&'static str),
    /// The named field has an invalid value.
    #[error("{0} has the invalid value {1}")]
    Value(&'static str, i64),
    /// A string of this many bytes is malformed UTF-8, and is too long for the malformed bytes to be replaced
    /// (see [`crate::limits::LOSSY_STRING`]).
    #[error("a string of {0} bytes is not valid UTF-8")]
    Text(usize),
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn null_and_empty_stay_distinct() {
        let mut out = Vec::new();
        let mut w = Writer::new(&mut out);
        w.buffer(None);
        w.buffer(Some(b""));
        w.string(Some(""));
        w.string(None);
        let mut r = Reader::new(&out);
        assert_eq!(r.buffer(), Ok(None));
        assert_eq!(r.buffer(), Ok(Some(&b""[..])));
        assert_eq!(r.string().unwrap().as_deref(), Some(""));
        assert_eq!(r.string(), Ok(None));
        assert!(r.is_empty());
    }

    #[test]
    fn a_huge_length_is_refused_before_it_allocates() {
        let mut out = Vec::new();
        Writer::new(&mut out).i32(i32::MAX);
        assert_eq!(Reader::new(&out).buffer(), Err(JuteError::Length(i32::MAX)));
        let neg = (-2i32).to_be_bytes();
        assert_eq!(Reader::new(&neg).buffer(), Err(JuteError::Length(-2)));
        assert_eq!(Reader::new(&neg).vector(|r| r.i32()), Err(JuteError::Length(-2)));
    }

    #[test]
    fn a_long_truncated_vector_is_rejected_before_it_is_allocated() {
        let n = 1000i32;
        let mut out = n.to_be_bytes().to_vec();
        out.resize(out.len() + 3999, 0);
        let mut calls = 0;
        let mut r = Reader::new(&out);
        let read = r.vector(|r| {
            calls += 1;
            r.i32()
        });
        assert_eq!(read, Err(JuteError::End { want: 4, have: 3 }));
        assert_eq!(calls, 1000, "only the validation pass ran");
        out.push(0);
        assert_eq!(Reader::new(&out).vector(|r| r.i32()), Ok(Some(vec![0; 1000])));
    }

    #[test]
    fn utf8_bytes_are_encoded_like_their_string() {
        for text in ["", "member-0000000001", "member-000000000é", "主节点", "a\u{1f600}b"] {
            let mut expected = Vec::new();
            Writer::new(&mut expected).string(Some(text));
            let mut out = Vec::new();
            Writer::new(&mut out).utf8(text.as_bytes());
            assert_eq!(out, expected, "{text}");
        }
    }

    #[test]
    fn malformed_text_is_replaced_as_java_does_up_to_a_length() {
        use crate::limits::LOSSY_STRING;
        let mut out = Vec::new();
        Writer::new(&mut out).buffer(Some(b"a\xffb"));
        assert_eq!(Reader::new(&out).string().unwrap().as_deref(), Some("a\u{fffd}b"));
        for (n, taken) in [(LOSSY_STRING, true), (LOSSY_STRING + 1, false)] {
            let mut out = Vec::new();
            Writer::new(&mut out).buffer(Some(&vec![0xff; n]));
            assert_eq!(Reader::new(&out).string().is_ok(), taken);
        }
    }

    #[test]
    fn strings_beyond_the_basic_plane_are_surrogate_pairs() {
        let mut out = Vec::new();
        Writer::new(&mut out).string(Some("a\u{1f600}b"));
        assert_eq!(&out, &[0, 0, 0, 8, b'a', 0xed, 0xa0, 0xbd, 0xed, 0xb8, 0x80, b'b']);
    }

    #[test]
    fn malformed_text_is_replaced_as_in_java() {
        for (bytes, text) in [
            (&b"a\xed\xa0\xbd\xed\xb8\x80b"[..], "a\u{fffd}\u{fffd}b"),
            (b"\xed\xa0\xbd", "\u{fffd}"),
            (b"\xed\xa0x", "\u{fffd}x"),
            (b"\xed\xa0", "\u{fffd}"),
            (b"\xed\x9f\xbf", "\u{d7ff}"),
            (b"\xff\xfe", "\u{fffd}\u{fffd}"),
            (b"\xe2\x82x", "\u{fffd}x"),
            (b"\xe0\x80\x80", "\u{fffd}\u{fffd}\u{fffd}"),
            (b"\xf0\x9f\x98", "\u{fffd}"),
            (b"\xf4\x90\x80\x80", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}"),
            (b"\xc3", "\u{fffd}"),
        ] {
            let mut out = Vec::new();
            Writer::new(&mut out).buffer(Some(bytes));
            assert_eq!(Reader::new(&out).string().unwrap().as_deref(), Some(text), "{bytes:x?}");
        }
    }

    proptest! {
        #[test]
        fn scalars_and_strings_round_trip(a: i32, b: i64, c: bool, s in "\\PC{0,20}", v in proptest::collection::vec(any::<i64>(), 0..9)) {
            let plain: String = s.chars().filter(|c| (*c as u32) < 0x10000).collect();
            let mut out = Vec::new();
            let mut w = Writer::new(&mut out);
            w.i32(a); w.i64(b); w.bool(c); w.string(Some(&plain));
            w.vector(&v, |w, x| w.i64(*x));
            let mut r = Reader::new(&out);
            prop_assert_eq!(r.i32().unwrap(), a);
            prop_assert_eq!(r.i64().unwrap(), b);
            prop_assert_eq!(r.bool().unwrap(), c);
            let back = r.string().unwrap();
            prop_assert_eq!(back.as_deref(), Some(plain.as_str()));
            prop_assert_eq!(r.vector(|r| r.i64()).unwrap(), Some(v));
        }

        #[test]
        fn any_bytes_are_read_without_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let mut r = Reader::new(&bytes);
            let _ = r.vector(|r| r.string().map(|s| s.map(|s| s.into_owned())));
            let _ = r.buffer();
            let _ = r.i64();
        }
    }
}

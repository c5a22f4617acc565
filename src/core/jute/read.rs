//! Decodes Jute fields from a byte slice.
//!
//! After a failed read the position of the reader is unspecified, and the caller should abandon the record.

use super::JuteError;
use crate::limits::LOSSY_STRING;
use std::borrow::Cow;

/// Maximum number of elements that the decoder allocates for a vector based on its declared length alone. A
/// longer vector is first scanned to its end, so that truncated input causes no allocation.
const VECTOR_AT_ONCE: usize = 64;

/// Reads jute fields from a slice.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Starts at the first byte of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes }
    }

    /// Returns the number of unread bytes.
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Returns whether all bytes have been read.
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the unread bytes without consuming them.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Reads exactly `n` bytes.
    pub(crate) fn take(&mut self, n: usize) -> Result<&'a [u8], JuteError> {
        match self.rest.split_at_checked(n) {
            Some((head, tail)) => {
                self.rest = tail;
                Ok(head)
            }
            None => Err(JuteError::End { want: n, have: self.rest.len() }),
        }
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], JuteError> {
        match self.rest.split_first_chunk::<N>() {
            Some((head, tail)) => {
                self.rest = tail;
                Ok(*head)
            }
            None => Err(JuteError::End { want: N, have: self.rest.len() }),
        }
    }

    /// Reads one byte.
    pub(crate) fn u8(&mut self) -> Result<u8, JuteError> {
        self.array::<1>().map(|b| b[0])
    }

    /// Reads a boolean. Any nonzero byte is true, as in Java's `DataInput`.
    pub(crate) fn bool(&mut self) -> Result<bool, JuteError> {
        self.u8().map(|b| b != 0)
    }

    /// Reads a big-endian 32-bit integer.
    #[inline]
    pub fn i32(&mut self) -> Result<i32, JuteError> {
        self.array().map(i32::from_be_bytes)
    }

    /// Reads a big-endian 64-bit integer.
    pub fn i64(&mut self) -> Result<i64, JuteError> {
        self.array().map(i64::from_be_bytes)
    }

    /// Reads a length or count, or `None` for -1. Fails if it is otherwise negative or exceeds the number of
    /// unread bytes.
    #[inline]
    fn length(&mut self) -> Result<Option<usize>, JuteError> {
        let n = self.i32()?;
        if n == -1 {
            return Ok(None);
        }
        match usize::try_from(n) {
            Ok(len) if len <= self.rest.len() => Ok(Some(len)),
            _ => Err(JuteError::Length(n)),
        }
    }

    /// Reads a byte buffer, or `None` if it is null.
    #[inline(always)]
    pub fn buffer(&mut self) -> Result<Option<&'a [u8]>, JuteError> {
        match self.length()? {
            None => Ok(None),
            Some(n) => self.take(n).map(Some),
        }
    }

    /// Reads a string, or `None` if it is null.
    ///
    /// Malformed UTF-8 is replaced with U+FFFD, as in Java. The replacement can triple the size, so a
    /// malformed string longer than [`LOSSY_STRING`] bytes is an error instead.
    #[inline(always)]
    pub fn string(&mut self) -> Result<Option<Cow<'a, str>>, JuteError> {
        let Some(bytes) = self.buffer()? else { return Ok(None) };
        match std::str::from_utf8(bytes) {
            Ok(text) => Ok(Some(Cow::Borrowed(text))),
            Err(_) if bytes.len() <= LOSSY_STRING => Ok(Some(Cow::Owned(decode_lossy(bytes)))),
            Err(_) => Err(JuteError::Text(bytes.len())),
        }
    }

    /// Reads a string that must not be null. `what` names the field in the error.
    #[inline(always)]
    pub fn required_string(&mut self, what: &'static str) -> Result<Cow<'a, str>, JuteError> {
        self.string()?.ok_or(JuteError::Null(what))
    }

    /// Reads a vector, or `None` if it is null. `element` must consume at least one byte per call.
    ///
    /// A vector of more than [`VECTOR_AT_ONCE`] elements is validated before it is allocated, so `element` is
    /// then called twice for each element.
    pub fn vector<T>(
        &mut self,
        mut element: impl FnMut(&mut Reader<'a>) -> Result<T, JuteError>,
    ) -> Result<Option<Vec<T>>, JuteError> {
        let Some(n) = self.length()? else { return Ok(None) };
        // An element can be much larger in memory than on the wire. Make sure that all elements are really
        // there before allocating space for them.
        if n > VECTOR_AT_ONCE {
            let mut probe = self.clone();
            for _ in 0..n {
                element(&mut probe)?;
            }
        }
        let mut items = Vec::with_capacity(n);
        for _ in 0..n {
            items.push(element(self)?);
        }
        Ok(Some(items))
    }
}

/// Decodes malformed UTF-8 as Java's `new String(bytes, UTF_8)` does.
///
/// This differs from `String::from_utf8_lossy` in one case: a surrogate that is encoded as three bytes
/// becomes one U+FFFD rather than three. Java clients send characters outside the Basic Multilingual Plane as
/// pairs of such surrogates.
#[cold]
fn decode_lossy(mut bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    while let Some(chunk) = bytes.utf8_chunks().next() {
        text.push_str(chunk.valid());
        let mut used = chunk.valid().len() + chunk.invalid().len();
        if !chunk.invalid().is_empty() {
            text.push(char::REPLACEMENT_CHARACTER);
            // Consume a complete or truncated surrogate as one unit.
            used = match bytes.get(chunk.valid().len()..) {
                Some([0xed, 0xa0..=0xbf, 0x80..=0xbf, ..]) => chunk.valid().len() + 3,
                Some([0xed, 0xa0..=0xbf, ..]) => chunk.valid().len() + 2,
                _ => used,
            };
        }
        bytes = bytes.get(used..).unwrap_or_default();
    }
    text
}

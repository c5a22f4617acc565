//! Encodes Jute fields, in the big-endian format of Java's `BinaryOutputArchive` and `BinaryInputArchive`.

use crate::types::path::is_ascii;
use bytes::BytesMut;

/// A destination for encoded bytes, such as the buffer for a frame.
pub trait Sink {
    /// Appends bytes. A sink that can fail must store the first error and report it when writing is finished.
    fn put(&mut self, bytes: &[u8]);
}

impl Sink for Vec<u8> {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

impl Sink for BytesMut {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// A sink whose contents can still be modified, so that a length prefix can be filled in after the data has
/// been written.
pub trait Buffer: Sink {
    /// Returns all bytes written so far.
    fn written(&mut self) -> &mut [u8];
}

impl Buffer for Vec<u8> {
    #[inline]
    fn written(&mut self) -> &mut [u8] {
        self
    }
}

impl Buffer for BytesMut {
    #[inline]
    fn written(&mut self) -> &mut [u8] {
        self
    }
}

/// Writes jute fields to a sink.
pub struct Writer<'a, S: Sink + ?Sized> {
    out: &'a mut S,
}

impl<'a, S: Sink + ?Sized> Writer<'a, S> {
    /// Creates a writer that appends to `out`.
    pub fn new(out: &'a mut S) -> Writer<'a, S> {
        Writer { out }
    }

    /// Writes bytes without a length prefix.
    #[inline]
    pub fn raw(&mut self, bytes: &[u8]) {
        self.out.put(bytes);
    }

    /// Writes one byte.
    #[inline]
    pub(crate) fn u8(&mut self, v: u8) {
        self.out.put(&[v]);
    }

    /// Writes a boolean.
    #[inline]
    pub fn bool(&mut self, v: bool) {
        self.u8(u8::from(v));
    }

    /// Writes a big-endian 32-bit integer.
    #[inline]
    pub fn i32(&mut self, v: i32) {
        self.out.put(&v.to_be_bytes());
    }

    /// Writes a big-endian 64-bit integer.
    #[inline]
    pub fn i64(&mut self, v: i64) {
        self.out.put(&v.to_be_bytes());
    }

    /// Writes a length or count. The size limits on frames and records keep all real values far below 2^31.
    #[inline]
    pub fn length(&mut self, n: usize) {
        self.i32(i32::try_from(n).unwrap_or(i32::MAX));
    }

    /// Writes a byte buffer, or null for `None`.
    #[inline(always)]
    pub fn buffer(&mut self, v: Option<&[u8]>) {
        match v {
            None => self.i32(-1),
            Some(b) => {
                self.length(b.len());
                self.out.put(b);
            }
        }
    }

    /// Writes a string, or null for `None`.
    #[inline(always)]
    pub fn string(&mut self, v: Option<&str>) {
        match v {
            None => self.i32(-1),
            // In UTF-8, only characters outside the Basic Multilingual Plane start with a byte of 0xf0 or
            // above. Without them, Jute's encoding is plain UTF-8.
            Some(s) if is_ascii(s.as_bytes()) || s.bytes().all(|b| b < 0xf0) => {
                self.length(s.len());
                self.out.put(s.as_bytes());
            }
            Some(s) => self.surrogates(s),
        }
    }

    /// Like [`Writer::string`], for bytes that are known to be UTF-8. ASCII is copied without being decoded.
    #[inline(always)]
    pub(crate) fn utf8(&mut self, bytes: &[u8]) {
        if is_ascii(bytes) {
            self.buffer(Some(bytes));
        } else {
            self.string(Some(std::str::from_utf8(bytes).unwrap_or_default()));
        }
    }

    /// Writes a string in which each character outside the Basic Multilingual Plane becomes two three-byte
    /// surrogates, as in Java's Jute.
    #[cold]
    fn surrogates(&mut self, s: &str) {
        let mut bytes = Vec::with_capacity(s.len() * 3 / 2);
        for c in s.chars() {
            let mut units = [0u16; 2];
            let units = c.encode_utf16(&mut units);
            if units.len() == 1 {
                let mut utf8 = [0u8; 4];
                bytes.extend_from_slice(c.encode_utf8(&mut utf8).as_bytes());
            } else {
                for &u in units.iter() {
                    bytes.push(0xe0 | (u >> 12) as u8);
                    bytes.push(0x80 | ((u >> 6) & 0x3f) as u8);
                    bytes.push(0x80 | (u & 0x3f) as u8);
                }
            }
        }
        self.length(bytes.len());
        self.out.put(&bytes);
    }

    /// Writes a vector: the number of items, followed by each item as written by `element`.
    pub fn vector<T>(&mut self, items: &[T], mut element: impl FnMut(&mut Writer<'a, S>, &T)) {
        self.length(items.len());
        for item in items {
            element(self, item);
        }
    }
}

impl<S: Buffer + ?Sized> Writer<'_, S> {
    /// Writes a length-prefixed buffer whose contents `body` produces. The length is filled in afterwards.
    #[inline]
    pub fn framed(&mut self, body: impl FnOnce(&mut S)) {
        let start = self.out.written().len() + 4;
        self.i32(0);
        body(self.out);
        let written = self.out.written();
        let length = i32::try_from(written.len() - start).unwrap_or(i32::MAX);
        if let Some(slot) = written.get_mut(start - 4..start) {
            slot.copy_from_slice(&length.to_be_bytes());
        }
    }
}

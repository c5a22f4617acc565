//! Splits a byte stream into frames. A frame is a four-byte big-endian length followed by a body of that
//! length.
//!
//! # Invariants
//!
//! * A frame's length is validated before any of its body is buffered.
//! * The buffer grows with the bytes that actually arrive, not with the announced length. It never holds more
//!   than the current frame plus one read.

/// The result of [`peek_frame`].
#[derive(Debug, PartialEq, Eq)]
pub enum Front<'a> {
    /// A complete frame: its body, and its total size including the length prefix.
    Frame(&'a [u8], usize),
    /// An incomplete frame, with its total size including the length prefix. The size is 4 while the prefix
    /// itself is incomplete.
    Partial(usize),
    /// The length is negative or above the limit.
    BadLength(i32),
}

/// Examines the frame at the start of `bytes`. `limit` is the maximum length of a body in bytes.
#[inline]
pub fn front(bytes: &[u8], limit: usize) -> Front<'_> {
    let Some((head, rest)) = bytes.split_first_chunk::<4>() else {
        return Front::Partial(4);
    };
    let length = i32::from_be_bytes(*head);
    match usize::try_from(length) {
        Ok(n) if n <= limit => match rest.get(..n) {
            Some(body) => Front::Frame(body, n + 4),
            None => Front::Partial(n + 4),
        },
        _ => Front::BadLength(length),
    }
}

/// Bytes that have been read but not processed yet: an incomplete frame, or complete frames that must wait.
/// An empty `Leftover` holds no allocation.
#[derive(Default, Debug)]
pub struct Leftover {
    bytes: Vec<u8>,
    /// Number of bytes at the start of `bytes` that have been consumed.
    used: usize,
}

impl Leftover {
    /// Returns the unprocessed bytes.
    pub fn bytes(&self) -> &[u8] {
        self.bytes.get(self.used..).unwrap_or_default()
    }

    /// Returns whether there are no unprocessed bytes.
    pub fn is_empty(&self) -> bool {
        self.used == self.bytes.len()
    }

    /// Marks the first `n` unprocessed bytes as consumed, and frees the buffer if none remain.
    pub fn consume(&mut self, n: usize) {
        self.used = self.bytes.len().min(self.used + n);
        if self.is_empty() {
            *self = Leftover::default();
        }
    }

    /// Appends newly read bytes. `whole` is the total size of the current frame: the capacity doubles as
    /// bytes arrive, but doubling never takes it beyond that size.
    pub fn extend(&mut self, arrived: &[u8], whole: usize) {
        if arrived.is_empty() {
            return;
        }
        if self.used > 0 {
            self.bytes.drain(..self.used);
            self.used = 0;
        }
        let need = self.bytes.len() + arrived.len();
        if need > self.bytes.capacity() {
            let target = need.max(self.bytes.len().saturating_mul(2).min(whole));
            self.bytes.reserve_exact(target - self.bytes.len());
        }
        self.bytes.extend_from_slice(arrived);
    }

    /// Returns the allocated capacity in bytes.
    pub fn capacity(&self) -> usize {
        self.bytes.capacity()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_is_judged_before_its_body_arrives() {
        let limit = 10;
        assert_eq!(front(&[], limit), Front::Partial(4));
        assert_eq!(front(&[0, 0, 0], limit), Front::Partial(4));
        assert_eq!(front(&[0, 0, 0, 10], limit), Front::Partial(14));
        assert_eq!(front(&[0, 0, 0, 11], limit), Front::BadLength(11));
        assert_eq!(front(&[0xff, 0xff, 0xff, 0xff], limit), Front::BadLength(-1));
        assert_eq!(front(&[0, 0, 0, 0, 9], limit), Front::Frame(&[], 4));
        assert_eq!(front(&[0, 0, 0, 2, 7, 8, 9], limit), Front::Frame(&[7, 8], 6));
    }

    #[test]
    fn leftovers_grow_with_what_arrives_and_end_without_memory() {
        let mut left = Leftover::default();
        let whole = 1 << 20;
        left.extend(&[0, 16, 0, 0, 1], whole);
        assert!(left.capacity() < 64);
        let chunk = vec![3; 1000];
        let mut arrived = 5;
        while arrived < whole {
            let n = chunk.len().min(whole - arrived);
            left.extend(&chunk[..n], whole);
            arrived += n;
            assert!(left.capacity() <= (2 * arrived).min(whole), "{} for {arrived}", left.capacity());
        }
        left.consume(whole - 1);
        assert_eq!(left.bytes(), [3]);
        left.consume(1);
        assert_eq!((left.capacity(), left.is_empty()), (0, true));
    }
}

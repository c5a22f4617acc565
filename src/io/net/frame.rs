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
pub enum FrameStatus<'a> {
    /// A complete frame: its body, and its total size including the length prefix.
    Complete(&'a [u8], usize),
    /// An incomplete frame, with its total size including the length prefix. The size is 4 while the prefix
    /// itself is incomplete.
    Partial(usize),
    /// The length is negative or above the limit.
    BadLength(i32),
}

/// Examines the frame at the start of `bytes`. `limit` is the maximum length of a body in bytes.
#[inline]
pub fn peek_frame(bytes: &[u8], limit: usize) -> FrameStatus<'_> {
    let Some((head, rest)) = bytes.split_first_chunk::<4>() else {
        return FrameStatus::Partial(4);
    };
    let length = i32::from_be_bytes(*head);
    match usize::try_from(length) {
        Ok(n) if n <= limit => match rest.get(..n) {
            Some(body) => FrameStatus::Complete(body, n + 4),
            None => FrameStatus::Partial(n + 4),
        },
        _ => FrameStatus::BadLength(length),
    }
}

/// Bytes that have been read but not processed yet: an incomplete frame, or complete frames that must wait.
/// An empty `Leftover` holds no allocation.
#[derive(Default, Debug)]
pub struct Leftover {
    bytes: Vec<u8>,
    /// Number of bytes at the start of `bytes` that have been consumed.
    consumed: usize,
}

impl Leftover {
    /// Returns the unprocessed bytes.
    pub fn bytes(&self) -> &[u8] {
        self.bytes.get(self.consumed..).unwrap_or_default()
    }

    /// Returns whether there are no unprocessed bytes.
    pub(crate) fn is_empty(&self) -> bool {
        self.consumed == self.bytes.len()
    }

    /// Marks the first `n` unprocessed bytes as consumed, and frees the buffer if none remain.
    pub fn consume(&mut self, n: usize) {
        self.consumed = self.bytes.len().min(self.consumed + n);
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
        if self.consumed > 0 {
            self.bytes.drain(..self.consumed);
            self.consumed = 0;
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
    fn a_length_is_validated_before_the_body_arrives() {
        let limit = 10;
        assert_eq!(peek_frame(&[], limit), FrameStatus::Partial(4));
        assert_eq!(peek_frame(&[0, 0, 0], limit), FrameStatus::Partial(4));
        assert_eq!(peek_frame(&[0, 0, 0, 10], limit), FrameStatus::Partial(14));
        assert_eq!(peek_frame(&[0, 0, 0, 11], limit), FrameStatus::BadLength(11));
        assert_eq!(peek_frame(&[0xff, 0xff, 0xff, 0xff], limit), FrameStatus::BadLength(-1));
        assert_eq!(peek_frame(&[0, 0, 0, 0, 9], limit), FrameStatus::Complete(&[], 4));
        assert_eq!(peek_frame(&[0, 0, 0, 2, 7, 8, 9], limit), FrameStatus::Complete(&[7, 8], 6));
    }

    #[test]
    fn leftover_grows_with_the_input_and_frees_its_buffer_when_empty() {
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

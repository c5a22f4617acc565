//! Allocates many small byte strings from a few large blocks.
//!
//! A block is freed only when the last string in it is dropped, so the arena is suitable only for short-lived
//! strings.

use bytes::{Bytes, BytesMut};

/// Size of the shared blocks from which requests for the core and entries for the log are allocated, in
/// bytes. Anything larger than a quarter of a block gets its own allocation.
const ARENA_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Arena {
    /// The unused remainder of the current block.
    block: BytesMut,
}

impl Arena {
    pub(crate) fn new() -> Arena {
        Arena { block: BytesMut::new() }
    }

    /// Calls `write` with an empty buffer and returns the bytes that it appended. `expected` is an estimate
    /// of their length and does not have to be exact.
    pub(crate) fn alloc_with(&mut self, expected: usize, write: impl FnOnce(&mut BytesMut)) -> Bytes {
        // A large string gets its own allocation, because it would use up most of a block.
        if expected > ARENA_BYTES / 4 {
            let mut own = BytesMut::with_capacity(expected);
            write(&mut own);
            return own.freeze();
        }
        if self.block.capacity() < expected {
            // Start a new block, because growing the current one would copy it.
            self.block = BytesMut::with_capacity(ARENA_BYTES);
        }
        write(&mut self.block);
        self.block.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_of_every_size_keep_their_contents() {
        let mut arena = Arena::new();
        let sizes = [0, 1, 1000, ARENA_BYTES / 4, ARENA_BYTES / 4 + 1, 3 * ARENA_BYTES, 17];
        let made: Vec<(Vec<u8>, Bytes)> = (0..400usize)
            .map(|i| {
                let wanted = vec![i as u8; sizes[i % sizes.len()]];
                // The estimate may be too low or too high.
                let expected = [wanted.len(), wanted.len() / 2, wanted.len() * 2][i % 3];
                let bytes = arena.alloc_with(expected, |out| out.extend_from_slice(&wanted));
                (wanted, bytes)
            })
            .collect();
        made.iter().for_each(|(wanted, bytes)| assert_eq!(wanted, bytes));
    }

    #[test]
    fn short_strings_share_their_memory() {
        let mut arena = Arena::new();
        let mut make = |byte: u8| arena.alloc_with(100, |out| out.extend_from_slice(&[byte; 100]));
        let one = make(1);
        let two = make(2);
        assert_eq!(one.as_ptr().wrapping_add(100), two.as_ptr());
    }
}

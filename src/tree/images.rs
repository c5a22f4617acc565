//! Storage for pre-images. A pre-image is the state that a node had when a snapshot began. It is saved when
//! the node changes, and kept until the snapshot has written the node.
//!
//! The data of pre-images is packed into large buffers, called pieces, of at least [`IMAGE_PIECE_BYTES`]. The
//! allocator gives a buffer of that size its own pages, and returns them to the system when it is freed. A
//! snapshot taken under heavy writes therefore does not fragment the heap that holds the tree.
//!
//! A piece is freed when its last pre-image is released, unless it is the piece currently being filled.

use crate::types::StatPersisted;

/// Minimum size, in bytes, of the buffers that hold the old data of znodes that change during a snapshot.
///
/// A buffer of this size has pages of its own, which go back to the operating system when it is freed.
const IMAGE_PIECE_BYTES: usize = 4 << 20;

/// The saved state of a node that changed before a snapshot could write it.
#[derive(Debug)]
pub(super) struct PreImage {
    pub(super) stat: StatPersisted,
    pub(super) data: Option<ArenaRange>,
    pub(super) acl: u32,
}

/// The location of a pre-image's data in [`PreImageArena`].
#[derive(Clone, Copy, Debug)]
pub(super) struct ArenaRange {
    piece: usize,
    at: usize,
    len: usize,
}

#[derive(Debug, Default)]
struct ArenaPiece {
    bytes: Vec<u8>,
    /// Number of pre-images in this piece that have not been released.
    images: usize,
}

#[derive(Debug, Default)]
pub(super) struct PreImageArena {
    pieces: Vec<ArenaPiece>,
    /// Index of the piece that new data is appended to.
    filling: usize,
    /// Indexes of pieces whose buffers have been freed, available for reuse.
    free: Vec<usize>,
}

impl PreImageArena {
    /// Stores a copy of `data` and returns its location.
    pub(super) fn put(&mut self, data: &[u8]) -> ArenaRange {
        let room = self.pieces.get(self.filling).map_or(0, |p| p.bytes.capacity() - p.bytes.len());
        if room < data.len() || self.pieces.is_empty() {
            self.begin_piece(data.len());
        }
        let piece = &mut self.pieces[self.filling];
        let range = ArenaRange { piece: self.filling, at: piece.bytes.len(), len: data.len() };
        piece.bytes.extend_from_slice(data);
        piece.images += 1;
        range
    }

    fn begin_piece(&mut self, len: usize) {
        let full = self.filling;
        self.filling = self.free.pop().unwrap_or_else(|| {
            self.pieces.push(ArenaPiece::default());
            self.pieces.len() - 1
        });
        self.pieces[self.filling].bytes = Vec::with_capacity(len.max(IMAGE_PIECE_BYTES));
        // `release` never frees the piece that is being filled, so the previous piece may already be empty.
        if full != self.filling && self.pieces[full].images == 0 {
            self.free_piece(full);
        }
    }

    fn free_piece(&mut self, piece: usize) {
        self.pieces[piece].bytes = Vec::new();
        self.free.push(piece);
    }

    pub(super) fn get(&self, range: ArenaRange) -> &[u8] {
        &self.pieces[range.piece].bytes[range.at..range.at + range.len]
    }

    /// Releases the data of a pre-image that no snapshot needs any more.
    pub(super) fn release(&mut self, range: ArenaRange) {
        let piece = &mut self.pieces[range.piece];
        assert!(piece.images > 0, "an image is released twice");
        piece.images -= 1;
        if piece.images == 0 {
            match range.piece == self.filling {
                true => piece.bytes.clear(),
                false => self.free_piece(range.piece),
            }
        }
    }

    /// Returns the number of pre-images whose data is stored.
    #[cfg(test)]
    pub(super) fn images(&self) -> usize {
        self.pieces.iter().map(|p| p.images).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piece_is_freed_with_its_last_image_and_its_index_is_reused() {
        let mut data = PreImageArena::default();
        let half = vec![7; IMAGE_PIECE_BYTES / 2];
        let ranges: Vec<ArenaRange> = (0..6).map(|_| data.put(&half)).collect();
        let held = |data: &PreImageArena| data.pieces.iter().map(|p| p.bytes.capacity()).sum::<usize>();
        let all = held(&data);
        assert!(all >= 6 * half.len());
        for range in &ranges[..4] {
            assert_eq!(data.get(*range).len(), half.len());
            data.release(*range);
        }
        assert_eq!(held(&data), all / 3);
        let large = data.put(&vec![8; 3 * half.len()]);
        assert_eq!((data.pieces.len(), data.get(large).last()), (3, Some(&8)));
        assert_eq!(data.get(ranges[5]), half);
        ranges[4..].iter().for_each(|range| data.release(*range));
        data.release(large);
        let small = data.put(b"");
        assert!(data.get(small).is_empty() && held(&data) <= 3 * half.len(), "one piece is left");
    }
}

//! A table of numbered elements that frees its memory as elements are removed.
//!
//! Elements live in chunks and never move, so growing the table takes constant time however large it is. A
//! chunk is freed with its last element. New elements get the lowest free number, which fills the gaps at the
//! front and lets the chunks at the back become empty.
//!
//! # Invariants
//!
//! * `with_gaps` lists exactly the chunks that have a bit set in `gaps`.
//! * A chunk has no memory if and only if all its numbers are gaps.

use std::collections::BTreeSet;
use std::ops::{Index, IndexMut};

/// One bit for each element of a chunk.
type Gaps = u128;

/// Number of elements in a chunk. It is small because one surviving element keeps its whole chunk allocated.
const CHUNK: u32 = Gaps::BITS;

type Chunk<T> = Box<[T; CHUNK as usize]>;

#[derive(Debug, Default)]
pub(super) struct Slab<T> {
    chunks: Vec<Option<Chunk<T>>>,
    /// For each chunk, the numbers that have been removed and not reused.
    gaps: Vec<Gaps>,
    with_gaps: BTreeSet<u32>,
    /// The chunk that became empty last. Without it, alternating inserts and removals at the edge of a chunk
    /// would allocate each time.
    spare: Option<Chunk<T>>,
    end: u32,
}

impl<T: Default> Slab<T> {
    /// Returns a number that is higher than that of every element.
    pub(super) fn end(&self) -> u32 {
        self.end
    }

    /// Stores an element under the lowest free number that is at least `from`, and returns that number.
    pub(super) fn insert(&mut self, element: T, from: u32) -> u32 {
        let number = self.take_gap(from).unwrap_or_else(|| self.extend());
        let chunk = self.chunks[(number / CHUNK) as usize].get_or_insert_with(|| {
            self.spare.take().unwrap_or_else(|| Box::new(std::array::from_fn(|_| T::default())))
        });
        chunk[(number % CHUNK) as usize] = element;
        number
    }

    fn take_gap(&mut self, from: u32) -> Option<u32> {
        let (chunk, offset) = self.with_gaps.range(from / CHUNK..).find_map(|&chunk| {
            let usable = self.gaps[chunk as usize] & (Gaps::MAX << from.saturating_sub(chunk * CHUNK));
            (usable != 0).then(|| (chunk, usable.trailing_zeros()))
        })?;
        let gaps = &mut self.gaps[chunk as usize];
        *gaps &= !(1 << offset);
        if *gaps == 0 {
            self.with_gaps.remove(&chunk);
        }
        Some(chunk * CHUNK + offset)
    }

    fn extend(&mut self) -> u32 {
        if self.end.is_multiple_of(CHUNK) {
            self.chunks.push(None);
            self.gaps.push(0);
        }
        self.end += 1;
        self.end - 1
    }

    pub(super) fn remove(&mut self, number: u32) {
        self[number] = T::default();
        let chunk = number / CHUNK;
        let bit = 1 << (number % CHUNK);
        let gaps = &mut self.gaps[chunk as usize];
        assert!(*gaps & bit == 0, "an element is removed twice");
        if *gaps == 0 {
            self.with_gaps.insert(chunk);
        }
        *gaps |= bit;
        if *gaps == Gaps::MAX {
            self.spare = self.chunks[chunk as usize].take();
        }
    }
}

impl<T> Slab<T> {
    /// Returns an element. For a number that has been removed, returns `None` or the default value.
    #[inline]
    pub(super) fn get(&self, number: u32) -> Option<&T> {
        Some(&self.chunks[(number / CHUNK) as usize].as_ref()?[(number % CHUNK) as usize])
    }
}

impl<T> Index<u32> for Slab<T> {
    type Output = T;

    #[inline]
    fn index(&self, number: u32) -> &T {
        self.get(number).expect("the element exists")
    }
}

impl<T> IndexMut<u32> for Slab<T> {
    #[inline]
    fn index_mut(&mut self, number: u32) -> &mut T {
        let chunk = self.chunks[(number / CHUNK) as usize].as_mut().expect("the element exists");
        &mut chunk[(number % CHUNK) as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_chunks_are_freed_and_the_lowest_allowed_number_is_reused() {
        let mut slab = Slab::default();
        for number in 0..5 * CHUNK {
            assert_eq!(slab.insert(number, 0), number);
        }
        let survivor = 3 * CHUNK + 1;
        (0..5 * CHUNK).filter(|number| *number != survivor).for_each(|number| slab.remove(number));
        assert_eq!(slab.chunks.iter().flatten().count(), 1);
        assert_eq!((slab.get(7), slab[survivor]), (None, survivor));

        let numbers = [0, 0, survivor, CHUNK - 1, CHUNK - 1, slab.end()].map(|from| slab.insert(9, from));
        assert_eq!(numbers, [0, 1, survivor + 1, CHUNK - 1, CHUNK, 5 * CHUNK]);
        assert!(numbers.iter().all(|number| slab[*number] == 9));
    }
}

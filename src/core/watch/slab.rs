//! A slab of numbered records, stored in segments. Growing the slab copies at most one segment, and empty
//! segments release their memory.
//!
//! # Invariants
//!
//! * A record keeps its number until it is removed. After that, the number may be reused.
//! * Numbering is deterministic: the same sequence of calls gives the same numbers.

/// Number of records per segment, which is also the most that an insertion has to copy.
const SEGMENT: usize = 4096;

/// The record number that means "no record".
pub(super) const NONE: u32 = u32::MAX;

#[derive(Debug)]
pub(super) enum SlabSlot<T> {
    Used(T),
    /// A free slot. It holds the index of the next free slot in the segment, or [`NONE`] if it is the last.
    Free(u32),
}

#[derive(Debug)]
struct SlabSegment<T> {
    slots: Vec<SlabSlot<T>>,
    /// Index of the first free slot, or [`NONE`].
    free: u32,
    used: usize,
}

impl<T> SlabSegment<T> {
    const EMPTY: SlabSegment<T> = SlabSegment { slots: Vec::new(), free: NONE, used: 0 };
}

#[derive(Debug)]
pub(super) struct Slab<T> {
    segments: Vec<SlabSegment<T>>,
    /// Indexes of the segments that are not full, without duplicates. New records go into the last one.
    open: Vec<u32>,
}

impl<T> Slab<T> {
    pub(super) fn new() -> Slab<T> {
        Slab { segments: Vec::new(), open: Vec::new() }
    }

    /// Inserts a record and returns its number.
    #[inline(always)]
    pub(super) fn insert(&mut self, record: T) -> u32 {
        let number = match self.open.last() {
            Some(&number) => number,
            None => {
                self.segments.push(SlabSegment::EMPTY);
                let number = self.segments.len() as u32 - 1;
                self.open.push(number);
                number
            }
        };
        let segment = &mut self.segments[number as usize];
        let slot = if segment.free == NONE {
            segment.slots.push(SlabSlot::Used(record));
            segment.slots.len() as u32 - 1
        } else {
            let slot = segment.free;
            let SlabSlot::Free(next) =
                std::mem::replace(&mut segment.slots[slot as usize], SlabSlot::Used(record))
            else {
                panic!("a record in the list of free slots");
            };
            segment.free = next;
            slot
        };
        segment.used += 1;
        if segment.used == SEGMENT {
            self.open.pop();
        }
        number * SEGMENT as u32 + slot
    }

    /// Removes a record and returns it. A segment that becomes empty releases its memory, unless it is the
    /// one that receives the next record.
    #[inline(always)]
    pub(super) fn remove(&mut self, number: u32) -> T {
        let at = number / SEGMENT as u32;
        let slot = number % SEGMENT as u32;
        let segment = &mut self.segments[at as usize];
        let free = SlabSlot::Free(segment.free);
        let SlabSlot::Used(record) = std::mem::replace(&mut segment.slots[slot as usize], free) else {
            panic!("record {number} was removed before");
        };
        segment.free = slot;
        segment.used -= 1;
        let left = segment.used;
        let next = self.open.last().copied();
        // If the segment was full, it now becomes the one that receives new records. The segment that had
        // this role may be empty, and no longer needs to keep its memory.
        if left == SEGMENT - 1 {
            self.open.push(at);
            next.into_iter().for_each(|next| self.free_if_empty(next));
        } else if next != Some(at) {
            self.free_if_empty(at);
        }
        record
    }

    /// Frees the memory of a segment if it contains no records.
    fn free_if_empty(&mut self, segment: u32) {
        let segment = &mut self.segments[segment as usize];
        if segment.used == 0 {
            *segment = SlabSegment::EMPTY;
        }
    }

    /// Returns an exclusive upper bound on all record numbers.
    pub(super) fn end(&self) -> u32 {
        (self.segments.len() * SEGMENT) as u32
    }

    /// Returns the record with this number, if there is one.
    pub(super) fn get(&self, number: u32) -> Option<&T> {
        let segment = self.segments.get(number as usize / SEGMENT)?;
        match segment.slots.get(number as usize % SEGMENT)? {
            SlabSlot::Used(record) => Some(record),
            SlabSlot::Free(_) => None,
        }
    }
}

impl<T> std::ops::Index<u32> for Slab<T> {
    type Output = T;

    #[inline]
    fn index(&self, number: u32) -> &T {
        match &self.segments[number as usize / SEGMENT].slots[number as usize % SEGMENT] {
            SlabSlot::Used(record) => record,
            SlabSlot::Free(_) => panic!("record {number} was removed"),
        }
    }
}

impl<T> std::ops::IndexMut<u32> for Slab<T> {
    #[inline]
    fn index_mut(&mut self, number: u32) -> &mut T {
        match &mut self.segments[number as usize / SEGMENT].slots[number as usize % SEGMENT] {
            SlabSlot::Used(record) => record,
            SlabSlot::Free(_) => panic!("record {number} was removed"),
        }
    }
}

#[cfg(test)]
impl<T> Slab<T> {
    /// Returns the number of slots for which memory is allocated.
    pub(super) fn capacity(&self) -> usize {
        self.segments.iter().map(|segment| segment.slots.capacity()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_used_again_and_empty_segments_cost_nothing() {
        let mut slab = Slab::new();
        let all = 5 * SEGMENT as u32;
        assert!((0..all).all(|i| slab.insert(i) == i));
        assert!((0..all).all(|i| slab[i] == i));
        assert!((0..all).all(|i| slab.remove(i) == i));
        assert!(slab.get(7).is_none() && slab.capacity() <= 2 * SEGMENT);
        let again: std::collections::BTreeSet<u32> = (0..all).map(|i| slab.insert(i)).collect();
        assert_eq!((again.len(), slab.end()), (all as usize, all));
    }
}

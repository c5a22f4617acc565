//! A slab allocator for the names and data of znodes.
//!
//! A node's name and data are stored together as one byte string, its *payload*. A payload of up to
//! [`SMALL_MAX`] bytes is rounded up to a size class and stored in a slot of a chunk that belongs to that
//! class. Slots have no header, because the node records the class, the slot number and the length. A longer
//! payload gets its own heap allocation, which is reference counted so that replies and snapshots can refer to
//! it without a copy (see [`Payloads::share`]).
//!
//! One surviving payload keeps its whole chunk allocated, and the free slots are of no use to other classes. The
//! store therefore moves payloads out of sparse chunks while much memory is wasted (see [`Payloads::compact`]).
//!
//! # Invariants
//!
//! * A chunk's memory is freed when its last slot is freed, unless it is the only open chunk of its class.
//! * The free slots of a chunk form a linked list: the first two bytes of each hold the index of the next.

use crate::limits::SHARED_VALUE_BYTES;
use bytes::Bytes;
use std::sync::Arc;

/// Length of the longest payload that is stored in a slot, in bytes. The allocator gives anything longer its own
/// pages. It would pack shorter payloads together, where they could not be compacted.
pub(super) const SMALL_MAX: usize = SHARED_VALUE_BYTES;
/// The class of empty payloads, which need no storage.
const EMPTY: u8 = 0;
/// The class of payloads that have their own heap allocation.
const BOXED: u8 = 255;
/// The largest size class.
const LARGEST_CLASS: u8 = 160;
/// Maximum size of a chunk, in bytes. A chunk may be smaller, because its number of slots is a power of two.
const CHUNK_BYTES: usize = 64 * 1024;
/// Minimum number of slots in a chunk. The chunks of the largest classes then consist of whole pages.
const CHUNK_SLOTS: usize = 8;
/// The free space in chunks that never calls for compaction. It exceeds one empty chunk for each class.
const TOLERATED_SLACK: usize = 10 << 20;
/// Marks the end of a chunk's free list.
const NONE: u16 = u16::MAX;

/// The location of a payload: its size class, and its slot number within that class.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PayloadLocation {
    pub(super) class: u8,
    pub(super) slot: u32,
}

/// Returns the size class for a payload of `len` bytes. The classes are 4 bytes apart for short payloads, and
/// longer ones have 16 classes for each power of two.
fn class_of(len: usize) -> u8 {
    let class = match len {
        0 => 0,
        1..=256 => len.div_ceil(4),
        257..=512 => 64 + (len - 256).div_ceil(16),
        513..=1024 => 80 + (len - 512).div_ceil(32),
        1025..=2048 => 96 + (len - 1024).div_ceil(64),
        2049..=4096 => 112 + (len - 2048).div_ceil(128),
        4097..=8192 => 128 + (len - 4096).div_ceil(256),
        8193..=SMALL_MAX => 144 + (len - 8192).div_ceil(512),
        _ => return BOXED,
    };
    class as u8
}

/// Returns the slot size of `class` in bytes. `class` must not exceed [`LARGEST_CLASS`].
fn size_of_class(class: u8) -> usize {
    let c = usize::from(class);
    match c.checked_sub(64) {
        None => c * 4,
        Some(step) => (16 + step % 16) << (4 + step / 16),
    }
}

#[derive(Debug)]
struct Chunk {
    bytes: Box<[u8]>,
    /// Number of slots currently in use.
    live: u16,
    /// Number of slots that have ever been allocated. The slots from this index on are free, but are not in
    /// the free list.
    used: u16,
    /// The first slot of the free list, or [`NONE`].
    free: u16,
    /// Whether the chunk is in the `open` list of its class.
    listed: bool,
}

impl Chunk {
    fn vacant(&self) -> bool {
        self.bytes.is_empty()
    }
}

#[derive(Debug)]
struct Class {
    size: usize,
    /// Base-2 logarithm of the number of slots per chunk.
    shift: u32,
    chunks: Vec<Chunk>,
    /// The chunks to allocate from. Every allocated chunk with a free slot appears here exactly once. Chunks
    /// that have become full or vacant are removed lazily, by `open_chunk`.
    open: Vec<u32>,
    /// Indexes of chunks whose memory has been freed, available for reuse.
    vacant: Vec<u32>,
}

impl Class {
    fn new(class: u8) -> Class {
        let size = size_of_class(class).max(4);
        let shift = (CHUNK_BYTES / size).max(CHUNK_SLOTS).ilog2();
        Class { size, shift, chunks: Vec::new(), open: Vec::new(), vacant: Vec::new() }
    }

    fn slots(&self) -> u16 {
        1 << self.shift
    }

    fn allocated_bytes(&self) -> usize {
        (self.chunks.len() - self.vacant.len()) * (self.size << self.shift)
    }

    /// Returns whether `slot` is in a chunk that is less than seven eighths full, and is not being filled.
    fn is_sparse(&self, slot: u32) -> bool {
        let number = slot >> self.shift;
        self.chunks[number as usize].live < self.slots() / 8 * 7 && self.open.last() != Some(&number)
    }

    fn alloc(&mut self) -> u32 {
        let number = self.open_chunk();
        let size = self.size;
        let chunk = &mut self.chunks[number as usize];
        let slot = if chunk.free == NONE {
            chunk.used += 1;
            chunk.used - 1
        } else {
            let slot = chunk.free;
            let at = usize::from(slot) * size;
            chunk.free = u16::from_le_bytes([chunk.bytes[at], chunk.bytes[at + 1]]);
            slot
        };
        chunk.live += 1;
        number << self.shift | u32::from(slot)
    }

    /// Returns the index of a chunk with a free slot, allocating a new chunk if necessary.
    fn open_chunk(&mut self) -> u32 {
        let slots = self.slots();
        while let Some(&number) = self.open.last() {
            let chunk = &mut self.chunks[number as usize];
            if !chunk.vacant() && chunk.live < slots {
                return number;
            }
            chunk.listed = false;
            self.open.pop();
        }
        let bytes = vec![0; self.size << self.shift].into_boxed_slice();
        let chunk = Chunk { bytes, live: 0, used: 0, free: NONE, listed: true };
        let number = match self.vacant.pop() {
            Some(n) => {
                self.chunks[n as usize] = chunk;
                n
            }
            None => {
                self.chunks.push(chunk);
                self.chunks.len() as u32 - 1
            }
        };
        self.open.push(number);
        number
    }

    fn free(&mut self, slot: u32) {
        let number = slot >> self.shift;
        let inner = (slot & (u32::from(self.slots()) - 1)) as u16;
        let chunk = &mut self.chunks[number as usize];
        let at = usize::from(inner) * self.size;
        chunk.bytes[at..at + 2].copy_from_slice(&chunk.free.to_le_bytes());
        chunk.free = inner;
        chunk.live -= 1;
        if !chunk.listed {
            chunk.listed = true;
            self.open.push(number);
        }
        // Keep the last open chunk even if it is empty, so that alternating creates and deletes do not
        // allocate and free a chunk each time.
        if chunk.live == 0 && self.open.len() > 1 {
            chunk.bytes = Box::default();
            (chunk.used, chunk.free) = (0, NONE);
            self.vacant.push(number);
        }
    }
}

/// A reference to a payload that has its own allocation.
struct SharedPayload(Arc<Vec<u8>>);

impl AsRef<[u8]> for SharedPayload {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// The payloads of all nodes of a tree.
#[derive(Debug)]
pub(super) struct Payloads {
    /// One entry per size class. This is an array rather than a `Vec` to save an indirection on every read.
    classes: [Class; LARGEST_CLASS as usize + 1],
    boxed: Vec<Option<Arc<Vec<u8>>>>,
    boxed_free: Vec<u32>,
    /// A reusable buffer that holds a payload while it is moved.
    scratch: Vec<u8>,
    /// The total size of the allocated chunks.
    chunk_bytes: usize,
    /// The total size of the slots in use.
    slot_bytes: usize,
}

impl Payloads {
    pub(super) fn new() -> Payloads {
        Payloads {
            classes: std::array::from_fn(|c| Class::new(c as u8)),
            boxed: Vec::new(),
            boxed_free: Vec::new(),
            scratch: Vec::new(),
            chunk_bytes: 0,
            slot_bytes: 0,
        }
    }

    /// Stores the concatenation of `head` and `tail`, and returns its location.
    pub(super) fn store(&mut self, head: &[u8], tail: &[u8]) -> PayloadLocation {
        let len = head.len() + tail.len();
        let class = class_of(len);
        if class == BOXED {
            let mut bytes = Vec::with_capacity(len);
            bytes.extend_from_slice(head);
            bytes.extend_from_slice(tail);
            return PayloadLocation { class, slot: self.store_boxed(bytes) };
        }
        if class == EMPTY {
            return PayloadLocation { class, slot: 0 };
        }
        let location = PayloadLocation { class, slot: self.alloc_slot(class) };
        let bytes = self.get_mut(location, len);
        let (a, b) = bytes.split_at_mut(head.len());
        a.copy_from_slice(head);
        b.copy_from_slice(tail);
        location
    }

    fn alloc_slot(&mut self, class: u8) -> u32 {
        let class = &mut self.classes[usize::from(class)];
        let before = class.allocated_bytes();
        let slot = class.alloc();
        self.chunk_bytes += class.allocated_bytes() - before;
        self.slot_bytes += class.size;
        slot
    }

    fn free_slot(&mut self, class: u8, slot: u32) {
        let class = &mut self.classes[usize::from(class)];
        let before = class.allocated_bytes();
        class.free(slot);
        self.chunk_bytes -= before - class.allocated_bytes();
        self.slot_bytes -= class.size;
    }

    /// Returns whether the chunks have more free space than compacting every payload would leave.
    #[inline]
    pub(super) fn is_fragmented(&self) -> bool {
        self.chunk_bytes - self.slot_bytes > self.slot_bytes / 7 + TOLERATED_SLACK
    }

    /// Moves a payload of `len` bytes to the chunk that is being filled, if its own is sparse. Returns its new
    /// location.
    pub(super) fn compact(&mut self, location: PayloadLocation, len: usize) -> Option<PayloadLocation> {
        if matches!(location.class, EMPTY | BOXED)
            || !self.classes[usize::from(location.class)].is_sparse(location.slot)
        {
            return None;
        }
        Some(self.replace_tail(location, len, &[]))
    }

    /// Replaces the payload at `location` with its first `head` bytes followed by `tail`, and returns the new
    /// location.
    pub(super) fn replace_tail(
        &mut self,
        location: PayloadLocation,
        head: usize,
        tail: &[u8],
    ) -> PayloadLocation {
        let mut kept = std::mem::take(&mut self.scratch);
        kept.clear();
        kept.extend_from_slice(&self.get(location, head)[..head]);
        self.free(location);
        let location = self.store(&kept, tail);
        self.scratch = kept;
        location
    }

    fn store_boxed(&mut self, bytes: Vec<u8>) -> u32 {
        let bytes = Some(Arc::new(bytes));
        match self.boxed_free.pop() {
            Some(slot) => {
                self.boxed[slot as usize] = bytes;
                slot
            }
            None => {
                self.boxed.push(bytes);
                self.boxed.len() as u32 - 1
            }
        }
    }

    /// Returns whether a payload of `old` bytes can be overwritten in place with one of `len` bytes.
    pub(super) fn fits(old: usize, len: usize) -> bool {
        let class = class_of(len);
        class == class_of(old) && (class != BOXED || old == len)
    }

    /// Returns the payload at `location`, whose length must be `len`.
    #[inline(always)]
    pub(super) fn get(&self, location: PayloadLocation, len: usize) -> &[u8] {
        match location.class {
            EMPTY => &[],
            BOXED => self.boxed[location.slot as usize].as_ref().map_or(&[], |bytes| bytes),
            class => {
                let c = &self.classes[usize::from(class)];
                let at = (location.slot & ((1 << c.shift) - 1)) as usize * c.size;
                &c.chunks[(location.slot >> c.shift) as usize].bytes[at..at + len]
            }
        }
    }

    /// Returns the payload at `location` from the offset `from` on, as a value that later changes do not affect.
    /// Only a payload in a slot is copied.
    pub(super) fn share(&self, location: PayloadLocation, len: usize, from: usize) -> Bytes {
        match self.boxed.get(location.slot as usize).filter(|_| location.class == BOXED) {
            Some(Some(bytes)) => Bytes::from_owner(SharedPayload(Arc::clone(bytes))).slice(from..),
            _ => Bytes::copy_from_slice(&self.get(location, len)[from..]),
        }
    }

    /// Returns the payload at `location` for a change. If it is [shared](Payloads::share), it is copied first.
    #[inline(always)]
    pub(super) fn get_mut(&mut self, location: PayloadLocation, len: usize) -> &mut [u8] {
        match location.class {
            EMPTY => &mut [],
            BOXED => self.boxed[location.slot as usize]
                .as_mut()
                .map_or(&mut [], |bytes| &mut Arc::make_mut(bytes)[..]),
            class => {
                let c = &mut self.classes[usize::from(class)];
                let at = (location.slot & ((1 << c.shift) - 1)) as usize * c.size;
                &mut c.chunks[(location.slot >> c.shift) as usize].bytes[at..at + len]
            }
        }
    }

    /// Frees the payload at `location`.
    pub(super) fn free(&mut self, location: PayloadLocation) {
        match location.class {
            EMPTY => {}
            BOXED => {
                self.boxed[location.slot as usize] = None;
                self.boxed_free.push(location.slot);
            }
            class => self.free_slot(class, location.slot),
        }
    }

    /// Returns the bytes currently allocated for chunks and boxed payloads.
    #[cfg(test)]
    pub(super) fn held(&self) -> usize {
        let chunks: usize = self.classes.iter().flat_map(|c| &c.chunks).map(|c| c.bytes.len()).sum();
        chunks + self.boxed.iter().flatten().map(|b| b.len()).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn every_length_fits_its_class_with_little_waste() {
        for len in 1..=SMALL_MAX {
            let size = size_of_class(class_of(len));
            assert!(size >= len && (size - len) * 16 <= len.max(64), "{len}: {size}");
        }
        let one_chunk_each: usize = (1..=LARGEST_CLASS).map(Class::new).map(|c| c.size << c.shift).sum();
        assert!(one_chunk_each < TOLERATED_SLACK, "{one_chunk_each}");
        assert_eq!(class_of(SMALL_MAX), LARGEST_CLASS);
        assert_eq!(class_of(SMALL_MAX + 1), BOXED);
    }

    #[test]
    fn memory_comes_back_when_all_is_freed() {
        let mut p = Payloads::new();
        let locations: Vec<PayloadLocation> = (0..10_000).map(|_| p.store(b"name", &[7; 100])).collect();
        let full = p.held();
        assert!(full > 10_000 * 104 && full < 10_000 * 104 * 11 / 10, "{full}");
        for location in &locations {
            p.free(*location);
        }
        assert!(p.held() <= CHUNK_BYTES, "{}", p.held());
        let again = p.store(b"name", &[8; 100]);
        assert_eq!(p.get(again, 104)[4..], [8; 100]);
        assert!(p.held() <= CHUNK_BYTES);
    }

    #[test]
    fn a_large_payload_is_shared_without_a_copy_and_survives_changes() {
        let mut p = Payloads::new();
        let len = 4 + SMALL_MAX;
        let location = p.store(b"name", &[7; SMALL_MAX]);
        let shared = p.share(location, len, 4);
        assert_eq!(shared.as_ptr(), p.get(location, len)[4..].as_ptr());
        p.get_mut(location, len).fill(8);
        assert_eq!(p.get(location, len), [8; 4 + SMALL_MAX]);
        p.free(location);
        assert_eq!(*shared, [7; SMALL_MAX]);
    }

    proptest! {
        #[test]
        fn strings_stay_what_they_were(ops in proptest::collection::vec((0usize..40, prop_oneof![0usize..3000, 0..2 * SMALL_MAX], any::<u8>()), 1..200)) {
            let mut p = Payloads::new();
            let mut model: Vec<Option<(PayloadLocation, Vec<u8>)>> = vec![None; 40];
            for (i, len, fill) in ops {
                if let Some((location, _)) = model[i].take() {
                    p.free(location);
                } else {
                    let bytes = vec![fill; len];
                    let (a, b) = bytes.split_at(len / 3);
                    model[i] = Some((p.store(a, b), bytes));
                }
                for (location, bytes) in model.iter().flatten() {
                    prop_assert_eq!(p.get(*location, bytes.len()), &bytes[..]);
                }
            }
        }
    }
}

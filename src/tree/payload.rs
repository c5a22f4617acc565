//! A slab allocator for the names and data of znodes.
//!
//! A node's name and data are stored together as one byte string, its *payload*. A payload of up to
//! [`SMALL_MAX`] bytes is rounded up to a size class and stored in a slot of a chunk that belongs to that
//! class. A longer payload gets its own heap allocation. Slots have no header, because the node records the
//! class, the slot number and the length.
//!
//! One surviving payload keeps its whole chunk allocated, and the free slots are of no use to other classes. The
//! store therefore moves payloads out of sparse chunks while much memory is wasted (see [`Payloads::compact`]).
//!
//! # Invariants
//!
//! * A chunk's memory is freed when its last slot is freed, unless it is the only open chunk of its class.
//! * The free slots of a chunk form a linked list: the first two bytes of each hold the index of the next.

/// Length of the longest payload that is stored in a slot, in bytes.
pub(super) const SMALL_MAX: usize = 2048;
/// The class of empty payloads, which need no storage.
const EMPTY: u8 = 0;
/// The class of payloads that have their own heap allocation.
const BOXED: u8 = 255;
/// The largest size class.
const LARGEST_CLASS: u8 = 112;
/// Maximum size of a chunk, in bytes. A chunk may be smaller, because its number of slots is a power of two.
const CHUNK_BYTES: usize = 64 * 1024;
/// The free space in chunks that never calls for compaction. It exceeds one empty chunk for each class.
const TOLERATED_SLACK: usize = 8 << 20;
/// Marks the end of a chunk's free list.
const NONE: u16 = u16::MAX;

/// The location of a payload: its size class, and its slot number within that class.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PayloadLocation {
    pub(super) class: u8,
    pub(super) slot: u32,
}

/// Returns the size class for a payload of `len` bytes. The classes are 4 bytes apart for short payloads, and
/// 16, 32 or 64 bytes apart for longer ones.
fn class_of(len: usize) -> u8 {
    let class = match len {
        0 => 0,
        1..=256 => len.div_ceil(4),
        257..=512 => 64 + (len - 256).div_ceil(16),
        513..=1024 => 80 + (len - 512).div_ceil(32),
        1025..=SMALL_MAX => 96 + (len - 1024).div_ceil(64),
        _ => return BOXED,
    };
    class as u8
}

/// Returns the slot size of `class` in bytes. `class` must not exceed [`LARGEST_CLASS`].
fn size_of_class(class: u8) -> usize {
    let c = usize::from(class);
    match class {
        0..=64 => c * 4,
        65..=80 => 256 + (c - 64) * 16,
        81..=96 => 512 + (c - 80) * 32,
        _ => 1024 + (c - 96) * 64,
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
        let shift = (CHUNK_BYTES / size).ilog2();
        Class { size, shift, chunks: Vec::new(), open: Vec::new(), vacant: Vec::new() }
    }

    fn slots(&self) -> u16 {
        1 << self.shift
    }

    fn allocated_bytes(&self) -> usize {
        (self.chunks.len() - self.vacant.len()) * (self.size << self.shift)
    }

    /// Returns whether `slot` is in a chunk that is less than three quarters full, and is not being filled.
    fn is_sparse(&self, slot: u32) -> bool {
        let number = slot >> self.shift;
        self.chunks[number as usize].live < self.slots() / 4 * 3 && self.open.last() != Some(&number)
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

/// The payloads of all nodes of a tree.
#[derive(Debug)]
pub(super) struct Payloads {
    /// One entry per size class. This is an array rather than a `Vec` to save an indirection on every read.
    classes: [Class; LARGEST_CLASS as usize + 1],
    boxed: Vec<Box<[u8]>>,
    boxed_free: Vec<u32>,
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
            return PayloadLocation { class, slot: self.store_boxed(bytes.into_boxed_slice()) };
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
        self.chunk_bytes - self.slot_bytes > self.slot_bytes / 3 + TOLERATED_SLACK
    }

    /// Moves a payload of `len` bytes to the chunk that is being filled, if its own is sparse. Returns its new
    /// location.
    pub(super) fn compact(&mut self, location: PayloadLocation, len: usize) -> Option<PayloadLocation> {
        if matches!(location.class, EMPTY | BOXED)
            || !self.classes[usize::from(location.class)].is_sparse(location.slot)
        {
            return None;
        }
        let copy = &mut [0; SMALL_MAX][..len];
        copy.copy_from_slice(self.get(location, len));
        self.free(location);
        Some(self.store(copy, &[]))
    }

    fn store_boxed(&mut self, bytes: Box<[u8]>) -> u32 {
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
            BOXED => &self.boxed[location.slot as usize],
            class => {
                let c = &self.classes[usize::from(class)];
                let at = (location.slot & ((1 << c.shift) - 1)) as usize * c.size;
                &c.chunks[(location.slot >> c.shift) as usize].bytes[at..at + len]
            }
        }
    }

    #[inline(always)]
    pub(super) fn get_mut(&mut self, location: PayloadLocation, len: usize) -> &mut [u8] {
        match location.class {
            EMPTY => &mut [],
            BOXED => &mut self.boxed[location.slot as usize],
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
                self.boxed[location.slot as usize] = Box::default();
                self.boxed_free.push(location.slot);
            }
            class => self.free_slot(class, location.slot),
        }
    }

    /// Returns the bytes currently allocated for chunks and boxed payloads.
    #[cfg(test)]
    pub(super) fn held(&self) -> usize {
        let chunks: usize = self.classes.iter().flat_map(|c| &c.chunks).map(|c| c.bytes.len()).sum();
        chunks + self.boxed.iter().map(|b| b.len()).sum::<usize>()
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
            assert!(size >= len && size - len < 64 && (size - len) * 8 <= len.max(64), "{len}: {size}");
        }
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

    proptest! {
        #[test]
        fn strings_stay_what_they_were(ops in proptest::collection::vec((0usize..40, 0usize..3000, any::<u8>()), 1..200)) {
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

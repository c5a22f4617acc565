//! Per-thread storage for counters and summaries.
//!
//! A [`Pool`] is an array of 64-bit *cells* and a number of histograms. It keeps a separate copy of them,
//! called a *block*, for each thread that records values, and a reader combines the copies.
//!
//! When a thread records its first value, it claims a process-wide *slot* number, which it keeps until it
//! exits. The slot selects the thread's block in every pool. No other thread writes to that block, so
//! recording is a plain load and store. It needs no lock and no atomic read-modify-write, and cache lines do
//! not bounce between cores. Once all [`METRIC_THREAD_SLOTS`] slots are claimed, further threads share slot 0
//! and use atomic read-modify-write operations on it.
//!
//! # Invariants
//!
//! * Except for the shared slot 0, only the owner of a slot writes to its blocks. Other threads only read
//!   them.
//! * The pool and each of its blocks have a generation number, and a block whose generation differs from the
//!   pool's is treated as empty. Resetting a pool therefore only increments its generation, and each owner
//!   clears its block when it next records a value.
//! * Whether a cell holds a count, a sum, a minimum or a maximum, its value is zero until something is
//!   recorded.

use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::{AcqRel, Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicU64, AtomicUsize};

use super::histogram::Histogram;

/// Number of threads that get their own counter slots. Further threads share one set of slots with atomic
/// additions, which is slower but still exact. The value must not exceed 64.
const METRIC_THREAD_SLOTS: usize = 48;

/// Total number of slots: those that threads own exclusively, plus the shared slot.
const SLOTS: usize = METRIC_THREAD_SLOTS + 1;
/// The slot that is shared by all threads that could not claim their own.
const SHARED: usize = 0;
/// The value of `CURRENT` on a thread that has not recorded anything yet.
const UNCLAIMED: usize = usize::MAX;
/// Number of cells in one cache line.
const CELLS_PER_LINE: usize = 8;

/// A bitmap of the slots that running threads own. Bit `n` represents slot `n + 1`.
static CLAIMED: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static CURRENT: Cell<usize> = const { Cell::new(UNCLAIMED) };
    static GUARD: SlotGuard = const { SlotGuard { slot: Cell::new(SHARED) } };
}

/// Releases a thread's slot when the thread exits. The blocks keep their values, and the next thread that
/// claims the slot continues to add to them.
struct SlotGuard {
    slot: Cell<usize>,
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        let slot = self.slot.get();
        if slot != SHARED {
            // Other thread-local destructors may still record values. Redirect them to the shared slot before
            // another thread can claim this one.
            let _ = CURRENT.try_with(|c| c.set(SHARED));
            // `Release` makes this thread's writes to its blocks visible to the slot's next owner.
            CLAIMED.fetch_and(!(1 << (slot - 1)), Release);
        }
    }
}

/// Returns the calling thread's slot, and claims one on first use.
#[inline]
fn current() -> usize {
    let slot = CURRENT.with(Cell::get);
    if slot == UNCLAIMED { claim() } else { slot }
}

/// Claims the lowest free slot for the calling thread. Returns the shared slot if none is free.
#[cold]
fn claim() -> usize {
    let mut claimed = CLAIMED.load(Relaxed);
    let slot = loop {
        let free = (!claimed).trailing_zeros() as usize;
        if free >= METRIC_THREAD_SLOTS {
            break SHARED;
        }
        match CLAIMED.compare_exchange_weak(claimed, claimed | 1 << free, AcqRel, Relaxed) {
            Ok(_) => break free + 1,
            Err(now) => claimed = now,
        }
    };
    // If the thread is already destroying its thread-locals, the guard is unavailable and could never release
    // the slot. Release it right away and use the shared slot instead.
    let guarded = slot == SHARED || GUARD.try_with(|g| g.slot.set(slot)).is_ok();
    if guarded {
        CURRENT.with(|c| c.set(slot));
        slot
    } else {
        CLAIMED.fetch_and(!(1 << (slot - 1)), Release);
        SHARED
    }
}

/// The cells in one cache line. The alignment prevents false sharing between threads.
#[repr(align(64))]
#[derive(Default)]
struct CacheLine([AtomicU64; CELLS_PER_LINE]);

/// One slot's copy of the cells and histograms of a pool.
#[repr(align(128))]
struct Block {
    /// The generation of the pool in which the block was last cleared.
    generation: AtomicU64,
    lines: Box<[CacheLine]>,
    histograms: Box<[OnceLock<Box<Histogram>>]>,
}

impl Block {
    fn new(cells: usize, histograms: usize, generation: u64) -> Self {
        Self {
            generation: AtomicU64::new(generation),
            lines: (0..cells.div_ceil(CELLS_PER_LINE)).map(|_| CacheLine::default()).collect(),
            histograms: (0..histograms).map(|_| OnceLock::new()).collect(),
        }
    }

    #[inline]
    fn cell(&self, at: usize) -> Option<&AtomicU64> {
        self.lines.get(at / CELLS_PER_LINE)?.0.get(at % CELLS_PER_LINE)
    }

    fn clear(&self) {
        for cell in self.lines.iter().flat_map(|line| line.0.iter()) {
            cell.store(0, Relaxed);
        }
        for histogram in self.histograms.iter().filter_map(OnceLock::get) {
            histogram.clear();
        }
    }
}

/// A fixed number of cells and histograms, addressed by index, with one copy per thread.
pub(super) struct Pool {
    /// Incremented by each reset.
    generation: AtomicU64,
    cells: usize,
    histograms: usize,
    slots: Box<[OnceLock<Box<Block>>]>,
    taken_cells: AtomicUsize,
    taken_histograms: AtomicUsize,
}

impl Pool {
    /// Creates a pool with `cells` cells and `histograms` histograms, all empty. A thread's block is
    /// allocated when that thread first records a value.
    pub(super) fn new(cells: usize, histograms: usize) -> Self {
        Self {
            generation: AtomicU64::new(1),
            cells,
            histograms,
            slots: (0..SLOTS).map(|_| OnceLock::new()).collect(),
            taken_cells: AtomicUsize::new(0),
            taken_histograms: AtomicUsize::new(0),
        }
    }

    /// Reserves `count` consecutive cells and returns the index of the first. Call this only while creating
    /// the pool's metrics.
    pub(super) fn reserve_cells(&self, count: usize) -> usize {
        self.taken_cells.fetch_add(count, Relaxed)
    }

    /// Reserves one histogram and returns its index.
    pub(super) fn reserve_histogram(&self) -> usize {
        self.taken_histograms.fetch_add(1, Relaxed)
    }

    /// Returns whether exactly as many cells and histograms have been reserved as the pool was created with.
    pub(super) fn is_fully_reserved(&self) -> bool {
        self.taken_cells.load(Relaxed) == self.cells && self.taken_histograms.load(Relaxed) == self.histograms
    }

    /// Returns a writer for the calling thread's block. The block is cleared first if the pool has been reset
    /// since it was last used.
    #[inline]
    pub(super) fn writer(&self) -> Option<BlockWriter<'_>> {
        let slot = current();
        let cell = self.slots.get(slot)?;
        let block = match cell.get() {
            Some(block) => block,
            None => self.allocate(cell),
        };
        let generation = self.generation.load(Relaxed);
        if block.generation.load(Relaxed) != generation {
            renew(block, generation, slot == SHARED);
        }
        Some(BlockWriter { block, owned: slot != SHARED })
    }

    #[cold]
    fn allocate<'a>(&self, slot: &'a OnceLock<Box<Block>>) -> &'a Block {
        let generation = self.generation.load(Relaxed);
        slot.get_or_init(|| Box::new(Block::new(self.cells, self.histograms, generation)))
    }

    /// Returns the blocks of the current generation. Older blocks hold values from before a reset and are
    /// skipped.
    fn blocks(&self) -> impl Iterator<Item = &Block> {
        let generation = self.generation.load(Relaxed);
        self.slots
            .iter()
            .filter_map(OnceLock::get)
            .map(Box::as_ref)
            .filter(move |block| block.generation.load(Acquire) == generation)
    }

    /// Returns the wrapping sum of cell `at` over all threads.
    pub(super) fn sum(&self, at: usize) -> u64 {
        self.blocks()
            .filter_map(|block| block.cell(at))
            .fold(0, |sum, cell| sum.wrapping_add(cell.load(Relaxed)))
    }

    /// Returns the maximum of cell `at` over all threads, or 0 if nothing has been recorded in it.
    pub(super) fn max(&self, at: usize) -> u64 {
        self.blocks().filter_map(|block| block.cell(at)).map(|cell| cell.load(Relaxed)).max().unwrap_or(0)
    }

    /// Adds every thread's copy of histogram `at` to `into`.
    pub(super) fn merge(&self, at: usize, into: &mut super::histogram::MergedHistogram) {
        for block in self.blocks() {
            if let Some(histogram) = block.histograms.get(at).and_then(OnceLock::get) {
                into.add(histogram);
            }
        }
    }

    /// Discards everything that has been recorded. Values that are recorded concurrently may be kept or lost.
    pub(super) fn reset(&self) {
        self.generation.fetch_add(1, Relaxed);
    }
}

/// Clears a block from an earlier generation and moves it to the current one.
#[cold]
fn renew(block: &Block, generation: u64, shared: bool) {
    if shared {
        // Several threads may notice the reset at the same time, and only the one that advances the
        // generation clears the block. Values that other threads record during the clear may be lost, which
        // `Pool::reset` permits.
        if block.generation.fetch_max(generation, AcqRel) < generation {
            block.clear();
        }
    } else {
        // Clear the block before publishing the new generation, so that readers never include the old values.
        block.clear();
        block.generation.store(generation, Release);
    }
}

/// Write access to the calling thread's block.
pub(super) struct BlockWriter<'a> {
    block: &'a Block,
    /// Whether the calling thread is the block's only writer. If it is, a plain load and store can replace an
    /// atomic read-modify-write.
    owned: bool,
}

impl BlockWriter<'_> {
    /// Adds `value` to cell `at`, wrapping around on overflow.
    #[inline]
    pub(super) fn add(&self, at: usize, value: u64) {
        let Some(cell) = self.block.cell(at) else {
            return;
        };
        if self.owned {
            cell.store(cell.load(Relaxed).wrapping_add(value), Relaxed);
        } else {
            cell.fetch_add(value, Relaxed);
        }
    }

    /// Sets cell `at` to `value` if `value` is greater than its current content.
    #[inline]
    pub(super) fn raise(&self, at: usize, value: u64) {
        let Some(cell) = self.block.cell(at) else {
            return;
        };
        if cell.load(Relaxed) < value {
            if self.owned {
                cell.store(value, Relaxed);
            } else {
                cell.fetch_max(value, Relaxed);
            }
        }
    }

    /// Records `times` occurrences of `value` in histogram `at`.
    #[inline]
    pub(super) fn observe(&self, at: usize, value: i64, times: u64) {
        if let Some(histogram) = self.block.histograms.get(at) {
            let histogram = match histogram.get() {
                Some(histogram) => histogram,
                None => histogram.get_or_init(Box::default),
            };
            histogram.observe(value, times, self.owned);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn more_threads_than_slots_lose_no_count() {
        let pool = Arc::new(Pool::new(2, 1));
        let threads: Vec<_> = (0..METRIC_THREAD_SLOTS + 20)
            .map(|_| {
                let pool = Arc::clone(&pool);
                std::thread::spawn(move || {
                    for i in 0..1000 {
                        let writer = pool.writer().expect("a block");
                        writer.add(0, 1);
                        writer.raise(1, i);
                    }
                })
            })
            .collect();
        for thread in threads {
            thread.join().expect("a thread that ends");
        }
        assert_eq!(pool.sum(0), (METRIC_THREAD_SLOTS as u64 + 20) * 1000);
        assert_eq!(pool.max(1), 999);
    }

    #[test]
    fn a_thread_that_ended_leaves_its_counts_and_its_slot() {
        let pool = Arc::new(Pool::new(1, 0));
        for _ in 0..3 * METRIC_THREAD_SLOTS {
            let pool = Arc::clone(&pool);
            let thread = std::thread::spawn(move || pool.writer().map(|w| w.add(0, 1)));
            thread.join().expect("a thread that ends");
        }
        assert_eq!(pool.sum(0), 3 * METRIC_THREAD_SLOTS as u64);
    }

    #[test]
    fn a_reset_clears_all_threads_and_counting_continues() {
        let pool = Arc::new(Pool::new(1, 1));
        let count = |pool: &Pool, n| {
            let writer = pool.writer().expect("a block");
            writer.add(0, n);
            writer.observe(0, 5, 1);
        };
        count(&pool, 3);
        let other = Arc::clone(&pool);
        std::thread::spawn(move || count(&other, 4)).join().expect("a thread that ends");
        assert_eq!(pool.sum(0), 7);
        pool.reset();
        assert_eq!(pool.sum(0), 0);
        count(&pool, 2);
        assert_eq!(pool.sum(0), 2);
        let mut counts = super::super::histogram::MergedHistogram::default();
        pool.merge(0, &mut counts);
        assert_eq!(counts.total, 1);
    }

    #[test]
    fn threads_of_the_shared_slot_count_and_reset_too() {
        let pool = Pool::new(1, 0);
        let cell = pool.slots.first().expect("slot 0");
        let block = pool.allocate(cell);
        let shared = BlockWriter { block, owned: false };
        shared.add(0, 9);
        assert_eq!(pool.sum(0), 9);
        pool.reset();
        renew(block, pool.generation.load(Relaxed), true);
        shared.add(0, 1);
        assert_eq!(pool.sum(0), 1);
        renew(block, pool.generation.load(Relaxed), true);
        assert_eq!(pool.sum(0), 1, "a second thread that noticed the same reset clears nothing");
    }
}

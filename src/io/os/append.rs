//! Appends to the transaction log with direct I/O (`O_DIRECT`), which reduces the number of device operations
//! per sync.
//!
//! The first write to preallocated space makes the file system update its journal, and a sync has to wait for
//! that update as well as for the data. To avoid this, the space ahead of the log's end is overwritten with
//! zeros in large chunks. A small append then changes only a data block, and the sync only has to flush the
//! device. Direct I/O works in whole blocks, so each append rewrites the last partial block.
//!
//! # Invariants
//!
//! * When a block is rewritten, the bytes before the new data are unchanged, just as with a write through the
//!   page cache. Data that was already durable therefore survives a crash during the write.
//! * Nothing is written beyond the current length of the file.
//! * A direct write is not assumed to be durable. The caller must still call `fdatasync`.
//! * If a direct write is not possible or is incomplete, the whole append is repeated through the page cache.
//!   Readers also use the page cache, and the kernel keeps it coherent with direct writes.

use super::medium;
use rustix::fs::OFlags;
use std::fs::{File, OpenOptions};
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// Size in bytes up to which an append counts as small. Before a small append, the upcoming part of the log
/// file is filled with zeros.
///
/// The first write to preallocated space also updates the file system's journal, and that cost dominates a
/// small sync. Zeroing in advance avoids it. For larger appends, it is not worth writing every byte twice.
const APPEND_SMALL: usize = 64 << 10;

/// The least and the most log space that is filled with zeros at a time, in bytes.
///
/// All members log the same transactions, so with a fixed length they would all zero within the same write. With a
/// random one, a quorum can almost always commit without the member that is zeroing.
const CLEARED_MIN: usize = 512 << 10;
const CLEARED_MAX: usize = 1536 << 10;

/// The alignment of the offsets, lengths and buffer addresses of direct writes. It is the size of a memory
/// page, and the block size of most devices.
const BLOCK: usize = 4096;

/// Appends to one file with direct I/O.
pub(crate) struct Appender {
    file: File,
    /// The length of the file, including preallocated space.
    len: u64,
    /// The offset at which the previous append ended, or `None` if that append did not use direct I/O.
    end: Option<u64>,
    /// The offset up to which the file has actually been written, with records or zeros, and not just
    /// preallocated.
    initialized_until: u64,
    /// The write buffer. Between appends, it starts with the contents of the last partial block.
    buffer: AlignedBuffer,
    /// A buffer of zeros. It is never modified, so the kernel maps all of it to the shared zero page and it
    /// uses no memory.
    zeros: AlignedBuffer,
    /// Set when a direct write has been rejected or was incomplete. All later appends then use the page
    /// cache.
    direct_io_failed: bool,
}

impl Appender {
    /// Opens the file at `path`, which must be empty, for direct I/O. Returns `None` if that fails, for
    /// example because the file system does not support it.
    pub(crate) fn open(path: &Path) -> Option<Appender> {
        let flags = i32::try_from(OFlags::DIRECT.bits()).ok()?;
        let file = OpenOptions::new().write(true).custom_flags(flags).open(path).ok()?;
        let memory = AlignedBuffer::new(BLOCK);
        let zeros = AlignedBuffer::new(CLEARED_MAX);
        Some(Appender {
            file,
            len: 0,
            end: None,
            initialized_until: 0,
            buffer: memory,
            zeros,
            direct_io_failed: false,
        })
    }

    /// Records that the file has been extended to `len` bytes. The new space must read as zeros.
    pub(crate) fn set_file_len(&mut self, len: u64) {
        self.len = len;
    }

    /// Writes `bytes` at offset `at`. From that offset onward, the file must contain only zeros. `cached` is
    /// a handle to the same file that uses the page cache.
    ///
    /// Returns false if direct I/O could not be used. The caller must then write all of `bytes` through
    /// `cached`.
    pub(crate) fn append(&mut self, cached: &File, bytes: &[u8], at: u64) -> io::Result<bool> {
        // `end` is restored only on success, so the buffered partial block is not reused after an error or a
        // fallback.
        let known = self.end.take() == Some(at);
        // The write covers the whole blocks from `begin` to `stop`. It consists of `head` existing bytes, the
        // new bytes, and zeros as padding.
        let head = usize::try_from(at % BLOCK as u64).unwrap_or(0);
        let begin = at - head as u64;
        let long = (head + bytes.len()).next_multiple_of(BLOCK);
        let stop = begin + long as u64;
        if self.direct_io_failed || stop > self.len {
            return Ok(false);
        }
        // If this append does not continue the previous direct write, the existing bytes of the first block
        // must be read from the file.
        if !known {
            cached.read_exact_at(self.buffer.get(0, head), begin)?;
            self.initialized_until = self.initialized_until.max(at.next_multiple_of(BLOCK as u64));
        }
        // Zeroing in advance writes every byte twice, which pays off only for small appends.
        if stop > self.initialized_until && bytes.len() <= APPEND_SMALL {
            self.zero_next_chunk()?;
        }
        self.buffer.reserve(long, head);
        self.buffer.get(head, bytes.len()).copy_from_slice(bytes);
        self.buffer.get(head + bytes.len(), long - head - bytes.len()).fill(0);
        self.direct_io_failed = !write_blocks(&self.file, self.buffer.get(0, long), begin)?;
        if self.direct_io_failed {
            return Ok(false);
        }
        self.initialized_until = self.initialized_until.max(stop);
        let end = at + bytes.len() as u64;
        // Keep the new partial block in the buffer for the next append.
        self.buffer.move_last_block_to_start(long, usize::try_from(end % BLOCK as u64).unwrap_or(0));
        self.end = Some(end);
        Ok(true)
    }

    /// Writes zeros to the next chunk of preallocated space. A rejected write is ignored here, because the
    /// append that follows will be rejected too.
    fn zero_next_chunk(&mut self) -> io::Result<()> {
        // Every `RandomState` has other keys, which come from the operating system.
        let random = RandomState::new().hash_one(self.initialized_until);
        let chunk = CLEARED_MIN + (random % (CLEARED_MAX - CLEARED_MIN) as u64) as usize;
        let room = usize::try_from(self.len - self.initialized_until).map_or(chunk, |r| r.min(chunk));
        let room = room - room % BLOCK;
        if write_blocks(&self.file, self.zeros.get(0, room), self.initialized_until)? {
            self.initialized_until += room as u64;
        }
        Ok(())
    }
}

/// Writes whole blocks, and returns whether all of them were written.
///
/// Returns false after a short write, and after `EINVAL`, which a device with a different block size reports.
/// If a real error caused the short write, the caller gets that error when it retries through the page cache.
fn write_blocks(file: &File, blocks: &[u8], at: u64) -> io::Result<bool> {
    match medium::wait(|| file.write_at(blocks, at)) {
        Ok(n) => Ok(n == blocks.len()),
        Err(e) if matches!(e.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Interrupted) => Ok(false),
        Err(e) => Err(e),
    }
}

/// A zero-initialized buffer whose usable part starts at an address that is a multiple of [`BLOCK`].
struct AlignedBuffer {
    storage: Vec<u8>,
    /// The offset of the first aligned byte in `storage`.
    start: usize,
}

impl AlignedBuffer {
    fn new(len: usize) -> AlignedBuffer {
        let room = vec![0; len + BLOCK];
        let front = room.as_ptr().align_offset(BLOCK);
        AlignedBuffer { storage: room, start: front }
    }

    /// Returns `len` bytes starting at offset `at`, or an empty slice if the buffer is too small.
    fn get(&mut self, at: usize, len: usize) -> &mut [u8] {
        self.storage.get_mut(self.start + at..).and_then(|room| room.get_mut(..len)).unwrap_or_default()
    }

    /// Grows the buffer to at least `len` bytes, preserving the first `keep` bytes.
    fn reserve(&mut self, len: usize, keep: usize) {
        if self.storage.len() < len + BLOCK {
            let mut larger = AlignedBuffer::new(len.next_multiple_of(16 * BLOCK));
            larger.get(0, keep).copy_from_slice(self.get(0, keep));
            *self = larger;
        }
    }

    /// Copies the first `keep` bytes of the block that ends at offset `len` to the start of the buffer.
    fn move_last_block_to_start(&mut self, len: usize, keep: usize) {
        let from = self.start + len.saturating_sub(BLOCK);
        self.storage.copy_within(from..from + keep, self.start);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Disk, DiskFile};
    use crate::os::disk::RealDisk;
    use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

    /// Returns the test data for offset `at`. It is never zero, so it can be distinguished from padding.
    fn byte(at: u64) -> u8 {
        (at % 251) as u8 + 1
    }

    fn bytes(at: u64, len: usize) -> Vec<u8> {
        (at..at + len as u64).map(byte).collect()
    }

    /// Generates pseudo-random append sizes: mostly small, some close to the block size, and a few large.
    fn lengths(seed: u64) -> impl Iterator<Item = usize> {
        let mut x = seed;
        std::iter::repeat_with(move || {
            x = x.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let draw = (x >> 33) as usize;
            match draw % 16 {
                0 => 1 + draw % 300_000,
                1 | 2 => BLOCK - 2 + draw % 5,
                _ => 1 + draw % 400,
            }
        })
    }

    /// Appends to a log in `dir` while another thread verifies the data that has been synced.
    fn append_with_concurrent_reader(dir: &Path) {
        let dir = tempfile::tempdir_in(dir).unwrap();
        let path = dir.path().join("log");
        let mut log = RealDisk::new().create_log(&path).unwrap();
        log.write_all_at(&bytes(0, 16), 0).unwrap();
        let synced = AtomicU64::new(16);
        let ended = AtomicBool::new(false);
        let mut at = 16;
        let mut len = 0;
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let file = File::open(&path).unwrap();
                while !ended.load(SeqCst) {
                    let until = synced.load(SeqCst);
                    let from = until.saturating_sub(10_000);
                    let mut read = vec![0; (until - from) as usize];
                    file.read_exact_at(&mut read, from).unwrap();
                    assert_eq!(read, bytes(from, read.len()), "from {from}");
                }
            });
            for long in lengths(7).take(600) {
                if at + long as u64 > len {
                    len = at + long as u64 + 700_001;
                    log.preallocate(len).unwrap();
                }
                log.write_all_at(&bytes(at, long), at).unwrap();
                let _ = log.sync().unwrap();
                at += long as u64;
                synced.store(at, SeqCst);
            }
            ended.store(true, SeqCst);
        });
        let file = std::fs::read(&path).unwrap();
        assert_eq!(file.len() as u64, len);
        assert_eq!(file[..at as usize], bytes(0, at as usize));
        assert!(file[at as usize..].iter().all(|b| *b == 0));
    }

    #[test]
    fn a_concurrent_reader_sees_synced_data_and_the_rest_is_zero() {
        append_with_concurrent_reader(&std::env::temp_dir());
    }

    #[test]
    fn appends_work_on_tmpfs() {
        append_with_concurrent_reader(Path::new("/dev/shm"));
    }

    #[test]
    fn appending_after_truncation_does_not_restore_truncated_data() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut log = RealDisk::new().create_log(&path).unwrap();
        log.preallocate(1 << 20).unwrap();
        log.write_all_at(&[1; 5000], 0).unwrap();
        log.set_len(4500).unwrap();
        log.preallocate(1 << 20).unwrap();
        log.write_all_at(&[2; 10], 4500).unwrap();
        let _ = log.sync().unwrap();
        let file = std::fs::read(&path).unwrap();
        assert_eq!((file.len(), &file[4499..4512]), (1 << 20, &[1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 0, 0][..]));
    }

    #[test]
    fn two_logs_with_the_same_records_are_zeroed_in_different_writes() {
        const LEN: u64 = 24 << 20;
        let dir = tempfile::tempdir().unwrap();
        let zeroing_writes = |name: &str| {
            let path = dir.path().join(name);
            let cached = File::options().read(true).write(true).create_new(true).open(&path).unwrap();
            cached.set_len(LEN).unwrap();
            let mut appender = Appender::open(&path)?;
            appender.set_file_len(LEN);
            let zeroes = |write: &u64| {
                let before = appender.initialized_until;
                assert!(appender.append(&cached, &[1; 20_000], write * 20_000).unwrap());
                appender.initialized_until > before
            };
            Some((0..1000).filter(zeroes).collect::<Vec<u64>>())
        };
        let (Some(first), Some(second)) = (zeroing_writes("a"), zeroing_writes("b")) else {
            return report_not_run("not run: appends with direct I/O: the file system lacks it\n");
        };
        let together = first.iter().filter(|write| second.contains(write)).count();
        assert!((12..40).contains(&first.len()) && together < 10, "{first:?} and {second:?}");
    }

    /// Adds a line to the list of skipped tests that `make test` prints.
    fn report_not_run(line: &str) {
        eprint!("{line}");
        if let Some(list) = std::env::var_os("OXKEEPER_NOT_RUN") {
            let mut list = File::options().create(true).append(true).open(list).unwrap();
            std::io::Write::write_all(&mut list, line.as_bytes()).unwrap();
        }
    }

    #[test]
    fn appends_use_direct_io_where_possible() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        File::create(&path).unwrap();
        if let Err(why) = rustix::fs::open(&path, OFlags::WRONLY | OFlags::DIRECT, rustix::fs::Mode::empty())
        {
            return report_not_run(&format!("not run: appends with direct I/O: {why}\n"));
        }
        let mut appender = Appender::open(&path).expect("the file system supports direct I/O");
        let cached = File::options().read(true).write(true).open(&path).unwrap();
        assert!(!appender.append(&cached, b"no room yet", 0).unwrap());
        cached.set_len(3 * BLOCK as u64 + 1).unwrap();
        appender.set_file_len(3 * BLOCK as u64 + 1);
        assert!(appender.append(&cached, &[1; BLOCK], 0).unwrap());
        assert!(appender.append(&cached, &[2; BLOCK], BLOCK as u64).unwrap());
        assert!(
            !appender.append(&cached, &[3; BLOCK + 1], 2 * BLOCK as u64).unwrap(),
            "the write would extend beyond the last whole block of the file"
        );
        assert_eq!(cached.metadata().unwrap().len(), 3 * BLOCK as u64 + 1);
    }
}

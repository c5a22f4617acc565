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
use crate::limits::{APPEND_CLEARED, APPEND_SMALL};
use rustix::fs::OFlags;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// The alignment of the offsets, lengths and buffer addresses of direct writes. It is the size of a memory
/// page, and the block size of most devices.
const BLOCK: usize = 4096;

/// Appends to one file with direct I/O.
pub struct Appender {
    file: File,
    /// The length of the file, including preallocated space.
    len: u64,
    /// The offset at which the previous append ended, or `None` if that append did not use direct I/O.
    end: Option<u64>,
    /// The offset up to which the file has actually been written, with records or zeros, and not just
    /// preallocated.
    cleared: u64,
    /// The write buffer. Between appends, it starts with the contents of the last partial block.
    memory: Aligned,
    /// A buffer of zeros. It is never modified, so the kernel maps all of it to the shared zero page and it
    /// uses no memory.
    zeros: Aligned,
    /// Set when a direct write has been rejected or was incomplete. All later appends then use the page
    /// cache.
    refused: bool,
}

impl Appender {
    /// Opens the file at `path`, which must be empty, for direct I/O. Returns `None` if that fails, for
    /// example because the file system does not support it.
    pub fn open(path: &Path) -> Option<Appender> {
        let flags = i32::try_from(OFlags::DIRECT.bits()).ok()?;
        let file = OpenOptions::new().write(true).custom_flags(flags).open(path).ok()?;
        let (memory, zeros) = (Aligned::new(BLOCK), Aligned::new(APPEND_CLEARED));
        Some(Appender { file, len: 0, end: None, cleared: 0, memory, zeros, refused: false })
    }

    /// Records that the file has been extended to `len` bytes. The new space must read as zeros.
    pub fn grown(&mut self, len: u64) {
        self.len = len;
    }

    /// Writes `bytes` at offset `at`, from which the file must contain only zeros. `cached` is a handle to
    /// the same file that uses the page cache.
    ///
    /// Returns false if direct I/O could not be used. The caller must then write all of `bytes` through
    /// `cached`.
    pub fn append(&mut self, cached: &File, bytes: &[u8], at: u64) -> io::Result<bool> {
        // `end` is restored only on success, so the buffered partial block is not reused after an error or a
        // fallback.
        let known = self.end.take() == Some(at);
        // The write covers the whole blocks from `begin` to `stop`. It consists of `head` existing bytes, the
        // new bytes, and zeros as padding.
        let head = usize::try_from(at % BLOCK as u64).unwrap_or(0);
        let begin = at - head as u64;
        let long = (head + bytes.len()).next_multiple_of(BLOCK);
        let stop = begin + long as u64;
        if self.refused || stop > self.len {
            return Ok(false);
        }
        // If this append does not continue the previous direct write, the existing bytes of the first block
        // must be read from the file.
        if !known {
            cached.read_exact_at(self.memory.get(0, head), begin)?;
            self.cleared = self.cleared.max(at.next_multiple_of(BLOCK as u64));
        }
        // Zeroing in advance writes every byte twice, which pays off only for small appends.
        if stop > self.cleared && bytes.len() <= APPEND_SMALL {
            self.clear()?;
        }
        self.memory.reserve(long, head);
        self.memory.get(head, bytes.len()).copy_from_slice(bytes);
        self.memory.get(head + bytes.len(), long - head - bytes.len()).fill(0);
        self.refused = !written(&self.file, self.memory.get(0, long), begin)?;
        if self.refused {
            return Ok(false);
        }
        self.cleared = self.cleared.max(stop);
        let end = at + bytes.len() as u64;
        // Keep the new partial block in the buffer for the next append.
        self.memory.keep_end(long, usize::try_from(end % BLOCK as u64).unwrap_or(0));
        self.end = Some(end);
        Ok(true)
    }

    /// Writes zeros to the next chunk of preallocated space. A rejected write is ignored here, because the
    /// append that follows will be rejected too.
    fn clear(&mut self) -> io::Result<()> {
        let room = usize::try_from(self.len - self.cleared).map_or(APPEND_CLEARED, |r| r.min(APPEND_CLEARED));
        let room = room - room % BLOCK;
        if written(&self.file, self.zeros.get(0, room), self.cleared)? {
            self.cleared += room as u64;
        }
        Ok(())
    }
}

/// Writes whole blocks, and returns whether all of them were written.
///
/// A device with a different block size fails with `EINVAL`, which is returned as false. So is a short write.
/// If it was caused by a real error, the caller gets that error when it retries through the page cache.
fn written(file: &File, blocks: &[u8], at: u64) -> io::Result<bool> {
    match medium::wait(|| file.write_at(blocks, at)) {
        Ok(n) => Ok(n == blocks.len()),
        Err(e) if matches!(e.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Interrupted) => Ok(false),
        Err(e) => Err(e),
    }
}

/// A zero-initialized buffer whose usable part starts at an address that is a multiple of [`BLOCK`].
struct Aligned {
    room: Vec<u8>,
    /// The offset of the first aligned byte in `storage`.
    front: usize,
}

impl Aligned {
    fn new(len: usize) -> Aligned {
        let room = vec![0; len + BLOCK];
        let front = room.as_ptr().align_offset(BLOCK);
        Aligned { room, front }
    }

    /// Returns `len` bytes starting at offset `at`, or an empty slice if the buffer is too small.
    fn get(&mut self, at: usize, len: usize) -> &mut [u8] {
        self.room.get_mut(self.front + at..).and_then(|room| room.get_mut(..len)).unwrap_or_default()
    }

    /// Grows the buffer to at least `len` bytes, preserving the first `keep` bytes.
    fn reserve(&mut self, len: usize, keep: usize) {
        if self.room.len() < len + BLOCK {
            let mut larger = Aligned::new(len.next_multiple_of(16 * BLOCK));
            larger.get(0, keep).copy_from_slice(self.get(0, keep));
            *self = larger;
        }
    }

    /// Copies the first `keep` bytes of the block that ends at offset `len` to the start of the buffer.
    fn keep_end(&mut self, len: usize, keep: usize) {
        let from = self.front + len.saturating_sub(BLOCK);
        self.room.copy_within(from..from + keep, self.front);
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
    fn appends_are_read(dir: &Path) {
        let dir = tempfile::tempdir_in(dir).unwrap();
        let path = dir.path().join("log");
        let mut log = RealDisk::new().create_log(&path).unwrap();
        log.write_all_at(&bytes(0, 16), 0).unwrap();
        let (synced, ended) = (AtomicU64::new(16), AtomicBool::new(false));
        let (mut at, mut len) = (16, 0);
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
    fn a_reader_beside_appends_sees_what_was_synced_and_zeros_behind() {
        appends_are_read(&std::env::temp_dir());
    }

    #[test]
    fn a_file_system_in_memory_serves_as_well() {
        appends_are_read(Path::new("/dev/shm"));
    }

    #[test]
    fn a_log_that_was_cut_goes_on_and_shows_nothing_of_what_was_cut() {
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
    fn appends_go_past_the_page_cache_where_that_is_possible() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let Some(mut appender) = File::create(&path).ok().and_then(|_| Appender::open(&path)) else { return };
        let cached = File::options().read(true).write(true).open(&path).unwrap();
        assert!(!appender.append(&cached, b"no room yet", 0).unwrap());
        cached.set_len(3 * BLOCK as u64 + 1).unwrap();
        appender.grown(3 * BLOCK as u64 + 1);
        assert!(appender.append(&cached, &[1; BLOCK], 0).unwrap());
        assert!(appender.append(&cached, &[2; BLOCK], BLOCK as u64).unwrap());
        assert!(
            !appender.append(&cached, &[3; BLOCK + 1], 2 * BLOCK as u64).unwrap(),
            "the write would extend beyond the last whole block of the file"
        );
        assert_eq!(cached.metadata().unwrap().len(), 3 * BLOCK as u64 + 1);
    }
}

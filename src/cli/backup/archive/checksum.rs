//! Building blocks for copying archive members: checksums, a rate limiter that leaves disk and CPU capacity
//! for a running server, and atomic creation of files.
//!
//! # Invariants
//!
//! * A copy holds one block in memory, regardless of the file's length.
//! * A new file is durable before it gets its final name.

use super::manifest::FileSums;
use crate::common::error::CommandError;
use crate::common::limits::ARCHIVE_BLOCK;
use crate::disk::{Disk, DiskFile};
use crate::os::clock;
use crate::types::{Instant, Rate, TokenBucket};
use sha2::{Digest as _, Sha256};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Number of bytes after which a backup or a restored file is synced while it is being written. As with
/// snapshots, frequent syncs keep a sync of the transaction log on the same disk from waiting behind a large
/// backlog.
const BACKUP_SYNC_BYTES: u64 = 256 << 10;

/// Incrementally computes the checksums of a member: a SHA-256 of the whole file, and a CRC-32 of each block.
pub(crate) struct MemberHasher {
    sha: Sha256,
    block: crc32fast::Hasher,
    in_block: usize,
    blocks: Vec<u32>,
    size: u64,
}

impl Default for MemberHasher {
    fn default() -> MemberHasher {
        MemberHasher {
            sha: Sha256::new(),
            block: crc32fast::Hasher::new(),
            in_block: 0,
            blocks: Vec::new(),
            size: 0,
        }
    }
}

impl MemberHasher {
    /// Adds the next bytes of the member.
    pub(crate) fn update(&mut self, mut bytes: &[u8]) {
        self.sha.update(bytes);
        self.size += bytes.len() as u64;
        while !bytes.is_empty() {
            let room = (ARCHIVE_BLOCK - self.in_block).min(bytes.len());
            let (now, later) = bytes.split_at(room);
            self.block.update(now);
            self.in_block += room;
            bytes = later;
            if self.in_block == ARCHIVE_BLOCK {
                self.close_block();
            }
        }
    }

    fn close_block(&mut self) {
        self.blocks.push(std::mem::take(&mut self.block).finalize());
        self.in_block = 0;
    }

    /// Returns the member's size and checksums for the manifest.
    pub(crate) fn finish(mut self, name: String) -> FileSums {
        if self.in_block > 0 {
            self.close_block();
        }
        FileSums { name, size: self.size, sha256: hex::encode(self.sha.finalize()), blocks: self.blocks }
    }
}

/// Limits the average transfer rate by sleeping.
pub struct CopyThrottle {
    rate: Option<Rate>,
    begun: Instant,
    bucket: TokenBucket,
}

impl CopyThrottle {
    /// Creates a throttle for `rate` bytes per second. `None` or zero means no limit.
    pub fn new(rate: Option<u64>) -> CopyThrottle {
        let rate = rate.filter(|r| *r > 0).map(|per_second| Rate::new(per_second, 0));
        CopyThrottle { rate, begun: clock::mono(), bucket: TokenBucket::default() }
    }

    /// Records that `bytes` were transferred, and sleeps if the transfer is ahead of the allowed rate.
    pub(crate) fn consume(&mut self, bytes: usize) {
        let Some(rate) = self.rate else { return };
        // The limit applies to the average over the whole transfer. Every block is charged to the bucket as
        // if it had been transferred at `self.begun`, so that the transfer can catch up after a slow phase.
        self.bucket.take(bytes as u64, rate, self.begun);
        let ahead = self.bucket.wait(rate, clock::mono());
        // Let small delays accumulate, instead of sleeping after every record.
        if ahead > Duration::from_millis(2) {
            std::thread::sleep(ahead);
        }
    }
}

/// Reads `len` bytes of a file, starting at offset `at`, and passes them to `to` one block at a time. `path`
/// is only used in error messages.
pub(crate) fn copy<F: DiskFile>(
    from: &F,
    path: &Path,
    at: u64,
    len: u64,
    pace: &mut CopyThrottle,
    to: &mut dyn FnMut(&[u8]) -> Result<(), CommandError>,
) -> Result<(), CommandError> {
    let step = usize::try_from(len).unwrap_or(usize::MAX).min(ARCHIVE_BLOCK);
    let mut buf = vec![0; step];
    let mut done = 0;
    while done < len {
        let want = usize::try_from(len - done).unwrap_or(usize::MAX).min(step);
        let part = buf.get_mut(..want).unwrap_or(&mut []);
        let n = from.read_at(part, at + done).map_err(|e| CommandError::io("cannot read", path, &e))?;
        let Some(bytes) = part.get(..n).filter(|b| !b.is_empty()) else {
            let what = format!("{} was truncated while it was being read", path.display());
            return Err(CommandError::Refused(format!("{what}; run the command again")));
        };
        to(bytes)?;
        // Drop the block from the page cache, so that it does not displace the server's data.
        from.evict_from_cache(at + done, n as u64);
        done += n as u64;
        pace.consume(n);
    }
    Ok(())
}

/// A file that is being written. It has a temporary name until it is complete and durable, and is removed if
/// it is dropped before then.
pub(crate) struct NewFile<D: Disk> {
    disk: D,
    path: PathBuf,
    tmp: PathBuf,
    file: D::File,
    at: u64,
    synced_to: u64,
    complete: bool,
}

impl<D: Disk> NewFile<D> {
    /// Starts writing the file `path`, which must not exist yet.
    pub(crate) fn begin(disk: &D, path: &Path) -> Result<NewFile<D>, CommandError> {
        let name = path.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
        let tmp = path.with_file_name(format!("{}{name}", crate::storage::names::TEMP_PREFIX));
        let io = |e: io::Error| CommandError::io("cannot create", &tmp, &e);
        if disk.exists(path).map_err(io)? {
            return Err(CommandError::Refused(format!(
                "{} already exists; nothing was changed",
                path.display()
            )));
        }
        // An interrupted run may have left its temporary file.
        if disk.exists(&tmp).map_err(io)? {
            disk.remove(&tmp).map_err(io)?;
        }
        let file = disk.create_new(&tmp).map_err(io)?;
        Ok(NewFile {
            disk: disk.clone(),
            path: path.to_owned(),
            tmp,
            file,
            at: 0,
            synced_to: 0,
            complete: false,
        })
    }

    pub(crate) fn append(&mut self, bytes: &[u8]) -> Result<(), CommandError> {
        self.file
            .write_all_at(bytes, self.at)
            .map_err(|e| CommandError::io("cannot write", &self.tmp, &e))?;
        self.at += bytes.len() as u64;
        // Sync often, so that a server's log sync on the same disk never has to wait for a large backlog of
        // writes.
        if self.at - self.synced_to >= BACKUP_SYNC_BYTES {
            self.sync()?;
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<(), CommandError> {
        let _so_far = self.file.sync().map_err(|e| CommandError::io("cannot sync", &self.tmp, &e))?;
        self.file.evict_from_cache(self.synced_to, self.at - self.synced_to);
        self.synced_to = self.at;
        Ok(())
    }

    /// Syncs the file and renames it to its final name. The caller must sync the directory, which it can do
    /// once for all of its files.
    pub(crate) fn finish(mut self) -> Result<(), CommandError> {
        self.sync()?;
        self.disk
            .rename(&self.tmp, &self.path)
            .map_err(|e| CommandError::io("cannot rename the temporary file to", &self.path, &e))?;
        self.complete = true;
        Ok(())
    }
}

impl<D: Disk> Drop for NewFile<D> {
    fn drop(&mut self) {
        if !self.complete {
            // This is best effort. If it fails, the next run removes the file.
            let _ = self.disk.remove(&self.tmp);
        }
    }
}

/// Writes to an output stream, and reports a failure, such as a closed pipe, as an output error.
pub(crate) fn write_all(to: &mut dyn Write, bytes: &[u8]) -> Result<(), CommandError> {
    to.write_all(bytes).map_err(CommandError::Output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_do_not_depend_on_how_bytes_arrive() {
        let bytes: Vec<u8> = (0..ARCHIVE_BLOCK * 2 + 100).map(|i| (i * 7) as u8).collect();
        let of = |step: usize| {
            let mut sums = MemberHasher::default();
            bytes.chunks(step).for_each(|c| sums.update(c));
            sums.finish("x".to_owned())
        };
        let whole = of(bytes.len());
        assert_eq!((whole.blocks.len(), whole.size), (3, bytes.len() as u64));
        assert_eq!(whole.blocks[2], crc32fast::hash(&bytes[2 * ARCHIVE_BLOCK..]));
        assert_eq!(whole.sha256, hex::encode(Sha256::digest(&bytes)));
        assert_eq!(of(4096), whole);
        assert_eq!(of(1_000_003), whole);
    }
}

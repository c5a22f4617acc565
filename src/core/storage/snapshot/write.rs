//! Writes a snapshot incrementally, so that the caller can limit the rate while the server keeps serving
//! requests.
//!
//! # Invariants
//!
//! * The file has a temporary name until its contents are synced, so a crash never leaves a partial file
//!   under a snapshot's name.
//! * A [`Durable`] is returned only after the rename has been synced as well.
//! * Dropping an unfinished writer removes the temporary file.

use super::pack::SnapshotCompressor;
use super::{SEAL, SnapshotKind, ZxidDigest};
use crate::config::settings::Compression;
use crate::disk::{Disk, DiskFile, Durable};
use crate::limits::SNAPSHOT_WRITE_BUFFER;
use crate::storage::error::{Result, StorageError};
use crate::storage::names::{SnapshotFile, TEMP_PREFIX, snapshot_name};
use crate::types::Zxid;
use simd_adler32::Adler32;
use std::path::{Path, PathBuf};

/// Number of bytes after which a snapshot is synced while it is being written. Frequent syncs keep a sync of
/// the transaction log from waiting behind a large backlog of snapshot data.
///
/// With 500 `setData` requests per second during snapshots of a million znodes, the measured p99 latency was
/// 3.9 ms for a value of 8 MiB, 1.4 ms for 1 MiB and 0.7 ms for 256 KiB. Without a snapshot it was also 0.7
/// ms.
const SNAPSHOT_SYNC_BYTES: u64 = 256 << 10;

/// Number of bytes after which the first sync takes place, even if the interval is longer.
const FIRST_SYNC_BYTES: u64 = 1 << 20;

/// A snapshot that is being written.
pub struct SnapshotWriter<D: Disk> {
    disk: D,
    dir: PathBuf,
    zxid: Zxid,
    compression: Compression,
    tmp: PathBuf,
    file: D::File,
    packer: SnapshotCompressor,
    /// Running checksum of the uncompressed bytes.
    sum: Adler32,
    /// Number of bytes written to the file.
    at: u64,
    synced_to: u64,
    sync_interval: u64,
    /// Whether the file has been renamed to its final name.
    complete: bool,
}

impl<D: Disk> SnapshotWriter<D> {
    /// Starts writing `snapshot.<zxid>` in `dir`, which is a `version-2` directory. `head` holds the encoded
    /// sessions and ACL table.
    pub fn begin(
        disk: &D,
        dir: &Path,
        zxid: Zxid,
        head: &[u8],
        compression: Compression,
    ) -> Result<SnapshotWriter<D>> {
        let mut writer =
            SnapshotWriter::begin_tagged(disk, dir, zxid, "", SnapshotKind::Regular, compression)?;
        writer.chunk(head)?;
        Ok(writer)
    }

    /// Like [`SnapshotWriter::begin`], but writes only the file header.
    ///
    /// `tag` becomes part of the temporary file name. It keeps concurrent writers of the same snapshot apart,
    /// for example when snapshots arrive over several connections.
    pub fn begin_tagged(
        disk: &D,
        dir: &Path,
        zxid: Zxid,
        tag: &str,
        kind: SnapshotKind,
        compression: Compression,
    ) -> Result<SnapshotWriter<D>> {
        let tmp = dir.join(format!("{TEMP_PREFIX}{tag}{}", snapshot_name(zxid, compression)));
        let io = |e: std::io::Error| StorageError::io("cannot create the snapshot file", &tmp, &e);
        if disk.exists(&tmp).map_err(io)? {
            disk.remove(&tmp).map_err(io)?;
        }
        let file = disk.create_new(&tmp).map_err(io)?;
        let mut writer = SnapshotWriter {
            disk: disk.clone(),
            dir: dir.to_owned(),
            zxid,
            compression,
            tmp,
            file,
            packer: SnapshotCompressor::new(compression),
            sum: Adler32::new(),
            at: 0,
            synced_to: 0,
            sync_interval: SNAPSHOT_SYNC_BYTES,
            complete: false,
        };
        writer.chunk(&kind.header())?;
        Ok(writer)
    }

    /// Sets the number of bytes after which the unfinished file is synced.
    ///
    /// The distance between syncs begins at [`FIRST_SYNC_BYTES`] and doubles until it reaches `bytes`, so that no
    /// later sync has more to write than all earlier ones together. An incoming snapshot depends on this: the leader
    /// waits for `initLimit` plus the duration of the transfer so far, which then suffices on any disk that can sync
    /// the first part within `initLimit`.
    pub(crate) fn with_sync_interval(mut self, bytes: u64) -> SnapshotWriter<D> {
        self.sync_interval = bytes;
        self
    }

    /// Returns the zxid in the snapshot's file name.
    pub fn zxid(&self) -> Zxid {
        self.zxid
    }

    /// Returns the number of bytes written to the file so far, excluding buffered data.
    pub(crate) fn written(&self) -> u64 {
        self.at
    }

    /// Appends encoded records. The last chunk must end with the end marker of the node list.
    pub fn chunk(&mut self, bytes: &[u8]) -> Result<()> {
        self.sum.write(bytes);
        // Split the input to keep the buffer small. The ACL table arrives as a single chunk and can be
        // hundreds of megabytes.
        for piece in bytes.chunks(SNAPSHOT_WRITE_BUFFER) {
            self.packer.put(piece).map_err(|e| StorageError::io("cannot compress", &self.tmp, &e))?;
            if self.packer.ready().len() >= SNAPSHOT_WRITE_BUFFER {
                self.flush()?;
            }
        }
        Ok(())
    }

    /// Writes the buffered output to the file, and syncs it at regular intervals.
    ///
    /// Without those syncs, dirty pages of the snapshot would accumulate and delay the next sync of the
    /// transaction log.
    fn flush(&mut self) -> Result<()> {
        let io = |doing: &str, path: &Path, e: &std::io::Error| StorageError::io(doing, path, e);
        let ready = self.packer.ready();
        if ready.is_empty() {
            return Ok(());
        }
        self.file.write_all_at(ready, self.at).map_err(|e| io("cannot write", &self.tmp, &e))?;
        self.at += ready.len() as u64;
        ready.clear();
        let interval = self.synced_to.max(FIRST_SYNC_BYTES).min(self.sync_interval);
        if self.at - self.synced_to >= interval {
            let _so_far = self.file.sync().map_err(|e| io("cannot sync", &self.tmp, &e))?;
            self.synced_to = self.at;
        }
        Ok(())
    }

    /// Appends the checksum of everything written so far, followed by [`SEAL`].
    fn seal(&mut self) -> Result<()> {
        let sum = u64::from(self.sum.finish());
        self.chunk(&sum.to_be_bytes())?;
        self.chunk(&SEAL)
    }

    /// Writes the checksum and the trailers, syncs the file, and renames it to its final name.
    ///
    /// `digest` is `None` if `digest.enabled=false`, and `last_zxid` is `None` if
    /// `serializeLastProcessedZxid.enabled=false`.
    pub fn finish(
        mut self,
        digest: Option<ZxidDigest>,
        last_zxid: Option<Zxid>,
    ) -> Result<Durable<SnapshotFile>> {
        self.seal()?;
        if let Some(d) = digest {
            let mut bytes = [0; 20];
            bytes[..8].copy_from_slice(&d.zxid.0.to_be_bytes());
            bytes[8..12].copy_from_slice(&d.version.to_be_bytes());
            bytes[12..].copy_from_slice(&d.digest.to_be_bytes());
            self.chunk(&bytes)?;
            self.seal()?;
        }
        if let Some(z) = last_zxid {
            self.chunk(&z.0.to_be_bytes())?;
            self.seal()?;
        }
        self.packer.finish().map_err(|e| StorageError::io("cannot compress", &self.tmp, &e))?;
        self.flush()?;
        // Sync the contents before the rename. Otherwise the new name could reach the disk first, and a crash
        // would leave an incomplete snapshot. A crash before the rename leaves only the temporary file, which
        // recovery removes.
        let _contents = self.file.sync().map_err(|e| StorageError::io("cannot sync", &self.tmp, &e))?;
        let path = self.dir.join(snapshot_name(self.zxid, self.compression));
        self.disk
            .rename(&self.tmp, &path)
            .map_err(|e| StorageError::io("cannot rename the finished snapshot to", &path, &e))?;
        self.complete = true;
        // Until the directory is synced, a crash can still undo the rename. The caller must not rely on the
        // snapshot before then.
        let synced =
            self.disk.sync_dir(&self.dir).map_err(|e| StorageError::io("cannot sync", &self.dir, &e))?;
        Ok(Durable::new(SnapshotFile { zxid: self.zxid, compression: self.compression, path }, &synced))
    }
}

impl<D: Disk> Drop for SnapshotWriter<D> {
    fn drop(&mut self) {
        if !self.complete {
            // A failure can be ignored, because the next recovery removes temporary files.
            let _ = self.disk.remove(&self.tmp);
        }
    }
}

//! Snapshot files, in exactly the format that ZooKeeper's `FileSnap` and `SnapStream` read and write.
//!
//! A snapshot consists of a header, the sessions, the ACL table and the nodes, followed by a *seal*: an
//! Adler-32 checksum and the string "/". Two optional trailers follow, each with its own seal: the digest of
//! the tree and the last processed zxid. The encoding of sessions, ACLs and nodes is defined in
//! `txn::snapshot`.
//!
//! # Invariants
//!
//! * A file gets a snapshot's name only after it is complete and synced.
//! * Checksums cover the uncompressed bytes.
//! * The reader passes nodes to its visitor before it reaches the checksum, so the caller must not use them
//!   until [`read_snapshot`] has returned `Ok`.

pub(crate) mod pack;
pub(crate) mod read;
pub(crate) mod unpack;
pub(crate) mod write;

pub use read::{SnapshotInfo, SnapshotVisitor, read_snapshot};
pub use write::SnapshotWriter;

use super::error::{Result, StorageError};
use super::names::{SnapshotFile, snapshots};
use crate::config::settings::Compression;
use crate::disk::{Disk, DiskFile};
use crate::types::Zxid;
use std::path::Path;

/// The magic number at the start of an uncompressed snapshot.
pub(crate) const MAGIC: [u8; 4] = *b"ZKSN";
/// The only existing format version.
pub(crate) const VERSION: i32 = 2;
/// The marker that follows each checksum: the string "/" in Jute encoding.
pub const SEAL: [u8; 5] = [0, 0, 0, 1, b'/'];
/// The first bytes of a gzip stream.
pub const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// The first bytes of a stream in the framing format of snappy-java.
pub const SNAPPY_MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];

/// The digest trailer (`DataTree.ZxidDigest`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ZxidDigest {
    /// The last transaction that the digest includes, or 0 if there has been none.
    pub zxid: Zxid,
    /// Version of the digest algorithm.
    pub version: i32,
    /// The digest of the tree.
    pub digest: i64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SnapshotKind {
    Regular,
    /// See [`super::interim`].
    Interim,
}

impl SnapshotKind {
    fn header(self) -> [u8; 16] {
        let mut header = header();
        if self == SnapshotKind::Interim {
            header[8..].copy_from_slice(&(-2i64).to_be_bytes());
        }
        header
    }
}

/// Returns the snapshot header: the magic number, the format version and the database id, which ZooKeeper sets to -1.
pub fn header() -> [u8; 16] {
    let mut h = [0xff; 16];
    h[..4].copy_from_slice(&MAGIC);
    h[4..8].copy_from_slice(&VERSION.to_be_bytes());
    h
}

/// Applies ZooKeeper's quick test for a complete snapshot, without verifying any checksum.
///
/// An uncompressed file must end with [`SEAL`]. A compressed file must start with the magic number of its
/// compression format.
pub(crate) fn looks_valid<D: Disk>(disk: &D, path: &Path, compression: Compression) -> Result<bool> {
    let io = |e: std::io::Error| StorageError::io("cannot read", path, &e);
    let file = disk.open_read(path).map_err(io)?;
    match compression {
        Compression::None => {
            let len = file.len().map_err(io)?;
            if len < 10 {
                return Ok(false);
            }
            let mut end = [0; SEAL.len()];
            let n = file.read_at(&mut end, len - SEAL.len() as u64).map_err(io)?;
            Ok(n == SEAL.len() && end == SEAL)
        }
        Compression::Gzip => starts_with(&file, &GZIP_MAGIC).map_err(io),
        Compression::Snappy => starts_with(&file, &SNAPPY_MAGIC).map_err(io),
    }
}

fn starts_with<F: DiskFile>(file: &F, magic: &[u8]) -> std::io::Result<bool> {
    let mut start = vec![0; magic.len()];
    let n = file.read_at(&mut start, 0)?;
    Ok(n == magic.len() && start == magic)
}

/// Returns up to `n` snapshots that pass [`looks_valid`], newest first. Unreadable files are skipped.
pub fn find_valid<D: Disk>(disk: &D, dir: &Path, n: usize) -> Result<Vec<SnapshotFile>> {
    let all = snapshots(disk, dir)?;
    Ok(all
        .into_iter()
        .filter(|s| looks_valid(disk, &s.path, s.compression).unwrap_or(false))
        .take(n)
        .collect())
}

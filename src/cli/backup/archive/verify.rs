//! Reads a whole archive and compares it with its manifest.
//!
//! Each member is read twice: once to verify its checksums, and once to parse its records. Only one block and
//! one record are in memory at a time.
//!
//! # Invariants
//!
//! * An archive that passes is unchanged, bit for bit, and contains exactly the transactions and znodes that
//!   its manifest describes.

use super::checksum::CopyThrottle;
use super::manifest::{FileSums, LogMember, SnapshotMember};
use super::open::Archive;
use crate::common::error::CommandError;
use crate::common::limits::ARCHIVE_BLOCK;
use crate::common::progress::Progress;
use crate::disk::{Disk, DiskFile};
use crate::storage::log::walk::walk;
use crate::storage::names::{SegmentFile, snapshot_zxid};
use crate::storage::snapshot::{SnapshotVisitor, read_snapshot};
use crate::storage::{SnapshotFile, StorageError};
use crate::txn;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::types::Zxid;
use sha2::{Digest as _, Sha256};
use std::convert::Infallible;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

/// Verifies the checksums and the contents of every member.
pub fn verify<D: Disk>(
    archive: &Archive<D>,
    pace: &mut CopyThrottle,
    progress: &mut Progress,
) -> Result<(), CommandError> {
    verify_members(archive, pace, progress, |result| result)
}

/// Verifies every member, and excludes the damaged ones. A file that cannot be read remains an error, because a wrong
/// permission is no reason to give up its transactions.
pub(crate) fn exclude_damaged<D: Disk>(
    archive: &mut Archive<D>,
    progress: &mut Progress,
) -> Result<(), CommandError> {
    let mut damaged = Vec::new();
    verify_members(archive, &mut CopyThrottle::new(None), progress, |result| {
        let Err(CommandError::Archive(damage)) = result else { return result };
        damaged.push(damage);
        Ok(())
    })?;
    damaged.into_iter().for_each(|damage| archive.disk.exclude(damage));
    Ok(())
}

/// Passes the result for each member to `on_result`, until that fails.
fn verify_members<D: Disk>(
    archive: &Archive<D>,
    pace: &mut CopyThrottle,
    progress: &mut Progress,
    mut on_result: impl FnMut(Result<(), CommandError>) -> Result<(), CommandError>,
) -> Result<(), CommandError> {
    for s in &archive.manifest.snapshots {
        on_result(
            verify_checksums(archive, &s.file, pace, progress).and_then(|()| verify_snapshot(archive, s)),
        )?;
    }
    for l in &archive.manifest.logs {
        on_result(verify_checksums(archive, &l.file, pace, progress).and_then(|()| verify_log(archive, l)))?;
    }
    Ok(())
}

/// Verifies the checksums of a member. The CRC of each block locates any damage, and the SHA-256 covers the
/// whole file.
fn verify_checksums<D: Disk>(
    archive: &Archive<D>,
    f: &FileSums,
    pace: &mut CopyThrottle,
    progress: &mut Progress,
) -> Result<(), CommandError> {
    archive.require(f)?;
    let path = Path::new(&f.name);
    let file = archive.disk.open_read(path).map_err(|e| CommandError::io("cannot read", path, &e))?;
    let step = usize::try_from(f.size).unwrap_or(usize::MAX).min(ARCHIVE_BLOCK);
    let mut at = 0;
    let mut buf = vec![0; step];
    let mut sha = Sha256::new();
    progress.begin(path, 0);
    for sum in &f.blocks {
        let n = file.read_at(&mut buf, at).map_err(|e| CommandError::io("cannot read", path, &e))?;
        let block = buf.get(..n).unwrap_or(&[]);
        if crc32fast::hash(block) != *sum {
            let what = format!(
                "the checksum of a block of {n} bytes does not match, so the file was damaged or modified"
            );
            return Err(CommandError::archive(&f.name, at, what));
        }
        sha.update(block);
        file.evict_from_cache(at, n as u64);
        at += n as u64;
        pace.consume(n);
        progress.set_offset(at);
    }
    if at != f.size || hex::encode(sha.finalize()) != f.sha256.to_ascii_lowercase() {
        return Err(CommandError::archive(
            &f.name,
            0,
            "the SHA-256 checksum does not match, so the file was damaged or modified",
        ));
    }
    Ok(())
}

/// Converts a storage error that has a file offset into an archive error for the member `name`.
fn member_error(name: &str, e: StorageError) -> CommandError {
    match &e.location {
        Some(location) => CommandError::archive(name, location.offset, e.message.clone()),
        None => CommandError::Storage(e),
    }
}

/// A visitor that discards everything. `read_snapshot` itself validates and counts the znodes.
struct NoopVisitor;

impl SnapshotVisitor for NoopVisitor {
    type Error = Infallible;

    fn head(&mut self, _: SnapshotHead) -> Result<(), Infallible> {
        Ok(())
    }

    fn node(&mut self, _: &SnapshotNode<'_>) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Returns the snapshot file on the archive's disk that corresponds to a manifest entry.
pub(crate) fn snapshot_file(s: &SnapshotMember) -> SnapshotFile {
    let path = PathBuf::from(&s.file.name);
    let name = path.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
    let compression = snapshot_zxid(&name).map(|(_, c)| c).unwrap_or_default();
    SnapshotFile { zxid: s.zxid.0, compression, path }
}

/// Returns the log file on the archive's disk that corresponds to a manifest entry.
pub(crate) fn log_file(l: &LogMember) -> SegmentFile {
    SegmentFile { first: l.first.0, path: PathBuf::from(&l.file.name) }
}

fn verify_snapshot<D: Disk>(archive: &Archive<D>, s: &SnapshotMember) -> Result<(), CommandError> {
    let name = &s.file.name;
    let info = read_snapshot(&archive.disk, &snapshot_file(s), &mut NoopVisitor)
        .map_err(|e| member_error(name, e))?;
    if info.nodes != s.znodes {
        let what = format!("the snapshot has {} znodes, but the manifest lists {}", info.nodes, s.znodes);
        return Err(CommandError::archive(name, 0, what));
    }
    Ok(())
}

fn verify_log<D: Disk>(archive: &Archive<D>, l: &LogMember) -> Result<(), CommandError> {
    let name = &l.file.name;
    let mut first = None;
    let mut last = (Zxid::ZERO, 0);
    let mut count = 0;
    let mut end = 0;
    let torn = walk(&archive.disk, &[log_file(l)], archive.manifest.first(), &mut |step| {
        let e = &step.entry;
        txn::decode(e.bytes)
            .map_err(|why| StorageError::damage(Path::new(name), e.offset, Some(e.zxid), why.to_string()))?;
        first.get_or_insert(e.zxid);
        (last, end) = ((e.zxid, e.checksum), step.end);
        count += 1;
        Ok(ControlFlow::Continue(()))
    })
    .map_err(|e| member_error(name, e))?;
    let stated = (Some(l.first.0), (l.last.0, l.last_checksum), l.transactions);
    // Unlike a server's log, an archived log has no padding and no torn write, so its last record must end
    // exactly at the end of the file.
    if torn.is_some() || (first, last, count) != stated || end != l.file.size {
        let what = format!(
            "the log has {count} transactions and ends at {}, which does not match the manifest",
            last.0
        );
        return Err(CommandError::archive(name, end, what));
    }
    Ok(())
}

//! Writes a backup into a directory. New members are added first, and the manifest is replaced atomically at
//! the end.
//!
//! # Invariants
//!
//! * At all times, every member that the manifest lists exists, is complete and is durable.
//! * Members are never modified. A file left by an interrupted run is removed and written again from scratch.

use super::checksum::{CopyThrottle, NewFile};
use super::manifest::{FOLDER, FileSums, LogMember, MANIFEST, Manifest, SnapshotMember, Source};
use super::plan::{BackupPlan, PlannedMember};
use crate::common::error::CommandError;
use crate::common::limits::ARCHIVE_MANIFEST_BYTES;
use crate::common::progress::Progress;
use crate::disk::Disk;
use std::path::Path;

/// Reads the manifest of a backup directory. Returns `None` if the directory has none yet.
pub(crate) fn read_manifest<D: Disk>(disk: &D, root: &Path) -> Result<Option<Manifest>, CommandError> {
    let path = root.join(MANIFEST);
    if !disk.exists(&path).map_err(|e| CommandError::io("cannot access", &path, &e))? {
        return Ok(None);
    }
    let bytes = disk
        .read_small(&path, ARCHIVE_MANIFEST_BYTES)
        .map_err(|e| CommandError::io("cannot read", &path, &e))?;
    Manifest::parse(&bytes).map(Some)
}

/// Copies the members in `plan` into the directory `root`, adds them to `manifest`, and writes the updated
/// manifest.
pub(crate) fn add<D: Disk>(
    disk: &D,
    root: &Path,
    manifest: &mut Manifest,
    (made, source): (String, Source),
    plan: BackupPlan<D>,
    pace: &mut CopyThrottle,
    progress: &mut Progress,
) -> Result<(), CommandError> {
    let inside = root.join(FOLDER.trim_end_matches('/'));
    disk.create_dir_all(&inside).map_err(|e| CommandError::io("cannot create", &inside, &e))?;
    for (member, piece) in plan.snapshots {
        let file = write_member(disk, root, manifest, &piece, pace, progress)?;
        manifest.snapshots.push(SnapshotMember { file, ..member });
    }
    for (member, piece) in plan.logs {
        let file = write_member(disk, root, manifest, &piece, pace, progress)?;
        manifest.logs.push(LogMember { file, ..member });
    }
    (manifest.made, manifest.source) = (made, source);
    manifest.digest = plan.digest.or(manifest.digest.take());
    // The directory entries of the new members must be durable before the manifest refers to them.
    for dir in [&inside, root] {
        let _names = disk.sync_dir(dir).map_err(|e| CommandError::io("cannot sync", dir, &e))?;
    }
    let path = root.join(MANIFEST);
    let _durable =
        disk.replace(&path, &manifest.to_bytes()).map_err(|e| CommandError::io("cannot write", &path, &e))?;
    Ok(())
}

/// Copies one member into the directory and returns its checksums.
fn write_member<D: Disk>(
    disk: &D,
    root: &Path,
    manifest: &Manifest,
    piece: &PlannedMember<D>,
    pace: &mut CopyThrottle,
    progress: &mut Progress,
) -> Result<FileSums, CommandError> {
    let path = root.join(&piece.name);
    let left = disk.exists(&path).map_err(|e| CommandError::io("cannot access", &path, &e))?;
    // A file that the manifest does not list was left by an interrupted run. A listed file is kept, and makes
    // `NewFile::begin` fail.
    if left && manifest.files().all(|f| f.name != piece.name) {
        disk.remove(&path).map_err(|e| CommandError::io("cannot remove", &path, &e))?;
    }
    let mut file = NewFile::begin(disk, &path)?;
    let mut at = 0;
    progress.begin(&path, 0);
    let sums = piece.copy(pace, &mut |bytes| {
        file.append(bytes)?;
        at += bytes.len() as u64;
        progress.set_offset(at);
        Ok(())
    })?;
    file.finish()?;
    Ok(sums)
}

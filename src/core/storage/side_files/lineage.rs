//! The files `oxkeeper.lineage` and `oxkeeper.conflict`.
//!
//! They are in the snapshot directory, and not with Oxkeeper's other files, so that they are copied, moved
//! and deleted together with the history that they describe. Each holds a CRC-32, a length and the encoded
//! value. A file that is missing or corrupt only means that less is known, so it never prevents a start.
//!
//! Recovery derives the spans after the snapshot from the log. The lineage therefore has to be durable only
//! by the time of the next snapshot, and an election never waits for it to be synced.

use super::checkpoint::{Checkpoint, PAGE_BYTES};
use crate::disk::{Disk, DiskFile};
use crate::jute::{Reader, Writer};
use crate::lineage::{Conflict, Lineage};
use crate::storage::error::{Result, StorageError};
use crate::storage::names::{self, LINEAGE};
use std::io;
use std::path::Path;

/// Size limit for reading either file. A conflict between two full lineages takes 4 KiB.
const MAX_FILE_BYTES: usize = 64 << 10;

fn frame(encode: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut body = Vec::new();
    encode(&mut body);
    let mut bytes = crc32fast::hash(&body).to_be_bytes().to_vec();
    Writer::new(&mut bytes).buffer(Some(&body));
    bytes
}

fn read<D: Disk, T>(disk: &D, path: &Path, decode: fn(&mut Reader<'_>) -> Option<T>) -> Option<T> {
    let bytes = disk.read_small(path, MAX_FILE_BYTES).ok()?;
    let mut file = Reader::new(&bytes);
    let checksum = file.i32().ok()?.cast_unsigned();
    let body = file.buffer().ok()?.filter(|body| crc32fast::hash(body) == checksum)?;
    decode(&mut Reader::new(body))
}

/// Returns the lineage that is stored in the snapshot directory `dir`, or else an empty one with the ensemble id
/// of the last checkpoint.
pub fn read_lineage<D: Disk>(disk: &D, dir: &Path) -> Lineage {
    read(disk, &dir.join(LINEAGE), Lineage::read_file).unwrap_or_else(|| {
        Lineage::of_ensemble(Checkpoint::read(disk, dir).and_then(|last| last.ensemble_id))
    })
}

/// Overwrites the lineage in place, without a sync.
pub(crate) fn write_lineage<D: Disk>(disk: &D, dir: &Path, lineage: &Lineage) -> Result<()> {
    let path = dir.join(LINEAGE);
    let bytes = frame(|out| lineage.encode_file(out));
    assert!(bytes.len() as u64 <= PAGE_BYTES, "the lineage would overwrite a checkpoint");
    let write = || {
        let mut file = if disk.exists(&path)? { disk.open_write(&path)? } else { disk.create_new(&path)? };
        file.write_all_at(&bytes, 0)
    };
    write().map_err(|e| StorageError::io("cannot write", &path, &e))
}

/// Replaces the lineage atomically and durably, and removes its checkpoints.
pub fn replace_lineage<D: Disk>(disk: &D, dir: &Path, lineage: &Lineage) -> Result<()> {
    let path = dir.join(LINEAGE);
    let written = disk.replace(&path, &frame(|out| lineage.encode_file(out)));
    written.map(drop).map_err(|e| StorageError::io("cannot write", &path, &e))
}

/// Syncs the contents of the lineage, if there is one. The caller syncs the directory.
pub(crate) fn sync_lineage<D: Disk>(disk: &D, dir: &Path) -> Result<()> {
    let path = dir.join(LINEAGE);
    match disk.open_read(&path).and_then(|mut file| file.sync()) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(StorageError::io("cannot sync", &path, &e)),
        _ => Ok(()),
    }
}

pub fn read_conflict<D: Disk>(disk: &D, dir: &Path) -> Option<Conflict> {
    read(disk, &dir.join(names::CONFLICT), Conflict::read)
}

/// Durably records a conflict, or that there is none.
pub fn write_conflict<D: Disk>(disk: &D, dir: &Path, conflict: Option<&Conflict>) -> Result<()> {
    let path = dir.join(names::CONFLICT);
    let write = || match conflict {
        Some(conflict) => disk.replace(&path, &frame(|out| conflict.encode(out))).map(drop),
        None if disk.exists(&path)? => disk.remove(&path).and_then(|()| disk.sync_dir(dir)).map(drop),
        None => Ok(()),
    };
    write().map_err(|e| StorageError::io("cannot update", &path, &e))
}

//! The snapshot with which an archive starts if the server has only logs.

use std::collections::HashSet;
use std::ops::ControlFlow;

use super::manifest::{FOLDER, FileSums, HexZxid, SnapshotMember};
use crate::config::settings::Compression;
use crate::disk::Disk;
use crate::storage::StorageError;
use crate::storage::log::walk::walk;
use crate::storage::names::{self, CURRENT_EPOCH, Dirs, snapshot_name};
use crate::storage::snapshot::{SEAL, header};
use crate::tree::{Tree, TreeConfig};
use crate::types::Zxid;

/// The root has an empty path here, as the parent of the others.
const BUILT_IN_ZNODES: [&str; 4] = ["", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"];

/// Returns whether the logs begin with the first transaction, and nothing shows that znodes existed before it. The
/// zxid alone is not enough, because an ensemble that has grown from a standalone server also begins with epoch 1.
pub(super) fn starts_from_empty_tree<D: Disk>(disk: &D, dirs: &Dirs) -> Result<bool, StorageError> {
    let logs = names::logs(disk, &dirs.log())?;
    let Some(first) = logs.first().filter(|log| log.begins_history()) else { return Ok(false) };
    // Without a member's epoch file, this is not the directory that holds its snapshots.
    if first.first.epoch() > 0 && !disk.exists(&dirs.snap().join(CURRENT_EPOCH)).unwrap_or(false) {
        return Ok(false);
    }
    let mut known = HashSet::from(BUILT_IN_ZNODES.map(str::to_owned));
    let mut has_parents = true;
    walk(disk, &logs, Zxid::ZERO, &mut |step| {
        for (_, path) in step.decode(&logs[step.segment].path)?.txn.changes() {
            has_parents &= path.rsplit_once('/').is_none_or(|(parent, _)| known.contains(parent));
            known.insert(path.to_owned());
        }
        Ok(if has_parents { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    })?;
    Ok(has_parents)
}

/// Returns the manifest entry, still without checksums, and the contents of the snapshot of an empty tree.
pub(super) fn empty_snapshot() -> (SnapshotMember, Vec<u8>) {
    let mut tree = Tree::new(TreeConfig::default());
    let mut cursor = tree.begin_snapshot();
    let mut bytes = header().to_vec();
    cursor.encode_head(&[], &mut bytes);
    while tree.snapshot_chunk(&mut cursor, usize::MAX, &mut bytes) {}
    tree.end_snapshot(cursor);
    let checksum = u64::from(simd_adler32::adler32(&bytes.as_slice()));
    bytes.extend(checksum.to_be_bytes());
    bytes.extend(SEAL);
    let name = format!("{FOLDER}{}", snapshot_name(Zxid::ZERO, Compression::None));
    let file = FileSums { name, size: bytes.len() as u64, sha256: String::new(), blocks: Vec::new() };
    let zxid = HexZxid(Zxid::ZERO);
    (SnapshotMember { file, zxid, reach: Some(zxid), znodes: BUILT_IN_ZNODES.len() as u64 }, bytes)
}

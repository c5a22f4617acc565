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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::disk::mem::MemDisk;
    use crate::txn::{CreateTxn, Record, Txn, TxnHeader, kind};

    /// Returns a disk with the log of an ensemble's first transactions, which create `paths`.
    fn disk_with_log(paths: &[&str]) -> MemDisk {
        let mut log = b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0".to_vec();
        for (path, zxid) in paths.iter().zip(0x1_0000_0001..) {
            let header = TxnHeader { client_id: 0, cxid: 0, zxid: Zxid(zxid), time: 0, kind: kind::CREATE };
            let node = CreateTxn {
                path: (*path).to_owned(),
                data: None,
                acl: Vec::new(),
                ephemeral: false,
                parent_cversion: 1,
            };
            let record = Record { header, txn: Txn::Create(node), digest: None }.to_bytes();
            log.extend(u64::from(simd_adler32::adler32(&record.as_slice())).to_be_bytes());
            log.extend((record.len() as u32).to_be_bytes());
            log.extend(record);
            log.push(b'B');
        }
        let disk = MemDisk::new();
        disk.create_dir_all(Path::new("/z/version-2")).unwrap();
        let _synced = disk.replace(Path::new("/z/version-2/log.100000001"), &log).unwrap();
        disk
    }

    #[test]
    fn the_empty_tree_needs_the_members_epoch_file_and_every_parent() {
        let dirs = Dirs::new(Path::new("/z"), Path::new("/z"));
        for (paths, is_expected) in [(["/a", "/a/b"], true), (["/a", "/earlier/b"], false)] {
            let disk = disk_with_log(&paths);
            assert!(!starts_from_empty_tree(&disk, &dirs).unwrap());
            let _synced = disk.replace(&dirs.snap().join(CURRENT_EPOCH), b"1").unwrap();
            assert_eq!(starts_from_empty_tree(&disk, &dirs).unwrap(), is_expected);
        }
    }
}

//! The snapshot with which an archive starts if the server has only logs.

use super::manifest::{FOLDER, FileSums, HexZxid, SnapshotMember};
use crate::config::settings::Compression;
use crate::storage::names::snapshot_name;
use crate::storage::snapshot::{SEAL, header};
use crate::tree::{Tree, TreeConfig};
use crate::types::Zxid;

/// `/`, `/zookeeper`, `/zookeeper/config` and `/zookeeper/quota`.
const BUILT_IN_ZNODES: u64 = 4;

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
    (SnapshotMember { file, zxid, reach: Some(zxid), znodes: BUILT_IN_ZNODES }, bytes)
}

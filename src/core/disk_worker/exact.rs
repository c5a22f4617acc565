//! Records the zxid from which the digests of a snapshot received from a leader can be verified.
//!
//! A ZooKeeper leader sends a fuzzy snapshot: it keeps applying transactions while it serializes the tree, so
//! the snapshot may already contain some transactions after its zxid. When those transactions are replayed,
//! the tree does not match their digests. The tree is *exact*, that is, it matches the digests again, once
//! the last transaction before NEWLEADER has been applied.
//!
//! The zxid and digest of that transaction are stored in the file `oxkeeper/exact-from` next to the log. At
//! the next start they are used instead of the digest in the snapshot's trailer. The file also contains the
//! snapshot's zxid, and applies only to that snapshot. Without the file, recovery warns about digest
//! mismatches before that transaction, but still produces the correct tree.

use crate::disk::Disk;
use crate::storage::names;
use crate::storage::{Dirs, Storage, ZxidDigest};
use crate::txn;
use crate::types::Zxid;
use crate::zab::Proposal;

/// The maximum size of the file in bytes. It contains a single line.
const MAX_FILE_BYTES: usize = 256;

/// The zxid of a snapshot, and the zxid and digest of the transaction from which its tree is exact.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ExactFrom {
    pub snapshot: Zxid,
    pub digest: ZxidDigest,
}

impl ExactFrom {
    /// Creates the record for a `snapshot` whose tree is exact from the transaction `last` onward. Returns
    /// `None` if that transaction has no digest.
    pub(crate) fn new(snapshot: Zxid, last: &Proposal) -> Option<ExactFrom> {
        let digest = txn::decode(&last.bytes).ok()?.digest?;
        let digest = ZxidDigest { zxid: last.zxid, version: digest.version, digest: digest.digest };
        Some(ExactFrom { snapshot, digest })
    }

    /// Writes the file. Errors are ignored, because a missing file only causes warnings at the next start.
    pub(crate) fn store<D: Disk>(&self, storage: &Storage<D>) {
        let ZxidDigest { zxid, version, digest } = self.digest;
        let text = format!("{:x} {:x} {version} {digest}\n", self.snapshot.0, zxid.0);
        let _ = storage.write_text_file(names::EXACT_FROM, &text);
    }

    /// Reads the file. Returns `None` if it is missing or invalid.
    pub(crate) fn load<D: Disk>(disk: &D, dirs: &Dirs) -> Option<ExactFrom> {
        let bytes = disk.read_small(&dirs.oxkeeper().join(names::EXACT_FROM), MAX_FILE_BYTES).ok()?;
        let text = String::from_utf8(bytes).ok()?;
        let mut words = text.split_whitespace();
        let mut zxid = || i64::from_str_radix(words.next()?, 16).ok().map(Zxid);
        let snapshot = zxid()?;
        let at = zxid()?;
        let version = words.next()?.parse().ok()?;
        let digest = words.next()?.parse().ok()?;
        Some(ExactFrom { snapshot, digest: ZxidDigest { zxid: at, version, digest } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::released::samples;
    use crate::storage::log::read::SegmentReader;
    use std::path::Path;

    #[test]
    fn a_released_file_names_a_snapshot_and_the_digest_of_a_logged_transaction() {
        for (release, disk) in samples("exact") {
            let dirs = Dirs::new(Path::new("/exact"), Path::new("/exact"));
            let exact = ExactFrom::load(&disk, &dirs).expect(&release);
            let snapshots = names::snapshots(&disk, &dirs.snap()).unwrap();
            assert!(snapshots.iter().any(|snapshot| snapshot.zxid == exact.snapshot), "{release}");
            let log = &names::logs(&disk, &dirs.log()).unwrap()[0];
            let mut reader = SegmentReader::open(&disk, &log.path).unwrap();
            let logged = loop {
                let entry = reader.next_entry().unwrap().expect(&release);
                if entry.zxid == exact.digest.zxid {
                    break txn::decode(entry.bytes).unwrap().digest.unwrap();
                }
            };
            assert_eq!(
                (exact.digest.version, exact.digest.digest),
                (logged.version, logged.digest),
                "{release}"
            );
        }
    }
}

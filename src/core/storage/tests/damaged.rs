//! Tests that a damaged snapshot is recognized, and that recovery does not fall back to an older one when
//! that would lose transactions.

use super::super::error::StorageErrorKind;
use super::super::install::SnapshotTrailers;
use super::{append, at, dirs, head, nodes, open, snapshot};
use crate::config::settings::Compression;
use crate::disk::Disk;
use crate::disk::mem::MemDisk;
use crate::storage::snapshot::{SnapshotVisitor, SnapshotWriter, read_snapshot};
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::types::Zxid;
use crate::types::mutant::assert_detects;
use std::convert::Infallible;

/// The first transaction of the next epoch. It may follow any earlier zxid, so it does not reveal a gap
/// before it.
const NEXT: i64 = (1 << 32) + 1;

/// Returns a disk on which a leader's snapshot at zxid 9 has replaced a history that ended at zxid 5,
/// followed by two transactions of the next epoch.
fn installed() -> MemDisk {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=5);
    snapshot(&r.storage, 5);
    let mut w = r.storage.begin_snapshot(Zxid(9), &head()).unwrap();
    w.chunk(&nodes(&(1..=9).collect::<Vec<_>>())).unwrap();
    assert_eq!(*r.storage.install(w, SnapshotTrailers::default()).unwrap().get(), Zxid(9));
    append(&mut r.storage, [NEXT, NEXT + 1]);
    disk.crash_losing_all()
}

#[test]
fn recovery_fails_if_an_installed_snapshot_is_damaged() {
    let disk = installed();
    let mut all: Vec<i64> = (1..=9).collect();
    all.extend([NEXT, NEXT + 1]);
    assert_eq!(open(&disk).unwrap().0.zxids, all);
    disk.damage(&at("snapshot.9"), |f| f[300] ^= 4);
    let before = disk.state();
    let e = open(&disk).map(|_| ()).unwrap_err();
    assert_eq!(e.kind, StorageErrorKind::Damage, "{e}");
    assert!(e.to_string().contains("snapshot.9"), "{e}");
    assert_eq!(disk.state().read(&at("snapshot.9")), before.read(&at("snapshot.9")));
}

/// The snapshot includes transactions that were applied before they reached the local log, and a crash then
/// lost them from the log. This member never acknowledged them, but later transactions depend on them.
#[test]
fn recovery_fails_if_the_log_cannot_rebuild_a_damaged_snapshot() {
    assert_detects(&["damaged-snapshot-skipped"], recover_without_the_logs_of_a_damaged_snapshot);
}

fn recover_without_the_logs_of_a_damaged_snapshot() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=7);
    snapshot(&r.storage, 9);
    let (list, mut r) = open(&disk).unwrap();
    assert_eq!(list.base, Some(Zxid(9)));
    append(&mut r.storage, [NEXT]);
    disk.damage(&at("snapshot.9"), |f| f[300] ^= 4);
    let e = open(&disk).map(|_| ()).unwrap_err();
    assert_eq!(e.kind, StorageErrorKind::Damage, "{e}");
}

struct AcceptAll;

impl SnapshotVisitor for AcceptAll {
    type Error = Infallible;

    fn head(&mut self, _: SnapshotHead) -> Result<(), Infallible> {
        Ok(())
    }

    fn node(&mut self, _: &SnapshotNode<'_>) -> Result<(), Infallible> {
        Ok(())
    }
}

/// A member repairs damaged files from its leader, but stops if its disk is failing.
#[test]
fn corrupt_or_truncated_compressed_data_is_damage_and_not_a_disk_failure() {
    for compression in [Compression::Gzip, Compression::Snappy] {
        let disk = MemDisk::new();
        disk.create_dir_all(&dirs().snap()).unwrap();
        let mut w = SnapshotWriter::begin(&disk, &dirs().snap(), Zxid(3), &head(), compression).unwrap();
        w.chunk(&nodes(&[1, 2, 3])).unwrap();
        let written = w.finish(None, None).unwrap();
        let file = written.get();
        let intact = disk.state().read(&file.path).unwrap().to_vec();
        let error_with = |bytes: &[u8]| {
            disk.damage(&file.path, |f| *f = bytes.to_vec());
            read_snapshot(&disk, file, &mut AcceptAll).err().map(|e| e.kind)
        };
        assert_eq!(error_with(&intact), None);
        for len in 0..intact.len() {
            let kind = error_with(&intact[..len]);
            assert_eq!(kind, Some(StorageErrorKind::Damage), "{compression:?} cut to {len} bytes");
        }
        for offset in 0..intact.len() {
            let mut corrupt = intact.clone();
            corrupt[offset] ^= 0xff;
            // Some bytes, such as the timestamp in a gzip header, do not affect the contents.
            let kind = error_with(&corrupt);
            assert!(
                matches!(kind, None | Some(StorageErrorKind::Damage)),
                "{compression:?} at {offset}: {kind:?}"
            );
        }
    }
}

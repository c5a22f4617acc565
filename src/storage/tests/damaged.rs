//! Tests that recovery does not fall back from a damaged snapshot to an older one when that would lose
//! transactions.

use super::super::error::StorageErrorKind;
use super::super::install::SnapshotTrailers;
use super::{append, at, head, nodes, open, snapshot};
use crate::disk::mem::MemDisk;
use crate::types::Zxid;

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

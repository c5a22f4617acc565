//! Tests of checking and repairing on an in-memory disk, including directories written by ZooKeeper.

use super::*;
use crate::disk::DiskFile;
use crate::disk::mem::MemDisk;
use crate::storage::{Storage, recover};
use crate::txn::{CreateTxn, Record, Txn, TxnHeader, kind};
use crate::types::{Acl, Zxid};

fn dirs() -> Dirs {
    Dirs::new(Path::new("/z"), Path::new("/z"))
}

fn create(zxid: i64) -> (Zxid, Vec<u8>) {
    let header = TxnHeader { client_id: 0, cxid: 0, zxid: Zxid(zxid), time: 0, kind: kind::CREATE };
    let node = CreateTxn {
        path: format!("/n{zxid}"),
        data: None,
        acl: vec![Acl::open()],
        ephemeral: false,
        parent_cversion: zxid as i32,
    };
    let record = Record { header, txn: Txn::Create(node), digest: None };
    (Zxid(zxid), record.to_bytes())
}

/// Creates a data directory with two log segments of three transactions each.
fn server() -> (MemDisk, Storage<MemDisk>) {
    let disk = MemDisk::new();
    let mut rules = StorageRules::default();
    rules.log.pre_alloc_size = 4096;
    let mut fresh = FsckLoader::new();
    let mut storage = recover(&disk, &dirs(), &rules, &mut fresh).unwrap().storage;
    storage.append(&[create(1), create(2), create(3)]).unwrap();
    storage.roll();
    storage.append(&[create(4), create(5), create(6)]).unwrap();
    storage.sync_marks().unwrap();
    (disk, storage)
}

/// Runs the check, with a repair if `backup` is given. Returns its result and its output.
fn run_fsck(disk: &MemDisk, backup: Option<&str>) -> (bool, String) {
    let mut out = Vec::new();
    let backup = backup.map(Path::new);
    let whole =
        check(disk, &dirs(), &StartupRules::default(), backup, &mut out, &mut Progress::silent()).unwrap();
    (whole, String::from_utf8(out).unwrap())
}

#[test]
fn an_intact_directory_is_reported_as_intact() {
    let (disk, _) = server();
    let before = disk.ops();
    let (whole, text) = run_fsck(&disk, None);
    assert!(whole, "{text}");
    assert!(text.contains("log.1: intact, 3 transactions from 0x1 to 0x3"), "{text}");
    assert!(text.contains("snapshot.0: intact, 4 znodes"), "{text}");
    assert!(text.contains("last zxid 0x6"), "{text}");
    assert_eq!(disk.ops(), before, "a check without --repair must not change anything");
}

#[test]
fn damage_is_reported_and_repair_keeps_a_copy() {
    let (disk, _) = server();
    disk.damage(Path::new("/z/version-2/log.1"), |f| f[120] ^= 1);
    let (whole, text) = run_fsck(&disk, None);
    assert!(!whole && text.contains("log.1: DAMAGED") && text.contains("would refuse to start"), "{text}");
    assert!(text.contains("offset ") && text.contains("zxid 0x2"), "{text}");
    let (whole, text) = run_fsck(&disk, Some("/backup"));
    assert!(whole, "{text}");
    assert!(
        text.contains("removing /z/version-2/log.4") && text.contains("truncating /z/version-2/log.1"),
        "{text}"
    );
    assert!(text.contains("replay 1 transaction: last zxid 0x1") && !text.contains("Remedy"), "{text}");
    let copy = disk.open_read(Path::new("/backup/version-2/log.4")).unwrap();
    assert!(copy.len().unwrap() > 100);
    assert!(run_fsck(&disk, None).0);
}

#[test]
fn repair_removes_a_damaged_snapshot_that_does_not_block_the_start() {
    let (disk, _) = server();
    let bytes = disk.read_small(Path::new("/z/version-2/snapshot.0"), 1 << 20).unwrap();
    let newer = Path::new("/z/version-2/snapshot.3");
    disk.create_new(newer).unwrap().write_all_at(&bytes, 0).unwrap();
    disk.damage(newer, |f| f[60] ^= 1);
    let (whole, text) = run_fsck(&disk, None);
    assert!(!whole && text.contains("snapshot.3: DAMAGED") && text.contains("last zxid 0x6"), "{text}");
    let (whole, text) = run_fsck(&disk, Some("/backup"));
    assert!(whole, "{text}");
    assert!(disk.exists(Path::new("/backup/version-2/snapshot.3")).unwrap());
    let (whole, text) = run_fsck(&disk, None);
    assert!(whole && text.contains("last zxid 0x6"), "{text}");
}

#[test]
fn the_backup_of_a_separate_log_directory_keeps_the_marks_next_to_the_logs_and_omits_the_secret() {
    let disk = MemDisk::new();
    let dirs = Dirs::new(Path::new("/data"), Path::new("/logs"));
    let mut rules = StorageRules::default();
    rules.log.pre_alloc_size = 4096;
    let mut storage = recover(&disk, &dirs, &rules, &mut FsckLoader::new()).unwrap().storage;
    storage.append(&[create(1)]).unwrap();
    storage.sync_marks().unwrap();
    let _stored = disk.replace(Path::new("/logs/oxkeeper/session-secret"), b"held").unwrap();
    assert!(discard::repair(&disk, &dirs, Path::new("/backup"), &[], &mut Vec::new()).unwrap());
    assert!(!disk.exists(Path::new("/backup/log/oxkeeper/session-secret")).unwrap());
    for copy in ["/backup/version-2/snapshot.0", "/backup/log/version-2/log.1", "/backup/log/oxkeeper"] {
        assert!(disk.exists(Path::new(copy)).unwrap(), "{copy}");
    }
}

#[test]
fn a_backup_is_never_overwritten() {
    let (disk, _) = server();
    disk.damage(Path::new("/z/version-2/log.4"), |f| f[30] ^= 1);
    disk.create_dir_all(Path::new("/backup")).unwrap();
    let backup = Some(Path::new("/backup"));
    let e = check(&disk, &dirs(), &StartupRules::default(), backup, &mut Vec::new(), &mut Progress::silent())
        .unwrap_err();
    assert!(matches!(e, FsckError::Storage(e) if e.to_string().contains("already exists")));
}

#[test]
fn directories_written_by_zookeeper_are_intact() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/disk");
    for dir in std::fs::read_dir(root).unwrap() {
        let from = dir.unwrap().path();
        let disk = MemDisk::new();
        disk.create_dir_all(&dirs().log()).unwrap();
        for file in std::fs::read_dir(&from).unwrap() {
            let file = file.unwrap().path();
            if !file.to_string_lossy().ends_with(".txt") {
                let bytes = std::fs::read(&file).unwrap();
                disk.create_new(&dirs().log().join(file_name_of(&file)))
                    .unwrap()
                    .write_all_at(&bytes, 0)
                    .unwrap();
            }
        }
        let (whole, text) = run_fsck(&disk, None);
        assert!(whole && !text.contains("note: the digest"), "{}: {text}", from.display());
    }
}

fn write_member_files(disk: &MemDisk, current: &str, accepted: &str) {
    disk.create_dir_all(&dirs().log()).unwrap();
    for (name, text) in
        [("myid", "1"), ("version-2/currentEpoch", current), ("version-2/acceptedEpoch", accepted)]
    {
        let _synced = disk.replace(&Path::new("/z").join(name), text.as_bytes()).unwrap();
    }
}

#[test]
fn invalid_epoch_files_concern_only_a_member() {
    let (disk, mut storage) = server();
    storage.append(&[create(0x2_0000_0001)]).unwrap();
    write_member_files(&disk, "2", "1");
    let starts = |is_standalone| {
        let rules = StartupRules { is_standalone, ..StartupRules::default() };
        check(&disk, &dirs(), &rules, None, &mut Vec::new(), &mut Progress::silent()).unwrap()
    };
    assert_eq!([starts(false), starts(true)], [false, true]);
}

#[test]
fn epoch_files_without_data_pass_only_in_the_first_epoch() {
    for (epoch, is_expected) in [("1", true), ("7", false)] {
        let disk = MemDisk::new();
        write_member_files(&disk, epoch, epoch);
        let (whole, text) = run_fsck(&disk, None);
        assert_eq!(whole, is_expected, "{text}");
    }
}

#[test]
fn a_hole_among_records_that_were_never_acknowledged_does_not_fail_the_check() {
    let (disk, _) = server();
    disk.damage(Path::new("/z/version-2/log.1"), |file| {
        crate::storage::log::format::frame(&create(9).1, file);
    });
    let (whole, text) = run_fsck(&disk, None);
    assert!(whole && text.contains("log.1: DAMAGED, but a server does not need"), "{text}");
    assert!(!text.contains("Remedy"), "{text}");
}

#[test]
fn an_interrupted_synchronization_is_an_obstacle_only_for_zookeeper() {
    for (current, is_behind) in [("1", true), ("2", false)] {
        let (disk, mut storage) = server();
        storage.append(&[create(0x2_0000_0001)]).unwrap();
        write_member_files(&disk, current, "3");
        let (whole, text) = run_fsck(&disk, None);
        assert!(whole && text.contains("note: ZooKeeper would not start") == is_behind, "{text}");
        let mut out = Vec::new();
        let starts = check_for_zookeeper(&disk, &dirs(), &StartupRules::default(), &mut out).unwrap();
        assert_eq!((starts, out.is_empty()), (!is_behind, !is_behind));
    }
}

//! Tests of rare situations: counter overflow, a full disk, interrupted operations, and directories shared
//! with another process or with ZooKeeper.

use super::*;
use crate::disk::media::FsOp;
use crate::limits::SNAPSHOT_WRITE_BUFFER;
use crate::storage::log::format;
use crate::storage::mark::MarkFiles;
use crate::storage::purge;

#[test]
fn a_standalone_server_continues_after_the_zxid_counter_overflows() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    let last = i64::from(u32::MAX);
    let mut w = r.storage.begin_snapshot(Zxid(last - 1), &head()).unwrap();
    w.chunk(&nodes(&[last - 1])).unwrap();
    r.storage.install(w, SnapshotTrailers::default()).unwrap();
    append(&mut r.storage, last..=last + 2);
    let (list, _) = open(&disk.crash_losing_all()).unwrap();
    assert_eq!(list.zxids, [last - 1, last, last + 1, last + 2]);
}

#[test]
fn without_force_sync_records_lost_in_a_power_failure_are_not_damage() {
    let disk = MemDisk::new();
    let mut rules = rules();
    rules.log.force_sync = false;
    let mut r = recover(&disk, &dirs(), &rules, &mut List::default()).unwrap();
    append(&mut r.storage, 1..=3);
    r.storage.roll();
    append(&mut r.storage, 4..=5);
    // The directory entries and the marks reached the disk, but the records did not.
    let cut = MemDisk::with(disk.state());
    for log in ["log.1", "log.4"] {
        cut.damage(&at(log), |f| f[16..].fill(0));
    }
    assert_eq!(recover(&cut, &dirs(), &rules, &mut List::default()).unwrap().last, Zxid(0));
}

#[test]
fn a_partial_write_to_a_full_disk_is_never_recovered() {
    for rolls in [false, true] {
        let disk = MemDisk::new();
        let (_, mut r) = open(&disk).unwrap();
        append(&mut r.storage, 1..=2);
        // The failing write stores half of its bytes, which are two complete records.
        disk.fail_at(disk.ops() + 1, InjectedIoError::NoSpace, false);
        assert!(r.storage.append(&batch(3..=6)).unwrap_err().is_full());
        if rolls {
            r.storage.roll();
        } else {
            r.storage.discard_partial_write().unwrap();
            assert_eq!(open(&disk.crash(&mut |_| 0)).unwrap().0.zxids, [1, 2]);
        }
        // The failed batch is abandoned, and the next leader's history continues without it.
        let next = Zxid::new(1, 1).0;
        append(&mut r.storage, [next]);
        assert_eq!(open(&disk.crash_losing_all()).unwrap().0.zxids, [1, 2, next], "rolls: {rolls}");
    }
}

#[test]
fn recovery_clears_an_aborted_installation_from_both_marks() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=2);
    r.storage.sync_marks().unwrap();
    // Simulate a crash after the installation was recorded in the marks, but before the snapshot was renamed.
    let mut marks = MarkFiles::new(disk.clone(), dirs(), MarkFiles::load(&disk, &dirs()).unwrap());
    marks.change(|m| m.installing = Some(Zxid(5)));
    marks.sync().unwrap();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 3..=5);
    snapshot(&r.storage, 5);
    append(&mut r.storage, 6..=7);
    for mark in ["mark.0", "mark.1"] {
        let one_left = MemDisk::with(disk.state());
        one_left.damage(&dirs().oxkeeper().join(mark), |f| f[20] ^= 0xff);
        assert_eq!(open(&one_left).unwrap().1.last, Zxid(7), "without {mark}");
    }
}

#[test]
fn two_purges_at_once_do_not_disturb_each_other() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    for round in 0..5 {
        append(&mut r.storage, round * 2 + 1..=round * 2 + 2);
        snapshot(&r.storage, round * 2 + 2);
        r.storage.roll();
    }
    let seen = purge::outdated(&disk, &dirs(), 3).unwrap();
    assert_eq!(r.storage.purge(3).unwrap().len(), 5);
    purge::remove_all(&disk, &dirs(), seen).unwrap();
    assert_eq!(open(&disk).unwrap().0.zxids.len(), 10);
}

/// A ZooKeeper learner that receives a snapshot keeps appending to its old segment, which leaves a gap in the
/// log.
#[test]
fn a_learner_that_ends_in_a_gap_of_the_log_is_not_truncated() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=3);
    snapshot(&r.storage, 7);
    for mark in ["mark.0", "mark.1"] {
        disk.remove(&dirs().oxkeeper().join(mark)).unwrap();
    }
    disk.damage(&at("log.1"), |f| {
        f.truncate(16 + 3 * 49);
        for zxid in [8, 9] {
            let _sum = format::frame(&entry(zxid, 4), f);
        }
    });
    let (list, r) = open(&disk).unwrap();
    assert_eq!(list.zxids, (1..=9).collect::<Vec<_>>());
    let floor = |zxid: i64| r.storage.position(Zxid(zxid)).unwrap().floor;
    assert_eq!((floor(2), floor(8)), (Some(Zxid(2)), Some(Zxid(8))));
    assert_eq!((floor(3), floor(5)), (None, None), "the learner may have transactions that this log lacks");
}

#[test]
fn reading_the_log_fails_at_an_epoch_that_only_a_snapshot_contains() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=3);
    let bridge = Zxid::new(1, 2);
    let next = Zxid::new(2, 1);
    let mut w = r.storage.begin_snapshot(bridge, &head()).unwrap();
    w.chunk(&nodes(&[1, 2, 3, bridge.0 - 1, bridge.0])).unwrap();
    w.finish(None, None).unwrap();
    drop(r);
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, [next.0]);
    let mut behind = r.storage.read_after(Zxid(2)).unwrap();
    assert_eq!(behind.next_entry().unwrap().map(|(zxid, _)| zxid), Some(Zxid(3)));
    assert_eq!(behind.next_entry().unwrap_err().kind, StorageErrorKind::Unavailable);
}

#[test]
fn a_long_chunk_of_a_snapshot_is_synced_in_pieces() {
    let disk = MemDisk::new();
    let (_, recovered) = open(&disk).unwrap();
    let _ = disk.record();
    let mut writer = recovered.storage.begin_snapshot(Zxid(1), &head()).unwrap();
    writer.chunk(&vec![7; 10 * SNAPSHOT_WRITE_BUFFER]).unwrap();
    let history = disk.history();
    let unsynced = history.split(|op| matches!(op, FsOp::SyncFile(_))).map(|ops| {
        ops.iter().map(|op| if let FsOp::Write(_, _, bytes) = op { bytes.len() } else { 0 }).sum::<usize>()
    });
    assert!(unsynced.clone().sum::<usize>() >= 9 * SNAPSHOT_WRITE_BUFFER);
    assert!(unsynced.max().unwrap() <= 2 * SNAPSHOT_WRITE_BUFFER);
}

#[test]
fn a_file_with_the_name_of_the_next_segment_is_reused_only_if_it_has_no_record() {
    for has_record in [false, true] {
        let disk = MemDisk::new();
        let (_, mut r) = open(&disk).unwrap();
        append(&mut r.storage, 1..=2);
        r.storage.roll();
        let mut contents = disk.read_small(&at("log.1"), 1 << 20).unwrap();
        if !has_record {
            contents.truncate(format::HEADER);
        }
        disk.create_new(&at("log.3")).unwrap().write_all_at(&contents, 0).unwrap();
        assert_eq!(r.storage.append(&batch([3])).is_err(), has_record);
        if has_record {
            assert_eq!(disk.read_small(&at("log.3"), 1 << 20).unwrap(), contents);
        } else {
            assert_eq!(open(&disk.crash_losing_all()).unwrap().0.zxids, [1, 2, 3]);
        }
    }
}

/// Returns a disk with these segments and, like ZooKeeper's, without marks that could reveal damage.
fn segments_without_marks(segments: &[&[i64]]) -> MemDisk {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    for zxids in segments {
        append(&mut r.storage, zxids.iter().copied());
        r.storage.roll();
    }
    let disk = MemDisk::with(disk.state());
    for mark in ["/z/oxkeeper/mark.0", "/z/oxkeeper/mark.1"] {
        disk.remove(Path::new(mark)).unwrap();
    }
    disk
}

/// The first transaction of an epoch may follow any zxid, so the lost ones would leave no gap.
#[test]
fn damage_in_the_last_segment_of_an_epoch_does_not_shorten_the_history() {
    let disk = segments_without_marks(&[&[1, 2, 3], &[Zxid::new(1, 1).0]]);
    let second = format::HEADER + format::FRAME + entry(1, 4).len();
    assert!(disk.damage(&at("log.1"), |bytes| bytes[second + format::FRAME] ^= 1));
    let error = open(&disk).map(drop).unwrap_err().to_string();
    assert!(error.contains("log.1") && error.contains("the valid transaction 0x3 follows"), "{error}");
}

#[test]
fn an_overwritten_last_segment_is_not_taken_for_an_empty_one() {
    let disk = segments_without_marks(&[&[1, 2], &[3]]);
    assert!(disk.damage(&at("log.3"), |bytes| bytes.fill(b'x')));
    let error = open(&disk).map(drop).unwrap_err().to_string();
    assert!(error.contains("log.3") && error.contains("not a transaction log"), "{error}");
}

#[test]
fn a_damaged_snapshot_beyond_the_logs_is_not_replaced_by_an_older_one() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=2);
    snapshot(&r.storage, 4);
    let disk = disk.crash_losing_all();
    assert!(disk.damage(&at("snapshot.4"), |bytes| bytes[150] ^= 1));
    let error = open(&disk).map(drop).unwrap_err().to_string();
    assert!(error.contains("snapshot.4") && error.contains("only reach 0x2"), "{error}");
}

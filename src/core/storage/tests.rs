//! Tests of the storage layer as a whole, on an in-memory disk.

mod corners;
mod covered;
mod damaged;
mod index;
mod released;
mod repeats;

use super::log::read::tests::entry;
use super::*;
use crate::disk::mem::{InjectedIoError, MemDisk};
use crate::disk::{Disk, DiskFile};
use crate::txn::Record;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode, encode_end, encode_head, encode_node};
use crate::types::{Acl, StatPersisted, Zxid};
use std::convert::Infallible;
use std::path::{Path, PathBuf};

/// A test database that consists of the list of applied zxids. Its snapshots have one node per zxid.
#[derive(Default, Clone, PartialEq, Eq, Debug)]
struct List {
    zxids: Vec<i64>,
    fresh: bool,
    base: Option<Zxid>,
}

impl SnapshotVisitor for List {
    type Error = Infallible;

    fn head(&mut self, head: SnapshotHead) -> std::result::Result<(), Infallible> {
        assert_eq!(head, SnapshotHead { sessions: vec![(7, 4000)], acls: vec![(1, vec![Acl::open()])] });
        Ok(())
    }
    fn node(&mut self, node: &SnapshotNode<'_>) -> std::result::Result<(), Infallible> {
        self.zxids.push(node.stat.czxid);
        Ok(())
    }
}

impl DatabaseLoader for List {
    fn begin(&mut self, _: &SnapshotFile) {
        *self = List::default();
    }
    fn loaded(&mut self, info: &SnapshotInfo) -> std::result::Result<(), Infallible> {
        self.base = Some(info.zxid);
        Ok(())
    }
    fn fresh(&mut self) -> EmptySnapshot {
        self.fresh = true;
        EmptySnapshot { head: head(), nodes: nodes(&[]), digest: None }
    }
    fn txn(&mut self, record: Record) -> std::result::Result<(), Infallible> {
        self.zxids.push(record.header.zxid.0);
        Ok(())
    }
}

fn head() -> Vec<u8> {
    let mut out = Vec::new();
    encode_head(&[(7, 4000)], &[(1, vec![Acl::open()])], &mut out);
    out
}

fn nodes(zxids: &[i64]) -> Vec<u8> {
    let mut out = Vec::new();
    for z in zxids {
        let stat = StatPersisted { czxid: *z, ..StatPersisted::default() };
        let path = format!("/{z}");
        encode_node(&SnapshotNode { path: &path, data: Some(&[5; 100]), acl: 1, stat }, &mut out);
    }
    encode_end(&mut out);
    out
}

fn dirs() -> Dirs {
    Dirs::new(Path::new("/z"), Path::new("/z"))
}

fn rules() -> StorageRules {
    let room = SpaceThresholds { full_below: 0, good_from: 0, reserve: 0 };
    let log = LogRules { pre_alloc_size: 8192, size_limit: None, force_sync: true };
    StorageRules { log, room, ..StorageRules::default() }
}

fn open(disk: &MemDisk) -> Result<(List, RecoveredStorage<MemDisk>)> {
    let mut list = List::default();
    let r = recover(disk, &dirs(), &rules(), &mut list)?;
    assert_eq!(list.zxids.last().copied().unwrap_or(0), r.last.0);
    Ok((list, r))
}

fn batch(zxids: impl IntoIterator<Item = i64>) -> Vec<(Zxid, Vec<u8>)> {
    zxids.into_iter().map(|z| (Zxid(z), entry(z, 4))).collect()
}

fn append(storage: &mut Storage<MemDisk>, zxids: impl IntoIterator<Item = i64>) {
    let batch = batch(zxids);
    let a = storage.append(&batch).unwrap();
    assert_eq!((a.count, *a.upto.get()), (batch.len(), batch.last().unwrap().0));
}

fn snapshot(storage: &Storage<MemDisk>, upto: i64) {
    let mut w = storage.begin_snapshot(Zxid(upto), &head()).unwrap();
    w.chunk(&nodes(&(1..=upto).collect::<Vec<_>>())).unwrap();
    let digest = ZxidDigest { zxid: Zxid(upto), version: 2, digest: 99 };
    w.finish(Some(digest), Some(Zxid(upto))).unwrap();
}

fn version_2(disk: &MemDisk) -> Vec<String> {
    let mut n = names::file_names(disk, &dirs().log()).unwrap();
    n.sort();
    n
}

fn at(name: &str) -> PathBuf {
    dirs().log().join(name)
}

#[test]
fn a_first_start_leaves_snapshot_zero_and_history_survives_restarts() {
    let disk = MemDisk::new();
    let (list, mut r) = open(&disk).unwrap();
    assert!(list.fresh);
    assert_eq!(version_2(&disk), ["snapshot.0"]);
    append(&mut r.storage, 1..=3);
    append(&mut r.storage, 4..=5);
    let disk = disk.crash_losing_all();
    let (list, mut r) = open(&disk).unwrap();
    assert_eq!(list.zxids, [1, 2, 3, 4, 5]);
    append(&mut r.storage, 6..=6);
    assert_eq!(version_2(&disk), ["log.1", "log.6", "snapshot.0"]);
    assert_eq!(open(&disk.crash_losing_all()).unwrap().0.zxids, [1, 2, 3, 4, 5, 6]);
}

#[test]
fn a_new_epoch_starts_at_one_and_gaps_are_refused() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, [1, 2]);
    let second = Zxid::new(3, 1).0;
    append(&mut r.storage, [second, second + 1]);
    let e = r.storage.append(&batch([second + 3])).unwrap_err();
    assert_eq!(e.kind, StorageErrorKind::Bug);
    assert_eq!(r.storage.health(), DiskHealth::Failed);
    assert_eq!(open(&disk).unwrap().0.zxids, [1, 2, second, second + 1]);
}

#[test]
fn recovery_starts_at_the_newest_snapshot_and_falls_back_to_older_ones() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=10);
    snapshot(&r.storage, 10);
    r.storage.roll();
    append(&mut r.storage, 11..=12);
    let (list, r) = open(&disk).unwrap();
    assert_eq!((list.base, r.replayed), (Some(Zxid(10)), 2));
    assert_eq!(r.snapshot.unwrap().digest.unwrap().digest, 99);
    assert_eq!(r.snapshot.unwrap().last_zxid, Some(Zxid(10)));
    disk.damage(&at("snapshot.a"), |f| f[300] ^= 4);
    let (list, r) = open(&disk).unwrap();
    assert_eq!((list.base, list.zxids.len(), r.replayed), (Some(Zxid(0)), 12, 12));
    disk.remove(&at("log.1")).unwrap();
    let e = open(&disk).map(|_| ()).unwrap_err();
    assert_eq!(e.kind, StorageErrorKind::Damage, "{e}");
}

#[test]
fn snapshots_round_trip_with_every_compression_method() {
    use crate::config::settings::Compression::{Gzip, None, Snappy};
    for compression in [None, Gzip, Snappy] {
        let disk = MemDisk::new();
        disk.create_dir_all(Path::new("/z/version-2")).unwrap();
        let mut w = SnapshotWriter::begin(&disk, &dirs().snap(), Zxid(2000), &head(), compression).unwrap();
        w.chunk(&nodes(&(1..=2000).collect::<Vec<_>>())).unwrap();
        let file = w.finish(Option::None, Option::None).unwrap();
        let mut list = List::default();
        let info = snapshot::read_snapshot(&disk, file.get(), &mut list).unwrap();
        assert_eq!((info.nodes, list.zxids.len()), (2000, 2000), "{compression:?}");
        assert_eq!(open(&disk).unwrap().0.zxids.len(), 2000);
    }
}

#[test]
fn a_torn_tail_is_cut_and_damage_below_the_mark_is_refused() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=4);
    let end = r.storage.live_file_size();
    r.storage.sync_marks().unwrap();
    // Garbage after the marked offset looks like a write that a crash interrupted.
    disk.damage(&at("log.1"), |f| f[16 + 4 * 49 + 3] = 9);
    let (list, r) = open(&disk).unwrap();
    assert_eq!((list.zxids.len(), r.notices.len()), (4, 1), "{:?}", r.notices);
    assert!(disk.open_read(&at("log.1")).unwrap().len().unwrap() < end, "cut");
    // An invalid record before the marked offset is damage, even if it is the last record.
    disk.damage(&at("log.1"), |f| f[16 + 3 * 49 + 20] ^= 1);
    let e = open(&disk).map(|_| ()).unwrap_err();
    assert_eq!(e.location.as_ref().map(|p| (p.offset, p.zxid)), Some((16 + 3 * 49, Some(Zxid(4)))), "{e}");
    assert!(e.to_string().contains("log.1"), "{e}");
}

#[test]
fn without_marks_only_a_last_record_can_be_torn() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=4);
    for m in ["mark.0", "mark.1"] {
        disk.remove(&dirs().oxkeeper().join(m)).unwrap();
    }
    let java = MemDisk::with(disk.state());
    java.damage(&at("log.1"), |f| f[16 + 3 * 49 + 20] ^= 1);
    assert_eq!(open(&java).unwrap().0.zxids, [1, 2, 3]);
    disk.damage(&at("log.1"), |f| f[16 + 49 + 20] ^= 1);
    let e = open(&disk).map(|_| ()).unwrap_err();
    assert_eq!(e.location.as_ref().map(|p| (p.offset, p.zxid)), Some((65, Some(Zxid(2)))), "{e}");
}

#[test]
fn an_interrupted_group_commit_with_a_hole_is_cut_where_the_segment_is_ours() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=2);
    r.storage.sync_marks().unwrap();
    append(&mut r.storage, 3..=6);
    disk.damage(&at("log.1"), |f| f[16 + 3 * 49..16 + 4 * 49].fill(0));
    assert_eq!(open(&disk).unwrap().0.zxids, [1, 2, 3]);
}

#[test]
fn a_missing_log_is_noticed_and_an_emptied_folder_is_not() {
    crate::types::mutant::assert_detects(&["marks-outlive-files"], remove_the_log_and_then_all_files);
}

fn remove_the_log_and_then_all_files() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=2);
    r.storage.sync_marks().unwrap();
    let empty = MemDisk::with(disk.state());
    disk.remove(&at("log.1")).unwrap();
    for _start in 0..2 {
        let (_, r) = open(&disk).unwrap();
        assert_eq!((r.doubtful, r.storage.previous_last()), (true, Some(Zxid(2))));
    }
    for n in version_2(&empty) {
        empty.remove(&at(&n)).unwrap();
    }
    assert!(open(&empty).unwrap().0.fresh);
    assert!(!open(&empty).unwrap().1.doubtful, "the old marks do not apply to the new snapshot");
}

#[test]
fn a_peers_logs_may_be_divided_differently() {
    let [own, peer] = [4, 2].map(|rolled_at| {
        let disk = MemDisk::new();
        let (_, mut r) = open(&disk).unwrap();
        append(&mut r.storage, 1..=rolled_at);
        r.storage.roll();
        append(&mut r.storage, rolled_at + 1..=6);
        r.storage.sync_marks().unwrap();
        disk
    });
    for mark in ["mark.0", "mark.1"].map(|name| dirs().oxkeeper().join(name)) {
        let _written = peer.replace(&mark, own.state().read(&mark).unwrap()).unwrap();
    }
    let (list, r) = open(&peer).unwrap();
    assert_eq!((list.zxids.len(), r.doubtful), (6, false));
}

/// Starts, appends the transaction `last`, writes the snapshot that follows a start, and purges.
fn restart_with_snapshot(disk: &MemDisk, last: i64) {
    let (_, mut r) = open(disk).unwrap();
    append(&mut r.storage, last..=last);
    let next_kind = || interim::next_kind(disk, &dirs(), Zxid(last)).unwrap();
    let kind = next_kind().unwrap();
    let mut w = SnapshotWriter::begin_tagged(disk, &dirs().snap(), Zxid(last), "", kind, rules().compression)
        .unwrap();
    w.chunk(&[head(), nodes(&(1..=last).collect::<Vec<_>>())].concat()).unwrap();
    w.finish(None, None).unwrap();
    assert_eq!(next_kind(), None, "nothing has changed");
    interim::remove_superseded(disk, &dirs()).unwrap();
    r.storage.purge(3).unwrap();
}

#[test]
fn an_interim_snapshot_is_kept_if_the_history_begins_with_it() {
    let disk = MemDisk::new();
    let oldest = || names::snapshots(&disk, &dirs().snap()).unwrap().pop().unwrap();
    restart_with_snapshot(&disk, 1);
    disk.remove(&oldest().path).unwrap();
    (2..=15).for_each(|last| restart_with_snapshot(&disk, last));
    assert_eq!(oldest().zxid, Zxid(1));
}

#[test]
fn restarts_neither_accumulate_snapshots_nor_purge_the_recent_history() {
    let disk = MemDisk::new();
    for last in 1..=60 {
        restart_with_snapshot(&disk, last);
        assert!(names::snapshots(&disk, &dirs().snap()).unwrap().len() <= 5);
        let logs = names::logs(&disk, &dirs().log()).unwrap().len() as i64;
        assert!((last.min(18)..=30).contains(&logs), "{logs} logs after {last} starts");
    }
}

#[test]
fn what_zookeeper_cut_or_wrote_overrides_the_marks() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=4);
    r.storage.sync_marks().unwrap();
    disk.damage(&at("log.1"), |f| f.truncate(16 + 2 * 49));
    assert_eq!(open(&disk).unwrap().0.zxids, [1, 2]);
}

#[test]
fn logs_that_end_before_the_committed_zxid_are_older_but_can_be_opened() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=4);
    r.storage.sync_marks().unwrap();
    r.storage.refresh(Some(Zxid(4))).unwrap();
    let older = || crate::storage::extent::find_older_state(&disk, &dirs()).unwrap();
    assert_eq!(older(), None);
    disk.damage(&at("log.1"), |f| f.truncate(16 + 2 * 49));
    assert_eq!(older().map(|state| (state.last, state.previous_last)), Some((Zxid(2), Zxid(4))));
    assert_eq!(open(&disk).unwrap().0.zxids, [1, 2]);
}

#[test]
fn an_empty_database_needs_autocreate_or_the_initialize_file() {
    let no = StorageRules { db_autocreate: false, ..rules() };
    let disk = MemDisk::new();
    let r = recover(&disk, &dirs(), &no, &mut List::default()).unwrap();
    assert_eq!((r.storage.database(), version_2(&disk).len()), (super::Database::Missing, 0));
    disk.create_new(&dirs().initialize()).unwrap();
    let r = recover(&disk, &dirs(), &no, &mut List::default()).unwrap();
    assert_eq!((r.last, version_2(&disk).len()), (Zxid(0), 1));
    assert_eq!(r.storage.database(), super::Database::Present);
    assert!(!disk.exists(&dirs().initialize()).unwrap());
    let disk = MemDisk::new();
    let e =
        recover(&disk, &dirs(), &StorageRules { datadir_autocreate: false, ..rules() }, &mut List::default());
    assert_eq!(e.map(|_| ()).unwrap_err().exit_code().number(), 3);
}

#[test]
fn logs_without_a_snapshot_need_snapshot_trust_empty() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=2);
    disk.remove(&at("snapshot.0")).unwrap();
    let e = open(&disk).map(|_| ()).unwrap_err();
    assert!(e.remedy.contains("snapshot.trust.empty"), "{e}");
    let mut list = List::default();
    recover(&disk, &dirs(), &StorageRules { trust_empty_snapshot: true, ..rules() }, &mut list).unwrap();
    assert_eq!(list.zxids, [1, 2]);
    assert_eq!(
        open(&disk).unwrap().0.zxids,
        [1, 2],
        "snapshot.trust.empty is needed for the first start only"
    );
}

#[test]
fn logs_and_snapshots_must_be_in_their_own_directories() {
    let disk = MemDisk::new();
    let dirs = Dirs::new(Path::new("/data"), Path::new("/log"));
    let mut r = recover(&disk, &dirs, &rules(), &mut List::default()).unwrap();
    r.storage.append(&batch([1])).unwrap();
    assert!(disk.exists(Path::new("/log/version-2/log.1")).unwrap());
    assert!(disk.exists(Path::new("/data/version-2/snapshot.0")).unwrap());
    disk.create_new(Path::new("/data/version-2/log.5")).unwrap();
    let e = recover(&disk, &dirs, &rules(), &mut List::default()).map(|_| ()).unwrap_err();
    assert_eq!((e.kind, e.exit_code().number()), (StorageErrorKind::Directory, 3));
}

#[test]
fn a_failed_sync_is_fatal_and_its_record_is_never_acknowledged() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, [1]);
    disk.fail_at(disk.ops() + 2, InjectedIoError::Io, false);
    assert_eq!(r.storage.append(&batch([2])).unwrap_err().kind, StorageErrorKind::Failed);
    assert_eq!(r.storage.health(), DiskHealth::Failed);
    assert!(
        r.storage.append(&batch([2])).is_err(),
        "the failure is permanent even though the disk works again"
    );
    assert_eq!(r.storage.last(), Zxid(1));
}

/// The server restarts without a reboot after a failed sync. The page cache still shows the record, but the
/// record is not on disk.
#[test]
fn recovery_rewrites_records_whose_sync_failed() {
    for marks_are_there in [true, false] {
        let disk = MemDisk::new();
        let (_, mut r) = open(&disk).unwrap();
        append(&mut r.storage, [1]);
        disk.fail_at(disk.ops() + 2, InjectedIoError::Io, false);
        assert!(r.storage.append(&batch([2])).is_err());
        drop(r);
        if !marks_are_there {
            for mark in ["mark.0", "mark.1"].map(|m| dirs().oxkeeper().join(m)) {
                disk.remove(&mark).unwrap();
            }
        }
        let (list, r) = open(&disk).unwrap();
        assert_eq!(list.zxids, [1, 2], "the record is still in the page cache");
        drop(r);
        let disk = disk.crash_losing_all();
        assert_eq!(open(&disk).unwrap().0.zxids, [1, 2], "recovery said that it is durable");
    }
}

#[test]
fn a_full_disk_stalls_an_append_and_takes_it_later() {
    let disk = MemDisk::new();
    let mut list = List::default();
    let room = SpaceThresholds { full_below: 3000, good_from: 6000, reserve: 2000 };
    let mut r = recover(&disk, &dirs(), &StorageRules { room, ..rules() }, &mut list).unwrap();
    disk.set_capacity(Some(40_000));
    assert_eq!(r.storage.check_space(), DiskHealth::Good);
    let mut next = 1;
    let stalled = loop {
        match r.storage.append(&batch(next..next + 5)) {
            Ok(_) => next += 5,
            Err(e) => break e,
        }
    };
    assert!(stalled.is_full() && next > 300, "{next} {stalled}");
    assert_eq!(r.storage.health(), DiskHealth::Full);
    disk.set_capacity(Some(100_000));
    assert_eq!(r.storage.check_space(), DiskHealth::Good);
    append(&mut r.storage, next..next + 5);
    assert_eq!(open(&disk.crash_losing_all()).unwrap().1.last, Zxid(next + 4));
}

#[test]
fn truncation_is_exact_and_removes_later_snapshots() {
    crate::types::mutant::assert_detects(&["cut-keeps-snapshots"], || {
        let disk = MemDisk::new();
        let (_, mut r) = open(&disk).unwrap();
        for round in 0..4 {
            append(&mut r.storage, round * 5 + 1..=round * 5 + 5);
            snapshot(&r.storage, round * 5 + 5);
            r.storage.roll();
        }
        assert_eq!(*r.storage.truncate(Zxid(8)).unwrap().get(), Zxid(8));
        let (list, mut r) = open(&disk.crash_losing_all()).unwrap();
        assert_eq!(list.zxids, (1..=8).collect::<Vec<_>>());
        append(&mut r.storage, [Zxid::new(1, 1).0]);
    });
}

#[test]
fn an_installed_snapshot_replaces_logs_of_another_history() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=20);
    let mut w = r.storage.begin_snapshot(Zxid(9), &head()).unwrap();
    w.chunk(&nodes(&(1..=9).collect::<Vec<_>>())).unwrap();
    assert_eq!(*r.storage.install(w, SnapshotTrailers::default()).unwrap().get(), Zxid(9));
    append(&mut r.storage, 10..=11);
    let (list, _) = open(&disk.crash_losing_all()).unwrap();
    assert_eq!(list.zxids, (1..=11).collect::<Vec<_>>());
}

#[test]
fn purge_keeps_what_the_kept_snapshots_need() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    for round in 0..5 {
        append(&mut r.storage, round * 2 + 1..=round * 2 + 2);
        snapshot(&r.storage, round * 2 + 2);
        r.storage.roll();
    }
    let removed = r.storage.purge(1).unwrap();
    assert_eq!(removed.len(), 5, "{removed:?}");
    assert_eq!(version_2(&disk), ["log.5", "log.7", "log.9", "snapshot.6", "snapshot.8", "snapshot.a"]);
    assert_eq!(open(&disk).unwrap().0.zxids.len(), 10);
}

#[test]
fn history_is_read_back_without_holes_or_not_at_all() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=5);
    r.storage.roll();
    append(&mut r.storage, 6..=9);
    let read = |s: &Storage<MemDisk>, after: i64| -> Result<Vec<i64>> {
        let mut it = s.read_after(Zxid(after))?;
        let mut got = Vec::new();
        while let Some((z, _)) = it.next_entry()? {
            got.push(z.0);
        }
        Ok(got)
    };
    assert_eq!(read(&r.storage, 0).unwrap().len(), 9);
    assert_eq!(read(&r.storage, 5).unwrap(), [6, 7, 8, 9]);
    assert!(read(&r.storage, 9).unwrap().is_empty());
    disk.remove(&at("log.1")).unwrap();
    assert_eq!(read(&r.storage, 5).unwrap(), [6, 7, 8, 9]);
    assert_eq!(read(&r.storage, 3).unwrap_err().kind, StorageErrorKind::Unavailable);
}

#[test]
fn segments_roll_by_size_and_long_batches_are_taken_in_parts() {
    let disk = MemDisk::new();
    let mut rules = rules();
    rules.log.size_limit = Some(1000);
    let mut r = recover(&disk, &dirs(), &rules, &mut List::default()).unwrap();
    append(&mut r.storage, 1..=30);
    append(&mut r.storage, 31..=32);
    assert_eq!(version_2(&disk), ["log.1", "log.1f", "snapshot.0"]);
    let big: Vec<_> = (33..36).map(|z| (Zxid(z), entry(z, crate::limits::LOG_BATCH_BYTES / 2))).collect();
    let a = r.storage.append(&big).unwrap();
    assert_eq!((a.count, *a.upto.get()), (1, Zxid(33)));
}

#[test]
fn without_force_sync_an_interrupted_write_is_cut_as_well() {
    let disk = MemDisk::new();
    let mut rules = rules();
    rules.log.force_sync = false;
    let mut r = recover(&disk, &dirs(), &rules, &mut List::default()).unwrap();
    append(&mut r.storage, 1..=2);
    append(&mut r.storage, 3..=6);
    let torn = MemDisk::with(disk.state());
    torn.damage(&at("log.1"), |f| f[16 + 3 * 49..16 + 4 * 49].fill(0));
    let mut list = List::default();
    recover(&torn, &dirs(), &rules, &mut list).unwrap();
    assert_eq!(list.zxids, [1, 2, 3]);
    torn.damage(&at("log.1"), |f| f.fill(0));
    assert_eq!(open(&torn).unwrap().0.zxids, [0; 0], "without syncs nothing is known to be durable");
}

#[test]
fn an_empty_database_that_is_not_trusted_takes_its_first_transaction() {
    let disk = MemDisk::new();
    let no = StorageRules { db_autocreate: false, ..rules() };
    let mut r = recover(&disk, &dirs(), &no, &mut List::default()).unwrap();
    assert_eq!((r.storage.database(), r.storage.last()), (super::Database::Missing, Zxid(0)));
    append(&mut r.storage, [1]);
}

#[test]
fn a_repair_of_the_epoch_files_keeps_the_highest_promise() {
    let disk = MemDisk::new();
    open(&disk).unwrap();
    for (name, epoch) in [(names::ACCEPTED_EPOCH, b"3"), (names::CURRENT_EPOCH, b"7")] {
        let _written = disk.replace(&at(name), epoch).unwrap();
    }
    Epochs::repair(&disk, &dirs(), Zxid::new(2, 5)).unwrap();
    let epochs = Epochs::load(&disk, &dirs(), Zxid::new(2, 5)).unwrap();
    assert_eq!((epochs.current(), epochs.accepted()), (2, 7));
}

#[test]
fn a_range_of_the_log_that_could_not_be_read_is_not_offered_again() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=3);
    // A ZooKeeper leader names its snapshot after the start of the epoch, which is not a transaction.
    let until = Zxid::new(2, 0);
    let floor = || r.storage.reader().position(r.storage.marks(), Zxid(3), until).unwrap().floor;
    assert_eq!(floor(), Some(Zxid(3)));
    assert!(r.storage.reader().after(Zxid(3), until).unwrap().next_entry().is_err());
    assert_eq!(floor(), None);
}

//! Tests how the disk worker of a running member handles a log with a damaged record in the middle.
//!
//! The records after the damaged one cannot be read, but they still exist. The worker must not treat the
//! damage as the end of the log. It must neither truncate its own log there, nor give the leader an answer
//! that would make a learner truncate its log.

use crate::heap::MS;
use bytes::Bytes;
use oxkeeper_core::config::Settings;
use oxkeeper_core::disk::Disk;
use oxkeeper_core::disk::mem::MemDisk;
use oxkeeper_core::disk_worker::{MemberWorker, MemberWorkerConfig, SnapshotPolicy, start_member};
use oxkeeper_core::replica::{DiskDone, DiskOp, ReplicaConfig};
use oxkeeper_core::storage::{Dirs, StorageRules};
use oxkeeper_core::txn::{Record, Txn, TxnHeader, kind};
use oxkeeper_core::types::{LinkId, Zxid};
use oxkeeper_core::zab::Proposal;
use std::path::Path;

/// The number of transactions in the test log.
const LAST: u32 = 40;

fn z(counter: u32) -> Zxid {
    Zxid::new(1, counter)
}

fn entry(counter: u32) -> DiskOp {
    let zxid = z(counter);
    let header = TxnHeader { client_id: 1, cxid: 1, zxid, time: 0, kind: kind::ERROR };
    let bytes = Bytes::from(Record { header, txn: Txn::Error { err: -1 }, digest: None }.to_bytes());
    DiskOp::Append(Proposal { zxid, bytes })
}

/// Returns a worker whose log has a flipped bit in the tenth record.
fn worker() -> MemberWorker<MemDisk> {
    let disk = MemDisk::new();
    let dirs = Dirs::new(Path::new("/data"), Path::new("/data"));
    let settings = Settings::default();
    let tree = ReplicaConfig::standalone(&settings, MS).tree;
    let mut rules = StorageRules::of(&settings.storage);
    rules.log.pre_alloc_size = 4096;
    disk.create_dir_all(Path::new("/data")).expect("a disk in memory");
    let found = start_member(&disk, &dirs, &rules, tree, 5).expect("an empty disk");
    let member = MemberWorkerConfig { tree, window: 5, snapshot_size_factor: Some(0.0) };
    let policy = SnapshotPolicy::new(&settings.storage, 1);
    let mut worker =
        MemberWorker::new(found.start.storage, found.epochs, found.durable_state.last_zxid, policy, member);
    let done = worker.handle(&mut (1..=LAST).map(entry).collect());
    assert!(matches!(done.last(), Some(DiskDone::Logged { durable: Some(d), .. }) if *d.get() == z(LAST)));
    let log = dirs.log().join("log.100000001");
    // All records have the same size. They follow a 16-byte file header, and the rest of the file is
    // preallocated with zeros.
    let each = (disk.state().read(&log).expect("a segment").iter().rposition(|b| *b != 0).expect("records")
        + 1
        - 16)
        / LAST as usize;
    assert!(disk.damage(&log, |bytes| bytes[16 + 9 * each + 20] ^= 1));
    worker
}

/// Returns whether the worker refuses to truncate the log to a zxid that comes after the damaged record.
fn refuses_to_truncate() -> bool {
    let done = worker().handle(&mut vec![DiskOp::Truncate(z(30))]);
    matches!(done.last(), Some(DiskDone::Failed(why)) if why.contains("checksum"))
}

/// Returns whether a search for a zxid has no result if it would have to read the damaged record, while a
/// search for an earlier zxid still succeeds.
fn search_stops_at_damage() -> bool {
    let ask = |counter| {
        let op = DiskOp::Find { link: LinkId(2), zxid: z(counter) };
        match worker().handle(&mut vec![op]).pop() {
            Some(DiskDone::Found { view, .. }) => view.floor,
            other => panic!("{other:?}"),
        }
    };
    ask(5) == Some(z(5)) && ask(9).is_none() && ask(30).is_none()
}

#[test]
fn a_log_is_not_truncated_at_a_damaged_record() {
    assert!(refuses_to_truncate());
}

#[test]
fn a_damaged_leader_log_does_not_make_a_learner_truncate() {
    assert!(search_stops_at_damage());
}

#[cfg(feature = "mutants")]
#[test]
fn every_mutant_of_a_damaged_log_is_noticed() {
    use oxkeeper_core::types::mutant;
    mutant::here(Some("cut-at-damage"));
    let cut = refuses_to_truncate();
    mutant::here(Some("neighbours-behind-damage"));
    let reported = search_stops_at_damage();
    mutant::here(None);
    assert!(!cut && !reported, "cut-at-damage {cut}, neighbours-behind-damage {reported}");
}

//! Tests of a member's disk worker, which submit operations and check the completions and the files.

mod full_disks;
mod syncs;

use super::*;
use crate::disk::mem::{InjectedIoError, MemDisk};
use crate::disk::{Disk, Durable};
use crate::lineage::Lineage;
use crate::replica::{DiskDone, DiskOp, StorageState};
use crate::storage::side_files::{SideFiles, read_lineage};
use crate::storage::{Dirs, SpaceThresholds, StorageRules};
use crate::tree::TreeConfig;
use crate::txn::{CreateTxn, Record, Txn, TxnHeader, kind};
use crate::types::random::SplitMix64;
use crate::types::{Acl, LinkId, Zxid, mutant};
use crate::zab::Proposal;
use bytes::BytesMut;
use std::num::NonZeroU64;
use std::path::Path;

const LINK: LinkId = LinkId(3);
/// The number of znodes in an empty tree, as ZooKeeper counts them.
const EMPTY: usize = 5;

fn dirs() -> Dirs {
    Dirs::new(Path::new("/data"), Path::new("/log"))
}

fn rules() -> StorageRules {
    let mut rules = StorageRules {
        room: SpaceThresholds { full_below: 0, good_from: 0, reserve: 0 },
        ..StorageRules::default()
    };
    rules.log.pre_alloc_size = 4096;
    rules
}

fn member_rules() -> MemberWorkerConfig {
    MemberWorkerConfig { tree: TreeConfig::default(), window: 4, snapshot_size_factor: Some(0.33) }
}

struct WorkerFixture {
    disk: MemDisk,
    worker: MemberWorker<MemDisk>,
    start: RecoveredSummary,
}

/// The parts of the recovered state that the tests check and that the worker does not own.
struct RecoveredSummary {
    znodes: usize,
    window: Vec<i64>,
    durable_state: crate::zab::DurableState,
}

fn open(disk: &MemDisk) -> WorkerFixture {
    open_with(disk, &rules())
}

fn open_with(disk: &MemDisk, rules: &StorageRules) -> WorkerFixture {
    for dir in ["/data", "/log"] {
        disk.create_dir_all(Path::new(dir)).unwrap();
    }
    let found = start_member(disk, &dirs(), rules, TreeConfig::default(), 4).unwrap();
    let policy = SnapshotPolicy::new(&Default::default(), 1);
    let start = RecoveredSummary {
        znodes: found.start.recovered.tree.node_count(),
        window: found.window.iter().map(|p| p.zxid.0).collect(),
        durable_state: found.durable_state,
    };
    let last = found.durable_state.last_zxid;
    let worker = MemberWorker::new(found.start.storage, found.epochs, last, policy, member_rules());
    WorkerFixture { disk: disk.clone(), worker, start }
}

fn create(zxid: Zxid) -> Proposal {
    let header = TxnHeader { client_id: 5, cxid: 1, zxid, time: 9, kind: kind::CREATE };
    let body = CreateTxn {
        path: format!("/{:x}", zxid.0),
        data: Some(vec![7; 100].into()),
        acl: vec![Acl::open()],
        ephemeral: false,
        parent_cversion: -1,
    };
    let record = Record { header, txn: Txn::Create(body), digest: None };
    Proposal { zxid, bytes: record.to_bytes().into() }
}

fn appends(zxids: impl IntoIterator<Item = Zxid>) -> Vec<DiskOp> {
    zxids.into_iter().map(|z| DiskOp::Append(create(z))).collect()
}

fn epoch(e: u32, counters: std::ops::RangeInclusive<u32>) -> impl Iterator<Item = Zxid> {
    counters.map(move |c| Zxid::new(e, c))
}

fn without_measurements(mut done: Vec<DiskDone>) -> Vec<DiskDone> {
    done.retain(|done| !matches!(done, DiskDone::SpaceChanged(_)));
    done
}

impl WorkerFixture {
    fn submit(&mut self, ops: impl IntoIterator<Item = DiskOp>) -> Vec<DiskDone> {
        without_measurements(self.worker.handle(&mut ops.into_iter().collect()))
    }

    fn check_space(&mut self) -> Vec<DiskDone> {
        without_measurements(self.worker.check_space())
    }

    fn last(&self) -> Zxid {
        self.worker.storage().last()
    }
}

#[test]
fn operations_are_answered_in_order_and_appends_together() {
    let mut rig = open(&MemDisk::new());
    assert_eq!(rig.start.znodes, EMPTY);
    let mut ops = vec![DiskOp::SetAcceptedEpoch(1)];
    ops.extend(appends(epoch(1, 1..=3)));
    ops.push(DiskOp::SetCurrentEpoch(1));
    ops.extend(appends(epoch(1, 4..=5)));
    ops.push(DiskOp::Settle);
    let before = rig.disk.ops();
    match &rig.submit(ops)[..] {
        [
            DiskDone::AcceptedEpochSet(accepted),
            DiskDone::Logged { durable: Some(first), written: (3, _), state: StorageState::Good, .. },
            DiskDone::CurrentEpochSet(current),
            DiskDone::Logged { durable: Some(second), written: (2, _), waiting: 0, .. },
            DiskDone::Settled { last },
        ] => {
            assert_eq!((*accepted.get(), *current.get()), (1, 1));
            assert_eq!((*first.get(), *second.get()), (Zxid::new(1, 3), Zxid::new(1, 5)));
            assert_eq!(last.get(), second.get());
        }
        other => panic!("{other:?}"),
    }
    assert!(rig.disk.ops() > before);
    let again = open(&rig.disk.crash_losing_all());
    assert_eq!(*again.start.durable_state.last_zxid.get(), Zxid::new(1, 5));
    assert_eq!(
        (*again.start.durable_state.current_epoch.get(), *again.start.durable_state.accepted_epoch.get()),
        (1, 1)
    );
    assert_eq!(again.start.window, epoch(1, 2..=5).map(|z| z.0).collect::<Vec<_>>());
}

#[test]
fn a_standalone_server_records_its_whole_log_as_committed() {
    let disk = MemDisk::new();
    open(&disk).submit(
        [vec![DiskOp::SetAcceptedEpoch(3), DiskOp::SetCurrentEpoch(3)], appends(epoch(3, 1..=2))].concat(),
    );
    let found = start_member(&disk, &dirs(), &rules(), TreeConfig::default(), 4).unwrap();
    assert_eq!(found.start.storage.committed(), Zxid::ZERO);
    let policy = SnapshotPolicy::new(&Default::default(), 1);
    let mut worker = MemberWorker::standalone(
        found.start.storage,
        &found.start.lineage,
        found.durable_state.last_zxid,
        policy,
        member_rules(),
    );
    worker.handle(&mut appends(epoch(3, 3..=4)));
    worker.refresh();
    assert_eq!(worker.storage().committed(), Zxid::new(3, 4));
}

const ENSEMBLE_ID: Option<NonZeroU64> = NonZeroU64::new(77);

/// Opens a member that has logged nine transactions, and has written its lineage without a sync.
fn member_with_lineage() -> WorkerFixture {
    let mut rig = open(&MemDisk::new());
    rig.submit([DiskOp::SetAcceptedEpoch(1), DiskOp::SetCurrentEpoch(1)]);
    rig.submit(appends(epoch(1, 1..=9)));
    rig.submit([DiskOp::SaveLineage(Box::new(Lineage::of_ensemble(ENSEMBLE_ID)))]);
    rig
}

fn commit_and_checkpoint(rig: &mut WorkerFixture, counter: u32) {
    rig.submit([DiskOp::Committed(Zxid::new(1, counter))]);
    (0..checkpoint::REFRESHES_PER_CHECKPOINT).for_each(|_| rig.worker.refresh());
}

#[test]
fn the_last_checkpoint_survives_a_power_failure_during_the_next_one() {
    mutant::assert_detects(&["checkpoint-ignored"], || {
        let mut rig = member_with_lineage();
        for counter in [1, 3, 5] {
            commit_and_checkpoint(&mut rig, counter);
        }
        let mut lineage = Lineage::of_ensemble(ENSEMBLE_ID);
        lineage.mark_chosen(1);
        rig.submit([DiskOp::SaveLineage(Box::new(lineage)), DiskOp::Committed(Zxid::new(1, 8))]);
        rig.worker.refresh();
        assert!(SideFiles::new(&rig.disk, &dirs()).begin_checkpoint().unwrap().is_some());
        for seed in 0..200 {
            let mut rng = SplitMix64::new(seed);
            let image = rig.disk.crash(&mut |n| rng.below(n as u64) as usize);
            assert!(open(&image).worker.storage().committed() >= Zxid::new(1, 5), "seed {seed}");
            assert_eq!(read_lineage(&image, &dirs().snap()).ensemble_id(), ENSEMBLE_ID, "seed {seed}");
        }
    });
}

#[test]
fn a_checkpoint_does_not_outlive_the_transactions_that_it_covers() {
    let mut rig = member_with_lineage();
    commit_and_checkpoint(&mut rig, 7);
    let (sender, tasks) = std::sync::mpsc::channel();
    rig.worker.set_background(move |task| sender.send(task).unwrap());
    commit_and_checkpoint(&mut rig, 8);
    commit_and_checkpoint(&mut rig, 9);
    rig.submit([DiskOp::Truncate(Zxid::new(1, 4))]);
    tasks.try_recv().unwrap().run();
    assert!(tasks.try_recv().is_err(), "a second task was started before the first had finished");
    rig.submit([DiskOp::SetAcceptedEpoch(2), DiskOp::SetCurrentEpoch(2)]);
    rig.submit(appends(epoch(2, 1..=2)));
    assert_eq!(rig.worker.storage().committed(), Zxid::ZERO);
}

#[test]
fn a_truncation_returns_the_database_at_that_zxid() {
    let mut rig = open(&MemDisk::new());
    rig.submit(appends(epoch(1, 1..=9)));
    let history_lock = rig.worker.history_lock();
    let mut done = rig.submit([DiskOp::Truncate(Zxid::new(1, 6))]);
    match done.pop() {
        Some(DiskDone::Reloaded { last, recovered, window, .. }) => {
            assert_eq!(*last.get(), Zxid::new(1, 6));
            assert_eq!(
                (recovered.tree.last_zxid(), recovered.tree.node_count()),
                (Zxid::new(1, 6), EMPTY + 6)
            );
            assert_eq!(window.last().map(|p| p.zxid), Some(Zxid::new(1, 6)));
            assert_eq!(window.last(), Some(&create(Zxid::new(1, 6))));
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(history_lock.version(), None, "the replica has not switched to the new tree yet");
    assert!(matches!(rig.submit(appends(epoch(2, 1..=1)))[..], [DiskDone::Logged { durable: Some(_), .. }]));
    // If the log does not contain the requested zxid, it is truncated to the last transaction before it.
    match rig.submit([DiskOp::Truncate(Zxid::new(2, 0))]).pop() {
        Some(DiskDone::Reloaded { last, .. }) => assert_eq!(*last.get(), Zxid::new(1, 6)),
        other => panic!("{other:?}"),
    }
}

/// Returns a snapshot of the transactions `zxids` as a leader would send it, and its zxid.
fn encoded_snapshot(zxids: impl IntoIterator<Item = Zxid>) -> (Vec<u8>, Zxid) {
    let mut rig = open(&MemDisk::new());
    rig.submit([DiskOp::SetAcceptedEpoch(9)]);
    rig.submit(appends(zxids));
    let found = start_member(&rig.disk, &dirs(), &rules(), TreeConfig::default(), 0).unwrap();
    let now = Default::default();
    let config = crate::replica::ReplicaConfig::standalone(&Default::default(), 0);
    let replica = crate::replica::Replica::new(
        config,
        found.start.recovered,
        now,
        std::sync::Arc::new(crate::replica::NoopObserver),
    );
    let shared = replica.shared();
    let mut sender = SnapshotSender::new(shared.clone(), shared.begin_snapshot().unwrap());
    let zxid = sender.zxid();
    let mut bytes = Vec::new();
    while sender.chunk(300, &mut bytes).unwrap() {}
    (bytes, zxid)
}

fn receiver(rig: &WorkerFixture, zxid: Zxid) -> SnapshotReceiver<MemDisk> {
    receiver_of(rig, LINK, zxid)
}

fn receiver_of(rig: &WorkerFixture, link: LinkId, zxid: Zxid) -> SnapshotReceiver<MemDisk> {
    let dir = dirs().snap();
    SnapshotReceiver::begin(&rig.disk, &dir, &rules(), TreeConfig::default(), link, zxid).unwrap()
}

#[test]
fn a_snapshot_replaces_everything_once_it_is_installed() {
    let (bytes, zxid) = encoded_snapshot(epoch(4, 1..=20));
    let mut rig = open(&MemDisk::new());
    rig.submit([DiskOp::SetAcceptedEpoch(1)]);
    rig.submit(appends(epoch(1, 1..=9)));
    for (step, link) in [1, 7, 64, 100_000].into_iter().zip(1..) {
        let mut receiver = receiver_of(&rig, LinkId(link), zxid);
        let mut buffer = BytesMut::new();
        let mut complete = false;
        for piece in bytes.chunks(step) {
            assert!(!complete);
            buffer.extend_from_slice(piece);
            complete = receiver.feed(&mut buffer).unwrap();
        }
        assert!(complete && buffer.is_empty(), "in steps of {step}");
        assert_eq!(receiver.bytes(), bytes.len() as u64);
        // The snapshot is not installed yet, so a crash at this point recovers the old history.
        let seen = open(&rig.disk.crash_losing_all());
        assert_eq!(*seen.start.durable_state.last_zxid.get(), Zxid::new(1, 9));
        rig.worker.stage(LinkId(link), receiver.finish().unwrap());
    }
    match rig.submit([DiskOp::Install { link: LinkId(4) }]).pop() {
        Some(DiskDone::Reloaded { last, recovered, window, .. }) => {
            assert_eq!(*last.get(), zxid);
            assert_eq!((recovered.tree.last_zxid(), recovered.tree.node_count()), (zxid, EMPTY + 20));
            assert!(window.is_empty());
        }
        other => panic!("{other:?}"),
    }
    rig.submit([DiskOp::SetAcceptedEpoch(4)]);
    rig.submit(appends(epoch(4, 21..=22)));
    let again = open(&rig.disk.crash_losing_all());
    assert_eq!(
        (*again.start.durable_state.last_zxid.get(), again.start.znodes),
        (Zxid::new(4, 22), EMPTY + 22)
    );
    assert_eq!(
        (*again.start.durable_state.current_epoch.get(), *again.start.durable_state.accepted_epoch.get()),
        (0, 4)
    );
}

/// If an I/O error only closed the connection, the member would request the snapshot from one leader after
/// another and never be able to store it.
#[test]
fn an_io_error_while_receiving_a_snapshot_fails_the_storage() {
    for (fault, failed) in [(InjectedIoError::Io, true), (InjectedIoError::NoSpace, false)] {
        let mut rig = open(&MemDisk::new());
        rig.disk.fail_at(rig.disk.ops() + 1, fault, false);
        let dir = dirs().snap();
        let zxid = Zxid::new(4, 20);
        let begun = SnapshotReceiver::begin(&rig.disk, &dir, &rules(), TreeConfig::default(), LINK, zxid);
        let Err(e) = begun else { panic!("creating the snapshot file should have failed") };
        rig.worker.snapshot_write_failed(e);
        let reported = rig.check_space();
        assert_eq!(reported.iter().any(|d| matches!(d, DiskDone::Failed(_))), failed, "{reported:?}");
        assert_eq!(rig.worker.handle(&mut vec![DiskOp::SetAcceptedEpoch(4)]).is_empty(), failed);
    }
}

#[test]
fn a_full_disk_postpones_the_marks_and_an_io_error_fails_the_storage() {
    for (fault, fails) in [(InjectedIoError::Io, true), (InjectedIoError::NoSpace, false)] {
        // Each of the two copies is written and synced.
        for operation in 1..=4 {
            let mut rig = open(&MemDisk::new());
            rig.submit([DiskOp::SetAcceptedEpoch(1), DiskOp::SetCurrentEpoch(1)]);
            rig.submit(appends(epoch(1, 1..=3)));
            rig.disk.fail_at(rig.disk.ops() + operation, fault, false);
            rig.worker.settle();
            let done = rig.submit(appends(epoch(1, 4..=5)));
            assert_eq!(done.iter().any(|d| matches!(d, DiskDone::Failed(_))), fails, "{operation}: {done:?}");
            rig.worker.settle();
            let last = open(&rig.disk.crash_losing_all()).start.durable_state.last_zxid;
            assert_eq!(*last.get(), Zxid::new(1, if fails { 3 } else { 5 }), "{operation}");
        }
    }
}

#[test]
fn a_late_snapshot_from_an_abandoned_link_does_not_replace_the_staged_one() {
    let (bytes, zxid) = encoded_snapshot(epoch(4, 1..=5));
    let mut rig = open(&MemDisk::new());
    for link in [5, 3].map(LinkId) {
        let mut receiver = receiver_of(&rig, link, zxid);
        assert_eq!(receiver.feed(&mut BytesMut::from(&bytes[..])), Ok(true));
        rig.worker.stage(link, receiver.finish().unwrap());
    }
    let done = rig.submit([DiskOp::Install { link: LinkId(5) }]);
    assert!(matches!(done[..], [DiskDone::Reloaded { .. }]), "{done:?}");
}

/// Installing a snapshot removes the earlier history, so no state before it can be rebuilt.
#[test]
fn a_truncation_below_an_installed_snapshot_changes_nothing() {
    let (bytes, zxid) = encoded_snapshot(epoch(4, 1..=20));
    let mut rig = open(&MemDisk::new());
    let mut receiver = receiver(&rig, zxid);
    assert_eq!(receiver.feed(&mut BytesMut::from(&bytes[..])), Ok(true));
    rig.worker.stage(LINK, receiver.finish().unwrap());
    rig.submit([DiskOp::SetAcceptedEpoch(4), DiskOp::Install { link: LINK }]);
    rig.submit(appends(epoch(4, 21..=25)));
    let before = rig.disk.state();
    match &rig.submit([DiskOp::Truncate(Zxid::new(4, 10))])[..] {
        [DiskDone::NotTruncated(why)] => assert!(why.contains("0x40000000a"), "{why}"),
        other => panic!("{other:?}"),
    }
    assert_eq!(rig.disk.state().names, before.names);
    // A zxid after the snapshot can be rebuilt from the log.
    match rig.submit([DiskOp::Truncate(Zxid::new(4, 22))]).pop() {
        Some(DiskDone::Reloaded { last, .. }) => assert_eq!(*last.get(), Zxid::new(4, 22)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_snapshot_is_discarded_if_the_log_is_truncated_while_it_is_written() {
    let mut rig = open(&MemDisk::new());
    rig.submit([DiskOp::SetAcceptedEpoch(1)]);
    rig.submit(appends(epoch(1, 1..=9)));
    let found =
        start_member(&rig.disk.crash_losing_all(), &dirs(), &rules(), TreeConfig::default(), 0).unwrap();
    let config = crate::replica::ReplicaConfig::standalone(&Default::default(), 0);
    let silent = std::sync::Arc::new(crate::replica::NoopObserver);
    let replica = crate::replica::Replica::new(config, found.start.recovered, Default::default(), silent);
    let history_lock = rig.worker.history_lock();
    let dir = dirs().snap();
    let names = || crate::storage::names::snapshots(&rig.disk, &dir).unwrap().len();
    let before = names();
    let mut job =
        SnapshotJob::begin(&replica.shared(), &rig.disk, &dir, &rules(), &history_lock).unwrap().unwrap();
    while job.step(100).unwrap() {}
    rig.worker.handle(&mut vec![DiskOp::Truncate(Zxid::new(1, 6))]);
    assert!(job.finish().is_err());
    assert_eq!(names(), before);
    assert!(
        SnapshotJob::begin(&replica.shared(), &rig.disk, &dir, &rules(), &history_lock).is_err(),
        "the replica has not switched to the new tree yet"
    );
    history_lock.mark_tree_replaced();
    let mut job =
        SnapshotJob::begin(&replica.shared(), &rig.disk, &dir, &rules(), &history_lock).unwrap().unwrap();
    while job.step(100).unwrap() {}
    assert!(job.finish().is_ok());
}

#[test]
fn an_invalid_snapshot_is_rejected_and_leaves_no_file() {
    let (bytes, zxid) = encoded_snapshot(epoch(1, 1..=5));
    let rig = open(&MemDisk::new());
    let names = || crate::storage::names::file_names(&rig.disk, &dirs().snap()).unwrap();
    let before = names();
    for at in 0..bytes.len() {
        let mut bad = bytes.clone();
        bad[at] ^= 0x80;
        let mut receiver = receiver(&rig, zxid);
        // Znode data has no checksum on the wire, so not every flipped bit is detected. This checks only that
        // the receiver neither panics nor leaves a file behind.
        let _ = receiver.feed(&mut BytesMut::from(&bad[..]));
    }
    let mut short = receiver(&rig, zxid);
    assert_eq!(short.feed(&mut BytesMut::from(&bytes[..bytes.len() - 1])), Ok(false));
    assert!(matches!(short.finish(), Err(SnapshotReceiveError::Peer(_))));
    let mut huge = receiver(&rig, zxid);
    let claim = [0, 0, 0, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff];
    assert!(matches!(huge.feed(&mut BytesMut::from(&claim[..])), Err(SnapshotReceiveError::Peer(_))));
    drop(huge);
    assert_eq!(names(), before);
}

#[test]
fn bytes_after_the_signature_are_left_to_the_caller() {
    let (mut bytes, zxid) = encoded_snapshot(epoch(1, 1..=5));
    bytes.extend_from_slice(b"next packet");
    let rig = open(&MemDisk::new());
    let mut buffer = BytesMut::from(&bytes[..]);
    let mut receiver = receiver(&rig, zxid);
    assert_eq!(receiver.feed(&mut buffer), Ok(true));
    assert_eq!(&buffer[..], b"next packet");
}

#[test]
fn the_last_zxid_of_a_learner_is_found_in_the_log() {
    let mut rig = open(&MemDisk::new());
    rig.submit(appends(epoch(1, 1..=9)));
    rig.submit(appends(epoch(3, 1..=2)));
    let mut view = |zxid: Zxid| match rig.submit([DiskOp::Find { link: LINK, zxid }]).pop() {
        Some(DiskDone::Found { link: LINK, view }) => (view.floor, view.next),
        other => panic!("{other:?}"),
    };
    let a = Zxid::new(1, 4);
    let b = Zxid::new(1, 5);
    assert_eq!(view(a), (Some(a), Some(b)));
    assert_eq!(view(Zxid::ZERO), (Some(Zxid::ZERO), Some(Zxid::new(1, 1))));
    assert_eq!(view(Zxid::new(1, 20)), (Some(Zxid::new(1, 9)), Some(Zxid::new(3, 1))));
    assert_eq!(view(Zxid::new(3, 2)), (Some(Zxid::new(3, 2)), None));
    assert_eq!(view(Zxid::new(9, 0)), (Some(Zxid::new(3, 2)), None));
}

#[test]
fn a_failed_log_search_finds_nothing_and_does_not_fail_the_storage() {
    let mut rig = open(&MemDisk::new());
    rig.submit(appends(epoch(1, 1..=9)));
    rig.disk.make_unreadable(&dirs().log().join("log.100000001"));
    let zxid = Zxid::new(1, 4);
    match &rig.submit([DiskOp::Find { link: LINK, zxid }])[..] {
        [DiskDone::Found { link: LINK, view }] => assert_eq!((view.floor, view.affordable), (None, false)),
        other => panic!("{other:?}"),
    }
    assert!(matches!(
        rig.submit(appends(epoch(1, 10..=10)))[..],
        [DiskDone::Logged { durable: Some(_), .. }]
    ));
}

#[test]
fn a_log_search_runs_in_the_background_and_does_not_delay_later_operations() {
    let mut rig = open(&MemDisk::new());
    rig.submit(appends(epoch(1, 1..=9)));
    let (ask, asked) = std::sync::mpsc::channel();
    rig.worker.set_background(move |work| ask.send(work).unwrap());
    let zxid = Zxid::new(1, 4);
    let mut ops = vec![DiskOp::Find { link: LINK, zxid }];
    ops.extend(appends(epoch(1, 10..=10)));
    assert!(matches!(rig.submit(ops)[..], [DiskDone::Logged { durable: Some(_), .. }]));
    match asked.try_recv().unwrap().run() {
        (Some(DiskDone::Found { view, .. }), None) => assert_eq!(view.floor, Some(zxid)),
        other => panic!("{other:?}"),
    }
}

/// An abandoned snapshot of 20 million znodes occupies gigabytes of memory, and takes seconds to free.
#[test]
fn an_abandoned_snapshot_is_freed_promptly_in_the_background() {
    let (bytes, zxid) = encoded_snapshot(epoch(4, 1..=5));
    for next in [DiskOp::Settle, DiskOp::Append(create(Zxid::new(1, 1)))] {
        let mut rig = open(&MemDisk::new());
        let (hand, handed) = std::sync::mpsc::channel();
        rig.worker.set_background(move |work| hand.send(work).unwrap());
        let mut receiver = receiver(&rig, zxid);
        assert_eq!(receiver.feed(&mut BytesMut::from(&bytes[..])), Ok(true));
        rig.worker.stage(LINK, receiver.finish().unwrap());
        rig.submit([next]);
        assert!(matches!(handed.try_recv(), Ok(BackgroundWork::Free(_))));
    }
}

/// ZooKeeper sends fuzzy snapshots. Here, the snapshot for zxid 5 already contains transactions 6 and 7.
#[test]
fn the_digests_of_a_fuzzy_snapshot_are_checked_only_from_newleader_on() {
    let mut rebuild = crate::replica::Rebuild::new(TreeConfig::default());
    rebuild.fresh();
    let mut digested = Vec::new();
    for zxid in epoch(4, 1..=8) {
        let mut record = crate::txn::decode(&create(zxid).bytes).unwrap();
        // Set the parent's version as ZooKeeper does, so that applying the transaction twice has no further
        // effect.
        if let Txn::Create(create) = &mut record.txn {
            create.parent_cversion = zxid.counter() as i32;
        }
        rebuild.apply(&record);
        let digest = rebuild.digest().unwrap();
        record.digest = Some(crate::txn::TxnDigest { version: crate::txn::DIGEST_VERSION, digest });
        digested.push(DiskOp::Append(Proposal { zxid, bytes: record.to_bytes().into() }));
    }
    let (bytes, _) = encoded_snapshot(epoch(4, 1..=7));
    let mut rig = open(&MemDisk::new());
    rig.submit([DiskOp::SetAcceptedEpoch(4)]);
    let mut receiver = receiver(&rig, Zxid::new(4, 5));
    assert_eq!(receiver.feed(&mut BytesMut::from(&bytes[..])), Ok(true));
    rig.worker.stage(LINK, receiver.finish().unwrap());
    rig.submit([DiskOp::Install { link: LINK }]);
    let last = digested.pop().unwrap();
    rig.submit(digested.drain(5..));
    rig.submit([DiskOp::SetCurrentEpoch(4), last]);
    let disk = rig.disk.crash_losing_all();
    let found = start_member(&disk, &dirs(), &rules(), TreeConfig::default(), 0).unwrap();
    assert_eq!((found.start.differences, found.start.last), (Vec::new(), Zxid::new(4, 8)));
    disk.remove(&dirs().oxkeeper().join("exact-from")).unwrap();
    let found = start_member(&disk, &dirs(), &rules(), TreeConfig::default(), 0).unwrap();
    assert_eq!(found.start.differences.len(), 1, "only the digest of transaction 6 differs");
}

#[test]
fn operations_wait_while_the_disk_is_full_and_settle_drops_them() {
    let mut rig = open(&MemDisk::new());
    rig.submit(appends(epoch(1, 1..=2)));
    rig.disk.set_capacity(Some(rig.disk.used() + 200));
    let mut ops = appends(epoch(1, 3..=60));
    ops.push(DiskOp::SetAcceptedEpoch(7));
    match &rig.submit(ops)[..] {
        [.., DiskDone::Logged { state: StorageState::Full, waiting, .. }] => assert!(*waiting > 0),
        other => panic!("{other:?}"),
    }
    let reached = rig.last();
    match &rig.submit([DiskOp::Settle])[..] {
        [DiskDone::Settled { last }] => assert_eq!(*last.get(), reached),
        other => panic!("{other:?}"),
    }
    rig.disk.set_capacity(None);
    let done = rig.check_space();
    assert!(done.iter().all(|d| !matches!(d, DiskDone::AcceptedEpochSet(_))), "the epoch write was dropped");
    assert!(reports_free_space(&done), "{done:?}");
    let next = reached.next().unwrap();
    let done = rig.submit(appends([next]));
    assert!(matches!(&done[..], [DiskDone::Logged { durable: Some(d), .. }] if *d.get() == next), "{done:?}");
}

/// Returns whether the last completion reports that disk space is available.
fn reports_free_space(done: &[DiskDone]) -> bool {
    matches!(done, [.., DiskDone::Logged { state: StorageState::Good, waiting: 0, .. }])
}

#[test]
fn free_space_is_reported_after_an_epoch_write_hit_a_full_disk() {
    let mut rig = open(&MemDisk::new());
    rig.submit(appends(epoch(1, 1..=2)));
    let full =
        |done: &[DiskDone]| matches!(done, [DiskDone::Logged { state: StorageState::Full, waiting: 1, .. }]);
    rig.disk.set_capacity(Some(rig.disk.used()));
    let done = rig.submit([DiskOp::SetAcceptedEpoch(17)]);
    assert!(full(&done), "{done:?}");
    let done = rig.check_space();
    assert!(full(&done), "{done:?}");
    rig.submit([DiskOp::Settle]);
    rig.disk.set_capacity(None);
    let done = rig.check_space();
    assert!(
        reports_free_space(&done),
        "free space must be reported although the log itself was never full: {done:?}"
    );
    let done = rig.check_space();
    assert!(done.is_empty(), "free space is reported only once: {done:?}");
    // An epoch write that is not dropped completes when there is space again, and the free space is reported
    // too.
    rig.disk.set_capacity(Some(rig.disk.used()));
    rig.submit([DiskOp::SetAcceptedEpoch(18)]);
    rig.disk.set_capacity(None);
    let done = rig.check_space();
    assert!(matches!(done[0], DiskDone::AcceptedEpochSet(_)) && reports_free_space(&done), "{done:?}");
}

#[test]
fn a_writable_log_is_reported_although_free_space_stays_low() {
    let room = SpaceThresholds { full_below: 1000, good_from: 1 << 30, reserve: 0 };
    let mut rig = open_with(&MemDisk::new(), &StorageRules { room, ..rules() });
    rig.submit(appends(epoch(1, 1..=2)));
    rig.disk.set_capacity(Some(rig.disk.used() + 200));
    assert!(matches!(&rig.submit(appends(epoch(1, 3..=60)))[..], [DiskDone::Logged { waiting: 1.., .. }]));
    rig.submit([DiskOp::Settle]);
    assert!(rig.check_space().is_empty(), "there is still no free space");
    rig.disk.set_capacity(Some(rig.disk.used() + 9000));
    let done = rig.check_space();
    assert!(matches!(done[..], [DiskDone::Logged { state: StorageState::Full, waiting: 0, .. }]), "{done:?}");
    assert!(rig.check_space().is_empty(), "the writable log is reported only once");
    let next = rig.last().next().unwrap();
    let done = rig.submit(appends([next]));
    assert!(matches!(&done[..], [DiskDone::Logged { durable: Some(d), .. }] if *d.get() == next), "{done:?}");
}

#[test]
fn after_a_failure_nothing_is_reported_as_durable() {
    let mut rig = open(&MemDisk::new());
    rig.submit(appends(epoch(1, 1..=2)));
    rig.disk.fail_at(rig.disk.ops() + 1, crate::disk::mem::InjectedIoError::Io, false);
    let promised = |done: &[DiskDone]| -> Vec<Durable<u32>> {
        let of = |d: &DiskDone| match d {
            DiskDone::AcceptedEpochSet(d) | DiskDone::CurrentEpochSet(d) => Some(*d),
            _ => None,
        };
        done.iter().filter_map(of).collect()
    };
    let done = rig.submit([DiskOp::SetAcceptedEpoch(3), DiskOp::SetCurrentEpoch(3)]);
    assert!(matches!(done[..], [DiskDone::Failed(_)]), "{done:?}");
    let mut later = appends(epoch(1, 3..=3));
    later.push(DiskOp::SetAcceptedEpoch(4));
    assert!(promised(&rig.submit(later)).is_empty());
    assert_eq!(rig.last(), Zxid::new(1, 2));
}

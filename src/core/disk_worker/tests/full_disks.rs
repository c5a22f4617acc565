//! Tests of the files that a member must create although its disk has no free block.

use super::*;
use crate::types::room::{FreeSpace, Room};

/// Returns a member in epoch 9, which has created its reserve before the disk filled up.
fn full_member(disk: &MemDisk) -> WorkerFixture {
    let room = SpaceThresholds { full_below: 1 << 20, good_from: 2 << 20, reserve: 1 << 16 };
    let mut rig = open_with(disk, &StorageRules { room, ..rules() });
    rig.submit([DiskOp::SetAcceptedEpoch(9), DiskOp::SetCurrentEpoch(9)]);
    rig.check_space();
    disk.set_capacity(Some(disk.used()));
    rig.check_space();
    rig
}

#[test]
fn the_reserve_makes_room_for_an_epoch() {
    let done =
        full_member(&MemDisk::new()).submit([DiskOp::SetAcceptedEpoch(10), DiskOp::SetCurrentEpoch(10)]);
    assert!(matches!(done[..], [DiskDone::AcceptedEpochSet(_), DiskDone::CurrentEpochSet(_)]), "{done:?}");
}

#[test]
fn the_reserve_makes_room_for_a_new_log_file() {
    let done = full_member(&MemDisk::new()).submit(appends(epoch(9, 1..=1)));
    assert!(matches!(done[..], [DiskDone::Logged { durable: Some(_), waiting: 0, .. }]), "{done:?}");
}

#[test]
fn a_member_that_cannot_record_an_epoch_returns_only_after_a_trial_write() {
    mutant::assert_detects(&["unrecorded-epoch-stands-again"], || {
        let disk = MemDisk::new();
        // This puts the log and the reserve on a file system of their own.
        disk.hide_size(Path::new("/log"));
        let mut rig = full_member(&disk);
        let used = disk.used();
        let done = rig.submit([DiskOp::SetAcceptedEpoch(10)]);
        assert!(matches!(done[..], [DiskDone::Logged { waiting: 1, .. }]), "{done:?}");
        rig.submit([DiskOp::Settle]);
        assert!((0..3).all(|_| rig.check_space().is_empty()));
        disk.set_capacity(Some(used + 100));
        let done = rig.check_space();
        assert!(matches!(done[..], [DiskDone::Logged { waiting: 0, .. }]), "{done:?}");
        assert_eq!(disk.used(), used, "the reserve is kept, and the trial leaves nothing");
        assert!(matches!(rig.submit([DiskOp::SetAcceptedEpoch(10)])[..], [DiskDone::AcceptedEpochSet(_)]));
    });
}

#[test]
fn each_change_of_the_free_space_is_reported_once_and_before_the_full_disk() {
    let room = SpaceThresholds { full_below: 1 << 20, good_from: 2 << 20, reserve: 1 << 16 };
    let mut rig = open_with(&MemDisk::new(), &StorageRules { room, ..rules() });
    for (free, room_to_lead, has_election_room) in [
        (4 << 20, Room::Enough, true),
        (1 << 20, Room::Little, true),
        (1 << 19, Room::Lacking, true),
        (0, Room::Lacking, false),
    ] {
        rig.disk.set_capacity(Some(rig.disk.used() + free));
        let expected = FreeSpace { room_to_lead, has_election_room };
        let done = rig.worker.check_space();
        assert!(matches!(done[..], [DiskDone::SpaceChanged(space), ..] if space == expected), "{done:?}");
        assert!(rig.worker.check_space().is_empty());
    }
}

#[test]
fn a_member_whose_quota_has_no_room_for_a_snapshot_returns_only_when_it_has() {
    let disk = MemDisk::new();
    disk.hide_capacity();
    let mut rig = full_member(&disk);
    let cause = std::io::ErrorKind::QuotaExceeded.into();
    rig.worker.snapshot_write_failed(crate::storage::StorageError::io(
        "cannot write",
        Path::new("/snapshot"),
        &cause,
    ));
    let done = rig.submit([DiskOp::Settle]);
    assert!(
        matches!(done[..], [_, .., DiskDone::Logged { state: StorageState::Full, waiting: 1, .. }]),
        "{done:?}"
    );
    assert!((0..3).all(|_| rig.check_space().is_empty()));
    disk.set_capacity(None);
    let done = rig.check_space();
    assert!(matches!(done[..], [DiskDone::Logged { state: StorageState::Good, waiting: 0, .. }]), "{done:?}");
}

//! Tests of how many syncs a member waits for.

use super::*;
use crate::disk::media::FsOp;
use crate::storage::mark::MarkFiles;

/// Returns how many syncs and how many other changes `work` makes.
fn count(disk: &MemDisk, work: impl FnOnce()) -> (usize, usize) {
    disk.record();
    let before = disk.history().len();
    work();
    let ops = disk.history().split_off(before);
    let syncs = ops.iter().filter(|op| matches!(op, FsOp::SyncFile(_) | FsOp::SyncDir(_))).count();
    (syncs, ops.len() - syncs)
}

#[test]
fn an_append_does_not_wait_for_the_sync_of_idle_marks() {
    let disk = MemDisk::new();
    let mut rig = open(&disk);
    let (sender, tasks) = std::sync::mpsc::channel();
    rig.worker.set_background(move |task| sender.send(task).unwrap());
    assert_eq!(count(&disk, || rig.worker.settle_in_background()).0, 0);
    rig.submit(appends(epoch(1, 1..=1)));
    rig.worker.settle_in_background();
    assert_eq!(count(&disk, || drop(rig.submit(appends(epoch(1, 2..=2))))).0, 1);
    for _ in 0..3 {
        let task = tasks.try_recv().unwrap();
        assert!(tasks.try_recv().is_err(), "only one sync is in progress");
        assert_eq!(count(&disk, || drop(task.run())).1, 0, "the background thread writes nothing");
        rig.worker.check_space();
        assert_eq!(count(&disk, || rig.worker.settle_in_background()).0, 0);
    }
    assert!(tasks.try_recv().is_err());
    assert_eq!(count(&disk, || rig.worker.settle()), (0, 0));
}

#[test]
fn idle_marks_become_durable_despite_a_full_disk_and_an_io_error_fails_the_storage() {
    for (fault, fails) in [(InjectedIoError::Io, true), (InjectedIoError::NoSpace, false)] {
        // Each of the two copies is written and synced.
        for operation in 1..=4 {
            let mut rig = open(&MemDisk::new());
            rig.submit(appends(epoch(1, 1..=1)));
            rig.submit(appends(epoch(1, 2..=3)));
            rig.disk.fail_at(rig.disk.ops() + operation, fault, false);
            let has_failed = (0..4).any(|_| {
                rig.worker.settle_in_background();
                rig.worker.check_space().iter().any(|done| matches!(done, DiskDone::Failed(_)))
            });
            assert_eq!(has_failed, fails, "{operation}");
            for lost in crate::storage::names::MARKS.into_iter().filter(|_| !fails) {
                let image = rig.disk.crash_losing_all();
                image.remove(&dirs().oxkeeper().join(lost)).unwrap();
                assert_eq!(MarkFiles::load(&image, &dirs()).unwrap().floor, Zxid::new(1, 3), "{operation}");
            }
        }
    }
}

#[test]
fn the_distance_between_the_syncs_of_an_incoming_snapshot_doubles_up_to_16_mib() {
    let (bytes, zxid) = encoded_snapshot(epoch(1, 1..=1));
    let rig = open(&MemDisk::new());
    let mut receiver = receiver(&rig, zxid);
    assert_eq!(receiver.feed(&mut BytesMut::from(&bytes[..])), Ok(true));
    let mut writer = receiver.finish().unwrap().writer;
    let mebibyte = vec![0; 1 << 20];
    let synced_at: Vec<_> =
        (1..=50).filter(|_| count(&rig.disk, || writer.chunk(&mebibyte).unwrap()).0 > 0).collect();
    assert_eq!(synced_at, [1, 3, 5, 10, 20, 36]);
}

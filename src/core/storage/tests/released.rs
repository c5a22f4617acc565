//! Reads the side files that earlier releases wrote. Most readers treat a file that they cannot decode as absent, so
//! each test asserts the values.

use crate::disk::Disk as _;
use crate::disk::mem::MemDisk;
use crate::disk::released::samples;
use crate::lineage::{Authorship, SpanOrigin};
use crate::storage::backup_status::{SyncPoint, read_last_backup};
use crate::storage::mark::MarkFiles;
use crate::storage::replaced::last_copy;
use crate::storage::side_files::SideFiles;
use crate::storage::space::SpaceMonitor;
use crate::storage::{Dirs, SpaceThresholds, discarded, names, preserve, replaced, set_aside};
use crate::types::Zxid;
use crate::types::backup::LastBackup;
use std::io::Read as _;
use std::path::Path;

fn dirs(path: &str) -> Dirs {
    Dirs::new(Path::new(path), Path::new(path))
}

fn member_dirs() -> Dirs {
    Dirs::new(Path::new("/member/data"), Path::new("/member/logs"))
}

fn read(disk: &MemDisk, path: &str) -> Vec<u8> {
    disk.read_small(Path::new(path), 1 << 20).unwrap()
}

fn text(disk: &MemDisk, path: &str) -> String {
    String::from_utf8(read(disk, path)).unwrap()
}

fn has(disk: &MemDisk, path: &str) -> bool {
    disk.exists(Path::new(path)).unwrap()
}

#[test]
fn each_mark_file_covers_a_prefix_of_the_log() {
    for lost in names::MARKS {
        for (release, disk) in samples("data") {
            disk.remove(&dirs("/data").oxkeeper().join(lost)).unwrap();
            let marks = MarkFiles::load(&disk, &dirs("/data")).expect(&release);
            let [segment] = marks.segments[..] else { panic!("{release}: {marks:?}") };
            let covered = &read(&disk, "/data/version-2/log.1")[..segment.size as usize];
            assert_eq!(segment.sum, simd_adler32::adler32(&covered), "{release}");
            assert_eq!((segment.name, segment.last), (Zxid(1), marks.floor), "{release}");
            assert_eq!((marks.installing, marks.doubtful), (None, false), "{release}");
        }
    }
}

#[test]
fn marks_keep_their_optional_lines() {
    for (release, disk) in samples("installing") {
        let marks = MarkFiles::load(&disk, &dirs("/installing")).expect(&release);
        let newest = names::snapshots(&disk, &dirs("/installing").snap()).unwrap();
        assert_eq!(marks.installing, newest.iter().map(|snapshot| snapshot.zxid).max(), "{release}");
    }
    for (release, disk) in samples("doubtful") {
        assert!(MarkFiles::load(&disk, &dirs("/doubtful")).expect(&release).doubtful, "{release}");
    }
}

#[test]
fn a_reserve_is_released() {
    for (release, disk) in samples("reserve.gz") {
        let mut reserve = Vec::new();
        flate2::read::GzDecoder::new(&read(&disk, "/reserve.gz")[..]).read_to_end(&mut reserve).unwrap();
        disk.create_dir_all(Path::new("/z/oxkeeper")).unwrap();
        let _synced = disk.replace(Path::new("/z/oxkeeper/reserve"), &reserve).unwrap();
        let used = disk.used();
        SpaceMonitor::new(disk.clone(), dirs("/z"), SpaceThresholds::default()).release_reserve();
        assert_eq!(used - disk.used(), 8 << 20, "{release}");
    }
}

#[test]
fn the_committed_file_and_the_checkpoint_each_have_the_last_commit() {
    let lineage = "/member/data/version-2/oxkeeper.lineage";
    let committed = "/member/logs/oxkeeper/committed";
    for lost in [lineage, committed] {
        for (release, disk) in samples("member") {
            if has(&disk, lineage) {
                disk.remove(Path::new(lost)).unwrap();
            }
            assert_eq!(
                SideFiles::new(&disk, &member_dirs()).committed(),
                Some(Zxid(0x2_0000_0003)),
                "{release}"
            );
        }
    }
}

#[test]
fn a_lineage_has_its_epochs_and_the_ensemble_id_of_its_checkpoint() {
    let path = "/member/data/version-2/oxkeeper.lineage";
    for (release, disk) in samples("member").into_iter().filter(|(release, _)| !release.starts_with("0.1.")) {
        let dirs = member_dirs();
        let lineage = SideFiles::new(&disk, &dirs).lineage();
        let firsts: Vec<_> = lineage.spans().iter().map(|span| span.first).collect();
        assert_eq!(firsts, [Zxid(0x1_0000_0001), Zxid(0x2_0000_0001)], "{release}");
        assert_eq!(lineage.spans()[0].last, Zxid(0x1_0000_0003), "{release}");
        assert!(lineage.spans().iter().all(|span| matches!(span.origin, SpanOrigin::Epoch(_))), "{release}");
        let (authorship, last_change) = match &release[..] {
            "0.2.0" => (Authorship::Unknown, lineage.last()),
            _ => (Authorship::OxkeeperSince(Zxid(0x1_0000_0000)), Zxid(0x1_0000_0002)),
        };
        assert_eq!((lineage.authorship(), lineage.last_change()), (authorship, last_change), "{release}");

        assert!(disk.damage(Path::new(path), |bytes| bytes[0] ^= 1));
        let from_checkpoint = SideFiles::new(&disk, &dirs).lineage();
        assert!(from_checkpoint.spans().is_empty() && lineage.ensemble_id().is_some(), "{release}");
        assert_eq!(from_checkpoint.ensemble_id(), lineage.ensemble_id(), "{release}");
    }
}

#[test]
fn the_notes_of_the_server_and_the_backup_have_their_times() {
    for (release, disk) in samples("journal") {
        let first_number = |path| text(&disk, path).split_whitespace().next().unwrap().parse().unwrap();
        let in_sync = SyncPoint { at_ms: first_number("/journal/oxkeeper/in-sync"), zxid: Zxid(6) };
        assert_eq!(SyncPoint::read(&disk, &dirs("/journal")), Some(in_sync), "{release}");
        let backup = LastBackup::CurrentAt(first_number("/journal/oxkeeper/last-backup"));
        assert_eq!(read_last_backup(&disk, &dirs("/journal")), backup, "{release}");
    }
}

#[test]
fn an_interrupted_repair_is_continued() {
    for (release, disk) in samples("relearn") {
        let marker = text(&disk, "/relearn/oxkeeper/relearn");
        let log = read(&disk, "/relearn/version-2/log.100000001");
        assert!(set_aside::resume(&disk, &dirs("/relearn")).unwrap(), "{release}");
        assert!(disk.list(&dirs("/relearn").snap()).unwrap().is_empty(), "{release}");
        assert!(read(&disk, "/relearn/version-2.damaged-1/log.100000001") == log, "{release}");
        let reason = text(&disk, "/relearn/version-2.damaged-1/reason.txt");
        assert_eq!(format!("moving 1\n{reason}"), marker, "{release}");
    }
}

#[test]
fn a_promotion_copy_is_complete() {
    for (release, disk) in samples("before-promotion-1") {
        assert!(discarded::is_complete(&disk, Path::new("/before-promotion-1")).unwrap(), "{release}");
    }
}

#[test]
fn the_next_resync_copy_continues_the_numbers() {
    for (release, disk) in samples("conflict") {
        preserve::before_resync(&disk, &dirs("/conflict"), Zxid(1)).unwrap();
        assert!(text(&disk, "/conflict/before-resync-1/README").ends_with("Copy number: 2\n"), "{release}");
        assert!(has(&disk, "/conflict/before-resync-200000003/README"), "{release}");
    }
}

#[test]
fn a_purge_counts_a_set_of_replaced_files() {
    for (release, disk) in samples("before-snapshot-1") {
        replaced::purge(&disk, &dirs("/"), 1);
        assert!(has(&disk, "/before-snapshot-1/version-2/log.100000001"), "{release}");
        disk.create_dir_all(Path::new("/before-snapshot-2")).unwrap();
        discarded::mark_complete(&disk, Path::new("/before-snapshot-2"), "").unwrap();
        replaced::purge(&disk, &dirs("/"), 1);
        assert!(!has(&disk, "/before-snapshot-1"), "{release}");
    }
}

#[test]
fn a_last_copy_is_reported_and_closed() {
    for (release, disk) in samples("last-copy-1") {
        assert_eq!(last_copy::kept(&disk, &dirs("/")), [Path::new("/last-copy-1")], "{release}");
        assert_eq!(last_copy::incomplete(&disk, &dirs("/")).unwrap(), None, "{release}");
    }
}

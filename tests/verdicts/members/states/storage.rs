//! States of the disks, the data files, the audit log and the memory.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use rustix::fs::{FallocateFlags, fallocate, statvfs};

use super::quorum::{kill, start_missing};
use crate::members::lab::{Lab, PATIENCE, SUBJECT, VOTERS, WITNESS, answer_of};
use crate::members::question::Question::CanRejoin;
use crate::members::question::{FULL_DISK, OTHER_MEMBERS, SILENT_MEMBER};
use crate::members::state::{State, fault, healthy, warning};
use crate::support::ox;
use crate::support::small_disk::SmallDisk;
use crate::support::wait::eventually;

const AUDIT: &str =
    "audit.enable=true\naudit.file={home}/audit/log\naudit.file.maxSizeMB=1\naudit.file.maxCount=1";

pub fn rows() -> Vec<State> {
    [of_disks(), of_files(), of_the_audit_log(), of_the_tree()].into_iter().flatten().collect()
}

fn of_disks() -> Vec<State> {
    vec![
        warning("a nearly full disk", |lab| leave_free(lab, 45), free_space)
            .before_start(|lab| mount(lab, &[SUBJECT], "data", 500))
            .reports("disk_low"),
        fault("all disks are full", |lab| leave_free(lab, 20), free_space)
            .before_start(|lab| mount(lab, &VOTERS, "data", 100))
            .reports("disk_full")
            .short(),
        fault("a disk without a free byte", |lab| lab.disks[0].fill(), free_space)
            .before_start(|lab| mount(lab, &[SUBJECT], "data", 100))
            .reports("disk_full")
            .unknown(&FULL_DISK)
            .unknown(&[SILENT_MEMBER]),
        fault("another member's disk has no free byte", |lab| lab.disks[0].fill(), free_space)
            .before_start(|lab| mount(lab, &[WITNESS], "data", 100))
            .reported_by(WITNESS, "disk_full"),
        fault(
            "an unwritable data directory",
            |lab| set_mode(with_open_log(lab), 0o500),
            |lab| set_mode(lab, 0o700),
        )
        .reports("data_unwritable")
        .short(),
    ]
}

fn of_files() -> Vec<State> {
    let remove_id = |lab: &mut Lab| fs::remove_file(lab.file(SUBJECT, "data/myid")).unwrap();
    vec![
        healthy("purged logs, and a gap from a snapshot", purge_while_away).settings("snapCount=10"),
        fault(
            "a lost data directory",
            |lab| {
                // The server can create a file while the directory is being emptied.
                let data = with_open_log(lab).file(SUBJECT, "data");
                eventually("the removal", || fs::remove_dir_all(&data).is_ok());
            },
            start_empty,
        )
        .reports("data_missing")
        .reports("startup_file_unusable")
        .short(),
        fault("an emptied version-2", |lab| remove_files(with_open_log(lab), SUBJECT, ""), start_empty)
            .reports("data_missing"),
        fault("a lost myid", remove_id, |lab| lab.write_config(SUBJECT))
            .reports("startup_file_unusable")
            .asking(&[CanRejoin]),
        fault("damaged files that were set aside", |lab| damage(lab, &[SUBJECT]), remove_damaged)
            .reports("damaged_files_kept"),
        fault("damaged files, and no other member", |lab| damage(lab, &VOTERS), remove_damaged)
            .reports("relearning")
            .unknown(&[OTHER_MEMBERS]),
        fault("a last copy that was kept", keep_last_copy, |lab| {
            fs::rename(lab.file(SUBJECT, "data/last-copy-1"), lab.file(SUBJECT, "moved")).unwrap()
        })
        .reports("last_copy_kept"),
        warning("all members have lost their logs", lose_logs, |lab| {
            VOTERS.into_iter().for_each(|id| lab.restart(id))
        })
        .reports("history_incomplete"),
    ]
}

fn of_the_audit_log() -> Vec<State> {
    let rows = [
        fault("a full audit disk", fill_audit_disk, free_space).reports("audit_unwritable"),
        warning("a flooded audit log", flood_audit_log, keep_more_audit_files).reports("audit_dropped_early"),
    ];
    rows.map(|row| row.before_start(use_audit_disk)).into()
}

fn of_the_tree() -> Vec<State> {
    let delete = |lab: &mut Lab| drop(lab.shell(SUBJECT, "deleteall /large\n", PATIENCE));
    vec![
        warning("a znode near the limit", |lab| create(lab, 1, 900_000), delete).reports("znode_near_limit"),
        fault("full memory", |lab| create(lab, 120, 19_000), delete)
            .settings("memory.maxDataMb=2")
            .reports("memory_low"),
    ]
}

fn mount(lab: &mut Lab, ids: &[u64], directory: &str, mebibytes: u32) {
    for id in ids {
        let path = lab.file(*id, directory);
        fs::create_dir(&path).unwrap();
        lab.disks.push(SmallDisk::mount(&path, mebibytes).unwrap());
    }
}

fn leave_free(lab: &Lab, mebibytes: u64) {
    for disk in &lab.disks {
        let space = statvfs(disk.path()).unwrap();
        let filler = File::create(disk.path().join("filler")).unwrap();
        fallocate(filler, FallocateFlags::empty(), 0, space.f_bavail * space.f_frsize - (mebibytes << 20))
            .unwrap();
    }
}

fn free_space(lab: &mut Lab) {
    lab.disks.iter().for_each(SmallDisk::clear);
    // systemd starts a member again that has stopped meanwhile.
    start_missing(lab);
}

/// A member creates its log with the first write, and would stop at once if it could not.
fn with_open_log(lab: &Lab) -> &Lab {
    assert!(lab.accepts_client(SUBJECT, PATIENCE));
    eventually("a log", || !data_files(lab, SUBJECT, "log.").is_empty());
    lab
}

fn set_mode(lab: &Lab, mode: u32) {
    fs::set_permissions(lab.file(SUBJECT, "data/version-2"), Permissions::from_mode(mode)).unwrap();
}

fn data_files(lab: &Lab, id: u64, prefix: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(lab.file(id, "data/version-2")).unwrap().flatten();
    all.filter(|file| file.file_name().to_string_lossy().starts_with(prefix))
        .map(|file| file.path())
        .collect()
}

fn remove_files(lab: &Lab, id: u64, prefix: &str) {
    data_files(lab, id, prefix).iter().for_each(|file| fs::remove_file(file).unwrap());
}

/// Writes `myid` again, and restarts the member once `status` permits that.
fn start_empty(lab: &mut Lab) {
    lab.write_config(SUBJECT);
    eventually("the remedy is permitted", || {
        lab.run(WITNESS, &format!("status --safe-to-stop {SUBJECT}")).is_success
    });
    lab.restart(SUBJECT);
}

fn damage(lab: &mut Lab, stopped: &[u64]) {
    kill(lab, stopped);
    for file in ["snapshot.", "log."].into_iter().flat_map(|prefix| data_files(lab, SUBJECT, prefix)) {
        fs::write(file, [7; 1000]).unwrap();
    }
    lab.launch(SUBJECT);
}

fn remove_damaged(lab: &mut Lab) {
    start_missing(lab);
    fs::remove_dir_all(lab.file(SUBJECT, "data/version-2.damaged-1")).unwrap();
}

fn keep_last_copy(lab: &mut Lab) {
    let folder = lab.file(SUBJECT, "data/last-copy-1/version-2");
    fs::create_dir_all(&folder).unwrap();
    fs::copy(&data_files(lab, SUBJECT, "snapshot.")[0], folder.join("snapshot.0")).unwrap();
}

fn lose_logs(lab: &mut Lab) {
    assert!(lab.accepts_client(SUBJECT, PATIENCE));
    for id in VOTERS {
        lab.stop(id);
        remove_files(lab, id, "log.");
    }
    start_missing(lab);
}

fn purge_while_away(lab: &mut Lab) {
    kill(lab, &[SUBJECT]);
    create(lab, 700, 1);
    for id in VOTERS {
        let data = lab.file(id, "data");
        assert!(answer_of(ox::command(&["purge", data.to_str().unwrap(), "-n", "3"]), PATIENCE).is_success);
    }
    start_missing(lab);
}

fn create(lab: &Lab, count: usize, bytes: usize) {
    let children = format!("create -s /large/n {}\n", "x".repeat(bytes)).repeat(count);
    assert!(
        lab.shell(WITNESS, &format!("create /large\n{children}"), 2 * PATIENCE).contains("Created /large/")
    );
}

fn use_audit_disk(lab: &mut Lab) {
    mount(lab, &[SUBJECT], "audit", 8);
    lab.set(SUBJECT, AUDIT);
}

fn write_records_until(lab: &Lab, code: &str) {
    let script = format!("create -e -s /{}\n", "x".repeat(5000)).repeat(50);
    assert!(
        (0..200).any(|_| !lab.shell(SUBJECT, &script, PATIENCE).is_empty() && lab.reports(SUBJECT, code)),
        "{code}"
    );
}

fn fill_audit_disk(lab: &mut Lab) {
    lab.disks[0].fill();
    write_records_until(lab, "audit_unwritable");
}

fn flood_audit_log(lab: &mut Lab) {
    write_records_until(lab, "audit_dropped_early");
}

fn keep_more_audit_files(lab: &mut Lab) {
    lab.configure(SUBJECT, "audit.file.maxCount=5");
    lab.restart(SUBJECT);
}
